//! `ycsb-e`: YCSB's workload E, with 95 % scans of up to a hundred records, 5 %
//! inserts.
//!
//! **Object**: transactions, because a scan is a transaction that reads records in order.
//! **Guarantee under test**: strict serializability, or the weaker level that the plan names.
//! **Anomalies**: scans that see only some of the writes.

use base::{Seed, mix};
use history::{Datum, Function, Invocation};
use plan::Table;
use plan::reference::field;

use super::INSERT_ONE_IN;
use crate::keys::{self, ScrambledZipf};
use crate::{Generator, Workload};

/// The registry's entry.
pub static YCSB_E: Workload = Workload {
    name: "ycsb-e",
    object: "txn",
    about: "mix `e` of the benchmark YCSB: 95 % scans, each a transaction that reads up to a hundred records in order, and 5 % inserts",
    reveals: "scans that see half of what was written, under a load that other tools have too",
    functions: &[Function::Txn],
    options: &[
        field("records", "a whole number", "1000", "How many records there are at first."),
        field("insert", "true or false", "true", "Whether the first operations insert every record."),
        field("scan_length", "a whole number", "100", "Most records of a scan; how many is drawn evenly."),
    ],
    build: |section, seed| Some(Box::new(Scans::from_plan(section, seed)?)),
};

struct Scans {
    seed: u64,
    records: u64,
    /// The number of initial operations that insert the records.
    inserted: u64,
    max_scan_length: u64,
    scrambled: ScrambledZipf,
    /// The initial records plus all inserts so far.
    record_count: u64,
}

impl Scans {
    fn from_plan(section: &Table<'_>, seed: Seed) -> Option<Scans> {
        let records = keys::count_from_plan(section, YCSB_E.options, "records");
        let insert = section.or_declared::<bool>(YCSB_E.options, "insert");
        let max_scan_length = section.or_declared::<u64>(YCSB_E.options, "scan_length");
        if !(1..=1000).contains(&max_scan_length) {
            section.error("scan_length", format!("a scan of {max_scan_length} records"), "choose from 1 to 1000");
            return None;
        }
        let count = records?;
        let seed = seed.derive("ycsb").0;
        let records = u64::from(count);
        let inserted = if insert { records } else { 0 };
        let scrambled = ScrambledZipf::new(count);
        Some(Scans { seed, records, inserted, max_scan_length, scrambled, record_count: records })
    }
}

fn transaction(steps: impl Iterator<Item = Datum>) -> Invocation {
    Invocation::new("txn", Function::Txn, 0, Datum::list(steps))
}

fn write(record: u64, index: u64) -> Invocation {
    transaction(std::iter::once(["w".into(), (record as i64).into(), (index as i64 + 1).into()].into()))
}

fn scan(records: std::ops::Range<u64>) -> Invocation {
    transaction(records.map(|record| ["r".into(), (record as i64).into(), Datum::Nil].into()))
}

impl Generator for Scans {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        let Some(since_preload) = index.checked_sub(self.inserted) else { return write(index, index) };
        // Each block of twenty operations has one insert, so the number of earlier inserts follows
        // from the index.
        let block = since_preload / INSERT_ONE_IN;
        let offset = since_preload % INSERT_ONE_IN;
        let insert = mix(self.seed ^ 1, block) % INSERT_ONE_IN;
        let next = self.records + block + u64::from(insert < offset);
        if offset == insert {
            self.record_count = self.record_count.max(next + 1);
            return write(next, index);
        }
        let word = mix(self.seed, index);
        let first = u64::from(self.scrambled.key(word));
        scan(first..(first + 1 + mix(word, 1) % self.max_scan_length).min(next))
    }

    fn preload(&self) -> u64 {
        self.inserted
    }

    fn final_reads(&self) -> Vec<Invocation> {
        (0..self.record_count).step_by(50).map(|first| scan(first..(first + 50).min(self.record_count))).collect()
    }
}

#[cfg(test)]
mod tests {
    use plan::Document;

    use super::*;

    #[test]
    fn one_operation_in_twenty_inserts_and_the_others_scan() {
        let document = Document::parse("my.toml", "[workload]\nrecords = 500\nscan_length = 10").expect("a plan");
        let mut scans = Scans::from_plan(&document.root().section("workload"), Seed(3)).expect("nothing is wrong");
        let mut inserted = 0;
        let mut read = 0;
        for index in 0..20_500 {
            let invoked = scans.invocation(index, 0);
            let steps = invoked.body.items().to_vec();
            let is_write = steps[0].items()[0] == "w".into();
            inserted += u64::from(is_write);
            read += if is_write { 0 } else { steps.len() };
            assert!((1..=10).contains(&steps.len()), "{steps:?}");
        }
        assert_eq!((inserted, scans.record_count), (1_500, 1_500), "five hundred first, then one in twenty");
        assert!((5.3..5.7).contains(&(read as f64 / 19_000.0)), "{read}");
        assert_eq!(scans.final_reads().len(), 30);
    }
}
