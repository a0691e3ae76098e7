//! How long the system takes to fail over and to catch up, and so how long faults and pauses must be.

use serde::{Deserialize, Serialize};

use crate::kinds::Kind;
use crate::search_run::SearchRun;
use crate::space::{BasePlan, FailureModel};

/// The lengths before anything is known.
const FIRST_OUTAGE_MS: u64 = 5_000;
const FIRST_CATCH_UP_MS: u64 = 3_000;
const MAX_CATCH_UP_MS: u64 = 30_000;
const MARGIN_MS: u64 = 500;

/// A fault that has taken one node away while no other fault was in force.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Outage {
    pub kind: Kind,
    pub takeover: Takeover,
    /// From the heal until that node has served a request.
    pub catch_up_ms: Option<u64>,
}

/// Whether another node has taken over, in milliseconds from the start of the fault.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Takeover {
    NotNeeded,
    After(u64),
    /// At an unknown time during a fault of this length.
    Within(u64),
    NotWithin(u64),
}

impl Outage {
    pub(crate) fn has_failover(&self) -> bool {
        matches!(self.takeover, Takeover::After(_) | Takeover::Within(_))
    }

    fn sufficient_ms(&self) -> Option<u64> {
        if let Takeover::Within(ms) = self.takeover { Some(ms) } else { None }
    }

    fn failover_ms(&self) -> Option<u64> {
        if let Takeover::After(ms) = self.takeover { Some(ms) } else { None }
    }

    fn without_failover_ms(&self) -> Option<u64> {
        if let Takeover::NotWithin(ms) = self.takeover { Some(ms) } else { None }
    }
}

#[derive(Default)]
pub(crate) struct FailoverTimes {
    pub count: usize,
    outages: Vec<Outage>,
}

impl FailoverTimes {
    pub(crate) fn add(&mut self, run: &SearchRun) {
        self.count += run.effects.failovers;
        self.outages.extend(run.effects.outages.iter().cloned());
    }

    pub(crate) fn usual_failover_ms(&self) -> Option<u64> {
        upper_quartile(self.outages.iter().filter_map(Outage::failover_ms))
    }

    pub(crate) fn usual_catch_up_ms(&self) -> Option<u64> {
        upper_quartile(self.outages.iter().filter_map(|outage| outage.catch_up_ms))
    }

    pub(crate) fn longest_without_failover_ms(&self) -> Option<u64> {
        self.outages.iter().filter_map(Outage::without_failover_ms).max()
    }

    /// A length that outlasts a failover. It depends on the kind: peers notice a closed socket sooner than silence.
    pub(crate) fn outage_ms(&self, kind: Kind, model: &FailureModel) -> u64 {
        // One lucky election must not make all faults of its kind too short.
        let learnt = self.failover_ms_after(kind).max(self.usual_failover_ms());
        let sufficient = self.outages.iter().filter_map(Outage::sufficient_ms).min();
        learnt.map(with_margin).or(sufficient).or(model.scheduled_failover_ms).unwrap_or(FIRST_OUTAGE_MS)
    }

    /// The same for any kind.
    pub(crate) fn longest_outage_ms(&self, plan: &BasePlan) -> u64 {
        let kinds = plan.faults.kinds.iter().filter(|kind| kind.causes_failover);
        kinds.map(|kind| self.outage_ms(kind, &plan.faults)).max().unwrap_or(FIRST_OUTAGE_MS)
    }

    /// A pause that outlasts a catch-up.
    pub(crate) fn catch_up_ms(&self) -> u64 {
        self.usual_catch_up_ms().map_or(FIRST_CATCH_UP_MS, with_margin).min(MAX_CATCH_UP_MS)
    }

    fn failover_ms_after(&self, kind: Kind) -> Option<u64> {
        upper_quartile(self.of_kind(kind).filter_map(Outage::failover_ms))
    }

    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Outage> {
        self.outages.iter().filter(move |outage| outage.kind == kind)
    }
}

/// Election timeouts are random, and the maximum would grow with every unlucky run.
fn upper_quartile(samples: impl Iterator<Item = u64>) -> Option<u64> {
    let mut samples = Vec::from_iter(samples);
    samples.sort_unstable();
    samples.get(samples.len() * 3 / 4).copied()
}

fn with_margin(ms: u64) -> u64 {
    ms + ms / 4 + MARGIN_MS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::KILL;
    use crate::testing::{cluster, run_with_outage};

    #[test]
    fn a_failover_without_a_time_keeps_the_shortest_outage_that_caused_one() {
        let mut times = FailoverTimes::default();
        times.add(&run_with_outage(Takeover::Within(15_000)));
        times.add(&run_with_outage(Takeover::Within(20_000)));
        assert_eq!(times.outage_ms(&KILL, &cluster("").faults), 15_000);
    }

    #[test]
    fn the_first_guess_is_that_of_the_schedule() {
        let plan = "faults.at = [{ at = '1s', lasts = '22s', kind = 'kill', target = 'leader', failover = true }]";
        let mut times = FailoverTimes::default();
        assert_eq!(times.longest_outage_ms(&cluster(plan)), 22_000);
        times.add(&run_with_outage(Takeover::After(20_000)));
        assert_eq!(times.longest_outage_ms(&cluster(plan)), 25_500);
    }
}
