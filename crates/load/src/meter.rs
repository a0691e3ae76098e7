//! Running totals of the load phase, which another thread can read while it goes on. They are
//! updated once a tick, so they cost an operation nothing.

use std::sync::{Arc, Mutex};

use base::thread::lock;
use history::Phase;
use measure::Histogram;

use crate::report::OutcomeCounts;

/// Sums up the load phases of any number of engines and stages. Its clones share the totals.
#[derive(Clone, Debug, Default)]
pub struct LoadMeter(Arc<Mutex<LoadTotals>>);

/// The operations that have ended so far.
#[derive(Clone, Debug, Default)]
pub struct LoadTotals {
    /// Their outcomes.
    pub counts: OutcomeCounts,
    /// As [`StageReport::latency`](crate::StageReport::latency).
    pub latency: Histogram,
}

impl LoadMeter {
    /// A copy of the totals.
    pub fn totals(&self) -> LoadTotals {
        lock(&self.0).clone()
    }
}

/// Adds one stage of one engine to a meter, if there is one.
#[derive(Debug, Default)]
pub struct MeterFeed {
    meter: Option<LoadMeter>,
    counted: OutcomeCounts,
}

impl MeterFeed {
    /// The feed for a stage that begins now.
    pub fn new(meter: Option<&LoadMeter>, phase: Phase) -> MeterFeed {
        if phase != Phase::Load {
            return MeterFeed::default();
        }
        MeterFeed { meter: meter.cloned(), counted: OutcomeCounts::default() }
    }

    /// `counts` are those since the stage began, and `latency` is that since the last call.
    pub fn add(&mut self, counts: &OutcomeCounts, latency: &Histogram) {
        let Some(meter) = &self.meter else { return };
        let mut totals = lock(&meter.0);
        totals.counts.merge(&counts.since(&self.counted));
        totals.latency.merge(latency);
        self.counted.clone_from(counts);
    }
}

#[cfg(test)]
mod tests {
    use history::{Completion, ErrorKind};

    use super::*;

    #[test]
    fn each_operation_of_the_load_counts_once() {
        let meter = LoadMeter::default();
        let mut window = Histogram::new();
        window.record(1000);
        for phase in [Phase::Warmup, Phase::Load, Phase::Load] {
            let mut feed = MeterFeed::new(Some(&meter), phase);
            let mut counts = OutcomeCounts::default();
            for completion in [Completion::fail(ErrorKind::NoLeader), Completion::ok(0), Completion::ok(0)] {
                counts.add(&completion);
                feed.add(&counts, &window);
            }
        }
        let totals = meter.totals();
        assert_eq!((totals.counts.ok, totals.counts.fail, totals.latency.count()), (4, 2, 6));
        assert_eq!(Vec::from_iter(totals.counts.errors()), [(ErrorKind::NoLeader, 2)]);
    }
}
