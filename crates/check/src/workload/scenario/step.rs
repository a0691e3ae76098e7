//! The steps of a scenario history, and the operations that each step declares.

use std::ops::Range;

use crate::report::picture::Bar;
use base::Time;
use history::event::{EventError, EventPair, Events, Value};
use history::{ErrorKind, Outcome};

/// A step that a user took.
pub(super) struct Step<'a> {
    pub pair: EventPair<'a>,
    /// Its index among all steps, in order of invocation.
    pub index: u32,
    /// The name of the user, as in all reports.
    user: String,
    /// When it was sent and answered; an unknown outcome is never answered.
    pub sent: u64,
    pub done: u64,
    /// The same times, moved by nanoseconds so that no two events of the history share one.
    pub ordered: Range<u64>,
}

/// One operation that a step declares.
#[derive(Clone, Copy)]
pub(super) struct StepOperation<'a> {
    pub step: &'a Step<'a>,
    pub object: &'a str,
    pub function: &'a str,
    means: Value<'a>,
}

const NEVER: u64 = u64::MAX;
/// Ordered times begin here, which leaves room for the writes of existing data.
pub(super) const FIRST_EVENT_NS: u64 = 3;

impl<'a> Step<'a> {
    /// The steps in order of invocation.
    pub(super) fn all_from_events(events: &'a Events) -> Result<Vec<Step<'a>>, EventError> {
        let mut times: Vec<u64> = Vec::with_capacity(events.len());
        for event in events.iter() {
            let earliest = times.last().map_or(FIRST_EVENT_NS, |last| last.saturating_add(1));
            times.push(event.time().unwrap_or(0).max(earliest));
        }
        let operations = events.operations()?;
        Ok((0..).zip(operations.iter()).map(|(index, pair)| Step::new(events, index, pair, &times)).collect())
    }

    fn new(events: &Events, index: u32, pair: EventPair<'a>, ordered_times: &[u64]) -> Step<'a> {
        // Without times, event ranks are used.
        let sent = pair.invoke.time().unwrap_or(u64::from(pair.invoked));
        let done = pair.complete.filter(|_| pair.outcome != Outcome::Info);
        let done = done.map_or(NEVER, |event| event.time().unwrap_or(u64::from(pair.completed)));
        let ordered_time = |rank: u32| ordered_times.get(rank as usize).copied().unwrap_or(NEVER);
        let ordered = ordered_time(pair.invoked)..ordered_time(pair.completed);
        let name = events.process_name(pair.process);
        let is_number = name.bytes().all(|byte| byte.is_ascii_digit());
        Step { pair, index, user: if is_number { format!("p{name}") } else { name.into_owned() }, sent, done, ordered }
    }

    fn invocation(&self) -> Value<'a> {
        self.pair.invoke.value()
    }

    /// A value that was extracted from the response.
    fn answer(&self, name: &str) -> Option<Value<'a>> {
        self.pair.complete.filter(|_| self.pair.outcome == Outcome::Ok)?.value().get(name)
    }

    /// The scenario and the step: `buy: pay`.
    pub(super) fn name(&self) -> &'a str {
        self.invocation().get("step").and_then(Value::word).unwrap_or("a step")
    }

    /// How the response differs from the plan's expectation, if it does.
    pub(super) fn wrong(&self) -> Option<&'a str> {
        self.answer("wrong")?.word()
    }

    /// Why it did not succeed, if the history says so.
    pub(super) fn error(&self) -> Option<ErrorKind> {
        let name = self.pair.complete?.error().word()?.split(':').next()?;
        ErrorKind::find(name)
    }

    pub(super) fn path(&self) -> Option<&'a str> {
        self.invocation().get("send")?.items().nth(1)?.word()
    }

    pub(super) fn operations(&'a self) -> impl Iterator<Item = StepOperation<'a>> {
        let means = self.invocation().get("means").into_iter().flat_map(Value::items);
        means.filter_map(|means| {
            let word = |name| means.get(name).and_then(Value::word);
            Some(StepOperation { step: self, object: word("object")?, function: word("function")?, means })
        })
    }

    /// The request: `POST /transfer {"from":1}`.
    fn request(&self) -> String {
        const MAX_REQUEST_CHARS: usize = 100;
        let sent: Vec<&str> =
            self.invocation().get("send").into_iter().flat_map(Value::items).filter_map(Value::word).collect();
        let [method, path, _, body] = sent[..] else { return self.name().to_string() };
        let text = format!("{method} {path} {body}");
        match text.char_indices().nth(MAX_REQUEST_CHARS) {
            Some((end, _)) => format!("{}...", &text[..end]),
            None => text.trim_end().to_string(),
        }
    }

    /// The step in a sentence.
    pub(super) fn describe(&self) -> String {
        let when = match self.done {
            NEVER => format!("sent at {}, outcome unknown", Time(self.sent)),
            done => format!("from {} to {}", Time(self.sent), Time(done)),
        };
        format!("{} at `{}`, {when}: {}", self.user, self.name(), self.request())
    }

    pub(super) fn bar(&self) -> Bar {
        Bar {
            process: self.pair.process,
            node: String::new(),
            begin: Time(self.sent),
            end: Time(self.done),
            label: self.name().to_string(),
            tip: self.describe(),
            value: None,
        }
    }
}

impl<'a> StepOperation<'a> {
    /// A field of the operation, from the plan or from the response.
    pub(super) fn field(&self, name: &str) -> Option<Value<'a>> {
        self.means.get(name).filter(|value| !value.is_nil())
    }

    /// The result in the response, such as a balance or an id.
    pub(super) fn answer(&self) -> Option<Value<'a>> {
        self.step.answer("took")?.get(self.result_name()?)
    }

    /// The name under which the step takes the result.
    pub(super) fn result_name(&self) -> Option<&'a str> {
        self.means.get("answer")?.word()
    }

    /// Whether the response has no result, and that does not mean an empty object.
    pub(super) fn lacks_result(&self) -> bool {
        let is_polling_read = self.function == "read" && self.step.invocation().get("until").is_some();
        let needs_result = self.function == "generate" || is_polling_read || self.step.wrong().is_some();
        needs_result && self.is_ok() && self.has_result() && self.answer().is_none()
    }

    /// Whether it is an operation whose result is in the answer.
    pub(super) fn has_result(&self) -> bool {
        self.means.get("answer").is_some()
    }

    pub(super) fn is_ok(&self) -> bool {
        self.step.pair.outcome == Outcome::Ok
    }

    pub(super) fn may_have_happened(&self) -> bool {
        self.step.pair.outcome != Outcome::Fail
    }
}
