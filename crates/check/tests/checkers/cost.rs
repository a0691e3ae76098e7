//! Tests that a broken history of transactions or registers costs little more than a valid one, and
//! that its counterexamples are small.

use std::fmt::Write;

use base::{Rng, Seed};
use check::workload::{CheckRequest, Workload};
use check::{Options, Report, Verdict};
use history::import::{self, Format};

use crate::work::Work;

/// What the clients do.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Load {
    Lists,
    /// Transactions that read a register before they write it.
    Updates,
    /// Transactions that do not. The strong levels need a search.
    BlindWrites,
    Register,
    CasRegister,
    /// Compare-and-sets of five values. Every model needs a search.
    RepeatedValues,
}

/// What the store does wrong.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// The last writes are undone in the middle of the history.
    RolledBack,
    /// A write is acknowledged and not stored.
    Dropped,
    /// Nothing is stored any more.
    Frozen,
    StaleRead,
    /// An earlier write is applied again.
    Duplicated,
    /// A write goes in front of the one before it.
    Reordered,
    /// A write is stored although it failed.
    AbortedRead,
    /// A write takes the place of the one before it.
    LostUpdate,
    Garbage,
}

const BUGS: [Bug; 9] = [
    Bug::RolledBack,
    Bug::Dropped,
    Bug::Frozen,
    Bug::StaleRead,
    Bug::Duplicated,
    Bug::Reordered,
    Bug::AbortedRead,
    Bug::LostUpdate,
    Bug::Garbage,
];

/// Keys in use at a time, and the writes after which a key is retired.
const KEYS: usize = 8;
const WRITES_PER_KEY: u64 = 256;

/// A store that keeps the values written to each key, and the history of its clients.
struct Store {
    load: Load,
    rng: Rng,
    lists: Vec<Vec<u64>>,
    /// The keys in use, and how often each was written.
    active: Vec<(usize, u64)>,
    /// The key of every write that was stored.
    log: Vec<usize>,
    value: u64,
    text: String,
}

/// A history in JSON Lines, in which the bug affects about `losses` operations. With many losses,
/// some outcomes are unknown too.
fn history(load: Load, operations: u64, bug: Bug, losses: u64) -> String {
    let lists = vec![Vec::new(); KEYS];
    let active = (0..KEYS).map(|key| (key, 0)).collect();
    let rng = Rng::new(Seed(1).derive("cost"));
    let mut store = Store { load, rng, lists, active, log: Vec::new(), value: 0, text: String::new() };
    let mut processes: Vec<u64> = (0..10).collect();
    for at in 0..operations {
        if bug == Bug::RolledBack && at == operations / 2 {
            store.log.iter().rev().take(losses as usize).for_each(|key| _ = store.lists[*key].pop());
        }
        let strikes = match bug {
            Bug::Frozen => at + 5 * losses >= operations,
            _ => store.rng.chance(losses as f64 / operations as f64),
        };
        let (call, mut outcome) = store.operation(strikes.then_some(bug));
        let process = processes[at as usize % 10];
        if losses > 100 && outcome == "ok" && store.rng.chance(0.005) {
            outcome = "info";
            processes[at as usize % 10] += 10;
        }
        store.record(process, at, &call, outcome);
    }
    for key in 0..store.lists.len() {
        let call = store.final_read(key);
        store.record(key as u64 % 10 + 100_000, operations + 10 + key as u64, &call, "ok");
    }
    store.text
}

