//! Splits a workload over several load threads, with one generator for each, and merges their final
//! reads.

use std::collections::HashSet;

use base::Time;
use history::{Answer, Function, Invocation, Request};

use crate::scenario::Sessions;
use crate::{Access, Arrivals, Continuation, Generator};

/// One workload for several threads: an identical generator for each.
///
/// An operation depends only on its index, or on earlier responses to its process. So each thread
/// generates the operations of its own indices and processes, and together they generate what one
/// generator would. The final reads are the union of theirs.
pub struct Shards {
    /// Invariant: at least one.
    all: Vec<Box<dyn Generator>>,
}

impl Shards {
    /// Combines `first` and `more`, and divides the data rows among them.
    pub fn new(first: Box<dyn Generator>, more: impl IntoIterator<Item = Box<dyn Generator>>) -> Shards {
        let mut shards = Shards { all: std::iter::once(first).chain(more).collect() };
        shards.keep_rows(0, 1);
        shards
    }
}

impl Generator for Shards {
    fn unsent_request(&mut self, index: u64) -> Request {
        self.all[0].unsent_request(index)
    }

    fn value_sizes(&self) -> Vec<u32> {
        self.all[0].value_sizes()
    }

    fn invokes(&self, function: Function) -> bool {
        self.all[0].invokes(function)
    }

    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        self.all[0].invocation(index, process)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        distinct(self.all.iter().flat_map(|shard| shard.final_reads()))
    }

    fn follow_up(&self, read: &Invocation, answer: &Answer) -> Option<Invocation> {
        self.all.iter().find_map(|shard| shard.follow_up(read, answer))
    }

    fn probe(&mut self, access: Access, index: u64, process: u32) -> Option<Invocation> {
        self.all[0].probe(access, index, process)
    }

    fn preload(&self) -> u64 {
        self.all[0].preload()
    }

    fn model(&self) -> Option<&'static str> {
        self.all[0].model()
    }

    fn arrivals(&self) -> Option<Arrivals> {
        self.all[0].arrivals()
    }

    fn burst(&self) -> u64 {
        self.all[0].burst()
    }

    fn listens(&self) -> bool {
        self.all[0].listens()
    }

    fn can_skip(&self) -> bool {
        self.all[0].can_skip()
    }

    fn needs_client_program(&self) -> Option<&'static str> {
        self.all[0].needs_client_program()
    }

    fn setup_value(&self) -> history::Datum {
        self.all[0].setup_value()
    }

    fn prepare(&mut self, index: u64, process: u32, due: Time) -> Option<Continuation> {
        self.all[0].prepare(index, process, due)
    }

    fn on_complete(&mut self, process: u32, invoked: &Invocation, answer: &mut Answer, now: Option<Time>) {
        self.all[0].on_complete(process, invoked, answer, now);
    }

    fn sessions(&self) -> Option<&Sessions> {
        self.all[0].sessions()
    }

    fn sessions_mut(&mut self) -> Option<&mut Sessions> {
        self.all[0].sessions_mut()
    }

    fn think_time(&self, process: u32) -> Continuation {
        self.all[0].think_time(process)
    }

    fn initial_operations(&self) -> Vec<Invocation> {
        self.all[0].initial_operations()
    }

    fn keep_rows(&mut self, first: usize, of: usize) {
        let threads = self.all.len();
        self.all.iter_mut().enumerate().for_each(|(thread, shard)| shard.keep_rows(first + thread * of, of * threads));
    }

    fn shards(&mut self) -> &mut [Box<dyn Generator>] {
        &mut self.all
    }
}

/// Removes duplicates, keeping the order.
fn distinct<T: Clone + Eq + std::hash::Hash>(all: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    all.filter(|item| seen.insert(item.clone())).collect()
}

#[cfg(test)]
mod tests {
    use base::Seed;

    use super::*;
    use crate::register::{Options, Register};

    #[test]
    fn together_they_want_to_know_what_one_would() {
        let make = || -> Box<dyn Generator> { Box::new(Register::new(Seed(1), &Options::default())) };
        let mut whole = make();
        let mut shards = Shards::new(make(), [make()]);
        for index in 0..100 {
            let asked = shards.shards()[index as usize % 2].invocation(index, 0);
            assert_eq!(asked, whole.invocation(index, 0));
        }
        let sorted = |mut reads: Vec<Invocation>| {
            reads.sort_by_key(|read| read.request.key);
            reads
        };
        assert_eq!(sorted(shards.final_reads()), whole.final_reads());
    }
}
