use serde_json::json;

use super::*;
use crate::engine::judging::state::ApiState;

/// Each side is a list of `[table, before, after]`.
#[track_caller]
fn check(trial: Value, serial: Value, expected: &[&str]) {
    check_starts([json!([]), trial], [json!([]), serial], expected);
}

/// Each side has the rows of the earlier steps, and then those to compare.
#[track_caller]
fn check_starts(trial: [Value; 2], serial: [Value; 2], expected: &[&str]) {
    let mut tables: BTreeMap<String, Table> = BTreeMap::new();
    for name in ["orders", "lines", "goods", "sessions"] {
        tables.entry(name.into()).or_default().key = vec!["id".into()];
    }
    tables.get_mut("lines").unwrap().references.insert("owner".into(), "orders".into());
    let reader = RowReader { tables: &tables, ignore: &["sessions".into(), "goods.views".into()], clock: None };
    let change = |json: &Value| {
        let mut change = RowChange::default();
        change.table += json[0].as_str().unwrap();
        change.before = json[1].as_object().cloned();
        change.after = json[2].as_object().cloned();
        change
    };
    let changes = |json: Value| Vec::from_iter(json.as_array().unwrap().iter().map(change));
    let [first, trial] = trial.map(changes);
    let [later, mut serial] = serial.map(changes);
    alignment::RowAlignment::new(&reader, &first, &later).apply(&reader, &mut serial);
    let state = |changes: Vec<RowChange>| ApiState::from(reader.observation(&changes));
    let wrong = state(trial).differences(&state(serial), &BTreeSet::from(["changed goods: age".into()]));
    assert_eq!(Vec::from_iter(wrong.iter().map(FieldId::name)), expected);
}

#[test]
fn new_ids_and_times_do_not_count() {
    let order = |id, at| json!([["orders", null, {"id": id, "at": at}], ["lines", null, {"id": id, "owner": id, "order_id": id}]]);
    check(order(5, "2030-01-01T10:00:00Z"), order(6, "2030-01-01 10:00:07.5+00"), &[]);
    check(json!([["goods", {"id": 1, "at": 1_900_000_000}, {"id": 1, "at": 1_900_000_009}]]), json!([]), &[]);
}

#[test]
fn the_rows_of_earlier_steps_are_known_by_their_content_after_a_new_start() {
    let pay = |orders: [(Value, &str); 2], paid: usize| {
        let id = &orders[paid].0;
        let earlier = orders.iter().map(|(id, item)| json!(["orders", null, {"id": id, "item": item}])).collect();
        [earlier, json!([["orders", {"id": id}, {"id": id, "paid": 1}], ["lines", null, {"id": 1, "owner": id}]])]
    };
    let random = ["a1", "b2", "c3", "d4"].map(|it| json!(it.repeat(16)));
    for [a, b, c, d] in [random, [1, 2, 1, 2].map(Value::from), [2, 3, 1, 2].map(Value::from)] {
        let trial = pay([(a, "tea"), (b, "pot")], 0);
        let later = [(c, "pot"), (d, "tea")];
        check_starts(trial.clone(), pay(later.clone(), 1), &[]);
        check_starts(trial, pay(later, 0), &["changed orders: (row)", "new lines: owner"]);
    }
}

#[test]
fn a_random_code_of_an_earlier_step_is_known_anywhere_but_a_word_is_not_replaced() {
    let quote = |code: &str| {
        let line = json!({"id": 1, "text": format!("for {code}"), "meta": {code: [code]}});
        [json!([["orders", null, {"id": 1, "code": code}]]), json!([["lines", null, line]])]
    };
    check_starts(quote("x7Kq20pZ"), quote("9fLw3Trb"), &[]);
    let wrong = ["text", "meta.finished", "meta.finished[]", "meta.rejected", "meta.rejected[]"];
    let wrong = wrong.map(|column| format!("new lines: {column}"));
    check_starts(quote("finished"), quote("rejected"), &wrong.each_ref().map(String::as_str));
}

#[test]
fn a_missing_or_further_row_counts_on_either_side() {
    let one = json!([["orders", null, {"id": 5}]]);
    check(json!([["orders", null, {"id": 5}], ["orders", null, {"id": 6}]]), one.clone(), &["new orders: (status)"]);
    check(json!([]), one.clone(), &["new orders: (status)"]);
    check(one, json!([]), &["new orders: (status)"]);
}

#[test]
fn a_lost_update_counts_also_in_json_and_in_a_reference() {
    let update = |after| json!([["goods", {"id": 1, "stock": 9, "owner_id": 1, "meta": "{}"}, after]]);
    let serial = update(json!({"id": 1, "stock": 7, "owner_id": 2, "meta": "{\"a\": 1}"}));
    let trial = update(json!({"id": 1, "stock": 8, "owner_id": 3, "meta": "{}"}));
    check(trial, serial, &["changed goods: owner_id", "changed goods: stock", "changed goods: meta.a"]);
}

#[test]
fn ignored_and_reinserted_rows_do_not_count() {
    check(
        json!([["sessions", null, {"id": 1}], ["goods", {"id": 1, "views": 1}, {"id": 1, "views": 2}]]),
        json!([]),
        &[],
    );
    check(json!([["lines", {"id": 1, "tag": "a"}, null], ["lines", null, {"id": 2, "tag": "a"}]]), json!([]), &[]);
}

#[test]
fn a_masked_or_empty_value_changes_no_row() {
    check(json!([["goods", {"id": 1, "age": 1, "note": null}, {"id": 1, "age": 2, "note": ""}]]), json!([]), &[]);
}

#[test]
fn a_code_that_is_made_from_new_keys_does_not_count_unless_it_comes_twice() {
    let orders = |codes: [&str; 3]| {
        let rows = codes.iter().zip(1..).map(|(code, id)| json!(["orders", null, {"id": id, "code": code}]));
        Value::from_iter(rows)
    };
    check(orders(["T1-001", "T2-002", "T1-003"]), orders(["T1-001", "T1-002", "T2-003"]), &[]);
    check(orders(["T1", "T1", "T2"]), orders(["T1", "T2", "T3"]), &["new orders: code"]);
}
