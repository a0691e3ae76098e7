//! Guesses the workload of a history from its functions and values.
//!
//! Most functions belong to one workload. `read`, `write` and `add` belong to several, which the
//! values usually tell apart; otherwise there are several [`Interpretation`]s and the user must
//! choose.

use std::collections::BTreeSet;

use history::event::{Event, EventKind, Events, Interner, Value};
use history::register;

/// A workload that a history may belong to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interpretation {
    /// Its name.
    pub workload: &'static str,
    /// The evidence for it.
    pub because: String,
}

impl Interpretation {
    fn new(workload: &'static str, because: impl Into<String>) -> Interpretation {
        Interpretation { workload, because: because.into() }
    }
}

/// The likeliest workload of the events, or `None`. If there are several [`interpretations`], this
/// is a guess.
pub fn recognise(events: &Events) -> Option<&'static str> {
    interpretations(events).first().map(|interpretation| interpretation.workload)
}

/// Functions that belong to only one workload; the first that occurs decides.
const DISTINCTIVE_FUNCTIONS: &[(&str, &str)] = &[
    ("drain", "total-queue"),
    ("enqueue", "fifo-queue"),
    ("dequeue", "fifo-queue"),
    ("push", "stack"),
    ("pop", "stack"),
    ("acquire", "mutex"),
    ("release", "mutex"),
    ("send", "kafka"),
    ("poll", "kafka"),
    ("assign", "kafka"),
    ("subscribe", "kafka"),
    ("commit", "kafka"),
    ("append", "kv"),
    ("put", "kv"),
    ("get", "kv"),
    ("broadcast", "broadcast"),
    ("inspect", "leader"),
    ("watch", "watch"),
    ("generate", "unique-ids"),
    ("transfer", "bank"),
    ("cas", "cas-register"),
    ("visit", "scenario"),
    ("submit", "scenario"),
];

/// Every workload that the events may belong to, the likeliest first. Linear, but stops at the
/// first event that decides.
pub fn interpretations(events: &Events) -> Vec<Interpretation> {
    let functions: BTreeSet<&str> = events.functions().collect();
    let has = |name: &str| functions.contains(name);
    if has("txn") {
        return vec![Interpretation::new(txn_workload(events), "`txn`")];
    }
    let first_has = |field: &str| events.iter().next().is_some_and(|event| event.value().get(field).is_some());
    if first_has("job") && has("submit") {
        return vec![Interpretation::new("job", "it submits a `job`")];
    }
    if first_has("name") && first_has("arguments") {
        return vec![Interpretation::new("custom", "its operations have a `name` and `arguments`")];
    }
    if first_has("file") && first_has("how") {
        return vec![Interpretation::new("files", "it writes a `file`")];
    }
    if let Some((function, workload)) = DISTINCTIVE_FUNCTIONS.iter().find(|(function, _)| has(function)) {
        let workload = match *workload {
            "kafka" if has("write") && !has("send") => "watch",
            "mutex" if has("write") => "guarded-file",
            "mutex" if acquires_give_tokens(events) => "fenced-mutex",
            workload => workload,
        };
        return vec![Interpretation::new(workload, format!("`{function}`"))];
    }
    if ["add", "increment", "inc", "decrement", "dec"].into_iter().any(has) {
        guess_from_adds(events)
    } else if has("write") {
        guess_from_writes(events)
    } else if has("read") {
        guess_from_reads(events)
    } else {
        Vec::new()
    }
}

/// Recognises a transactional workload by its micro-operations.
fn txn_workload(events: &Events) -> &'static str {
    let mut workload = "rw-register";
    if !["append", "send", "poll", "read", "write"].iter().any(|name| events.contains_text(name)) {
        // Without writes, the reads show whether the values are lists.
        let is_list = |step: Value<'_>| step.tuple().is_some_and(|[_, _, value]: [Value<'_>; 3]| value.is_sequence());
        let lists = !events.contains_text("w") && events.iter().flat_map(|event| event.value().items()).any(is_list);
        return if lists { "list-append" } else { workload };
    }
    for item in events.iter().flat_map(|event| event.value().items()) {
        match item.items().next().and_then(Value::word) {
            Some("append") => return "list-append",
            Some("send" | "poll") => return "kafka",
            Some("read" | "write") => workload = "multi-register",
            _ => {}
        }
    }
    workload
}

/// Reads and writes are taken for registers, unless the values indicate another object.
fn guess_from_writes(events: &Events) -> Vec<Interpretation> {
    let register = Interpretation::new("register", "it has `write` and `read` of values");
    let has_any = values(events, "write").next().is_some();
    if has_any && values(events, "write").all(is_micro_operations) && values(events, "read").all(is_micro_operations) {
        return vec![Interpretation::new("long-fork", "its values are lists of reads and writes")];
    }
    let rows = Interpretation::new("comments", "what is written one by one is read as lists");
    match reads_rows(events) {
        ReadsRows::Certainly => vec![rows],
        ReadsRows::Perhaps => vec![rows, register],
        ReadsRows::No => vec![register],
    }
}

