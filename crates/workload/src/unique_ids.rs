//! `unique-ids`: every process requests new ids.
//!
//! **Object**: a source of ids. **Guarantee under test**: no id is given out twice. **Anomalies**:
//! duplicates. **Final reads**: one more id, which shows whether a restart has forgotten the others.

use history::{Datum, Function, Invocation};

use crate::{Generator, Workload};

/// The registry's entry.
pub static UNIQUE_IDS: Workload = Workload {
    name: "unique-ids",
    object: "ids",
    about: "clients request new ids",
    reveals: "ids that are given out twice",
    functions: &[Function::Generate],
    options: &[],
    build: |_, _| Some(Box::new(UniqueIdsGenerator)),
};

struct UniqueIdsGenerator;

impl Generator for UniqueIdsGenerator {
    fn invocation(&mut self, _index: u64, _process: u32) -> Invocation {
        Invocation::new("ids", Function::Generate, 0, Datum::Nil)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![Invocation::new("ids", Function::Generate, 0, Datum::Nil)]
    }
}
