use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;
use crate::engine::testing::sql_execution;
use crate::stores::{RowChange, Table};

fn change(table: &str, before: Value, after: Value) -> RowChange {
    RowChange { table: table.into(), before: before.as_object().cloned(), after: after.as_object().cloned() }
}

/// Both requests make these calls, parted by `;`. In turn, only the first row changes.
fn candidates(statements: &str, rows: &[RowChange], sent: &[&str]) -> Vec<String> {
    let tables = BTreeMap::from(["projects", "stock", "users"].map(|name| (name.to_string(), Table::default())));
    let trial = Execution { rows: rows.to_vec().into(), ..sql_execution(&[], statements) };
    let in_turn = Execution { rows: rows[..1].to_vec().into(), ..sql_execution(&[0, 1], statements) };
    let race = Race {
        trial: &trial,
        serial: &SerialModel { runs: vec![in_turn], ..SerialModel::default() },
        wrong_tables: vec![rows[0].table.clone()],
        reader: RowReader { tables: &tables, ignore: &[], clock: None },
        limit: None,
        sent: sent.iter().map(ToString::to_string).collect(),
        deciding: BTreeSet::new(),
        owner_columns: &OwnerColumns::new(),
    };
    let describe = |fix: Fix| match fix {
        Fix::Constraint(Constraint { rule: ConstraintRule::Unique { columns, among }, .. }) => {
            format!("unique {} {}", columns.join(","), json!(among))
        }
        Fix::Constraint(Constraint { rule, .. }) => format!("{rule:?}"),
        Fix::Lock { reads, .. } => format!("{} {}", reads[0].statement, reads[0].clause),
        Fix::Isolation(level) => level.into(),
    };
    race.candidates().into_iter().map(describe).collect()
}

#[test]
fn an_index_follows_the_lookup_by_input_and_never_that_by_a_state() {
    let row = |id: u32| change("projects", Value::Null, json!({"id": id, "name": "site", "status": 1, "gone": null}));
    let statements = "SELECT name FROM projects WHERE status = 1; \
        SELECT 1 FROM projects WHERE lower(name) = 'site' AND gone IS NULL; INSERT INTO projects VALUES (1)";
    assert_eq!(candidates(statements, &[row(1), row(2)], &["site"]), [r#"unique name [["gone",null]]"#]);
}

#[test]
fn one_row_for_each_parent_gets_the_lock_of_that_and_no_index() {
    let row = |id: u32| change("projects", Value::Null, json!({"id": id, "user_id": 7}));
    let statements = "BEGIN; SELECT u.id FROM users u JOIN stock ON true; SELECT 1 FROM projects WHERE user_id = 7; \
        INSERT INTO projects VALUES (1); SELECT name FROM users; COMMIT";
    let found = candidates(statements, &[row(1), row(2)], &[]);
    assert!(found[0].ends_with("FOR UPDATE OF u"), "{found:?}");
    assert_eq!(found[1..], ["REPEATABLE READ", "SERIALIZABLE"]);
}

#[test]
fn a_negative_number_gets_a_check_and_a_read_outside_a_transaction_no_lock() {
    let rows = [change("stock", json!({"left": 1}), json!({"left": -1}))];
    let found = candidates("SELECT left FROM stock; UPDATE stock SET left = left - 1", &rows, &[]);
    assert_eq!(found, [r#"NotNegative { column: "left" }"#]);
}
