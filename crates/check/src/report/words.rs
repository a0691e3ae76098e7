//! Formats processes, values, nodes and times for explanations and diagrams. It uses the names of
//! the history's source, and leaves out what the source does not record.

use base::Time;
use history::verdicts::AnomalyLocation;
use history::{Function, History, Labels, NIL, Operation, Outcome};

/// A process by the name that its source gives it: `process 9`, `process "reader"`.
pub fn process(name: &str) -> String {
    let is_number = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { format!("process {name}") } else { format!("process {name:?}") }
}

/// Like [`process`], but `p9` in an assize run, as everywhere in its report.
pub fn client(labels: &Labels, number: u32) -> String {
    let name = labels.process_name(number);
    if labels.has_nodes() && name == number.to_string() { format!("p{number}") } else { process(&name) }
}

/// Below this, a time is from a handwritten history, and would be rounded to nothing in seconds.
const SMALL_NANOS: u64 = 10_000;

/// Formats a time or a delay in seconds, to the millisecond, unless it is a small one.
pub(crate) fn short_time(nanos: u64) -> String {
    if (1..SMALL_NANOS).contains(&nanos) { format!("{nanos} ns") } else { Time(nanos).to_string() }
}

/// The location of an anomaly of one key. A history without keys has only one register.
pub fn key_location(history: &History, key: u32) -> AnomalyLocation {
    if history.labels.has_keys() { AnomalyLocation::Key(history.key_name(key)) } else { AnomalyLocation::WholeHistory }
}

/// Formats operations on registers with the names of their history.
#[derive(Clone, Copy)]
pub struct Words<'a> {
    history: &'a History,
}

impl<'a> Words<'a> {
    /// Uses the names of `history`.
    pub fn of(history: &'a History) -> Words<'a> {
        Words { history }
    }

    /// Formats a value; the empty register is `nothing`.
    pub fn value(self, value: u64) -> String {
        match self.history.value_name(value) {
            name if value == NIL && name == "nil" => "nothing".to_string(),
            name => name.into_owned(),
        }
    }

    /// The initial value of every key.
    pub fn initial(self) -> String {
        self.value(NIL)
    }

    /// A clause that says why two updates cannot both find the initial value.
    pub fn only_at_first(self) -> String {
        match self.initial().as_str() {
            "nothing" => "a key is empty only once".to_string(),
            initial => format!("a key holds {initial} only at first"),
        }
    }

    /// Says in a sentence why the initial value cannot return.
    pub fn why_only_at_first(self) -> String {
        match self.initial().as_str() {
            "nothing" => "Nothing deletes, so a key is empty only before its first write.".to_string(),
            initial => format!("Nobody writes {initial}, so a key holds it only before its first write."),
        }
    }

    /// The name of the process that ran the operation.
    pub fn process(self, operation: &Operation) -> String {
        client(&self.history.labels, operation.process.0)
    }

    /// The node that received the request, if the history records it.
    pub fn node(self, operation: &Operation) -> Option<String> {
        self.history.has_nodes().then(|| operation.node.to_string())
    }

    /// Whether the history has real times, and not only an order of events.
    pub fn has_times(self) -> bool {
        self.history.has_times()
    }

    /// What an operation did: `read 4`, `wrote 5`, `replaced 4 by 5`.
    pub fn describe(self, operation: &Operation) -> String {
        let request = &operation.request;
        let argument = self.value(request.argument);
        let expected = self.value(request.expected);
        let deletes = request.argument == NIL && self.history.value_name(NIL) == "nil";
        match (request.function, operation.completion.outcome) {
            (Function::Read, _) => format!("read {}", self.value(operation.completion.result)),
            (Function::Write, Outcome::Ok) if deletes => "deleted the key".to_string(),
            (Function::Write, Outcome::Info) if deletes => "tried to delete the key (outcome unknown)".to_string(),
            (Function::Write, Outcome::Ok) => format!("wrote {argument}"),
            (Function::Write, Outcome::Info) => format!("tried to write {argument} (outcome unknown)"),
            (Function::Write, Outcome::Fail) => format!("failed to write {argument} ({})", operation.completion.error),
            (_, Outcome::Ok) => format!("replaced {expected} by {argument}"),
            (_, Outcome::Info) => format!("tried to replace {expected} by {argument} (outcome unknown)"),
            (_, Outcome::Fail) => {
                format!("failed to replace {expected} by {argument} ({})", operation.completion.error)
            }
        }
    }

    /// The operation and when it ran: `p3 read 4 (1.180 s to 1.200 s)`.
    pub fn describe_with_times(self, operation: &Operation) -> String {
        let process = self.process(operation);
        let describe = self.describe(operation);
        let ended = operation.done != Time::MAX;
        let sent = self.instant(operation.sent);
        let done = self.instant(operation.done);
        match (self.has_times(), ended) {
            (true, true) => format!("{process} {describe} ({sent} to {done})"),
            (true, false) => format!("{process} {describe} ({sent}, never answered)"),
            (false, _) => format!("{process} {describe}"),
        }
    }

    /// Formats a time in seconds, to the microsecond. The small times of a handwritten history stay as they are.
    pub fn instant(self, time: Time) -> String {
        if time.0 < SMALL_NANOS { format!("{} ns", time.0) } else { format!("{:.6} s", time.seconds()) }
    }
}
