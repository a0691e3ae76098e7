//! Says in a clause what is wrong with the rows of a table.

use std::collections::BTreeSet;

use base::text::listed;
use serde_json::Value;

use super::row_lines::{short, short_cell};
use crate::engine::file::template::plain_text;
use crate::engine::judging::evidence::StateEvidence;
use crate::engine::judging::model::Execution;
use crate::engine::judging::rows::KEY;
use crate::engine::judging::state::FieldId;
use crate::engine::judging::view::{View, ViewKind};

pub(super) struct WrongRows<'a> {
    pub evidence: &'a StateEvidence,
    pub view: &'a View,
    /// Those by which the application has looked for rows of this table.
    pub checked_columns: &'a [String],
    /// The values that the requests have sent.
    pub sent: &'a BTreeSet<String>,
}

impl WrongRows<'_> {
    /// Like "`stock` of `products` (id 3) is 49 instead of 48".
    pub fn clause(&self) -> Option<String> {
        match self.view.kind {
            ViewKind::Changed => self.wrong_cell(),
            ViewKind::New => self.duplicate().or_else(|| self.wrong_count("new")).or_else(|| self.wrong_cell()),
            ViewKind::Deleted => self.wrong_count("deleted"),
            _ => None,
        }
    }

    fn rows<'e>(&self, execution: &'e Execution) -> &'e [Value] {
        execution.state.found(self.view)
    }

    /// Those in which both requests were sent, if there are any.
    fn serial_runs(&self) -> Vec<&Execution> {
        let longest = self.evidence.serial.runs.iter().map(|run| run.order.len()).max();
        let is_race = self.evidence.trial.responses.len() == 2;
        let wanted = if is_race { longest } else { Some(1) };
        self.evidence.serial.one_of_each_order().filter(|run| Some(run.order.len()) == wanted).collect()
    }

    fn duplicate(&self) -> Option<String> {
        let count = |execution: &Execution, column: &str, value: &Value| {
            self.rows(execution).iter().filter(|row| row[column] == *value).count()
        };
        let cells = self.rows(&self.evidence.trial).iter().filter_map(Value::as_object).flatten();
        let is_duplicate = |(column, value): &(&String, &Value)| {
            let is_input = value.as_str().is_some_and(|text| self.sent.contains(text));
            is_input
                && count(&self.evidence.trial, column, value) == 2
                && self.serial_runs().iter().all(|run| count(run, column, value) == 1)
        };
        let mut duplicates = Vec::from_iter(cells.filter(is_duplicate));
        duplicates.retain(|(column, _)| self.checked_columns.is_empty() || self.checked_columns.contains(column));
        let &(column, value) = duplicates.first()?;
        let twins = Vec::from_iter(self.rows(&self.evidence.trial).iter().filter(|row| row[column] == *value));
        let is_shared = |other: &&String| !twins[0][*other].is_null() && twins[0][*other] == twins[1][*other];
        let further = self.checked_columns.iter().filter(|other| *other != column).filter(is_shared);
        let cell = |column: &String| format!("the `{column}` {}", short(&plain_text(&twins[0][column])));
        let cells = listed([column].into_iter().chain(further).map(cell));
        Some(format!("two rows of `{}` have {cells}", self.view.subject))
    }

    fn wrong_count(&self, kind: &str) -> Option<String> {
        let count = self.rows(&self.evidence.trial).len();
        let usual = BTreeSet::from_iter(self.serial_runs().into_iter().map(|run| self.rows(run).len().to_string()));
        let rows = if count == 1 { "row" } else { "rows" };
        (!usual.is_empty() && !usual.contains(&count.to_string()))
            .then(|| format!("`{}` has {count} {kind} {rows} instead of {}", self.view.subject, alternatives(usual)))
    }

    /// The first cell that no serial run has. A number says most, above all one below zero.
    fn wrong_cell(&self) -> Option<String> {
        let serial = self.serial_runs();
        let all_rows = serial.iter().copied().chain([&self.evidence.trial]).flat_map(|it| self.rows(it));
        let cells = all_rows.filter_map(Value::as_object).flat_map(|row| row.iter().map(|cell| (row.get(KEY), cell)));
        let is_compared = |column: &String| {
            column != KEY && !self.evidence.serial.masks.contains(&FieldId::new(self.view, column).name())
        };
        let mut cells = Vec::from_iter(cells.filter(|(_, (column, _))| is_compared(column)));
        let is_negative = |value: &Value| value.as_f64().is_some_and(|number| number < 0.0);
        cells.sort_by_key(|(_, (_, it))| (!is_negative(it), !it.is_number(), plain_text(it).starts_with('<')));
        cells.into_iter().find_map(|(key, (column, _))| {
            let value = |execution: &Execution| {
                let rows = self.rows(execution).iter().filter(|row| row.get(KEY) == key);
                let values = BTreeSet::from_iter(rows.filter_map(|row| row.get(column)).map(short_cell));
                let absent = if key.is_some() { "unchanged" } else { "empty" };
                // Of several new rows, none is "the" one.
                (values.len() < 2).then(|| values.into_iter().next().unwrap_or(absent.into()))
            };
            let seen = value(&self.evidence.trial)?;
            let usual: BTreeSet<_> = serial.iter().map(|run| value(run)).collect::<Option<_>>()?;
            let table = &self.view.subject;
            let row =
                key.map_or(format!("the new `{table}`"), |key| format!("`{table}` ({})", short(&plain_text(key))));
            (!usual.is_empty() && !usual.contains(&seen))
                .then(|| format!("`{column}` of {row} is {seen} instead of {}", alternatives(usual)))
        })
    }
}

