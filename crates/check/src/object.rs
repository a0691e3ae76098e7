//! The checkers of objects other than registers.
//!
//! - [`OBJECTS`]: the registry. A new object is one file here and one line there.
//! - [`check_object`]: checks a history against an [`Object`].
//! - One file each: `queue`, `delivery` (at least once; Jepsen's total queue), `set`, `counter`,
//!   `lock`, `guarded_file` (fenced writes), `bank`, `unique_ids`, `log` (Kafka), `long_fork`,
//!   `broadcast`, `leader`, `watch`, `comments`, `strings`, `multi_register`.
//! - `model`: sequential models for the exact search; `fifo`, `stack`, `priority`: faster searches.
//! - `shrink`, `standalone`: make witnesses small and self-contained.
//! - `find`, `prove`: orders for the verifier.

pub mod bank;
pub mod broadcast;
pub mod comments;
mod committed;
pub mod counter;
mod cut;
pub mod delivery;
mod describe;
mod draw;
mod element;
mod fifo;
pub mod find;
pub mod guarded_file;
pub mod leader;
pub mod lock;
pub mod log;
pub mod long_fork;
pub mod model;
pub mod multi_register;
mod needs;
mod part;
mod priority;
mod prove;
pub mod queue;
mod search;
pub mod set;
mod shrink;
mod stack;
mod standalone;
pub mod strings;
pub mod unique_ids;
mod values;
pub mod watch;

use std::collections::{BTreeMap, BTreeSet};

use crate::report::{Anomaly, Report};
use history::object::Objects;
use history::verdicts::{AnomalyFacts, AnomalyLocation, AnomalyType, Options, Verdict};

pub use describe::sentence;
pub(crate) use part::{KeyHistory, each_key};
pub use search::linearizable;
pub(crate) use values::Values;

/// The maximum number of operations that an explanation shows.
const MAX_WITNESS_SHOWN: usize = 12;

/// What a verdict of a checker means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exactness {
    /// `valid` if and only if the model holds.
    Exact,
    /// `invalid` is a proof; `valid` says that the named conditions hold, which the summary states.
    Conditions,
}

/// A model of an object, with its checker.
pub struct Object {
    /// The name in plans, on the command line and in reports.
    pub name: &'static str,
    /// What it guarantees, in a sentence.
    pub summary: &'static str,
    /// What its verdict means.
    pub exactness: Exactness,
    pub(crate) decide: fn(&Objects, &Options) -> Findings,
}

/// Every object that assize checks.
pub const OBJECTS: &[&Object] = &[
    &queue::FIFO_QUEUE,
    &delivery::AT_LEAST_ONCE_QUEUE,
    &delivery::TOTAL_QUEUE,
    &model::STACK,
    &model::PRIORITY_QUEUE,
    &set::LINEARIZABLE_SET,
    &set::SET,
    &set::SET_FULL,
    &set::SET_FULL_LINEARIZABLE,
    &counter::LINEARIZABLE_COUNTER,
    &counter::COUNTER,
    &counter::PN_COUNTER,
    &model::MUTEX,
    &lock::OWNED_MUTEX,
    &lock::REENTRANT_MUTEX,
    &lock::FENCED_MUTEX,
    &lock::SEMAPHORE,
    &guarded_file::GUARDED_FILE,
    &bank::BANK,
    &unique_ids::UNIQUE_IDS,
    &log::KAFKA,
    &long_fork::LONG_FORK,
    &broadcast::BROADCAST,
    &leader::LEADER,
    &watch::WATCH,
    &comments::COMMENTS,
    &strings::KV,
    &multi_register::MULTI_REGISTER,
];

impl Object {
    /// The object of this name.
    pub fn find(name: &str) -> Option<&'static Object> {
        OBJECTS.iter().copied().find(|object| object.name == name)
    }
}

/// What an object checker found: violations, undecided keys and orders.
#[derive(Debug, Default)]
pub struct Findings {
    found: Vec<Violation>,
    undecided: Vec<Verdict>,
    /// The keys for which an order was found, and their concatenated orders.
    ordered: BTreeSet<u32>,
    order: Vec<u32>,
}

/// One violation: its kind, its location and its witness.
#[derive(Debug)]
struct Violation {
    kind: AnomalyType,
    location: AnomalyLocation,
    because: String,
    witness: Vec<u32>,
}

impl Findings {
    /// Adds a violation with its witness; `because` is the reason in one sentence.
    pub(crate) fn add(
        &mut self,
        kind: AnomalyType,
        location: AnomalyLocation,
        because: String,
        witness: impl IntoIterator<Item = usize>,
    ) {
        let mut witness: Vec<u32> = witness.into_iter().map(|i| i as u32).collect();
        witness.sort_unstable();
        witness.dedup();
        self.found.push(Violation { kind, location, because, witness });
    }

    /// Adds the order that proves a key valid.
    pub(crate) fn certify(&mut self, key: u32, order: impl Iterator<Item = u32>) {
        self.ordered.insert(key);
        self.order.extend(order);
    }

    pub(crate) fn undecided(&mut self, reason: String) {
        self.undecided.push(Verdict::unknown(reason));
    }

    /// Notes that the checker has contradicted itself.
    pub(crate) fn bug(&mut self, what: impl std::fmt::Display) {
        self.undecided.push(Verdict::bug(what));
    }

    /// Whether no contradiction was found.
    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Whether no contradiction was found and all was decided.
    pub(crate) fn is_clean(&self) -> bool {
        self.found.is_empty() && self.undecided.is_empty()
    }

