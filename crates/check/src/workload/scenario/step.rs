//! The steps of a scenario history, and the operations that each step declares.

use base::Time;
use check_report::picture::Bar;
use history::Outcome;
use history::event::{EventPair, Events, Value};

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

impl<'a> Step<'a> {
    pub(super) fn new(events: &Events, index: u32, pair: EventPair<'a>) -> Step<'a> {
        // Without times, event ranks are used.
        let sent = pair.invoke.time().unwrap_or(u64::from(pair.invoked));
        let done = pair.complete.filter(|_| pair.outcome != Outcome::Info);
        let done = done.map_or(NEVER, |event| event.time().unwrap_or(u64::from(pair.completed)));
        let name = events.process_name(pair.process);
        let is_number = name.bytes().all(|byte| byte.is_ascii_digit());
        Step { pair, index, user: if is_number { format!("p{name}") } else { name.into_owned() }, sent, done }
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
        self.step.answer("took")?.get(self.means.get("answer")?.word()?)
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
