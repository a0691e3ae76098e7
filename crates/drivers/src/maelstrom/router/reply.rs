//! Validates the shape of every reply to a client, as Maelstrom's schemas define it.
//!
//! Where Maelstrom allows any value, only integers are allowed here, because clients write nothing
//! else. A transaction must come back with the steps that it was sent with.

use serde_json::Value;

use super::truncated;
use crate::maelstrom::MaelstromWorkload;

/// In a violation's message, the offending value follows this text.
pub(super) const FOUND: &str = ", but is ";

/// The one field that a reply carries beside `type`, `msg_id` and `in_reply_to`.
struct Payload {
    name: &'static str,
    /// Its shape, in words.
    expected: &'static str,
    /// Whether a value has that shape, given the request.
    fits: fn(&Value, &Value) -> bool,
}

fn payload(workload: MaelstromWorkload, request_type: &str) -> Option<Payload> {
    let payload = |name, expected, fits| Some(Payload { name, expected, fits });
    match (workload, request_type) {
        (_, "echo") => payload("echo", "the text of the request", |echo, request| *echo == request["echo"]),
        (_, "generate") => payload("id", "any value", |_, _| true),
        (MaelstromWorkload::Broadcast, "read") => {
            payload("messages", "a list of integers", |set, _| is_list(set, Value::is_i64))
        }
        (MaelstromWorkload::GSet, "read") => {
            payload("value", "a list of integers", |set, _| is_list(set, Value::is_i64))
        }
        (MaelstromWorkload::LinKv, "read") => payload("value", "a value that was written, or null", |value, _| {
            value.is_null() || value.as_i64().is_some_and(|number| number >= 0)
        }),
        (_, "read") => payload("value", "an integer", |sum, _| sum.is_i64()),
        (MaelstromWorkload::TxnListAppend, "txn") => {
            payload("txn", "the steps of the request, with a list of integers or null in each read", |txn, request| {
                completes(txn, &request["txn"], |read| is_list(read, Value::is_i64))
            })
        }
        (_, "txn") => {
            payload("txn", "the steps of the request, with an integer or null in each read", |txn, request| {
                completes(txn, &request["txn"], |read| read.is_null() || read.is_i64())
            })
        }
        (_, "send") => payload("offset", "an integer", |offset, _| offset.is_i64()),
        (_, "poll") => payload("msgs", "a map from keys to lists of [offset, message]", |logs, _| {
            is_map(logs, |records| is_list(records, is_record))
        }),
        (_, "list_committed_offsets") => {
            payload("offsets", "a map from keys to integers", |offsets, _| is_map(offsets, Value::is_i64))
        }
        _ => None,
    }
}

/// Validates a reply. The error is a phrase that follows the node's name.
pub(super) fn check(workload: MaelstromWorkload, request: &Value, reply: &Value) -> Result<(), String> {
    let [request_type, reply_type] = [request, reply].map(|body| body["type"].as_str().unwrap_or_default());
    // An error may carry anything.
    if reply_type == "error" {
        return Ok(());
    }
    if reply_type != format!("{request_type}_ok") {
        return Err(format!(
            "answered `{request_type}` with `{}`, and not with `{request_type}_ok`",
            truncated(reply_type)
        ));
    }
    let payload = payload(workload, request_type);
    if let Some(Payload { name, expected, fits }) = payload {
        let Some(value) = reply.get(name) else {
            return Err(format!("answered with `{reply_type}` that lacks `{name}` ({expected})"));
        };
        if !fits(value, request) {
            let found = truncated(&value.to_string());
            return Err(format!("answered with `{reply_type}` whose `{name}` must be {expected}{FOUND}{found}"));
        }
    }
    let allowed_fields = ["type", "msg_id", "in_reply_to", payload.map_or("type", |payload| payload.name)];
    match reply.as_object().and_then(|body| body.keys().find(|name| !allowed_fields.contains(&name.as_str()))) {
        Some(extra) => Err(format!(
            "answered with `{reply_type}` that carries `{}`, which Maelstrom refuses; leave it out",
            truncated(extra)
        )),
        None => Ok(()),
    }
}

/// Maelstrom takes `null` for an empty list, but not for an empty map.
fn is_list(value: &Value, is_item: fn(&Value) -> bool) -> bool {
    value.is_null() || value.as_array().is_some_and(|items| items.iter().all(is_item))
}