enum ReadsRows {
    Certainly,
    Perhaps,
    No,
}

/// Whether each write inserts a row and reads list the rows (`comments`). Certain if some read has
/// several rows and every row read was written; otherwise a list may be a register's value.
fn reads_rows(events: &Events) -> ReadsRows {
    let lists = || results(events, "read").filter(|value| !value.is_nil());
    let is_row = |value: Value<'_>| !value.is_sequence() && !value.is_map();
    if lists().next().is_none() || !lists().all(Value::is_sequence) || !values(events, "write").all(is_row) {
        return ReadsRows::No;
    }
    let mut written = Interner::default();
    values(events, "write").for_each(|value| _ = written.id(value));
    let are_written = lists().flat_map(Value::items).all(|row| written.find(row).is_some());
    let has_several_rows = lists().any(|list| list.items().nth(1).is_some());
    if are_written && has_several_rows { ReadsRows::Certainly } else { ReadsRows::Perhaps }
}

/// Without mutations, only the values decide.
fn guess_from_reads(events: &Events) -> Vec<Interpretation> {
    let register = Interpretation::new("register", "it has `read` of values");
    let has_reads = values(events, "read").next().is_some();
    if has_reads && values(events, "read").all(is_micro_operations) {
        return vec![Interpretation::new("long-fork", "its values are lists of reads")];
    }
    if has_reads && values(events, "read").all(Value::is_map) {
        return vec![Interpretation::new("bank", "its reads give maps, as of accounts and balances"), register];
    }
    vec![register]
}

/// Whether a value is like `[[:r 0 nil] ...]`.
fn is_micro_operations(value: Value<'_>) -> bool {
    let is_access = |word: &str| matches!(word, "r" | "w" | "read" | "write");
    let micro = |item: Value<'_>| item.tuple().is_some_and(|[f, _, _]: [Value<'_>; 3]| f.word().is_some_and(is_access));
    value.is_sequence() && value.items().next().is_some() && value.items().all(micro)
}

/// The values of a function's invocations and completions.
fn values<'a>(events: &'a Events, function: &'a str) -> impl Iterator<Item = Value<'a>> {
    events.iter().filter(move |event| event.function() == function).map(Event::value).filter(|value| !value.is_nil())
}

/// The results of a function.
fn results<'a>(events: &'a Events, function: &'a str) -> impl Iterator<Item = Value<'a>> {
    events.iter().filter(move |event| event.function() == function && event.kind() == EventKind::Ok).map(Event::value)
}

fn acquires_give_tokens(events: &Events) -> bool {
    results(events, "acquire").any(|value| value.integer().is_some())
}

/// A counter if reads return numbers, else a set: `set-full` if it is read while it grows.
fn guess_from_adds(events: &Events) -> Vec<Interpretation> {
    let keyed = register::is_keyed(events);
    // Whether a value is (nil, a list, a number).
    let classify = |value: Value<'_>| match value.tuple() {
        Some([_, inner]) if keyed => (inner.is_nil(), inner.is_sequence(), inner.integer().is_some()),
        _ => (value.is_nil(), value.is_sequence(), value.integer().is_some()),
    };
    let read_kinds = || results(events, "read").map(classify).filter(|(nothing, ..)| !nothing);
    let set = || Interpretation::new(if grows_while_read(events) { "set-full" } else { "set" }, "`add` of elements");
    let counter = || Interpretation::new("counter", "`add` of numbers");
    let only_numbers = events.iter().filter(|event| event.function() == "add").all(|event| classify(event.value()).2);
    if events.functions().any(|function| function.starts_with("inc") || function.starts_with("dec")) {
        vec![counter()]
    } else if !only_numbers || read_kinds().next().is_some() && read_kinds().all(|(_, list, _)| list) {
        vec![set()]
    } else if read_kinds().next().is_some() && read_kinds().all(|(_, _, number)| number) {
        vec![counter()]
    } else {
        let unclear =
            if read_kinds().next().is_some() { "but its reads give something else" } else { "and nothing is read" };
        let tentative =
            |Interpretation { workload, because }| Interpretation::new(workload, format!("{because}, {unclear}"));
        vec![tentative(set()), tentative(counter())]
    }
}

fn grows_while_read(events: &Events) -> bool {
    events.iter().skip_while(|event| event.function() != "read").any(|event| event.function() == "add")
}
