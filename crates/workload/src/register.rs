//! `register`: reads and blind writes of single keys.
//!
//! **Object**: a register per key. **Guarantee under test**: linearizability (a read returns the
//! latest write that could have taken effect). **Anomalies**: stale reads, lost writes, reads of
//! values that were never written, split brain. Every write has a value of its own, which makes the
//! check linear-time and a witness easy to read. A delete is a write of nil. That value repeats, so
//! the checker searches for an order of such a key.

use base::Seed;
use history::{Function, Invocation, NIL, Request};
use plan::{EffectivePlan, Table};

use crate::generator::WrittenKeys;
use crate::keys::{self, Distribution, Keys};
use crate::mix::{self, Mix};
use crate::values::{SizeRange, WrittenValues};
use crate::{Generator, Workload};

/// The registry's entry.
pub static REGISTER: Workload = Workload {
    name: "register",
    object: "register",
    about: "reads and blind writes of single keys; every value is unique",
    reveals: "stale reads, lost writes, values that were never written, split brain",
    functions: &[Function::Read, Function::Write],
    options: keys::REGISTER_OPTIONS,
    build: |section, seed| Some(Box::new(Register::from_plan(section, seed)?)),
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
    /// Reads a `[workload]` section. Of a range of sizes, it keeps the greatest.
    pub fn from_plan(section: &Table<'_>) -> Option<Options> {
        Options::with_sizes(section).map(|(options, _)| options)
    }

    fn with_sizes(section: &Table<'_>) -> Option<(Options, SizeRange)> {
        // All settings are read before returning, so that all errors are reported.
        let keys = keys::count_from_plan(section, keys::OPTIONS, "keys");
        let distribution = Distribution::from_plan(section);
        let sizes = SizeRange::from_plan(section);
        let read = mix::declared("read");
        let [reads, _] = mix::from_plan(section, [read, ("write", 1.0 - read.1)])?;
        let sizes = sizes?;
        Some((Options { keys: keys?, distribution, reads, value_size: sizes.max as u32 }, sizes))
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
    values: WrittenValues,
    /// The share of the writes that delete.
    deletes: f64,
    delete_seed: u64,
    touched: WrittenKeys,
}

impl Register {
    /// The workload of this seed.
    pub fn new(seed: Seed, options: &Options) -> Self {
        let keys = Keys::new(seed, options.keys, options.distribution);
        let mix = Mix::new(seed, options.reads, 1.0 - options.reads, 0.0);
        let touched = WrittenKeys::new(keys.count());
        let values = WrittenValues::from_size(options.value_size);
        Register { keys, mix, values, deletes: 0.0, delete_seed: seed.derive("deletes").0, touched }
    }

    fn from_plan(section: &Table<'_>, seed: Seed) -> Option<Register> {
        let (options, sizes) = Options::with_sizes(section).unzip();
        let values = WrittenValues::from_plan(section, sizes.map(|sizes| sizes.draw(seed.derive("sizes"))));
        let deletes = mix::deletes_from_plan(section, keys::REGISTER_OPTIONS)?;
        Some(Register { values: values?, deletes, ..Register::new(seed, &options?) })
    }

    fn write(&self, key: u32, index: u64) -> Request {
        if mix::unit(base::mix(self.delete_seed, index)) < self.deletes {
            return Request { size: 0, ..Request::write(key, NIL) };
        }
        let number = self.values.number(index);
        Request { size: self.values.size(number), ..Request::write(key, number) }
    }

    fn request(&mut self, index: u64) -> Request {
        let key = self.keys.key(index);
        match self.mix.function(index) {
            Function::Read => Request::read(key),
            _ => {
                self.touched.insert(key);
                self.write(key, index)
            }
        }
    }
}

impl Generator for Register {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        self.request(index).into()
    }

    fn value_sizes(&self) -> Vec<u32> {
        self.values.sizes.clone()
    }

    fn invokes(&self, function: Function) -> bool {
        self.mix.invokes(function)
    }

    fn final_reads(&self) -> Vec<Invocation> {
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
        let read: Vec<u32> = workload.final_reads().iter().map(|read| read.request.key).collect();
        assert_eq!(read, written.into_iter().collect::<Vec<_>>());
    }
}
