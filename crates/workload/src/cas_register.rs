//! `cas-register`: reads, writes and compare-and-sets of single keys.
//!
//! **Object**: a register per key with compare-and-set. **Guarantee under test**: linearizability.
//! **Anomalies**, beyond `register`: a compare-and-set that took effect although it was refused,
//! one that overwrote a value it had not compared, two that both won over the same value.
//!
//! A compare-and-set needs a guess of the value it will find, and requests may not depend on
//! answers. The generator therefore keeps what each key *would* hold if operations took effect one
//! after the other in order of their index: three guesses in four are that value, one in four is
//! the value before it. On a quiet system the former succeed and the latter fail; under contention,
//! faults and reordering the share of successes falls. A guess that went wrong is repaired by the
//! next write to the key, which is why the mix needs writes.

use base::Seed;
use history::{Function, Invocation, NIL, Request};
use plan::{EffectivePlan, Table};

use crate::generator::WrittenKeys;
use crate::keys::{self, Distribution, Keys};
use crate::mix::{self, Mix};
use crate::values::WrittenValues;
use crate::{Generator, Workload};

/// One compare-and-set in this many carries a guess that is meant to fail.
const STALE_ONE_IN: u64 = 4;

/// The registry's entry.
pub static CAS_REGISTER: Workload = Workload {
    name: "cas-register",
    object: "cas-register",
    about: "reads, writes and compare-and-sets of single keys; without contention, three quarters of the compare-and-sets succeed",
    reveals: "what `register` reveals, refused compare-and-sets that took effect, two that won over the same value",
    functions: &[Function::Read, Function::Write, Function::Cas],
    options: keys::OPTIONS,
    build: |section, seed| {
        let options = Options::from_plan(section);
        let values = WrittenValues::from_plan(section, options.map(|options| vec![options.value_size]))?;
        Some(Box::new(CasRegister { values, ..CasRegister::new(seed, &options?) }))
    },
};

/// The workload's settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Options {
    /// How many keys.
    pub keys: u32,
    /// How operations spread over them.
    pub distribution: Distribution,
    /// Share of reads.
    pub reads: f64,
    /// Share of writes. Must not be 0 where compare-and-sets are used.
    pub writes: f64,
    /// Share of compare-and-sets.
    pub cas: f64,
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
        let shares = [mix::declared("read"), ("write", 0.25), mix::declared("cas")];
        let [reads, writes, cas] = mix::from_plan(section, shares)?;
        if cas > 0.0 && writes == 0.0 {
            let message = "compare-and-sets without writes: after one wrong guess no guess comes true again";
            section.error("mix", message, "give `write` a share of `mix`");
            return None;
        }
        Some(Options { keys: keys?, distribution, reads, writes, cas, value_size: value_size? })
    }
}

impl Default for Options {
    fn default() -> Self {
        Options::from_plan(&EffectivePlan::default().document().root()).expect("the declared defaults are valid")
    }
}

/// Reads, writes and compare-and-sets.
#[derive(Clone, Debug)]
pub struct CasRegister {
    seed: u64,
    keys: Keys,
    mix: Mix,
    values: WrittenValues,
    touched: WrittenKeys,
    /// For each key, its predicted value before request `next`, and the previous value.
    expected: Vec<[u64; 2]>,
    next: u64,
}

impl CasRegister {
    /// The workload of this seed.
    pub fn new(seed: Seed, options: &Options) -> Self {
        let keys = Keys::new(seed, options.keys, options.distribution);
        let mix = Mix::new(seed, options.reads, options.writes, options.cas);
        let touched = WrittenKeys::new(keys.count());
        let expected = vec![[NIL; 2]; keys.count() as usize];
        let values = WrittenValues::from_size(options.value_size);
        CasRegister { seed: seed.derive("guess").0, keys, mix, values, touched, expected, next: 0 }
    }

    /// Advances the predicted store to the state before `index`. Consecutive indices cost O(1)
    /// each, and an earlier index restarts from 0.
    fn simulate_until(&mut self, index: u64) {
        if index < self.next {
            self.expected.fill([NIL; 2]);
            self.next = 0;
        }
        for earlier in self.next..index {
            let takes_effect = match self.mix.function(earlier) {
                Function::Write => true,
                Function::Cas => !self.is_stale(earlier),
                _ => false,
            };
            if takes_effect {
                let [value, before] = &mut self.expected[self.keys.key(earlier) as usize];
                *before = *value;
                *value = self.values.number(earlier);
            }
        }
        self.next = index;
    }

    fn is_stale(&self, index: u64) -> bool {
        base::mix(self.seed, index).is_multiple_of(STALE_ONE_IN)
    }

    fn request(&mut self, index: u64) -> Request {
        let key = self.keys.key(index);
        let function = self.mix.function(index);
        if function == Function::Read {
            return Request::read(key);
        }
        self.touched.insert(key);
        let value = self.values.number(index);
        let request = match function {
            Function::Cas => {
                self.simulate_until(index);
                let [value_before, older] = self.expected[key as usize];
                // An unwritten key has no older value, so use one that no write produces.
                let stale = if older == value_before { 0 } else { older };
                Request::cas(key, if self.is_stale(index) { stale } else { value_before }, value)
            }
            _ => Request::write(key, value),
        };
        Request { size: self.values.size(value), ..request }
    }
}

impl Generator for CasRegister {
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
    use std::collections::BTreeMap;

    #[test]
    fn a_request_depends_on_seed_and_index_alone() {
        let options = Options { keys: 5, ..Options::default() };
        let mut one = CasRegister::new(Seed(5), &options);
        let mut two = CasRegister::new(Seed(5), &options);
        let there: Vec<_> = (0..300).map(|i| one.request(i)).collect();
        for i in [299, 3, 150, 149, 151, 0] {
            assert_eq!(two.request(i), there[i as usize], "request {i} out of order");
        }
    }

    #[test]
    fn on_a_sequential_store_three_in_four_guesses_hold() {
        let workload = CasRegister::new(Seed(5), &Options { keys: 5, ..Options::default() });
        let mut varying = workload.clone();
        varying.values.varies_length = true;
        check_guesses(varying);
        check_guesses(workload);
    }

    #[test]
    fn values_of_varying_length_shrink_and_stay_unique() {
        let mut values = Vec::from_iter((0..1_000).chain(999_000..1_001_000).map(|it| mix::written_value(it, true)));
        assert!(values[..1_000].windows(2).filter(|pair| pair[1].ilog10() < pair[0].ilog10()).count() > 200);
        values.sort_unstable();
        assert!(values.windows(2).all(|pair| pair[0] != pair[1]));
    }

    fn check_guesses(mut workload: CasRegister) {
        let mut store: BTreeMap<u32, u64> = BTreeMap::new();
        let [mut won, mut refused] = [0, 0];
        for request in (0..40_000).map(|i| workload.request(i)) {
            let found = store.get(&request.key).copied().unwrap_or(NIL);
            match request.function {
                Function::Read => {}
                Function::Cas if found != request.expected => refused += 1,
                function => {
                    won += u32::from(function == Function::Cas);
                    store.insert(request.key, request.argument);
                }
            }
        }
        let share = f64::from(won) / f64::from(won + refused);
        assert!((share - 0.75).abs() < 0.02, "{won} won, {refused} refused");
    }
}
