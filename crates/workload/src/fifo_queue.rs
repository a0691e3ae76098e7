//! `fifo-queue`: processes enqueue and dequeue, and values must come out in order.
//!
//! **Object**: queues. **Guarantee under test**: linearizability. **Anomalies**: values that come
//! out twice, out of order or never. **Final reads**: each queue is dequeued as often as values may
//! be left in it, and once more.

use base::Time;
use history::{Answer, Datum, Function, Invocation, Outcome};

use crate::choice::{Choice, keys_field, value};
use crate::{Generator, Workload, mix};

/// The registry's entry.
pub static FIFO_QUEUE: Workload = Workload {
    name: "fifo-queue",
    object: "queue",
    about: "values are enqueued and dequeued, first in, first out; every value is enqueued once",
    reveals: "values that come out twice, out of order or never",
    functions: &[Function::Enqueue, Function::Dequeue],
    options: &[keys_field("5", "How many queues there are.")],
    build: |section, seed| {
        let choice = Choice::from_plan(section, seed, ["enqueue", "dequeue"].map(mix::declared), FIFO_QUEUE.options)?;
        let max_len = vec![0; choice.keys().len()];
        Some(Box::new(FifoQueueGenerator { choice, max_len }))
    },
};

struct FifoQueueGenerator {
    choice: Choice<2>,
    /// An upper bound on the length of each queue.
    max_len: Vec<usize>,
}

impl Generator for FifoQueueGenerator {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        let key = self.choice.key(index);
        match self.choice.function(index) {
            0 => Invocation::new("queue", Function::Enqueue, key, value(index)),
            _ => Invocation::new("queue", Function::Dequeue, key, Datum::Nil),
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let dequeues = |key| {
            let dequeue = Invocation::new("queue", Function::Dequeue, key, Datum::Nil);
            std::iter::repeat_n(dequeue, self.max_len[key as usize] + 1)
        };
        self.choice.keys().flat_map(dequeues).collect()
    }

    fn listens(&self) -> bool {
        true
    }

    fn on_complete(&mut self, _process: u32, invoked: &Invocation, answer: &mut Answer, _now: Option<Time>) {
        let max_len = &mut self.max_len[invoked.request.key as usize];
        match (invoked.request.function, answer.completion.outcome) {
            (Function::Enqueue, Outcome::Ok | Outcome::Info) => *max_len += 1,
            // The dequeue may complete before the enqueue of its value.
            (Function::Dequeue, Outcome::Ok) if !answer.value().is_nil() => *max_len = max_len.saturating_sub(1),
            _ => {}
        }
    }
}