fn alternatives(values: BTreeSet<String>) -> String {
    Vec::from_iter(values).join(" or ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::engine::judging::model::SerialModel;

    fn clause(view: &str, at_once: Value, in_turn: Value) -> Option<String> {
        clause_after_check(&[], view, at_once, in_turn)
    }

    fn clause_after_check(checked_columns: &[String], view: &str, at_once: Value, in_turn: Value) -> Option<String> {
        let execution = |order: &[usize], rows: Value| {
            let state = json!({"is_of_rows": true, "readings": [{"view": view, "found": rows}]});
            serde_json::from_value(json!({"order": order, "responses": [{}, {}], "state": state})).unwrap()
        };
        let evidence = StateEvidence {
            trial: execution(&[], at_once),
            orders: vec![vec![0, 1]],
            serial: SerialModel { runs: vec![execution(&[0, 1], in_turn)], ..SerialModel::default() },
            effect: None,
            shown_tables: BTreeSet::new(),
        };
        WrongRows { evidence: &evidence, view: &view.into(), checked_columns, sent: &["site".into()].into() }.clause()
    }

    #[test]
    fn it_names_the_table_the_column_and_the_values() {
        let project = json!({"active": "yes", "identifier": "site"});
        let payment = |amount: u32| json!([{KEY: "id 1", "at": "<time>", "captured": amount}]);
        let stock = |[one, two]: [i32; 2]| json!([{KEY: "id 1", "stock": one}, {KEY: "id 2", "stock": two}]);
        for (found, expected) in [
            (
                clause("new projects", json!([project, project]), json!([project])),
                "two rows of `projects` have the `identifier` site",
            ),
            (clause("changed items", stock([46, -1]), stock([48, 0])), "`stock` of `items` (id 2) is -1 instead of 0"),
            (clause("new orders", json!([{}, {}]), json!([{}])), "`orders` has 2 new rows instead of 1"),
            (
                clause("changed payments", payment(82), payment(41)),
                "`captured` of `payments` (id 1) is 82 instead of 41",
            ),
            (
                clause("changed payments", json!([]), payment(41)),
                "`captured` of `payments` (id 1) is unchanged instead of 41",
            ),
        ] {
            assert_eq!(found.unwrap(), expected);
        }
    }

    #[test]
    fn a_duplicate_has_all_checked_columns_that_its_rows_share() {
        let booking = |user: u32| json!({"hall": "site", "seat": 7, "user": user, "price": 20});
        let checked = ["hall", "seat", "user"].map(String::from);
        let found = clause_after_check(&checked, "new bookings", json!([booking(1), booking(2)]), json!([booking(1)]));
        assert_eq!(found.unwrap(), "two rows of `bookings` have the `hall` site and the `seat` 7");
    }
}
