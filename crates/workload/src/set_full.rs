//! `set-full`: elements are added, and the whole set is read throughout the load.
//!
//! **Object**: sets. **Guarantee under test**: no acknowledged or observed element is permanently
//! lost (Jepsen's set-full); replicas may lag. **Anomalies**: lost or duplicated elements. **Final
//! reads**: every set, on every node.

use history::Function;

use crate::Workload;
use crate::choice::{Choice, keys_field};
use crate::set::SetGenerator;

/// The registry's entry.
pub static SET_FULL: Workload = Workload {
    name: "set-full",
    object: "set",
    about: "elements are added to sets whose replicas may be late, and everything is read all the time",
    reveals: "elements that are lost for good, elements that are there twice",
    functions: &[Function::Add, Function::Read],
    options: &[keys_field("1", "How many sets there are.")],
    build: |section, seed| {
        let choice = Choice::from_plan(section, seed, [("add", 0.5), ("read", 0.5)], SET_FULL.options)?;
        Some(Box::new(SetGenerator { choice, model: None }))
    },
};