fn is_map(value: &Value, is_entry: fn(&Value) -> bool) -> bool {
    value.as_object().is_some_and(|entries| entries.values().all(is_entry))
}

fn is_record(value: &Value) -> bool {
    value.as_array().is_some_and(|pair| pair.len() == 2 && pair.iter().all(Value::is_i64))
}

/// Whether `completed` is the transaction `sent` with its reads filled in.
fn completes(completed: &Value, sent: &Value, is_read_value: fn(&Value) -> bool) -> bool {
    let (Some(completed), Some(sent)) = (completed.as_array(), sent.as_array()) else { return false };
    let same_step = |(completed, sent): (&Value, &Value)| match completed.as_array().map(Vec::as_slice) {
        Some([function, key, value]) if sent[0] == "r" => function == "r" && *key == sent[1] && is_read_value(value),
        _ => completed == sent,
    };
    completed.len() == sent.len() && completed.iter().zip(sent).all(same_step)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_reply_has_the_type_of_its_request_and_no_other_fields() {
        let problem =
            |reply| check(MaelstromWorkload::GSet, &json!({ "type": "add" }), &reply).err().unwrap_or_default();
        assert_eq!(problem(json!({ "type": "add_ok", "in_reply_to": 1, "msg_id": 2 })), "");
        assert_eq!(problem(json!({ "type": "error", "code": 11, "leader": "n2" })), "");
        assert_eq!(problem(json!({ "type": "add" })), "answered `add` with `add`, and not with `add_ok`");
        assert!(problem(json!({ "type": "add_ok", "delta": 3 })).contains("carries `delta`"));
    }

    #[test]
    fn every_payload_has_its_shape() {
        use MaelstromWorkload::*;
        let typed = |name: &str| json!({ "type": name });
        let txn = |write: &str| json!({ "type": "txn", "txn": [["r", 1, null], [write, 1, 2]] });
        // Workload, request, field, right values, wrong values.
        let table = [
            (Echo, json!({ "type": "echo", "echo": "a" }), "echo", json!(["a"]), json!(["b", null])),
            (UniqueIds, typed("generate"), "id", json!([1, "a", [1, 2], null]), json!([])),
            (Broadcast, typed("read"), "messages", json!([[], [1, 2], null]), json!([7, ["1"], {}])),
            (GSet, typed("read"), "value", json!([[1], null]), json!([7, [1.5]])),
            (PnCounter, typed("read"), "value", json!([-3]), json!(["3", 3.5, null, [3]])),
            (LinKv, typed("read"), "value", json!([3, null]), json!(["3", -1, [3]])),
            (
                TxnListAppend,
                txn("append"),
                "txn",
                json!([[["r", 1, null], ["append", 1, 2]], [["r", 1, [5]], ["append", 1, 2]]]),
                json!([
                    null,
                    [],
                    [["r", 1, 5], ["append", 1, 2]],
                    [["r", 2, null], ["append", 1, 2]],
                    [["r", 1, null]]
                ]),
            ),
            (
                TxnRwRegister,
                txn("w"),
                "txn",
                json!([[["r", 1, 5], ["w", 1, 2]]]),
                json!([[["r", 1, "5"], ["w", 1, 2]], [["r", 1, 5], ["w", 1, 3]], [["r", 1], ["w", 1, 2]]]),
            ),
            (Kafka, typed("send"), "offset", json!([0, 1_000_000_000_000_000_i64]), json!(["0", null])),
            (Kafka, typed("poll"), "msgs", json!([{}, { "0": [[0, 7]], "1": null }]), json!([null, [], { "0": [7] }])),
            (Kafka, typed("list_committed_offsets"), "offsets", json!([{ "0": 4 }]), json!(["none", { "0": "4" }])),
        ];
        for (workload, request, field, right, wrong) in table {
            let reply_type = format!("{}_ok", request["type"].as_str().unwrap());
            let checked = |value: &Value| check(workload, &request, &json!({ "type": reply_type, field: value }));
            for value in right.as_array().unwrap() {
                assert_eq!(checked(value), Ok(()));
            }
            for value in wrong.as_array().unwrap() {
                assert!(checked(value).is_err_and(|problem| problem.contains(field)), "{request}: {value}");
            }
            assert!(check(workload, &request, &typed(&reply_type)).is_err_and(|problem| problem.contains("lacks")));
        }
    }
}
