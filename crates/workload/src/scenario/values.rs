//! Finds the value of a placeholder for one user: its own values, those that all users share, and
//! the built-in ones such as `{uuid}` and `{now}`.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use base::{Seed, Time, mix};
use history::Datum;

use super::secrets::SecretPlaceholders;
use super::template::{Replacement, Term, Values};

/// Turns the time of a run into the time since the Unix epoch.
pub type Calendar = fn(Time) -> Duration;

/// The calendar of a run in virtual time, which always begins at the same instant.
pub(super) fn virtual_calendar(now: Time) -> Duration {
    Duration::from_secs(1_907_766_400) + now.since(Time::ZERO)
}

/// A built-in placeholder. A value of the same name in the plan overrides it.
#[derive(Clone, Copy)]
pub(super) enum BuiltIn {
    Uuid,
    Now,
    NowSeconds,
    NowMillis,
    Random(i64, i64),
    Iteration,
    AllIterations,
    Loop,
    LastOk,
}

impl BuiltIn {
    /// Templates spell `{random 1..9}` as `random.1..9`.
    pub(super) fn from_name(name: &str) -> Option<BuiltIn> {
        Some(match name {
            "uuid" => BuiltIn::Uuid,
            "now" => BuiltIn::Now,
            "now.s" => BuiltIn::NowSeconds,
            "now.ms" => BuiltIn::NowMillis,
            "iteration" => BuiltIn::Iteration,
            "iteration.all" => BuiltIn::AllIterations,
            "loop" => BuiltIn::Loop,
            "last.ok" => BuiltIn::LastOk,
            _ => {
                let (min, max) = name.strip_prefix("random.")?.split_once("..")?;
                let min = min.trim().parse().ok()?;
                let max = max.trim().parse().ok()?;
                (min <= max).then_some(BuiltIn::Random(min, max))?
            }
        })
    }
}

/// The values of all placeholders at one moment.
pub(super) struct Bindings<'a> {
    pub user_values: &'a Values,
    /// Variables, constants, and the values that the setup extracted.
    pub shared: &'a Values,
    /// The extracted values that are redacted in the history.
    pub redacted: &'a Values,
    pub secrets: &'a SecretPlaceholders,
    pub calendar: Calendar,
    pub now: Time,
    /// The think time between `now` and the request that uses the values.
    pub pending_pause: Duration,
    pub iteration: u64,
    /// The operation index of the iteration.
    pub index: u64,
    /// The pass of the innermost loop.
    pub pass: u64,
    pub last_failed: bool,
    pub seed: u64,
    /// How many random values have been drawn from the seed.
    pub draws: Cell<u64>,
    /// The calendar is read once, so that a request and its record agree.
    pub date: Cell<Option<Duration>>,
    /// What functions have computed from secrets so far.
    pub derived_secrets: RefCell<Vec<Datum>>,
}

impl<'a> Bindings<'a> {
    /// The value that is sent.
    pub(super) fn real(&self, term: &Term) -> Option<Replacement<'a>> {
        let name = term.text();
        if let Term::Call(call) = term {
            let result = call.evaluate(&|term| self.real(term));
            if term.names().any(|name| self.is_hidden(name)) {
                self.derived_secrets.borrow_mut().push(result.clone());
            }
            return Some(Replacement::Generated(result));
        }
        match self.stored(name) {
            Some(value) => Some(Replacement::Value(value)),
            None => Some(Replacement::Generated(self.built_in(BuiltIn::from_name(name)?))),
        }
    }

    /// The value that is recorded: a secret keeps its placeholder.
    pub(super) fn shown(&self, term: &Term) -> Option<Replacement<'a>> {
        // Evaluated even for a secret, so that both forms draw the same random values.
        let real = self.real(term);
        let is_hidden = term.names().any(|name| self.is_hidden(name));
        if is_hidden { Some(Replacement::Verbatim(format!("{{{}}}", term.text()))) } else { real }
    }

    pub(super) fn is_hidden(&self, name: &str) -> bool {
        self.secrets.contains(name) || self.redacted.contains_key(name)
    }

    pub(super) fn stored(&self, name: &str) -> Option<&'a Datum> {
        self.user_values.get(name).or_else(|| self.shared.get(name))
    }

    /// Restarts the random values, so that they repeat.
    pub(super) fn rewind(&self) {
        self.draws.set(0);
    }

    fn built_in(&self, built_in: BuiltIn) -> Datum {
        let random = || mix(self.seed, self.draws.replace(self.draws.get() + 1));
        match built_in {
            BuiltIn::Uuid => Datum::from(&*crate::records::uuid(&mut Seed(random()).rng())),
            BuiltIn::Random(min, max) => between(min, max, random()).into(),
            BuiltIn::NowSeconds => (self.date().as_secs() as i64).into(),
            BuiltIn::NowMillis => (self.date().as_millis() as i64).into(),
            BuiltIn::Now => {
                let time = jiff::Timestamp::from_millisecond(self.date().as_millis() as i64).unwrap_or_default();
                Datum::from(&*format!("{time:.3}"))
            }
            BuiltIn::Iteration => (self.iteration as i64).into(),
            BuiltIn::AllIterations => (self.index.wrapping_add(1) as i64).into(),
            BuiltIn::Loop => (self.pass as i64).into(),
            BuiltIn::LastOk => Datum::Word(if self.last_failed { "false" } else { "true" }.into()),
        }
    }

    fn date(&self) -> Duration {
        let date = self.date.get().unwrap_or_else(|| (self.calendar)(self.now).saturating_add(self.pending_pause));
        self.date.set(Some(date));
        date
    }
}

/// A number from `min` to `max`, both included.
pub(super) fn between(min: i64, max: i64, random: u64) -> i64 {
    min.wrapping_add_unsigned(max.abs_diff(min).checked_add(1).map_or(random, |count| random % count))
}
