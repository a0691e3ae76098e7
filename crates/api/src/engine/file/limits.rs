//! The limits that a write of a recording may have, and how a test gets there.

use plan::Table;
use serde::{Deserialize, Serialize};

use super::write::TomlWriter;

/// A number in the rows that may limit a write, such as a stock.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LimitingNumber {
    pub table: String,
    pub column: String,
    /// The values of its row's primary key. Empty if a step creates the row.
    pub key: Vec<String>,
    /// That step, and the index of the row among those that it inserts into the table.
    pub creator: Option<[usize; 2]>,
    /// What the row has at first.
    pub usual: i64,
    /// The least value at which one more write may fit.
    pub lowest: i64,
    /// The steps with which a visit may have used it up, the likeliest first.
    pub last_steps: Vec<usize>,
    /// Whether the users share the row. Otherwise one user sends the write twice.
    pub is_shared: bool,
}

/// The state in which one more write fits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "by", rename_all = "kebab-case")]
pub(crate) enum ReachedLimit {
    Repeats(Repeats),
    Number {
        number: LimitingNumber,
        value: i64,
        /// The last step of a visit.
        last: usize,
        /// The step at which two users race. `None` if both get through without any race.
        race: Option<usize>,
    },
}

/// How often a write is sent beforehand.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Repeats {
    pub count: usize,
    /// Whether each has its own values where those must be unique.
    pub are_varied: bool,
}

impl LimitingNumber {
    /// Like `products.stock`.
    pub fn name(&self) -> String {
        format!("{}.{}", self.table, self.column)
    }

    pub(super) fn read(table: &Table<'_>) -> Option<LimitingNumber> {
        let steps: Vec<usize> = table.need("last_steps")?;
        let creator: Option<usize> = table.get("created_by");
        let index = table.get("index").unwrap_or(0);
        Some(LimitingNumber {
            table: table.unexpanded().need("table")?,
            column: table.unexpanded().need("column")?,
            key: table.unexpanded().get("key").unwrap_or_default(),
            creator: creator.map(|number| [number.saturating_sub(1), index]),
            usual: table.need("usual")?,
            lowest: table.need("lowest")?,
            last_steps: steps.into_iter().map(|number| number.saturating_sub(1)).collect(),
            is_shared: table.get("shared").unwrap_or(false),
        })
    }

    pub(super) fn write(&self, out: &mut TomlWriter) {
        out.heading("[[step.number]]");
        out.text("table", &self.table);
        out.text("column", &self.column);
        out.list("key", &self.key);
        if let Some([step, index]) = self.creator {
            out.0 += &format!("created_by = {}\nindex = {index}\n", step + 1);
        }
        let last_steps = Vec::from_iter(self.last_steps.iter().map(|index| index + 1));
        out.0 += &format!("usual = {}\nlowest = {}\nlast_steps = {last_steps:?}\n", self.usual, self.lowest);
        out.0 += &format!("shared = {}\n", self.is_shared);
    }
}

impl ReachedLimit {
    /// Whether a recording with so many steps has all that it names.
    pub fn fits(&self, steps: usize) -> bool {
        match self {
            ReachedLimit::Repeats(_) => true,
            ReachedLimit::Number { last, race, .. } => race.iter().chain([last]).all(|index| *index < steps),
        }
    }

    /// What was done to get there, for a summary and a finding.
    pub fn describe(&self) -> String {
        match self {
            ReachedLimit::Repeats(Repeats { count: 1, .. }) => "it was sent once before".into(),
            ReachedLimit::Repeats(Repeats { count, .. }) => format!("it was sent {count} times before"),
            ReachedLimit::Number { number, value, .. } => {
                let row = match number.creator {
                    Some([step, _]) => format!("the row that step {} creates", step + 1),
                    None => format!("row {}", number.key.join(", ")),
                };
                let change = match number.usual {
                    usual if usual == *value => format!("is {usual} already"),
                    usual => format!("was lowered from {usual} to {value}"),
                };
                format!("`{}` of {row} {change}", number.name())
            }
        }
    }
}
