//! `register`: reads and blind writes of single keys.
//!
//! **Object**: a register per key. **Guarantee under test**: linearizability (a read returns the
//! latest write that could have taken effect). **Anomalies**: stale reads, lost writes, reads of
//! values that were never written, split brain. Every write has a value of its own, which makes the
//! check linear-time and a witness easy to read.

use base::Seed;
use history::{Function, Request};
use plan::{EffectivePlan, Table};

use crate::generator::WrittenKeys;
use crate::keys::{self, Distribution, Keys};
use crate::mix::{self, Mix};
use crate::{Generator, Workload};

/// The registry's entry.
pub static REGISTER: Workload = Workload {
    name: "register",
    object: "register",
    about: "reads and blind writes of single keys; every value is unique",
    reveals: "stale reads, lost writes, values that were never written, split brain",
    functions: &[Function::Read, Function::Write],
    options: keys::OPTIONS,
    build: |section, seed| {
        let varies_length = section.get_or_declared(keys::OPTIONS, "vary_length");
        Some(Box::new(Register { varies_length, ..Register::new(seed, &Options::from_plan(section)?) }))
    },
};

/// The workload's settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Options {
    /// How many keys.
    pub keys: u32,
    /// How operations spread over them.
    pub distribution: Distribution,
    /// Share of reads; the others are writes.
    pub reads: f64,
    /// Bytes of a written value on the wire.
    pub value_size: u32,
}

impl Options {
    /// Reads a `[workload]` section.
    pub fn from_plan(section: &Table<'_>) -> Option<Options> {
        // All settings are read before returning, so that all errors are reported.
        let keys = keys::count_from_plan(section, keys::OPTIONS, "keys");
        let distribution = Distribution::from_plan(section);
        let value_size = mix::value_size_from_plan(section, keys::OPTIONS);
        let read = mix::declared("read");
        let [reads, _] = mix::from_plan(section, [read, ("write", 1.0 - read.1)])?;
        Some(Options { keys: keys?, distribution, reads, value_size: value_size? })
    }
}

/// Fifty keys and half reads: enough contention to expose anomalies, and few final reads.
impl Default for Options {
    fn default() -> Self {
        Options::from_plan(&EffectivePlan::default().document().root()).expect("the declared defaults are valid")
    }
}

/// Reads and writes.
#[derive(Clone, Debug)]
pub struct Register {
    keys: Keys,
    mix: Mix,
    value_size: u32,
    varies_length: bool,
    touched: WrittenKeys,
}

impl Register {
    /// The workload of this seed.
    pub fn new(seed: Seed, options: &Options) -> Self {
        let keys = Keys::new(seed, options.keys, options.distribution);
        let mix = Mix::new(seed, options.reads, 1.0 - options.reads, 0.0);
        let touched = WrittenKeys::new(keys.count());
        Register { keys, mix, value_size: options.value_size.max(8), varies_length: false, touched }
    }
}

impl Generator for Register {
    fn request(&mut self, index: u64) -> Request {
        let key = self.keys.key(index);
        match self.mix.function(index) {
            Function::Read => Request::read(key),
            _ => {
                self.touched.insert(key);
                Request { size: self.value_size, ..Request::write(key, mix::written_value(index, self.varies_length)) }
            }
        }
    }

    fn value_sizes(&self) -> Vec<u32> {
        vec![self.value_size]
    }

    fn asks(&self, function: Function) -> bool {
        self.mix.asks(function)
    }

    fn final_reads(&self) -> Vec<Request> {
        self.touched.reads()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_request_depends_on_seed_and_index_alone() {
        let mut forwards = Register::new(Seed(5), &Options::default());
        let mut backwards = Register::new(Seed(5), &Options::default());
        let mut other = Register::new(Seed(6), &Options::default());
        let there: Vec<_> = (0..500).map(|i| forwards.request(i)).collect();
        let mut back: Vec<_> = (0..500).rev().map(|i| backwards.request(i)).collect();
        back.reverse();
        assert_eq!(there, back);
        assert_ne!(there, (0..500).map(|i| other.request(i)).collect::<Vec<_>>());
    }

    #[test]
    fn values_are_unique_and_final_reads_cover_what_was_written() {
        let mut workload = Register::new(Seed(5), &Options { keys: 200, ..Options::default() });
        assert_eq!(workload.final_reads(), []);
        let writes: Vec<Request> =
            (0..300).map(|i| workload.request(i)).filter(|r| r.function == Function::Write).collect();
        let values: BTreeSet<u64> = writes.iter().map(|r| r.argument).collect();
        assert_eq!(values.len(), writes.len());
        let written: BTreeSet<u32> = writes.iter().map(|r| r.key).collect();
        let read: Vec<u32> = workload.final_reads().iter().map(|r| r.key).collect();
        assert_eq!(read, written.into_iter().collect::<Vec<_>>());
    }
}
