//! The unique indexes and checks that the rows of a race would have violated.

use std::collections::BTreeSet;

use calls::SqlOutline;
use import::values::{names_choice, noun};
use runner::calls::CallRecord;
use serde_json::Value;

use super::Race;
use crate::engine::file::limits::ReachedLimit;
use crate::engine::file::template::plain_text;
use crate::engine::text::bare_table_name;
use crate::engine::text::row_count;
use crate::stores::{Constraint, ConstraintRule, Row, RowChange};

/// Of each kind.
const MAX_CANDIDATES: usize = 4;

/// Two new rows of a table that gets fewer in turn.
pub(super) struct RowPair<'a> {
    table: &'a String,
    rows: [&'a Row; 2],
}

/// The more columns, the narrower. None is on a single reference: no recording shows that a user may not have two lists.
pub(super) fn unique_indexes(race: &Race<'_>) -> Vec<Constraint> {
    let mut found = Vec::new();
    for pair in row_pairs(race) {
        let mut indexes = pair.indexes_for_lookups(race);
        indexes.sort_by_key(|(columns, among)| std::cmp::Reverse((columns.len(), among.len())));
        indexes.extend(pair.index_for_input(race));
        for (mut columns, among) in indexes {
            columns.retain(|column| !race.names_owner(pair.table, column));
            let has_input = columns.iter().any(|column| pair.is_sent(race, column) && !pair.is_reference(race, column));
            let has_several_parts = !columns.is_empty() && columns.len() + among.len() > 1;
            let is_narrow = has_input || (has_several_parts && !pair.is_summed(race));
            let constraint = Constraint { table: pair.table.clone(), rule: ConstraintRule::Unique { columns, among } };
            if is_narrow && !found.contains(&constraint) {
                found.push(constraint);
            }
        }
    }
    found.truncate(MAX_CANDIDATES);
    found
}

/// At a limit there are none, because it may be higher than one.
pub(super) fn row_pairs<'a>(race: &'a Race<'_>) -> impl Iterator<Item = RowPair<'a>> {
    let new_rows = |changes: &'a [RowChange], table: &String| {
        let inserts = changes.iter().filter(|change| change.table == *table && change.before.is_none());
        Vec::from_iter(inserts.filter_map(|change| change.after.as_ref()))
    };
    race.wrong_tables.iter().filter(|_| race.limit.is_none()).filter_map(move |table| {
        let rows = new_rows(&race.trial.rows, table);
        let has_surplus = race.serial.runs.iter().all(|run| new_rows(&run.rows, table).len() < rows.len());
        let pairs = (0..rows.len()).flat_map(|second| (0..second).map(move |first| [first, second]));
        let pairs = pairs.map(|indices| RowPair { table, rows: indices.map(|index| rows[index]) });
        pairs.max_by_key(|pair| pair.equal_columns().count()).filter(|_| has_surplus)
    })
}

/// The columns of an index, and the values that its rows have in others.
type Index = (Vec<String>, Vec<(String, Value)>);

