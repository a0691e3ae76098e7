//! Applies the user's rules to the whole history.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use check_types::AnomalyType;
use serde_json::{Value, json};

use crate::named_history::{NamedHistory, NamedOperation};
use crate::protocol::{self, FaultInterval, ModelAnswer, ModelError, ModelProgram, ModelRequest, RuleReply};
use crate::verdict::Violation;

const MAX_SHOWN_OPERATIONS: usize = 12;

pub(crate) struct RuleInput<'a> {
    history: &'a NamedHistory,
    operations: Vec<Value>,
    faults: Option<&'a [FaultInterval]>,
}

impl<'a> RuleInput<'a> {
    pub fn new(history: &'a NamedHistory, faults: Option<&'a [FaultInterval]>) -> RuleInput<'a> {
        let final_answers = history.operations.iter().filter(|it| it.is_final && it.answer.is_some());
        let last = BTreeMap::from_iter(final_answers.map(|it| ((it.key.to_string(), it.call(), &it.node), it.index)));
        let last = BTreeSet::from_iter(last.into_values());
        let operations = history.operations.iter().map(|it| to_json(it, last.contains(&it.index))).collect();
        RuleInput { history, operations, faults }
    }

    /// The first violation of a rule.
    pub fn apply(&self, name: &str, program: &mut dyn ModelProgram) -> Result<Option<Violation>, ModelError> {
        self.first_violation(name, program).map_err(|error| error.within(format!("the rule `{name}` failed")))
    }

    fn first_violation(&self, name: &str, program: &mut dyn ModelProgram) -> Result<Option<Violation>, ModelError> {
        let request = ModelRequest::Rule { name, operations: &self.operations, faults: self.faults };
        let mut fetch = || protocol::send(program, &request).map(|it: RuleReply| it.violations.unwrap_or_default());
        let found = fetch()?;
        let Some(first) = found.first() else { return Ok(None) };
        if fetch()?.len() != found.len() {
            return Err(ModelError::new("it is not deterministic: the same history had two results"));
        }
        let find = |index: &u32| {
            let missing = || ModelError::new(format!("it names the operation {index}, which the history lacks"));
            self.history.operations.get(*index as usize).ok_or_else(missing)
        };
        let blamed = first.operations.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        let mut violation = Violation::new(AnomalyType::BrokenRule, name);
        violation.lines.extend(first.message.lines().map(String::from));
        violation.facts_mut().message = first.message.lines().next().unwrap_or_default().into();
        for operation in blamed.iter().take(MAX_SHOWN_OPERATIONS) {
            let key = if operation.key.is_null() { String::new() } else { format!("key {}: ", operation.key) };
            violation.add_operations(&key, [*operation]);
        }
        if blamed.len() > MAX_SHOWN_OPERATIONS {
            violation.lines.push(format!("and {} more operations", blamed.len() - MAX_SHOWN_OPERATIONS));
        }
        if found.len() > 1 {
            violation.lines.push(format!("This is the first of at least {} violations.", found.len()));
        }
        Ok(Some(violation))
    }
}

/// In a history without times, the ranks of the events stand for them.
fn to_json(operation: &NamedOperation, is_last_final: bool) -> Value {
    let start = operation.start.map_or(operation.invoked as f64, Time::seconds);
    let end = operation.end.map(Time::seconds).or(operation.completed.map(|rank| rank as f64));
    let result = if let Some(ModelAnswer::Value(result)) = &operation.answer { result } else { &Value::Null };
    json!({
        "index": operation.index,
        "process": operation.process,
        "node": operation.node,
        "f": operation.name,
        "key": operation.key,
        "value": operation.arguments,
        "outcome": operation.outcome(),
        "result": result,
        "start": start,
        "end": end,
        "final": is_last_final,
    })
}
