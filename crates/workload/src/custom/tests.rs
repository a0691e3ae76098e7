use std::collections::{BTreeMap, BTreeSet};

use history::{Completion, Datum, ErrorKind};
use serde_json::{Value, json};

use super::*;

fn generator(operations: Value) -> CustomGenerator {
    let declared = DeclaredOperations::from_description(&json!({"operations": operations, "model": true})).unwrap();
    CustomGenerator::new(Seed(1), KeySettings { keys: 1, operations_per_key: 100 }, declared)
}

/// An operation that succeeds returns its index.
fn send(generator: &mut CustomGenerator, count: u32, succeeds: impl Fn(u32) -> bool) -> Vec<Invocation> {
    let send_one = |index: u32| {
        let invocation = generator.invocation(index.into(), 0);
        let mut answer = if succeeds(index) {
            Answer::ok(Datum::map([("value", index.into())]))
        } else {
            Completion::info(ErrorKind::Timeout).into()
        };
        generator.on_complete(0, &invocation, &mut answer, None);
        invocation
    };
    (0..count).map(send_one).collect()
}

fn argument(invocation: &Invocation, name: &str) -> Option<usize> {
    Some(invocation.body.get("arguments")?.get(name)?.integer()? as usize)
}

#[test]
fn earlier_results_are_of_the_same_key_and_are_all_read_at_the_end() {
    let mut generator = generator(json!([
        {"name": "order", "arguments": {"count": {"range": [3, 5]}}},
        {"name": "invoice", "reads": true, "arguments": {"order": {"earlier": ["order"]}}},
    ]));
    let sent = send(&mut generator, 250, |_| true);
    assert_eq!(sent[249].request.key, 2);
    assert_eq!(BTreeSet::from_iter(sent.iter().filter_map(|it| argument(it, "count"))), [3, 4, 5].into());
    for invoice in sent.iter().filter(|it| name(it) == Some("invoice")) {
        let order = &sent[argument(invoice, "order").unwrap()];
        assert_eq!((name(order), order.request.key), (Some("order"), invoice.request.key));
    }
    let read = BTreeSet::from_iter(generator.final_reads().iter().filter_map(|it| argument(it, "order")));
    assert_eq!(read, (0..250).filter(|index| name(&sent[*index]) == Some("order")).collect());
}

#[test]
fn an_outage_is_spread_over_spare_keys_and_then_the_load_returns() {
    let sent = send(&mut generator(json!([{"name": "add"}])), 80, |index| !(10..70).contains(&index));
    let mut unknown = BTreeMap::<u32, u32>::new();
    sent[10..70].iter().for_each(|it| *unknown.entry(it.request.key).or_default() += 1);
    assert_eq!(unknown.values().max(), Some(&5));
    assert_eq!(sent[79].request.key, 0);
}

#[test]
fn a_key_is_used_only_after_its_first_operation_has_succeeded() {
    let mut generator = generator(json!([{"name": "open", "first": true}, {"name": "pay"}]));
    let sent = send(&mut generator, 4, |index| index > 0);
    let sent = Vec::from_iter(sent.iter().map(|it| (name(it).unwrap(), it.request.key)));
    assert_eq!(sent, [("open", 0), ("open", 1), ("pay", 1), ("pay", 1)]);
}

#[test]
fn operations_that_cannot_be_drawn_are_refused() {
    for source in [json!({"choice": []}), json!({"range": [2, 1]}), json!({"earlier": ["pay"]})] {
        let description = json!({"operations": [{"name": "pay", "arguments": {"sum": source}}]});
        let error = DeclaredOperations::from_description(&description).unwrap_err();
        assert_eq!(error, "the operation `pay` has no values to draw `sum` from");
    }
}

#[test]
fn an_earlier_result_takes_its_typed_form_along() {
    let mut generator =
        generator(json!([{"name": "open"}, {"name": "close", "arguments": {"id": {"earlier": ["open"]}}}]));
    let open = generator.invocation(0, 0);
    generator.on_complete(
        0,
        &open,
        &mut Answer::ok(Datum::parse(r#"{"value":"a","typed":["bytes","a"]}"#).unwrap()),
        None,
    );
    let close = generator.invocation(1, 0).body.to_string();
    assert_eq!(close, r#"{"name":"close","arguments":{"id":"a"},"typed":{"id":["bytes","a"]}}"#);
}
