//! Checks imported histories by workload, such as `set` or `list-append`.
//!
//! - [`WORKLOADS`]: the registry. A new workload is one entry in its family's file (`register`,
//!   `transaction`, `object`, `scenario`) and one line there: its name, its models (the first is
//!   the default), and the function that converts [`Events`] and calls the checker.
//! - `shape`: rejects histories with operations that the object does not have.
//! - [`observed`], [`unread`]: detect histories that prove nothing, because nothing succeeded or
//!   nothing read the writes.
//! - [`interpretations`]: the workloads that a history may belong to; [`recognise()`]: the
//!   likeliest; [`detect_and_check`] checks a history as each of them.

mod api;
mod custom;
mod detect;
mod files;
mod job;
mod object;
mod recognise;
mod register;
mod scenario;
mod shape;
mod timed;
mod transaction;
pub mod unread;
mod watch;

use std::collections::BTreeMap;

use crate::report::Report;
use history::event::{EventError, Events};
use history::verdicts::{Options, Verdict, level};

use shape::Shape;

pub(crate) use register::register_history;

pub use detect::detect_and_check;
pub use object::RETENTION;
pub use recognise::{Interpretation, interpretations, recognise};
pub use verifier::observed;

/// What to check a history for, and how.
#[derive(Clone, Debug, Default)]
pub struct CheckRequest {
    /// The model; the workload's default if `None`.
    pub model: Option<String>,
    /// The workload's settings, such as `permits=3`.
    pub settings: BTreeMap<String, String>,
    /// How to check.
    pub options: Options,
}

impl CheckRequest {
    /// The initial value of every register.
    fn initial(&self) -> Option<&String> {
        self.settings.get(INITIAL)
    }

    /// Turns `valid` into `unknown` if nothing read the writes of an imported history.
    fn unless_unread(&self, report: Report, why: impl FnOnce() -> Option<String>) -> Report {
        if self.options.own_run { report } else { report.unless_unobserved(why) }
    }

    /// The setting of this name as a number.
    fn number<T: std::str::FromStr>(&self, name: &str) -> Result<Option<T>, CheckError> {
        let parse = |text: &String| {
            text.parse().map_err(|_| CheckError::Unsupported(format!("`{name}` expects a number, not `{text}`")))
        };
        self.settings.get(name).map(parse).transpose()
    }
}

/// Why a history could not be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckError {
    /// An event that is invalid for this workload.
    Malformed(EventError),
    /// The workload has no such model or setting, or there is no such workload.
    Unsupported(String),
}

impl From<EventError> for CheckError {
    fn from(error: EventError) -> CheckError {
        CheckError::Malformed(error)
    }
}

/// A kind of history that can be checked, such as `set` or `list-append`.
pub struct Workload {
    /// The name on the command line and in the corpus.
    pub name: &'static str,
    /// Other names of it in use.
    pub aliases: &'static [&'static str],
    /// What its operations do, in a sentence.
    pub summary: &'static str,
    /// The models that it can be checked against; the first is the default.
    pub models: &'static [&'static str],
    /// Its settings: name and meaning.
    pub settings: &'static [(&'static str, &'static str)],
    pub(crate) decide: fn(&Events, &str, &CheckRequest) -> Result<Report, CheckError>,
}

/// The setting of registers that do not begin empty.
pub const INITIAL: &str = "initial";
const INITIAL_SETTING: (&str, &str) =
    (INITIAL, "what every register holds at first, as the history writes it: `0`, `abc`; nothing by default");

/// The model that applies the rules of Jepsen's checker of the same name as the workload.
pub const JEPSEN: &str = "jepsen";

