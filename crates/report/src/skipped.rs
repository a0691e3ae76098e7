//! Describes the faults of a plan that were skipped because the testbed cannot inject them. Every
//! report mentions them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::results::RunResults;
use crate::untested::{Untested, UntestedKind};

/// A fault of the plan that was skipped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SkippedFault {
    /// Its number in the schedule.
    pub id: u32,
    /// What it would have been: `kill`, `partition`.
    pub kind: String,
    /// Its target in the plan.
    pub target: String,
    /// Why it cannot be injected.
    pub why: String,
    /// A hint: the command, privilege or setting that would make it possible.
    #[serde(rename = "way_out")]
    pub hint: String,
}

/// Describes the skipped faults, in one sentence for each reason.
pub fn describe(left_out: &[SkippedFault]) -> Vec<String> {
    by_reason(left_out, " and are left out")
}

/// One entry for each kind of fault that was left out.
pub fn untested(left_out: &[SkippedFault]) -> impl Iterator<Item = Untested> {
    let kinds = BTreeSet::from_iter(left_out.iter().map(|fault| &fault.kind));
    kinds.into_iter().map(|kind| {
        let of_kind = Vec::from_iter(left_out.iter().filter(|fault| fault.kind == *kind).cloned());
        Untested::new(UntestedKind::LeftOutFault, kind, refusal_reasons(&of_kind).join("; "))
    })
}

/// The reasons for refusing a run that must not skip any fault.
pub fn refusal_reasons(left_out: &[SkippedFault]) -> Vec<String> {
    by_reason(left_out, "")
}

fn by_reason(left_out: &[SkippedFault], suffix: &str) -> Vec<String> {
    let mut reasons: Vec<(&str, &str)> = Vec::new();
    for fault in left_out {
        let reason = (fault.why.as_str(), fault.hint.as_str());
        if !reasons.contains(&reason) {
            reasons.push(reason);
        }
    }
    let describe_group = |(why, hint): (&str, &str)| {
        let group = left_out.iter().filter(|fault| (fault.why.as_str(), fault.hint.as_str()) == (why, hint));
        let names: Vec<String> = group.map(|fault| format!("#{} {} {}", fault.id, fault.kind, fault.target)).collect();
        let (fault, suffix) = match names.len() {
            1 => ("fault", suffix.replace("are", "is")),
            _ => ("faults", suffix.to_string()),
        };
        format!("{fault} {} cannot be injected here{suffix}: {why}; {hint}", names.join(", "))
    };
    reasons.into_iter().map(describe_group).collect()
}

impl RunResults {
    /// Counts skipped faults and optional faults that never happened: `without 1 of 3 faults`.
    /// `None` if the run had all the faults of its plan.
    pub fn without(&self) -> Option<String> {
        let missing = self.scope.left_out.len() + self.scope.dropped_faults.len();
        match (missing, missing + self.scope.faults.len()) {
            (0, _) => None,
            (1, 1) => Some("without its fault".into()),
            (missing, total) if missing == total => Some(format!("without its {total} faults")),
            (missing, total) => Some(format!("without {missing} of {total} faults")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_of_one_reason_share_a_sentence() {
        let fault = |id, kind: &str, why: &str| SkippedFault {
            id,
            kind: kind.into(),
            target: "leader".into(),
            why: why.into(),
            hint: "install it".into(),
        };
        let all = [fault(2, "partition", "no relay"), fault(3, "clock", "shared"), fault(5, "loss", "no relay")];
        let lines = describe(&all);
        assert_eq!(lines.len(), 2);
        assert!(
            lines[0].contains(
                "faults #2 partition leader, #5 loss leader cannot be injected here and are left out: no relay; install"
            ),
            "{lines:?}"
        );
        assert!(
            lines[1].contains("fault #3 clock leader cannot be injected here and is left out: shared"),
            "{lines:?}"
        );
    }

    #[test]
    fn the_verdict_counts_what_was_left_out() {
        let mut results = RunResults::default();
        assert_eq!(results.without(), None);
        results.scope.left_out.push(SkippedFault::default());
        assert_eq!(results.without().as_deref(), Some("without its fault"));
        results.scope.faults.resize(2, Default::default());
        assert_eq!(results.without().as_deref(), Some("without 1 of 3 faults"));
        results.scope.dropped_faults.push(4);
        assert_eq!(results.without().as_deref(), Some("without 2 of 4 faults"));
    }
}
