//! Where in a history an anomaly is: at a key, an account, a step.

use std::fmt;

/// The part of a history that has an anomaly. It is displayed as in a title: `key 3`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum AnomalyLocation {
    /// The history has only one object, or the anomaly concerns all of it.
    #[default]
    WholeHistory,
    /// One key, by its name.
    Key(String),
    /// One kind of goods in the stock of a scenario.
    Item(String),
    /// One account of a scenario.
    Account(String),
    /// One step of a scenario.
    Step(String),
    /// Any other place, in the checker's own words: `log 2`, `keys 1 and 2`.
    Other(String),
}

impl AnomalyLocation {
    /// Appends the location to a text: `stale read, key 3`.
    pub fn after(&self, text: &str) -> String {
        match self {
            AnomalyLocation::WholeHistory => text.to_string(),
            location => format!("{text}, {location}"),
        }
    }

    /// The same location with its name or words rewritten.
    pub fn map(self, rewrite: impl FnOnce(String) -> String) -> AnomalyLocation {
        match self {
            AnomalyLocation::WholeHistory => AnomalyLocation::WholeHistory,
            AnomalyLocation::Key(key) => AnomalyLocation::Key(rewrite(key)),
            AnomalyLocation::Item(item) => AnomalyLocation::Item(rewrite(item)),
            AnomalyLocation::Account(account) => AnomalyLocation::Account(rewrite(account)),
            AnomalyLocation::Step(step) => AnomalyLocation::Step(rewrite(step)),
            AnomalyLocation::Other(words) => AnomalyLocation::Other(rewrite(words)),
        }
    }
}

impl fmt::Display for AnomalyLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AnomalyLocation::WholeHistory => Ok(()),
            AnomalyLocation::Key(key) => write!(f, "key {key}"),
            AnomalyLocation::Item(item) => write!(f, "item {item}"),
            AnomalyLocation::Account(account) => write!(f, "account {account}"),
            AnomalyLocation::Step(step) => write!(f, "step `{step}`"),
            AnomalyLocation::Other(words) => f.write_str(words),
        }
    }
}
