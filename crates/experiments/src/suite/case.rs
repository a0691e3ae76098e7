//! A case as a suite file describes it.

use std::time::Duration;

use plan::Table;

use crate::suite::condition::Condition;
use crate::suite::expectation::Expectation;
use crate::suite::overrides::{self, Setting};

/// The limit on `times`. Longer series belong in `assize run --times`.
pub(crate) const MAX_TIMES: u32 = 10_000;

/// One test: what to run, and the expected result.
#[derive(Clone, Debug)]
pub struct Case {
    pub(crate) id: String,
    pub(crate) settings: CaseSettings,
}

/// What a case runs.
#[derive(Clone, Debug)]
pub(crate) enum Target {
    /// `assize run PLAN`.
    Plan(String),
    /// `assize audit PLAN`.
    Audit(String),
    /// `assize explore PLAN`.
    Explore(String),
    /// `assize sim PROTOCOL`.
    SeedSearch(String),
}

/// The settings of a case. `[defaults]`, a matrix and each value of an axis have the same ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct CaseSettings {
    pub target: Option<Target>,
    pub purpose: Option<String>,
    pub tags: Vec<String>,
    pub set: Vec<Setting>,
    pub args: Vec<String>,
    pub expect: Option<Expectation>,
    pub require: Vec<Condition>,
    pub seed: Option<u64>,
    pub times: Option<u32>,
    pub deterministic: Option<bool>,
    pub retries: Option<u32>,
    pub timeout: Option<Duration>,
    pub estimate: Option<Duration>,
    pub exclusive: Option<bool>,
    pub strict: Option<bool>,
}

impl CaseSettings {
    pub fn read(table: &Table<'_>) -> CaseSettings {
        let times = table.get("times");
        if times.is_some_and(|times| !(1..=MAX_TIMES).contains(&times)) {
            table.error("times", format!("`times` must be between 1 and {MAX_TIMES}"), "");
        }
        CaseSettings {
            target: read_target(table),
            purpose: table.get("purpose"),
            tags: table.get("tags").unwrap_or_default(),
            set: overrides::read(table),
            args: table.get("args").unwrap_or_default(),
            expect: Expectation::read(table),
            require: table.get("require").unwrap_or_default(),
            seed: table.get("seed"),
            times,
            deterministic: table.get("deterministic"),
            retries: table.get("retries"),
            timeout: table.get("timeout"),
            estimate: table.get("estimate"),
            exclusive: table.get("exclusive"),
            strict: table.get("strict"),
        }
    }

    pub fn is_seed_search(&self) -> bool {
        matches!(self.target, Some(Target::SeedSearch(_)))
    }

    pub fn has_option(&self, name: &str) -> bool {
        self.args.iter().any(|word| word.split('=').next() == Some(name))
    }

    /// Merges `over` into these settings: lists are appended, other values are replaced.
    pub fn overlay(mut self, over: &CaseSettings) -> CaseSettings {
        let over = over.clone();
        let new_tags: Vec<String> = over.tags.into_iter().filter(|tag| !self.tags.contains(tag)).collect();
        self.tags.extend(new_tags);
        CaseSettings {
            target: over.target.or(self.target),
            purpose: over.purpose.or(self.purpose),
            tags: self.tags,
            set: [self.set, over.set].concat(),
            args: [self.args, over.args].concat(),
            expect: over.expect.or(self.expect),
            require: [self.require, over.require].concat(),
            seed: over.seed.or(self.seed),
            times: over.times.or(self.times),
            deterministic: over.deterministic.or(self.deterministic),
            retries: over.retries.or(self.retries),
            timeout: over.timeout.or(self.timeout),
            estimate: over.estimate.or(self.estimate),
            exclusive: over.exclusive.or(self.exclusive),
            strict: over.strict.or(self.strict),
        }
    }
}

fn read_target(table: &Table<'_>) -> Option<Target> {
    let protocols: Vec<(&str, &str)> =
        reference_system::built_in::PROTOCOLS.iter().map(|it| (it.name, it.name)).collect();
    let targets = [
        table.get("plan").map(Target::Plan),
        table.get("audit").map(Target::Audit),
        table.get("explore").map(Target::Explore),
        table.choice("sim", &protocols).map(|name| Target::SeedSearch(name.into())),
    ];
    if targets.iter().flatten().count() > 1 {
        table.error("", "only one of `plan`, `audit`, `explore` and `sim` can be set", "write a case for each");
    }
    targets.into_iter().flatten().next()
}

/// Whether a text can be an id or a part of one. Ids are typed in shells.
pub(crate) fn is_id(text: &str) -> bool {
    (1..=100).contains(&text.len()) && !text.starts_with('-') && to_id(text) == text
}

/// Replaces the characters that an id cannot have.
pub(crate) fn to_id(text: &str) -> String {
    text.replace(|c: char| !c.is_alphanumeric() && !"-_.+=:".contains(c), "_")
}

/// Reads `id`, or another key with the same rules.
pub(crate) fn read_id(table: &Table<'_>, key: &str) -> Option<String> {
    let id: String = table.get(key)?;
    if !is_id(&id) {
        let help = "use up to 100 letters, digits and `-_.+=:`, like `leader-kill`";
        table.error(key, format!("`{}` cannot be used as `{key}`", id.escape_debug()), help);
    }
    Some(id)
}
