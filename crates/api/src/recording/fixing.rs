//! The fixes that may end a race. They are only candidates: `script/testing/recorded/fixes.rs` tries each.
//!
//! - `constraints`: unique indexes and checks, from the rows of the race.
//! - `locks`: row locks and isolation levels, from the statements of its serial runs.
//! - `owners`: the columns that a fix must not rest on, because the rule also holds between users.
//! - `variations`: the same request with other input, which an index must not refuse.

mod constraints;
mod locks;
pub(crate) mod owners;
#[cfg(test)]
mod tests;
pub(crate) mod variations;

use std::collections::BTreeSet;

use runner::calls::SqlEdit;

use crate::engine::file::limits::ReachedLimit;
use crate::engine::judging::model::{Execution, SerialModel};
use crate::engine::judging::rows::RowReader;
use crate::stores::{Constraint, ConstraintRule};
use owners::OwnerColumns;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Fix {
    Constraint(Constraint),
    Lock { table: String, reads: Vec<LockedRead> },
    Isolation(&'static str),
}

/// A statement of the application, and what to append to it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LockedRead {
    pub shape: u64,
    /// The name of its call.
    pub statement: String,
    pub clause: String,
}

/// What is known about a race.
pub(crate) struct Race<'a> {
    pub trial: &'a Execution,
    pub serial: &'a SerialModel,
    /// The most telling first.
    pub wrong_tables: Vec<String>,
    pub reader: RowReader<'a>,
    pub limit: Option<&'a ReachedLimit>,
    /// The values that the requests have sent, in small letters.
    pub sent: BTreeSet<String>,
    /// Those with whose change the second request succeeds in turn.
    pub deciding: BTreeSet<String>,
    pub owner_columns: &'a OwnerColumns,
}

impl Race<'_> {
    /// The narrowest first. An index on references alone comes last, because a recording seldom shows that a user may
    /// have a second such row.
    pub fn candidates(&self) -> Vec<Fix> {
        let mut all = Vec::new();
        let constraints = constraints::unique_indexes(self).into_iter().chain(constraints::checks(self));
        for fix in constraints.map(Fix::Constraint).chain(locks::row_locks(self)).chain(locks::isolation_levels(self)) {
            if !all.contains(&fix) {
                all.push(fix);
            }
        }
        all
    }

    fn names_owner(&self, table: &str, column: &str) -> bool {
        self.owner_columns.get(table).is_some_and(|columns| columns.contains(column))
    }

    /// Whether a unique index could have refused one of its new rows.
    pub fn has_duplicates(&self) -> bool {
        constraints::row_pairs(self).next().is_some()
    }
}

impl Fix {
    /// `None` for a constraint.
    pub fn edit(&self) -> Option<SqlEdit> {
        match self {
            Fix::Constraint(_) => None,
            Fix::Lock { reads, .. } => {
                Some(SqlEdit::Append(reads.iter().map(|it| (it.shape, it.clause.clone())).collect()))
            }
            Fix::Isolation(level) => Some(SqlEdit::Isolation(level)),
        }
    }

    pub fn is_unique_index(&self) -> bool {
        matches!(self, Fix::Constraint(Constraint { rule: ConstraintRule::Unique { .. }, .. }))
    }
}
