//! Generates the transactions of `list-append` and `rw-register`.
//!
//! Anomalies need contention, so only a few keys are live at a time. A key is retired after some
//! writes, so that lists stay short and old writes cannot hide new ones. Elle's generator does the
//! same (Kingsbury & Alvaro, VLDB 2020).

use base::{Seed, mix};
use history::{Datum, Function, Invocation};
use plan::Table;
use plan::reference::{Field, field};

use crate::mix::unit;
use crate::{Generator, keys};

/// The settings of both workloads.
pub(crate) const OPTIONS: &[Field] = &[
    field("keys", "a whole number", "10", "How many keys are live at a time."),
    field("length", "a whole number", "4", "Most reads and writes of a transaction."),
    field(
        "writes_per_key",
        "a whole number",
        "32",
        "After about this many writes, a new key takes the place of an old one.",
    ),
];

/// The limit of micro-operations in a transaction; it keeps written values unique.
const MAX_TRANSACTION_LENGTH: u64 = 64;

/// Transactions of reads and writes in equal parts.
#[derive(Clone, Debug)]
pub(crate) struct Transactions {
    seed: u64,
    keys: u64,
    length: u64,
    /// How many transactions a key stays live.
    key_lifetime: u64,
    /// The name of a write: `append` or `w`.
    write: &'static str,
    /// One past the highest index so far, for the final reads.
    generated: u64,
}

impl Transactions {
    pub(crate) fn from_plan(section: &Table<'_>, seed: Seed, write: &'static str) -> Option<Transactions> {
        let keys = keys::count_from_plan(section, OPTIONS, "keys");
        let length = section.or_declared::<u64>(OPTIONS, "length");
        let writes = section.or_declared::<u64>(OPTIONS, "writes_per_key");
        if !(1..=MAX_TRANSACTION_LENGTH).contains(&length) {
            let help = format!("choose from 1 to {MAX_TRANSACTION_LENGTH}");
            section.error("length", format!("`length` is {length}"), help);
            return None;
        }
        let keys = u64::from(keys?);
        // Half of the steps write, and a transaction has (1 + length) / 2 of them.
        let key_lifetime = (writes.max(1).saturating_mul(keys * 4) / (1 + length)).max(1);
        Some(Transactions { seed: seed.derive("transactions").0, keys, length, key_lifetime, write, generated: 0 })
    }

    /// The key in this slot at the time of transaction `index`. Slots retire their keys one after
    /// another.
    fn key(&self, slot: u64, index: u64) -> i64 {
        // slot * key_lifetime / keys, without overflow.
        let head_start = slot * (self.key_lifetime / self.keys) + slot * (self.key_lifetime % self.keys) / self.keys;
        let generation = (index + head_start) / self.key_lifetime;
        (generation * self.keys + slot) as i64
    }
}

impl Generator for Transactions {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        self.generated = self.generated.max(index + 1);
        let word = |part: u64| mix(self.seed, index * (MAX_TRANSACTION_LENGTH + 1) + part);
        let length = 1 + word(MAX_TRANSACTION_LENGTH) % self.length;
        let step = |part: u64| -> Datum {
            let drawn = word(part);
            let key = self.key(drawn % self.keys, index).into();
            // Values are unique, because they encode the index and the step.
            let value = (index * MAX_TRANSACTION_LENGTH + part + 1) as i64;
            if unit(mix(drawn, 1)) < 0.5 {
                ["r".into(), key, Datum::Nil].into()
            } else {
                [self.write.into(), key, value.into()].into()
            }
        };
        Invocation::new("txn", Function::Txn, 0, Datum::list((0..length).map(step)))
    }

    /// Reads of all keys that were ever live, in batches.
    fn final_reads(&self) -> Vec<Invocation> {
        let keys_of_slot = |slot: u64| {
            let key_count = self.generated.checked_sub(1).map_or(0, |last| self.key(slot, last) / self.keys as i64 + 1);
            (0..key_count).map(move |generation| generation * self.keys as i64 + slot as i64)
        };
        let keys: Vec<i64> = (0..self.keys).flat_map(keys_of_slot).collect();
        let reads = |keys: &[i64]| Datum::list(keys.iter().map(|key| ["r".into(), (*key).into(), Datum::Nil].into()));
        keys.chunks(4).map(|keys| Invocation::new("txn", Function::Txn, 0, reads(keys))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_endless_writes_per_key_no_key_is_retired() {
        let document = plan::Document::parse("plan.toml", &format!("writes_per_key = {}", i64::MAX)).unwrap();
        let transactions = Transactions::from_plan(&document.root(), Seed(1), "append").unwrap();
        assert_eq!(transactions.key(9, 1 << 40), 9);
    }
}