    pub(crate) fn extend(&mut self, other: Findings) {
        self.found.extend(other.found);
        self.undecided.extend(other.undecided);
        self.ordered.extend(other.ordered);
        self.order.extend(other.order);
    }
}

/// Checks `history` against `object`. An anomaly's witness is in [`Anomaly::indices`];
/// [`Anomaly::operations`] is for registers and stays empty.
pub fn check_object(history: &Objects, object: &Object, options: &Options) -> Report {
    if object.exactness == Exactness::Conditions {
        let mut findings = (object.decide)(history, options);
        standalone::complete(history, object, &mut findings, options);
        return conclude(history, object.name, findings, options);
    }
    let workload = object.name.strip_prefix("linearizable-").unwrap_or(object.name);
    let decide = || {
        let mut findings = (object.decide)(history, options);
        standalone::complete(history, object, &mut findings, options);
        if options.recheck {
            recheck(history, object, workload, &mut findings, options);
        }
        findings
    };
    let findings = show(history, workload, &BTreeMap::new(), options, decide);
    conclude(history, object.name, findings, options)
}

/// Runs `decide`. With [`Options::recheck`], a valid result is confirmed by a replayed order, and
/// `decide` is skipped if such an order is found cheaply.
pub fn show(
    history: &Objects,
    workload: &str,
    settings: &BTreeMap<String, String>,
    options: &Options,
    decide: impl FnOnce() -> Findings,
) -> Findings {
    if !options.recheck {
        return decide();
    }
    let proven = if options.certificate { Some(false) } else { prove::proves(history, workload, settings) };
    if proven == Some(true) {
        return Findings::default();
    }
    let mut findings = decide();
    if proven.is_some() && findings.is_clean() && options.limit.exceeded().is_none() {
        let flaw = prove::recheck(history, workload, settings, options);
        flaw.into_iter().for_each(|flaw| findings.bug(flaw));
    }
    findings
}

/// Checks each reported witness by itself; one that is not a violation makes the verdict `unknown`.
fn recheck(history: &Objects, object: &Object, workload: &str, findings: &mut Findings, options: &Options) {
    let found = std::mem::take(&mut findings.found);
    for (at, found) in found.into_iter().enumerate() {
        let is_explained = || match workload {
            // A bad read of a set or counter also depends on operations outside the witness.
            "set" | "counter" => {
                let part = history.part(&found.witness);
                let all: Vec<u32> = (0..part.len() as u32).collect();
                prove::explains(history, workload, &found.witness) && prove::explains(&part, workload, &all)
            }
            _ => (object.decide)(&history.part(&found.witness), options).is_empty(),
        };
        // A recheck that is stopped finds no violation, which does not refute the witness.
        let is_running = || options.limit.exceeded().is_none();
        if at < options.anomalies && is_running() && is_explained() && is_running() {
            findings.bug(format!("{} is not a contradiction", found.kind.title()));
        } else {
            findings.found.push(found);
        }
    }
}

/// Builds the report.
pub fn conclude(history: &Objects, model: &'static str, mut findings: Findings, options: &Options) -> Report {
    let broken = findings.found.len();
    let all_ordered = history.calls.iter().all(|call| findings.ordered.contains(&call.key));
    let order = std::mem::take(&mut findings.order);
    let anomalies = findings.found.into_iter().take(options.anomalies).map(|found| explain(history, found)).collect();
    let verdict = match findings.undecided.first() {
        _ if broken > 0 => Verdict::Invalid,
        Some(unknown) => unknown.clone(),
        None if options.own_run && history.is_empty() => Verdict::unknown("there are no operations to check"),
        None => Verdict::Valid,
    };
    let order = (options.certificate && all_ordered && verdict == Verdict::Valid).then_some(order);
    let report = Report { anomalies, broken, order, ..Report::new(model, verdict, history.len()) };
    report.unless_stopped(&options.limit).with_excerpts()
}

fn explain(history: &Objects, found: Violation) -> Anomaly {
    let Violation { kind, location, because, witness } = found;
    let anomaly = Anomaly::new(kind, location.map(|text| with_names(history, text)));
    let because = with_names(history, because);
    let (hidden, shown) = witness.split_at(witness.len().saturating_sub(MAX_WITNESS_SHOWN));
    let calls = shown.iter().filter_map(|&i| history.calls.get(i as usize));
    let more = (!hidden.is_empty()).then(|| format!("({} earlier operations are not shown)", hidden.len()));
    let mut story: Vec<String> = more.into_iter().chain(calls.map(|call| sentence(history, call))).collect();
    story.push(because.clone());
    Anomaly {
        story,
        facts: AnomalyFacts { conclusion: Some(because), ..AnomalyFacts::default() },
        drawing: Some(draw::svg(history, &anomaly.title, shown)),
        indices: witness,
        ..anomaly
    }
}

/// Replaces the numbers that stand for non-numeric values by their names. Those numbers are near
/// `i64::MIN`, so they cannot be mistaken for real ones.
fn with_names(history: &Objects, text: String) -> String {
    let encoded =
        text.split(|c: char| c != '-' && !c.is_ascii_digit()).filter(|word| word.starts_with("-9223372036854"));
    let numbers: Vec<i64> = encoded.filter_map(|word| word.parse().ok()).collect();
    numbers.into_iter().fold(text.clone(), |text, number| text.replace(&number.to_string(), &history.show(number)))
}
