//! Applies the user's rules to the whole history.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use history::verdicts::AnomalyType;
use serde_json::{Value, json};

use crate::custom::named_history::{NamedHistory, NamedOperation};
use crate::custom::protocol::{
    self, Description, FaultInterval, ModelAnswer, ModelError, ModelProgram, ModelRequest, RuleReply,
};
use crate::custom::verdict::Violation;

const MAX_SHOWN_OPERATIONS: usize = 12;

pub(crate) struct RuleInput<'a> {
    history: &'a NamedHistory,
    operations: Vec<Value>,
    faults: Option<&'a [FaultInterval]>,
    key_prefix: Option<&'a str>,
}

pub(crate) struct BrokenRule {
    /// Its first one.
    pub violation: Violation,
    /// Whether the rule is known to tell keys apart.
    pub uses_keys: bool,
}

impl<'a> RuleInput<'a> {
    pub fn new(
        history: &'a NamedHistory,
        description: &Description,
        faults: Option<&'a [FaultInterval]>,
    ) -> RuleInput<'a> {
        let final_answers = history.operations.iter().filter(|it| it.is_final && it.answer.is_some());
        let last = BTreeMap::from_iter(final_answers.map(|it| ((it.key.to_string(), it.call(), &it.node), it.index)));
        let last = BTreeSet::from_iter(last.into_values());
        let as_json = |operation: &NamedOperation| {
            let mut fields = to_json(operation, last.contains(&operation.index));
            if description.typed {
                add_typed_forms(&mut fields, operation);
            }
            fields
        };
        let operations = history.operations.iter().map(as_json).collect();
        let key_prefix = (description.typed && history.is_own).then_some(history.key_prefix.as_str());
        RuleInput { history, operations, faults, key_prefix }
    }

    /// `None` if the rule holds.
    pub fn apply(&self, name: &str, program: &mut dyn ModelProgram) -> Result<Option<BrokenRule>, ModelError> {
        self.first_violation(name, program).map_err(|error| error.within(format!("the rule `{name}` failed")))
    }

    fn first_violation(&self, name: &str, program: &mut dyn ModelProgram) -> Result<Option<BrokenRule>, ModelError> {
        let request =
            ModelRequest::Rule { name, operations: &self.operations, faults: self.faults, key_prefix: self.key_prefix };
        let mut fetch = || protocol::send::<RuleReply>(program, &request);
        let reply = fetch()?;
        let found = reply.violations.unwrap_or_default();
        let Some(first) = found.first() else { return Ok(None) };
        if fetch()?.violations.unwrap_or_default().len() != found.len() {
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
        Ok(Some(BrokenRule { violation, uses_keys: reply.uses_keys }))
    }
}

/// In a history without times, the ranks of the events stand for them.
fn to_json(operation: &NamedOperation, is_last_final: bool) -> Value {
    let start = operation.start.map_or(operation.invoked as f64, Time::seconds);
    let end = operation.end.map(Time::seconds).or(operation.completed.map(|rank| rank as f64));
    let result = if let Some(ModelAnswer::Value { value, .. }) = &operation.answer { value } else { &Value::Null };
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

fn add_typed_forms(fields: &mut Value, operation: &NamedOperation) {
    if let Some(typed) = &operation.typed_arguments {
        fields["typed"] = typed.clone();
    }
    if let Some(ModelAnswer::Value { typed: Some(typed), .. }) = &operation.answer {
        fields["typed_result"] = typed.clone();
    }
}
