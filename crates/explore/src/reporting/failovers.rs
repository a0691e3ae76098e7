//! What the summary says about failovers.

use serde::Serialize;

use crate::coverage::Coverage;
use crate::reporting::summary::counted;
use crate::space::BasePlan;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct FailoverSummary {
    failovers: usize,
    /// These two are upper quartiles.
    failover_seconds: Option<f64>,
    catch_up_seconds: Option<f64>,
    /// The longest outage of a leader from which no node has taken over.
    #[serde(skip)]
    longest_wait_seconds: Option<f64>,
    #[serde(skip)]
    is_expected: bool,
    /// Whether the plan's own schedule demands one.
    #[serde(skip)]
    is_required: bool,
}

impl FailoverSummary {
    pub(crate) fn new(plan: &BasePlan, coverage: &Coverage) -> FailoverSummary {
        let times = &coverage.failovers;
        let seconds = |ms: u64| ms as f64 / 1e3;
        let is_expected = coverage.expects_failover(plan);
        FailoverSummary {
            failovers: times.count,
            failover_seconds: times.usual_failover_ms().map(seconds),
            catch_up_seconds: times.usual_catch_up_ms().map(seconds),
            longest_wait_seconds: times.longest_without_failover_ms().map(seconds),
            is_expected,
            is_required: is_expected && plan.faults.scheduled_failover_ms.is_some() && plan.nodes.may_hit_all(),
        }
    }

    /// Whether the search cannot pass, for want of a failover.
    pub(crate) fn is_missing(&self) -> bool {
        self.is_required && self.failovers == 0
    }

    pub(crate) fn line(&self) -> Option<String> {
        if self.failovers == 0 {
            let reason = match self.longest_wait_seconds {
                Some(seconds) => format!("no node took over from a leader that was away for {seconds:.1} s"),
                None => "no fault has hit a leader alone; search for longer".into(),
            };
            return self.is_expected.then(|| format!("no failover was tested: {reason}"));
        }
        let mut parts = vec![counted(self.failovers, "failover")];
        parts.extend(self.failover_seconds.map(|seconds| format!("most took up to {seconds:.1} s")));
        parts.extend(self.catch_up_seconds.map(|it| format!("most nodes served again within {it:.1} s of a heal")));
        Some(parts.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::failovers::Takeover;
    use crate::testing::{cluster, run_with_outage};

    fn summary(plan: &str, takeover: Takeover) -> FailoverSummary {
        let mut coverage = Coverage::default();
        coverage.failovers.add(&run_with_outage(takeover));
        FailoverSummary::new(&cluster(plan), &coverage)
    }

    #[test]
    fn failovers_are_counted_and_their_lack_is_named() {
        assert_eq!(summary("", Takeover::After(1_500)).line().unwrap(), "1 failover; most took up to 1.5 s");
        assert!(summary("", Takeover::NotWithin(9_000)).line().unwrap().ends_with("away for 9.0 s"));
        assert_eq!(summary("explore.faults = ['delay']", Takeover::NotNeeded).line(), None);
    }

    #[test]
    fn only_the_plan_can_demand_a_failover() {
        let plan = "faults.at = [{ at = '1s', lasts = '9s', kind = 'kill', target = 'leader', failover = true }]";
        assert!(summary(plan, Takeover::NotWithin(9_000)).is_missing());
        assert!(!summary(plan, Takeover::After(1_500)).is_missing());
        assert!(!summary("", Takeover::NotWithin(9_000)).is_missing());
    }
}