/// Every workload of imported histories.
pub const WORKLOADS: &[&Workload] = &[
    &register::REGISTER,
    &register::CAS_REGISTER,
    &object::MULTI_REGISTER,
    &object::KV,
    &transaction::LIST_APPEND,
    &transaction::RW_REGISTER,
    &object::FIFO_QUEUE,
    &object::AT_LEAST_ONCE,
    &object::TOTAL_QUEUE,
    &object::STACK,
    &object::PRIORITY_QUEUE,
    &object::SET,
    &object::SET_FULL,
    &object::COMMENTS,
    &object::COUNTER,
    &object::PN_COUNTER,
    &object::MUTEX,
    &object::OWNED_MUTEX,
    &object::REENTRANT,
    &object::FENCED_MUTEX,
    &object::SEMAPHORE,
    &object::GUARDED_FILE,
    &object::BANK,
    &object::UNIQUE_IDS,
    &object::KAFKA,
    &object::LONG_FORK,
    &object::BROADCAST,
    &object::LEADER,
    &watch::WATCH,
    &scenario::SCENARIO,
    &files::FILES,
    &job::JOB,
];

impl Workload {
    /// The workload of this name.
    pub fn find(name: &str) -> Option<&'static Workload> {
        // Only our own runs record histories of these, so the list for imports lacks them.
        let mut all = WORKLOADS.iter().copied().chain([&api::API, &custom::CUSTOM]);
        all.find(|workload| workload.name == name || workload.aliases.contains(&name))
    }

    /// A note on how an ambiguous history was interpreted, and how to override that.
    pub fn remark(&self, events: &Events, request: &CheckRequest) -> Option<String> {
        if self.name == "counter" && !events.functions().any(|function| function == "read") {
            return Some("the history has no read, so it cannot show a lost addition".to_string());
        }
        if self.name == "kafka" && !events.contains_text("poll") {
            return Some("the history has no poll, so it cannot show a lost record".to_string());
        }
        if self.name == "kafka" {
            let remarks = crate::object::log::LogRemarks::from_history(&history::object::from_events(events).ok()?);
            let sentences = remarks.sentences(events.functions().any(|function| function == "txn"));
            return (!sentences.is_empty()).then(|| sentences.join("; "));
        }
        let is_register = self.settings.iter().any(|(name, _)| *name == register::TUPLES);
        (is_register && !request.settings.contains_key(register::TUPLES)).then(|| register::remark(events)).flatten()
    }

    /// Checks a history. A checker that panics gives `unknown`. If the history comes from a tool
    /// whose levels include session order, that stronger level is checked and named in the report.
    pub fn check(&self, events: &Events, request: &CheckRequest) -> Result<Report, CheckError> {
        let model = request.model.as_deref().unwrap_or(self.models[0]);
        let Some(model) = self.models.iter().copied().find(|known| *known == model) else {
            let name = self.name;
            let known = self.models.join("`, `");
            let message = format!("`{name}` cannot be checked against `{model}`, only against `{known}`");
            return Err(CheckError::Unsupported(message));
        };
        let model = if events.levels_with_sessions.is_some() { level::with_sessions(model) } else { model };
        if let Some(name) = request.settings.keys().find(|name| !self.settings.iter().any(|(known, _)| known == name)) {
            return Err(CheckError::Unsupported(format!("`{}` has no setting `{name}`", self.name)));
        }
        if let Some(shape) = Shape::for_workload(self.name, model) {
            shape.check(events, self.name)?;
        }
        let limit = &request.options.limit;
        if let Some(reason) = limit.exceeded() {
            return Ok(Report::new(model, Verdict::unknown(reason), events.len()));
        }
        let decide = std::panic::AssertUnwindSafe(|| (self.decide)(events, model, request));
        let result = std::panic::catch_unwind(decide)
            .unwrap_or_else(|_| Ok(Report::new(model, Verdict::bug("the checker failed"), events.len())));
        let result = result.map(|report| Report { model, ..report });
        let lacks_times = || {
            let reason = "the history records no times, so it does not show whether this order was kept";
            (!events.real_time && (model == "linearizable" || self.name.ends_with("counter")))
                .then(|| reason.to_string())
        };
        result.map(|report| report.unless_unobserved(lacks_times).with_excerpts().unless_stopped(limit))
    }
}