impl Store {
    fn record(&mut self, process: u64, at: u64, call: &str, outcome: &str) {
        let sent = at * 1000;
        let done = at * 1000 + 4500;
        writeln!(self.text, r#"{{"process":{process},{call},"outcome":"{outcome}","sent":{sent},"done":{done}}}"#)
            .expect("it is memory");
    }

    fn has_transactions(&self) -> bool {
        matches!(self.load, Load::Lists | Load::Updates | Load::BlindWrites)
    }

    /// The fields of an operation, and its outcome.
    fn operation(&mut self, bug: Option<Bug>) -> (String, &'static str) {
        let outcome = if bug == Some(Bug::AbortedRead) { "fail" } else { "ok" };
        if self.has_transactions() {
            let steps: Vec<String> = (0..self.rng.within(1..=4)).map(|_| self.statement(bug)).collect();
            return (format!(r#""f":"txn","value":[{}]"#, steps.join(",")), outcome);
        }
        let slot = self.rng.below(KEYS as u64) as usize;
        let key = self.active[slot].0;
        if self.rng.chance(0.5) {
            return (format!(r#""f":"read","key":{key},"value":{}"#, self.read(key, bug)), "ok");
        }
        if self.load == Load::Register || self.lists[key].is_empty() || self.rng.chance(0.5) {
            return (format!(r#""f":"write","key":{key},"value":{}"#, self.write(slot, bug)), outcome);
        }
        let first = self.lists[key][0];
        let last = self.lists[key][self.lists[key].len() - 1];
        if first != last && self.rng.chance(0.3) {
            let new = self.next_value();
            return (format!(r#""f":"cas","key":{key},"value":[{first},{new}],"error":"precondition-failed""#), "fail");
        }
        (format!(r#""f":"cas","key":{key},"value":[{last},{}]"#, self.write(slot, bug)), outcome)
    }

    fn statement(&mut self, bug: Option<Bug>) -> String {
        let slot = self.rng.below(KEYS as u64) as usize;
        let key = self.active[slot].0;
        if bug != Some(Bug::Dropped) && self.rng.chance(0.5) {
            return format!(r#"["r",{key},{}]"#, self.read(key, bug));
        }
        match self.load {
            Load::Lists => format!(r#"["append",{key},{}]"#, self.write(slot, bug)),
            Load::Updates => format!(r#"["r",{key},{}],["w",{key},{}]"#, self.read(key, None), self.write(slot, bug)),
            _ => format!(r#"["w",{key},{}]"#, self.write(slot, bug)),
        }
    }

    fn final_read(&mut self, key: usize) -> String {
        if self.has_transactions() {
            format!(r#""f":"txn","value":[["r",{key},{}]]"#, self.read(key, None))
        } else {
            format!(r#""f":"read","key":{key},"value":{}"#, self.read(key, None))
        }
    }

    fn read(&mut self, key: usize, bug: Option<Bug>) -> String {
        let mut list = self.lists[key].clone();
        match bug {
            Some(Bug::StaleRead) => list.truncate(list.len().saturating_sub(self.rng.within(1..=20) as usize)),
            Some(Bug::Garbage) => list.push(self.value + 10_000_000),
            _ => {}
        }
        match self.load {
            Load::Lists => format!("{list:?}"),
            _ => list.last().map_or("null".to_string(), u64::to_string),
        }
    }

    fn next_value(&mut self) -> u64 {
        self.value += 1;
        if self.load == Load::RepeatedValues { self.rng.below(5) } else { self.value }
    }

    fn write(&mut self, slot: usize, bug: Option<Bug>) -> u64 {
        let key = self.active[slot].0;
        let value = self.next_value();
        let list = &mut self.lists[key];
        let length = list.len();
        match bug {
            Some(Bug::Dropped | Bug::Frozen) => {}
            Some(Bug::Duplicated) if length > 3 => list.extend([value, list[length - 3]]),
            Some(Bug::Reordered) if length > 0 => list.insert(length - 1, value),
            Some(Bug::LostUpdate) if length > 0 => list[length - 1] = value,
            _ => list.push(value),
        }
        self.log.push(key);
        self.active[slot].1 += 1;
        if self.active[slot].1 == WRITES_PER_KEY {
            self.active[slot] = (self.lists.len(), 0);
            self.lists.push(Vec::new());
        }
        value
    }
}

impl Load {
    fn workload(self) -> &'static Workload {
        let name = match self {
            Load::Lists => "list-append",
            Load::Updates | Load::BlindWrites => "rw-register",
            _ => "cas-register",
        };
        Workload::find(name).expect("a workload")
    }

    /// Transactions are checked against all levels at once, and the strongest explains the most.
    fn models(self) -> &'static [&'static str] {
        let all = self.workload().models;
        if all[0] == "strict-serializable" { &all[..1] } else { all }
    }
}

/// Reads and checks a history as `assize check` does.
fn measured_check(load: Load, model: &str, text: &str) -> (Report, Work) {
    let bound = (model == "bounded-staleness").then(|| ("max-versions".to_string(), "1".to_string()));
    let options = Options { recheck: true, ..Options::default() };
    let request = CheckRequest { model: Some(model.to_string()), settings: bound.into_iter().collect(), options };
    Work::measure(|| {
        let events = import::read(text.as_bytes(), Format::JsonLines).expect("a history");
        load.workload().check(&events, &request).expect("a report")
    })
}

/// The most operations in a counterexample.
const HANDFUL: usize = 12;

/// Prints the rows that are `wanted`, by number and name, and returns those that cost too much or
/// have a large counterexample.
fn excesses(loads: &[Load], operations: u64, wanted: impl Fn(usize, &str) -> bool) -> Vec<String> {
    let mut excesses = Vec::new();
    let mut row = 0;
    let mut invalid = 0;
    for &load in loads {
        let (report, valid) = measured_check(load, load.models()[0], &history(load, operations, Bug::Garbage, 0));
        assert_eq!(report.verdict, Verdict::Valid, "{load:?}");
        for (bug, losses) in BUGS.into_iter().flat_map(|bug| [(bug, 5), (bug, operations / 10)]) {
            let text = std::cell::LazyCell::new(|| history(load, operations, bug, losses));
            for model in load.models() {
                let name = format!("{load:?} {bug:?} {losses}/{operations} {model}");
                row += 1;
                if !wanted(row, &name) {
                    continue;
                }
                let (report, cost) = measured_check(load, model, &text);
                let found = report.isolation.iter().flat_map(|isolation| &isolation.found);
                let anomalies = report.anomalies.iter().chain(found.filter_map(|found| found.witness.as_ref()));
                let largest = anomalies.map(|anomaly| anomaly.indices.len()).max().unwrap_or(0);
                let verdict = report.verdict.name();
                let line = format!("{name}: {verdict}, {cost} (valid: {valid}), {largest} in a witness");
                println!("{line}");
                assert!(!report.verdict.is_bug(), "{name}: {}", report.verdict);
                invalid += usize::from(report.verdict == Verdict::Invalid);
                if largest > HANDFUL || cost.exceeds(valid) && report.verdict == Verdict::Invalid {
                    excesses.push(line);
                }
            }
        }
    }
    assert!(invalid > 0, "no history was broken");
    excesses
}

#[test]
fn broken_transactions_are_cheap_to_check() {
    assert_eq!(excesses(&[Load::Lists, Load::Updates], 5_000, |row, _| row % 2 == 0), [""; 0]);
}

#[test]
fn broken_registers_are_cheap_to_check() {
    let linearizable = |row, name: &str| name.ends_with(" linearizable") && row % 2 == 0;
    assert_eq!(excesses(&[Load::CasRegister, Load::RepeatedValues], 5_000, linearizable), [""; 0]);
    assert_eq!(excesses(&[Load::Register], 5_000, |row, _| row % 5 == 0), [""; 0]);
}

#[test]
fn a_compare_and_set_that_never_returned_does_not_lengthen_a_witness() {
    let row = |_, name: &str| name == "RepeatedValues RolledBack 5000/50000 linearizable";
    assert_eq!(excesses(&[Load::RepeatedValues], 50_000, row), [""; 0]);
}

#[test]
fn causal_memory_is_refuted_without_trying_every_process() {
    let row = |_, name: &str| name == "Register RolledBack 5000/50000 causal-memory";
    assert_eq!(excesses(&[Load::Register], 50_000, row), [""; 0]);
}

/// Each unknown outcome begins a new session, and this history has about 400.
#[test]
fn many_sessions_do_not_make_a_local_violation_costly() {
    let models = ["sequential", "causal", "pram", "writes-follow-reads"];
    let row = |_, name: &str| models.iter().any(|model| name == format!("Register RolledBack 8000/80000 {model}"));
    assert_eq!(excesses(&[Load::Register], 80_000, row), [""; 0]);
}

/// The whole table. `ASSIZE_ROWS` selects the rows whose names have all its words.
#[test]
#[ignore = "minutes in a release build: cargo xtask accept truth"]
fn every_broken_history_is_cheap_to_check() {
    let words = std::env::var("ASSIZE_ROWS").unwrap_or_default();
    let wanted = |_, name: &str| words.split_whitespace().all(|word| name.split([' ', '/']).any(|own| own == word));
    let all = [Load::Lists, Load::Updates, Load::BlindWrites, Load::Register, Load::CasRegister, Load::RepeatedValues];
    let is_named = |load: &Load| words.split_whitespace().any(|word| word == format!("{load:?}"));
    let loads: Vec<Load> = all.into_iter().filter(|load| is_named(load) || !all.iter().any(is_named)).collect();
    let sizes = [5_000, 50_000].into_iter();
    let sizes = sizes.filter(|size| !words.contains("5000") || words.split_whitespace().any(|w| w == size.to_string()));
    assert_eq!(sizes.flat_map(|size| excesses(&loads, size, wanted)).collect::<Vec<String>>(), [""; 0]);
}
