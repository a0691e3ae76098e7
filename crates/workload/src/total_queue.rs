//! `total-queue`: processes enqueue and dequeue, and every value must come out, in any order.
//!
//! **Object**: queues. **Guarantee under test**: every acknowledged value is delivered, and nothing
//! else (Jepsen's total-queue). **Anomalies**: lost values, values that nobody enqueued. **Final
//! reads**: one drain of each queue.

use history::{Datum, Function, Invocation};

use crate::choice::{Choice, keys_field, value};
use crate::{Generator, Workload, mix};

/// The registry's entry.
pub static TOTAL_QUEUE: Workload = Workload {
    name: "total-queue",
    object: "queue",
    about: "values are enqueued and dequeued; what is left is drained at the end",
    reveals: "lost values, values that nobody enqueued",
    functions: &[Function::Enqueue, Function::Dequeue, Function::Drain],
    options: &[keys_field("5", "How many queues there are.")],
    build: |section, seed| {
        let choice = Choice::from_plan(section, seed, ["enqueue", "dequeue"].map(mix::declared), TOTAL_QUEUE.options)?;
        Some(Box::new(TotalQueueGenerator { choice }))
    },
};

struct TotalQueueGenerator {
    choice: Choice<2>,
}

impl Generator for TotalQueueGenerator {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        let key = self.choice.key(index);
        match self.choice.function(index) {
            0 => Invocation::new("queue", Function::Enqueue, key, value(index)),
            _ => Invocation::new("queue", Function::Dequeue, key, Datum::Nil),
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.choice.keys().map(|key| Invocation::new("queue", Function::Drain, key, Datum::Nil)).collect()
    }
}
