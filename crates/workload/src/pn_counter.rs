//! `pn-counter`: processes add positive and negative amounts to counters, and read them.
//!
//! **Object**: counters whose replicas may lag. **Guarantee under test**: every final read is the
//! sum of all acknowledged additions and some indeterminate ones. **Anomalies**: additions that are
//! lost or applied twice. **Final reads**: every counter, on every node.

use history::Function;
use plan::reference::field;

use crate::Workload;
use crate::choice::{Choice, keys_field};
use crate::counter::{Amounts, CounterGenerator};

/// The registry's entry.
pub static PN_COUNTER: Workload = Workload {
    name: "pn-counter",
    object: "counter",
    about: "numbers, also negative ones, are added to counters whose replicas may be late",
    reveals: "additions that are lost or applied twice",
    functions: &[Function::Add, Function::Read],
    options: &[
        keys_field("1", "How many counters there are."),
        field("least", "a whole number", "-5", "The least number that is added; with 0 counters only grow."),
        field("most", "a whole number", "4", "The largest."),
    ],
    build: |section, seed| {
        let [least, most] = ["least", "most"].map(|key| section.or_declared::<i64>(PN_COUNTER.options, key));
        let choice = Choice::from_plan(section, seed, [("add", 0.5), ("read", 0.5)], PN_COUNTER.options)?;
        if least > most || least.checked_sub(most).is_none() {
            let help = "swap them, or take smaller numbers";
            section.error("least", "`least` is above `most`, or too far below it", help);
            return None;
        }
        let amounts = Amounts { seed: seed.derive("amounts"), least, most };
        Some(Box::new(CounterGenerator { choice, amounts, model: None }))
    },
};
