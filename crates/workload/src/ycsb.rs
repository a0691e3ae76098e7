//! `ycsb`: the mixes of the Yahoo! Cloud Serving Benchmark (Cooper et al., SoCC 2010), run on
//! registers.
//!
//! **Object**: a register per record. **Guarantee under test**: linearizability. **Anomalies**:
//! those of `register`, under a load whose results can be compared with those of other tools.
//!
//! | mix | operations | of which records |
//! | --- | --- | --- |
//! | `a` | 50 % reads, 50 % updates | zipfian, scrambled |
//! | `b` | 95 % reads, 5 % updates | zipfian, scrambled |
//! | `c` | reads | zipfian, scrambled |
//! | `d` | 95 % reads, 5 % inserts | the latest |
//! | `e` | 95 % scans, 5 % inserts | zipfian, scrambled; `ycsb-e`, of transactions ([`scans`]) |
//! | `f` | 50 % reads, 50 % read-modify-writes | zipfian, scrambled |
//!
//! The first operations insert every record once, as the benchmark's own load phase does. A
//! read-modify-write is a read, and then a write to the same record by the same process: two
//! operations, as in the benchmark itself, and no compare-and-set.

pub mod scans;

use std::collections::BTreeMap;

use base::{Seed, Time, mix};
use history::{Answer, Function, Invocation, Outcome, Request};
use plan::Table;
use plan::reference::field;

use crate::generator::WrittenKeys;
use crate::keys::{self, Latest, ScrambledZipf};
use crate::mix::{self, unit};
use crate::{Access, Generator, Workload};

/// The registry's entry.
pub static YCSB: Workload = Workload {
    name: "ycsb",
    object: "register",
    about: "the mixes `a`, `b`, `c`, `d` and `f` of the benchmark YCSB, with its distributions of keys",
    reveals: "what `register` reveals, under a load that other tools have too",
    functions: &[Function::Read, Function::Write],
    options: &[
        field(
            "mix",
            "`a`, `b`, `c`, `d` or `f`",
            "\"a\"",
            "`a`: 50 % reads, 50 % updates; `b`: 95 % and 5 %; `c`: reads; `d`: 95 % reads of the latest records, 5 % inserts; `f`: 50 % reads, 50 % read-modify-writes. \
             For the scans of `e` there is `ycsb-e`.",
        ),
        field("records", "a whole number", "1000", "How many records there are at first."),
        field(
            "insert",
            "true or false",
            "true",
            "Whether the first operations insert every record: give `phases.warmup` the time for it, or these writes are measured too.",
        ),
        field("value_size", "a size", "\"1000B\"", "Bytes of a written value on the wire, as for `register`."),
    ],
    build: |section, seed| Some(Box::new(Ycsb::from_plan(section, seed)?)),
};

/// The operations other than reads, and how often.
#[derive(Clone, Copy, Debug, PartialEq)]
enum YcsbMix {
    Updates(f64),
    Inserts,
    ReadModifyWrites,
    Scans,
}

const MIXES: &[(&str, YcsbMix)] = &[
    ("a", YcsbMix::Updates(0.5)),
    ("b", YcsbMix::Updates(0.05)),
    ("c", YcsbMix::Updates(0.0)),
    ("d", YcsbMix::Inserts),
    ("e", YcsbMix::Scans),
    ("f", YcsbMix::ReadModifyWrites),
];

/// One in this many operations of `d` is an insert.
const INSERT_ONE_IN: u64 = 20;

struct Ycsb {
    mix: YcsbMix,
    seed: u64,
    records: u32,
    /// The number of initial operations that insert the records.
    preload_count: u64,
    value_size: u32,
    scrambled: ScrambledZipf,
    latest: Latest,
    touched: WrittenKeys,
    /// For each process in the middle of a read-modify-write, the key that it writes next.
    pending_writes: BTreeMap<u32, u32>,
    /// The number of successful reads.
    ok_reads: u64,
}