impl RowPair<'_> {
    fn equal_columns(&self) -> impl Iterator<Item = &String> {
        self.rows[0].iter().filter(|(column, value)| self.rows[1].get(*column) == Some(value)).map(|cell| cell.0)
    }

    fn is_sent(&self, race: &Race<'_>, column: &str) -> bool {
        race.sent.contains(&plain_text(&self.rows[0][column]).to_lowercase())
    }

    fn is_reference(&self, race: &Race<'_>, column: &str) -> bool {
        race.reader.parent_of(self.table, column).is_some()
    }

    /// Whether the application adds such rows up, as it does with the parts of a payment. Then it allows several.
    fn is_summed(&self, race: &Race<'_>) -> bool {
        let is_sum = |call: &&CallRecord| call.name.to_uppercase().contains("SUM(");
        let mut tables =
            race.trial.calls().iter().filter(is_sum).flat_map(|call| &call.sql).flat_map(|it| &it.outline.tables);
        tables.any(|it| bare_table_name(&it.name) == bare_table_name(self.table))
    }

    /// One for each query by which the application has looked for such rows.
    fn indexes_for_lookups(&self, race: &Race<'_>) -> Vec<Index> {
        let table = bare_table_name(self.table);
        let outlines = race.trial.calls().iter().filter_map(|call| Some(&call.sql.as_ref()?.outline));
        let lookups = outlines.filter(|outline| {
            !outline.has_alternatives
                && outline.tables.iter().any(|it| !it.is_written && bare_table_name(&it.name) == table)
        });
        lookups.filter_map(|outline| self.index_for_lookup(race, outline)).collect()
    }

    fn index_for_lookup(&self, race: &Race<'_>, outline: &SqlOutline) -> Option<Index> {
        let named = || outline.compared_columns.iter().chain(&outline.null_columns);
        let is_named = |column: &&String| named().any(|name| name.eq_ignore_ascii_case(column));
        let cells = self.equal_columns().filter(is_named).map(|it| (it.clone(), self.rows[0][it].clone()));
        // A state such as "open" only says which rows count.
        let is_state = |(column, value): &(String, Value)| {
            let is_choice =
                names_choice(&noun(column)) && !self.is_sent(race, column) && !self.is_reference(race, column);
            value.is_null() || value.is_boolean() || is_choice
        };
        let (mut among, keys): (Vec<_>, Vec<_>) = cells.partition(is_state);
        // A document lacks a field that is not set.
        let is_lacking =
            |name: &&String| outline.tables.len() == 1 && !self.rows[0].keys().any(|it| it.eq_ignore_ascii_case(name));
        among.extend(outline.null_columns.iter().filter(is_lacking).map(|name| (name.clone(), Value::Null)));
        (!keys.is_empty()).then(|| (keys.into_iter().map(|(column, _)| column).collect(), among))
    }

    /// Where no query shows it: the input that decides whether a second request succeeds, with the row's references.
    /// There is none if the application's SQL is seen, and it has never found such a row missing. Its rule is then
    /// about another row, as with the revisions of a page.
    fn index_for_input(&self, race: &Race<'_>) -> Option<Index> {
        let statements = || race.trial.calls().iter().filter_map(|call| Some((call, &call.sql.as_ref()?.outline)));
        let has_found_none = statements().any(|(call, outline)| {
            let reads_table = outline.tables.iter().any(|it| bare_table_name(&it.name) == bare_table_name(self.table));
            reads_table && row_count(call) == Some("0")
        });
        if statements().next().is_some() && !has_found_none {
            return None;
        }
        let is_key = |column: &&String| {
            let value = &self.rows[0][*column];
            !value.is_null()
                && (race.deciding.contains(&plain_text(value).to_lowercase()) || self.is_reference(race, column))
        };
        let columns = Vec::from_iter(self.equal_columns().filter(is_key).cloned());
        (!columns.is_empty()).then(|| (columns, Vec::new()))
    }
}

/// For the numbers that have fallen below zero, or risen above the limit beside them.
pub(super) fn checks(race: &Race<'_>) -> Vec<Constraint> {
    let limit = match race.limit {
        Some(ReachedLimit::Number { number, .. }) => Some(number),
        _ => None,
    };
    let mut all = Vec::new();
    let mut seen = BTreeSet::new();
    for RowChange { table, before, after } in race.trial.rows.iter().filter(|it| race.wrong_tables.contains(&it.table))
    {
        let (Some(before), Some(after)) = (before, after) else { continue };
        let number = |row: &Row, column: &str| row.get(column).and_then(Value::as_f64);
        let limit = limit.filter(|it| it.table == *table).and_then(|it| Some((&it.column, number(after, &it.column)?)));
        for column in after.keys() {
            let (Some(old), Some(new)) = (number(before, column), number(after, column)) else { continue };
            let rule = match limit {
                _ if old >= 0.0 && new < 0.0 => ConstraintRule::NotNegative { column: column.clone() },
                Some((limit, most)) if old <= most && new > most => {
                    ConstraintRule::AtMost { column: column.clone(), limit: limit.clone() }
                }
                _ => continue,
            };
            all.extend(seen.insert((table, column)).then(|| Constraint { table: table.clone(), rule }));
        }
    }
    all.truncate(MAX_CANDIDATES);
    all
}
