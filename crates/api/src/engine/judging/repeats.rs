//! Which serial runs are worth a further start of the system.
//!
//! Any value may be random in each start, and only a second run of the same order shows that. But one
//! *steady* difference is enough to tell a trial from a run: a number of rows, or a value that two
//! starts have in common.

use std::collections::BTreeSet;

use super::evidence::StateEvidence;
use super::state::{ApiState, FieldId, STATUS};

/// Whether all differences between the trial and the serial run with this index may be random.
pub(crate) fn is_in_doubt(evidence: &StateEvidence, index: usize) -> bool {
    let fields = differences(evidence, index);
    !fields.is_empty() && !fields.iter().any(|field| is_steady(evidence, index, field))
}

/// The names of the differing fields that are steady beside no run.
pub(crate) fn unsteady_fields(evidence: &StateEvidence) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    let mut steady = BTreeSet::new();
    for index in 0..evidence.serial.runs.len() {
        for field in differences(evidence, index) {
            all.insert(field.name());
            steady.extend(is_steady(evidence, index, &field).then(|| field.name()));
        }
    }
    &all - &steady
}

fn differences(evidence: &StateEvidence, index: usize) -> Vec<FieldId> {
    let StateEvidence { trial, serial, .. } = evidence;
    let mut fields = trial.state.differences(&serial.runs[index].state, &serial.masks);
    let leftovers = evidence.leftover_views();
    fields.retain(|field| !leftovers.contains(&&field.view));
    fields
}

fn is_steady(StateEvidence { trial, serial, .. }: &StateEvidence, index: usize, field: &FieldId) -> bool {
    let runs_like = |state: &ApiState| serial.states().filter(|it| it.values(field) == state.values(field)).count();
    field.field == STATUS || runs_like(&trial.state) > 0 || runs_like(&serial.runs[index].state) > 1
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_run_is_in_doubt_until_one_difference_cannot_be_random() {
        let execution =
            |rows: &Value| json!({"state": {"is_of_rows": true, "readings": [{"view": "new t", "found": rows}]}});
        // The rows of the trial and of each run, and whether the first run is in doubt.
        for (rows, expected) in [
            (json!([[{"a": 1}], [{"a": 1}]]), false),
            (json!([[{"a": 1}], [{"a": 2}]]), true),
            (json!([[{"a": 1}], [{"a": 2}], [{"a": 3}]]), true),
            (json!([[{"a": 1}], [{"a": 2}], [], []]), true),
            (json!([[{"a": 1}], [{"a": 2}], [{"a": 2}]]), false),
            (json!([[{"a": 1, "b": 1}], [{"a": 2, "b": 2}], [{"a": 1, "b": 3}]]), false),
            (json!([[{"a": 1}, {"a": 2}], [{"a": 3}]]), false),
        ] {
            let all = Vec::from_iter(rows.as_array().unwrap().iter().map(execution));
            let evidence = json!({"trial": all[0], "orders": [], "serial": {"runs": all[1..]}});
            assert_eq!(is_in_doubt(&serde_json::from_value(evidence).unwrap(), 0), expected, "{rows}");
        }
    }
}
