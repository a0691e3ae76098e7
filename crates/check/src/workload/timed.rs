//! Operations with their times, and anomalies that show them, for the checkers of files and jobs.

use crate::report::picture::{self, Bar};
use crate::report::{Anomaly, Report};
use base::Time;
use history::event::{EventError, EventPair, Events, Value};
use history::verdicts::{AnomalyFacts, AnomalyLocation, AnomalyType, Verdict};
use history::{Outcome, Phase};

use super::CheckRequest;

/// An operation of a history.
pub(super) struct TimedOperation<'a> {
    pub pair: EventPair<'a>,
    index: u32,
    pub sent: Time,
    /// [`Time::MAX`] if its outcome is unknown.
    pub done: Time,
}

impl<'a> TimedOperation<'a> {
    /// All operations, in order of invocation. Without times, event ranks are used.
    pub fn all(events: &'a Events) -> Result<Vec<TimedOperation<'a>>, EventError> {
        let timed = |(index, pair): (u32, EventPair<'a>)| {
            let sent = Time(pair.invoke.time().unwrap_or(u64::from(pair.invoked)));
            let complete = pair.complete.filter(|_| pair.outcome != Outcome::Info);
            let done = complete.map_or(Time::MAX, |event| Time(event.time().unwrap_or(u64::from(pair.completed))));
            TimedOperation { pair, index, sent, done }
        };
        Ok((0..).zip(events.operations()?.iter()).map(timed).collect())
    }

    pub fn is_ok(&self) -> bool {
        self.pair.outcome == Outcome::Ok
    }

    pub fn is_in(&self, phase: Phase) -> bool {
        self.pair.invoke.extra().get("phase").and_then(Value::word) == Some(phase.name())
    }

    /// A text field of its argument. An imported read has its argument only in its result.
    pub fn argument(&self, name: &str) -> Option<&'a str> {
        self.pair.invoke.value().get(name).or_else(|| self.result(name))?.word()
    }

    /// A field of its result.
    pub fn result(&self, name: &str) -> Option<Value<'a>> {
        self.pair.complete.filter(|_| self.is_ok())?.value().get(name).filter(|value| !value.is_nil())
    }

    /// Describes the operation in a sentence: its process, the action `what`, and its times.
    pub fn describe(&self, what: &str) -> String {
        let until = if self.done == Time::MAX { ", outcome unknown".into() } else { format!(" to {}", self.done) };
        format!("p{} {what} ({}{until}).", self.pair.process, self.sent)
    }

    fn node(&self) -> Option<&'a str> {
        self.pair.invoke.extra().get("node")?.word()
    }
}

/// An anomaly that is not yet explained and drawn.
pub(super) struct Violation<'h> {
    kind: AnomalyType,
    location: &'h str,
    /// Its operations, each with what it did.
    witness: Vec<(&'h TimedOperation<'h>, String)>,
    /// Further lines of the explanation.
    pub notes: Vec<&'h str>,
    pub facts: AnomalyFacts,
}

impl<'h> Violation<'h> {
    pub fn new(kind: AnomalyType, location: &'h str, witness: Vec<(&'h TimedOperation<'h>, String)>) -> Self {
        Violation { kind, location, witness, notes: Vec::new(), facts: AnomalyFacts::default() }
    }
}

/// Explains and draws a violation.
pub(super) fn anomaly(Violation { kind, location, witness, notes, facts }: Violation<'_>) -> Anomaly {
    const MAX_LABEL_CHARACTERS: usize = 32;
    let anomaly = Anomaly::new(kind, AnomalyLocation::Other(location.to_string()));
    let bar = |(operation, what): &(&TimedOperation<'_>, String)| Bar {
        process: operation.pair.process,
        node: operation.node().unwrap_or_default().to_string(),
        begin: operation.sent,
        end: operation.done,
        label: what.split(':').next().unwrap_or(what).chars().take(MAX_LABEL_CHARACTERS).collect(),
        tip: operation.describe(what),
        value: None,
    };
    let bars: Vec<Bar> = witness.iter().map(bar).collect();
    Anomaly {
        drawing: Some(picture::draw(&anomaly.title, &bars, &[])),
        story: bars.into_iter().map(|bar| bar.tip).chain(notes.into_iter().map(String::from)).collect(),
        facts,
        indices: witness.iter().map(|(operation, _)| operation.index).collect(),
        ..anomaly
    }
}

/// The verdict is `invalid` with violations, else `unknown` if a reason is given, else `valid`.
pub(super) fn report(
    violations: Vec<Violation<'_>>,
    unknown: Option<String>,
    operations: usize,
    request: &CheckRequest,
) -> Report {
    let broken = violations.len();
    let verdict = if broken > 0 { Verdict::Invalid } else { unknown.map_or(Verdict::Valid, Verdict::unknown) };
    let anomalies = violations.into_iter().take(request.options.anomalies).map(anomaly).collect();
    Report { anomalies, broken, ..Report::new("", verdict, operations) }
}