impl Ycsb {
    fn from_plan(section: &Table<'_>, seed: Seed) -> Option<Ycsb> {
        let mix = section.choice_or_declared(YCSB.options, "mix", MIXES);
        let records = keys::count_from_plan(section, YCSB.options, "records");
        let insert = section.or_declared::<bool>(YCSB.options, "insert");
        let value_size = mix::value_size_from_plan(section, YCSB.options);
        if mix == YcsbMix::Scans {
            let help = "write `kind = \"ycsb-e\"`, whose scans are transactions; or choose `a`, `b`, `c`, `d` or `f`";
            section.error("mix", "mix `e` scans ranges of records, and registers have no scans", help);
            return None;
        }
        let records = records?;
        Some(Ycsb {
            mix,
            seed: seed.derive("ycsb").0,
            records,
            preload_count: if insert { u64::from(records) } else { 0 },
            value_size: value_size?,
            scrambled: ScrambledZipf::new(records),
            latest: Latest::new(records),
            touched: WrittenKeys::new(records),
            pending_writes: BTreeMap::new(),
            ok_reads: 0,
        })
    }

    fn write(&mut self, key: u32, index: u64) -> Request {
        self.touched.insert(key);
        Request { size: self.value_size, ..Request::write(key, index + 1) }
    }

    /// Mix `d`. Each block of twenty operations has one insert, so the number of earlier inserts
    /// follows from the index.
    fn read_latest_or_insert(&mut self, index: u64, since_preload: u64) -> Request {
        let block = since_preload / INSERT_ONE_IN;
        let offset = since_preload % INSERT_ONE_IN;
        let insert = mix(self.seed ^ 1, block) % INSERT_ONE_IN;
        let next = u64::from(self.records) + block + u64::from(insert < offset);
        let next = u32::try_from(next).unwrap_or(u32::MAX);
        if offset == insert {
            return self.write(next, index);
        }
        Request::read(next - 1 - self.latest.age(self.word(index)))
    }

    fn word(&self, index: u64) -> u64 {
        mix(self.seed, index)
    }

    fn request(&mut self, index: u64) -> Request {
        let Some(since_preload) = index.checked_sub(self.preload_count) else { return self.write(index as u32, index) };
        let word = self.word(index);
        let key = self.scrambled.key(word);
        match self.mix {
            YcsbMix::Inserts => self.read_latest_or_insert(index, since_preload),
            YcsbMix::Updates(share) if unit(mix(word, 1)) < share => self.write(key, index),
            _ => Request::read(key),
        }
    }
}

impl Generator for Ycsb {
    fn value_sizes(&self) -> Vec<u32> {
        vec![self.value_size]
    }

