//! One operation of a step, in the form that the checker of its object reads.

use std::fmt::Write as _;

use history::event::Value;
use history::{Datum, Outcome};

use crate::workload::scenario::step::{FIRST_EVENT_NS, Step, StepOperation};

/// The process that has written what was there before the run.
const EXISTING_DATA: &str = "existing data";

pub(super) struct ObjectOperation<'a> {
    /// The step that performed it. For existing data, the step that saw it.
    pub step: &'a Step<'a>,
    process: Datum,
    pub function: &'a str,
    pub key: Datum,
    /// Its argument or its result.
    pub value: Datum,
    pub outcome: Outcome,
    pub sent: u64,
    pub done: u64,
}

impl<'a> ObjectOperation<'a> {
    /// The operations of one step are concurrent, so each after the first gets a process of its own.
    pub fn from_step(operation: &StepOperation<'a>, earlier_in_step: usize) -> ObjectOperation<'a> {
        let step = operation.step;
        let process = match earlier_in_step {
            0 => Datum::from(step.pair.process),
            _ => Datum::from(&*format!("{}, operation {}", step.pair.process, earlier_in_step + 1)),
        };
        let key = ["key", "set", "queue"].iter().find_map(|name| operation.field(name));
        let value = if operation.has_result() { operation.answer() } else { operation.field("value") };
        let mut value = value.map(datum).unwrap_or_default();
        if operation.function != "generate" {
            value = value.map_scalars(&without_trailing_zeros);
        }
        ObjectOperation {
            step,
            process,
            function: operation.function,
            key: key.map(datum).unwrap_or_default(),
            value,
            outcome: if operation.lacks_result() { Outcome::Info } else { step.pair.outcome },
            sent: step.ordered.start,
            done: step.ordered.end,
        }
    }

    /// A write before the run, of a value that this operation saw.
    pub fn existing(&self, function: &'a str, value: &Datum) -> ObjectOperation<'a> {
        ObjectOperation {
            step: self.step,
            process: EXISTING_DATA.into(),
            function,
            key: self.key.clone(),
            value: value.clone(),
            outcome: Outcome::Ok,
            sent: 0,
            done: 0,
        }
    }

    /// A write before the run of what this read saw, concurrent with those of other numbers.
    pub fn alternative(&self, number: usize) -> ObjectOperation<'a> {
        ObjectOperation {
            process: Datum::from(&*format!("{EXISTING_DATA} {number}")),
            sent: 1,
            done: FIRST_EVENT_NS - 1,
            ..self.existing("write", &self.value)
        }
    }

    pub fn is_ok(&self, function: &str) -> bool {
        self.function == function && self.outcome == Outcome::Ok
    }

    /// The operation as a line of JSON Lines.
    pub fn line(&self) -> String {
        let ObjectOperation { process, key, value, outcome, sent, done, .. } = self;
        let mut line = format!("{{\"process\":{process},\"f\":{},\"value\":{value}", Datum::from(self.function));
        if !key.is_nil() {
            let _ = write!(line, ",\"key\":{key}");
        }
        let _ = write!(line, ",\"outcome\":\"{outcome}\",\"sent\":{sent}");
        if *outcome != Outcome::Info {
            let _ = write!(line, ",\"done\":{done}");
        }
        line + "}\n"
    }
}

fn datum(value: Value<'_>) -> Datum {
    match (value.integer(), value.word()) {
        (Some(number), _) => number.into(),
        (_, Some(word)) => number_or_text(word),
        _ if value.is_map() => {
            let mut pairs = Vec::from_iter(value.pairs().map(|(name, value)| (datum(name), datum(value))));
            pairs.sort();
            Datum::map(pairs)
        }
        _ if value.is_sequence() => Datum::list(value.items().map(datum)),
        _ => Datum::Nil,
    }
}

/// Paths, forms and pages have no types, so `"7"` is 7. `"007"` is not.
fn number_or_text(text: &str) -> Datum {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => number.into(),
        _ => text.into(),
    }
}

/// A server may answer `19.9` for `19.90`, and `5.0` for `5`.
fn without_trailing_zeros(scalar: &Datum) -> Datum {
    let is_decimal = |text: &&str| text.contains('.') && !text.contains(['e', 'E']) && text.parse::<f64>().is_ok();
    match scalar.text().filter(is_decimal) {
        Some(text) => number_or_text(text.trim_end_matches('0').trim_end_matches('.')),
        None => scalar.clone(),
    }
}
