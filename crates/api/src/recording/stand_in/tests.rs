use import::RecordedExchange;
use serde_json::{Value, json};
use sut::outside::{OutsideProxy as _, StandIn as _};

use super::RecordedHosts;
use crate::recording::analysis::source::RecordedStep;

const FORM: &str = "application/x-www-form-urlencoded";

/// Each call is its request line, its form, and its reply. They were recorded 10 ms apart.
fn recorded(calls: &[(&str, &str, Value)]) -> RecordedHosts {
    let step = |(index, (line, body, reply)): (usize, &(&str, &str, Value))| {
        let (method, target) = line.split_once(' ').unwrap();
        RecordedStep::new(RecordedExchange {
            method: method.into(),
            origin: "https://pay.test".into(),
            target: target.into(),
            headers: vec![("Content-Type".into(), FORM.into())],
            body: (*body).into(),
            status: 200,
            response_head: "Content-Type: application/json\nContent-Encoding: gzip\n".into(),
            content: reply.to_string(),
            started_ms: 10 * index as i64,
            took_ms: 7,
            ..RecordedExchange::default()
        })
    };
    let steps = Vec::from_iter(calls.iter().enumerate().map(step));
    RecordedHosts::new(move || Ok(steps.clone()))
}

fn call(hosts: &RecordedHosts, line: &str, key: &str, body: &str) -> Value {
    let head = format!("Content-Type: {FORM}\r\nIdempotency-Key: {key}\r\nContent-Length: {}", body.len());
    let mut session = hosts.connect("pay.test");
    let request = format!("{line} HTTP/1.1\r\nHost: pay.test\r\n{head}\r\n\r\n{body}");
    let bytes = Vec::from_iter(request.as_bytes().chunks(9).flat_map(|part| session(part).bytes));
    let text = String::from_utf8(bytes).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    assert!(head.contains(&format!("Content-Length: {}", body.len())) && !head.contains("gzip"), "{head}");
    serde_json::from_str(body).unwrap_or_else(|_| head[9..12].into())
}

fn provider() -> RecordedHosts {
    let charge = |status| {
        json!({"id": "ch_3Nq8ZtLk2a9X", "amount": 4100, "amount_received": 4100, "currency": "eur", "status": status,
               "metadata": {"orderId": "7"}, "attempts": 7})
    };
    recorded(&[
        ("POST /charges", "amount=4100&currency=eur&metadata[orderId]=7", charge("pending")),
        ("GET /charges/ch_3Nq8ZtLk2a9X", "", charge("pending")),
        ("GET /charges/ch_3Nq8ZtLk2a9X", "", charge("paid")),
    ])
}

#[test]
fn a_reply_echoes_its_call_and_has_a_fresh_id() {
    let hosts = provider();
    assert_eq!(Vec::from_iter(hosts.hosts().unwrap().names()), ["pay.test"]);
    let first = call(&hosts, "POST /charges", "a", "amount=950&currency=usd&metadata[orderId]=12");
    let second = call(&hosts, "POST /charges", "b", "amount=4100&currency=eur&metadata[orderId]=7");
    let id = first["id"].as_str().unwrap();
    assert!(id.starts_with("ch_") && id.len() == 15 && second["id"] != id && second["id"] != "ch_3Nq8ZtLk2a9X");
    let mut expected = json!({"id": id, "amount": 950, "amount_received": 950, "currency": "usd", "status": "pending",
                              "metadata": {"orderId": "12"}, "attempts": 7});
    assert_eq!(first, expected);

    // The object keeps its values, and a poll gets the recorded replies in turn.
    for status in ["pending", "paid", "paid"] {
        expected["status"] = status.into();
        assert_eq!(call(&hosts, &format!("GET /charges/{id}"), "", ""), expected);
    }
}

#[test]
fn a_repeated_key_gets_its_first_reply_until_an_undo() {
    let hosts = provider();
    let charge = |key| call(&hosts, "POST /charges", key, "amount=1");
    let first = charge("a");
    assert_eq!(charge("a"), first);
    assert_ne!(charge(""), charge(""));
    hosts.undo();
    assert_ne!(charge("a"), first);
}

#[test]
fn a_call_that_was_not_recorded_gets_no_success_and_is_named() {
    let hosts = provider();
    assert_eq!(call(&hosts, "POST /charges/ch_77/refunds", "", ""), "501");
    let names = Vec::from_iter(hosts.take_unanswered().into_iter().map(|call| call.name));
    assert_eq!(names, ["POST pay.test/charges/?/refunds"]);
    assert!(hosts.take_unanswered().is_empty());
}

#[test]
fn equal_values_count_first_and_then_the_step() {
    let hosts = recorded(&[
        ("POST /pay", "card=good", json!({"paid": true, "n": 1})),
        ("POST /pay", "card=bad", json!({"paid": false})),
        ("POST /pay", "card=good", json!({"paid": true, "n": 2})),
    ]);
    for (step, n) in [(15..30, 2), (0..5, 1)] {
        hosts.expect_step(step);
        assert_eq!(call(&hosts, "POST /pay", "", "card=bad")["paid"], false);
        assert_eq!([0, 1].map(|_| call(&hosts, "POST /pay", "", "card=good")["n"].clone()), [n, n]);
    }
}

#[test]
fn short_ids_never_repeat() {
    let hosts = recorded(&[("POST /orders", "quantity=1", json!({"id": 1, "quantity": 1}))]);
    let replies = [2, 3].map(|quantity| call(&hosts, "POST /orders", "", &format!("quantity={quantity}")));
    assert_eq!(replies, [json!({"id": 10_000_001, "quantity": 2}), json!({"id": 10_000_002, "quantity": 3})]);
}

#[test]
fn a_call_is_matched_although_its_random_words_were_replaced() {
    use import::values::masked;
    // The last has neither digits nor capitals, so it is a part of the call's name.
    let lines = ["POST /prices/Xq7Lm2Vb9Tn4Rk8W", "POST /prices/Gh5Jk8Lq2Wn7Rt4Y", "POST /hook/qzxwvkrjtplmnbgh"];
    for stored in [lines.map(masked), lines.map(|line| masked(&masked(line)))] {
        let hosts = recorded(&[0, 1, 2].map(|n| (&*stored[n], "", json!({ "n": n }))));
        for n in [1, 0, 2] {
            assert_eq!(call(&hosts, lines[n], "", "")["n"], n);
        }
    }
    assert_eq!(plan::secret::redact(lines[2]), "POST /hook/[redacted]");
}

#[test]
fn a_segment_that_had_a_plain_secret_matches_any() {
    let hosts = recorded(&[("POST /topics/999000999/send", "", json!({ "ok": true }))]);
    assert_eq!(call(&hosts, "POST /topics/open-sesame/send", "", "")["ok"], true);
    assert_eq!(call(&hosts, "POST /topics/open-sesame/close", "", ""), "501");
}
