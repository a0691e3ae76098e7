//! `counter`: processes increment counters and read them.
//!
//! **Object**: counters. **Guarantee under test**: linearizability. **Anomalies**: increments that
//! are lost or applied twice, reads that go back. **Final reads**: every counter, on every node.

use base::{Seed, mix};
use history::{Datum, Function, Invocation};

use crate::choice::{Choice, keys_field};
use crate::{Generator, Workload};

/// The registry's entry.
pub static COUNTER: Workload = Workload {
    name: "counter",
    object: "counter",
    about: "counters are incremented by one and read",
    reveals: "increments that are lost or applied twice, reads that go back",
    functions: &[Function::Add, Function::Read],
    options: &[keys_field("5", "How many counters there are.")],
    build: |section, seed| {
        let choice = Choice::from_plan(section, seed, [("add", 0.5), ("read", 0.5)], COUNTER.options)?;
        Some(Box::new(CounterGenerator { choice, amounts: Amounts::ONE, model: Some("linearizable") }))
    },
};

/// Adds to counters and reads them.
pub(crate) struct CounterGenerator {
    pub choice: Choice<2>,
    pub amounts: Amounts,
    pub model: Option<&'static str>,
}

/// The inclusive range of the amounts that are added.
pub(crate) struct Amounts {
    pub seed: Seed,
    pub least: i64,
    pub most: i64,
}

impl Amounts {
    const ONE: Amounts = Amounts { seed: Seed(0), least: 1, most: 1 };

    fn draw(&self, index: u64) -> i64 {
        self.least + (mix(self.seed.0, index) % (self.most.abs_diff(self.least) + 1)) as i64
    }
}

impl Generator for CounterGenerator {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        let key = self.choice.key(index);
        match self.choice.function(index) {
            0 => Invocation::new("counter", Function::Add, key, self.amounts.draw(index)),
            _ => Invocation::new("counter", Function::Read, key, Datum::Nil),
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.choice.keys().map(|key| Invocation::new("counter", Function::Read, key, Datum::Nil)).collect()
    }

    fn model(&self) -> Option<&'static str> {
        self.model
    }
}
