//! Checks that generated ids are unique. `null` counts as an id, as in Jepsen. `O(n log n)`.

use history::object::{NOTHING, ObjectAction, Objects};
use history::verdicts::{AnomalyLocation, AnomalyType, Options};

use super::{Exactness, Findings, Object};

/// A generator of unique ids.
pub const UNIQUE_IDS: Object =
    Object { name: "unique-ids", summary: "no id is given out twice", exactness: Exactness::Exact, decide };

fn decide(history: &Objects, _options: &Options) -> Findings {
    let given =
        history.calls.iter().enumerate().filter(|(_, call)| call.action == ObjectAction::Generate && call.is_ok());
    let mut given: Vec<(i64, usize)> = given.map(|(i, call)| (call.result, i)).collect();
    given.sort_unstable();
    let mut findings = Findings::default();
    for pair in given.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
        let id = if pair[0].0 == NOTHING { "null".into() } else { history.show(pair[0].0) };
        let because = format!("the id {id} was given out twice");
        findings.add(
            AnomalyType::DuplicateId,
            AnomalyLocation::Other(format!("id {id}")),
            because,
            [pair[0].1, pair[1].1],
        );
    }
    findings
}
