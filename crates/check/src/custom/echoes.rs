//! Decides where a model may answer nothing although the history has a value.
//!
//! Jepsen repeats the argument of an update in its completion, where a model's method returns
//! nothing. But some tools also write a read's result into its invocation, and there a missing answer
//! is a wrong one. So a repeated argument is excused only for a method that never returns a value.
//! The check assumes that, watches the model's replies, and starts again if one of them disproves it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::custom::protocol::{Description, Transition};

/// What the model has shown about the functions whose completion always repeats the argument.
pub(crate) struct Echoes {
    functions: BTreeMap<String, EchoingFunction>,
}

#[derive(Default)]
struct EchoingFunction {
    is_excused: bool,
    has_returned_value: bool,
    has_changed_state: bool,
}

impl Echoes {
    pub fn from_names(names: &BTreeSet<String>) -> Echoes {
        Echoes { functions: names.iter().map(|name| (name.clone(), EchoingFunction::default())).collect() }
    }

    /// Whether no answer of this function matches any value, for now.
    pub fn may_excuse(&self, name: &str) -> bool {
        self.functions.contains_key(name)
    }

    /// Records that a missing answer was accepted. Returns whether it is the function's first.
    pub fn excuse(&mut self, name: &str) -> bool {
        self.functions.get_mut(name).is_some_and(|function| !std::mem::replace(&mut function.is_excused, true))
    }

    /// Records what the model does with a call of this function in the state `before`.
    pub fn observe(&mut self, name: &str, before: &Value, next: &[Transition]) {
        if let Some(function) = self.functions.get_mut(name) {
            function.has_returned_value |= next.iter().any(Transition::has_value);
            function.has_changed_state |= next.iter().any(|transition| transition.state != *before);
        }
    }

    /// Stops excusing the functions that have returned a value. Returns whether one of them was excused.
    pub fn withdraw_wrong_excuses(&mut self) -> bool {
        let was_wrong = self.functions.values().any(|function| function.is_excused && function.has_returned_value);
        self.functions.retain(|_, function| !function.has_returned_value);
        was_wrong
    }

    /// The reason for `unknown` if an excused function may return a value in a state that was never reached.
    pub fn unproven_excuse(&self, description: &Description) -> Option<String> {
        let may_return_value = |name: &str, function: &EchoingFunction| {
            // What changes nothing is there for its answer.
            description.returns_value(name).unwrap_or(!function.has_changed_state)
        };
        let (name, _) = self.functions.iter().find(|(name, it)| it.is_excused && may_return_value(name, it))?;
        Some(format!(
            "the model gave no answer to `{name}`, where the history has the argument again; that is a wrong answer \
             if the method can return a value, and otherwise let it return its argument"
        ))
    }
}