    fn invokes(&self, function: Function) -> bool {
        function == Function::Read || self.preload_count > 0 || self.mix != YcsbMix::Updates(0.0)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.touched.reads()
    }

    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        match self.pending_writes.remove(&process) {
            Some(key) => self.write(key, index).into(),
            None => self.request(index).into(),
        }
    }

    /// Leaves the pending writes to their processes.
    fn unsent_request(&mut self, index: u64) -> Request {
        self.request(index)
    }

    fn probe(&mut self, access: Access, index: u64, _process: u32) -> Option<Invocation> {
        let key = self.scrambled.key(self.word(index));
        match access {
            Access::Read => Some(Request::read(key).into()),
            Access::Write => (self.mix != YcsbMix::Updates(0.0)).then(|| self.write(key, index).into()),
        }
    }

    fn preload(&self) -> u64 {
        self.preload_count
    }

    fn listens(&self) -> bool {
        self.mix == YcsbMix::ReadModifyWrites
    }

    /// Half of the successful reads start a read-modify-write.
    fn on_complete(&mut self, process: u32, invoked: &Invocation, answer: &mut Answer, _now: Option<Time>) {
        let key = invoked.request.key;
        // A load agent may have generated the write, so note its key for the final reads.
        if invoked.request.function == Function::Write {
            self.touched.insert(key);
        }
        let read = invoked.request.function == Function::Read && answer.completion.outcome == Outcome::Ok;
        self.ok_reads += u64::from(read);
        if read && mix(self.seed ^ 2, self.ok_reads).is_multiple_of(2) {
            self.pending_writes.insert(process, key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use history::Completion;
    use plan::Document;

    use super::*;

    fn workload(settings: &str) -> Ycsb {
        let document = Document::parse("my.toml", &format!("[workload]\n{settings}")).expect("a plan");
        Ycsb::from_plan(&document.root().section("workload"), Seed(3)).expect("nothing is wrong")
    }

    /// The shares of reads and writes after the records were inserted, and how often the record was
    /// asked that is asked most, in per mille.
    fn asked(mix: &str) -> (u64, u64, u64) {
        let mut workload = workload(&format!("mix = '{mix}'\nrecords = 1000"));
        let inserted: BTreeSet<u32> = (0..1000).map(|index| workload.request(index).key).collect();
        assert_eq!((inserted.len(), workload.final_reads().len()), (1000, 1000));
        let mut counts = [0u64; 2];
        let mut keys: BTreeMap<u32, u64> = BTreeMap::new();
        for index in 1000..201_000 {
            let invocation = workload.invocation(index, (index % 7) as u32);
            counts[usize::from(invocation.request.function == Function::Write)] += 1;
            *keys.entry(invocation.request.key).or_default() += 1;
            if workload.listens() {
                workload.on_complete((index % 7) as u32, &invocation, &mut Completion::ok(1).into(), None);
            }
        }
        (counts[0] / 200, counts[1] / 200, keys.values().max().expect("asked") / 200)
    }

    #[test]
    fn the_mixes_are_the_published_ones() {
        // A zipfian of 0.99 over the benchmark's ten thousand million items gives the first one 3.8
        // %.
        for (mix, reads) in [("a", 500), ("b", 950), ("c", 1000), ("f", 667)] {
            let (read, write, hottest) = asked(mix);
            assert!(read.abs_diff(reads) <= 4 && write.abs_diff(1000 - reads) <= 4, "{mix}: {read} and {write}");
            assert!((36..=41).contains(&hottest), "{mix}: {hottest}");
        }
        let (read, write, hottest) = asked("d");
        assert_eq!((read, write), (950, 50));
        assert!(hottest < 10, "no record stays the latest: {hottest}");
    }

    #[test]
    fn reads_of_the_latest_follow_the_inserts() {
        let mut workload = workload("mix = 'd'\nrecords = 100\ninsert = false");
        let mut read_latest_or_insert = 99;
        let mut ages = [0u32; 2];
        for index in 0..20_000 {
            let request = workload.request(index);
            if request.function == Function::Write {
                read_latest_or_insert += 1;
                assert_eq!(request.key, read_latest_or_insert);
            } else {
                ages[usize::from(request.key == read_latest_or_insert)] += 1;
                assert!(request.key <= read_latest_or_insert && request.key + 100 > read_latest_or_insert);
            }
        }
        assert!((0.17..0.21).contains(&(f64::from(ages[1]) / 19_000.0)), "the newest of 100 has 19 %: {ages:?}");
    }

    #[test]
    fn who_has_read_to_modify_writes_the_same_record() {
        let mut workload = workload("mix = 'f'\ninsert = false");
        let mut pairs = 0;
        for index in 0..1000 {
            let invoked = workload.invocation(index, 4);
            workload.on_complete(4, &invoked, &mut Completion::ok(1).into(), None);
            if let Some(key) = workload.pending_writes.get(&4).copied() {
                let next = workload.invocation(1000 + index, 4).request;
                assert_eq!((next.function, next.key), (Function::Write, key));
                pairs += 1;
            }
        }
        assert!((450..550).contains(&pairs), "{pairs}");
    }
}
