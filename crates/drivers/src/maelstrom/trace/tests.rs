//! Tests of the selection and description of messages around a counterexample.

use serde_json::json;

use super::*;

/// `from to sent came body`; came `-`: lost.
fn parse_log(text: &str) -> Vec<MessageRecord> {
    let line = |line: &str| {
        let mut words = line.trim().splitn(5, ' ');
        let mut word = || words.next().unwrap();
        let from = word();
        let to = word();
        let sent = word();
        let came = word();
        let ms = |text: &str| text.parse::<u64>().ok().map(|ms| ms * 1_000_000);
        let arrival = ms(came).map(Time).ok_or("the link was cut");
        MessageRecord::new(
            Time(ms(sent).unwrap()),
            arrival,
            from.into(),
            to.into(),
            serde_json::from_str(word()).unwrap(),
        )
    };
    text.lines().map(line).collect()
}

#[test]
fn a_lost_value_is_followed_to_where_it_was_lost() {
    let all = parse_log(
        r#"c1 n0 10 10 {"type":"broadcast","message":17,"msg_id":1}
           n0 c1 10 10 {"type":"broadcast_ok","in_reply_to":1}
           n0 n1 10 110 {"type":"gossip","seen":[16,17]}
           n0 n2 10 - {"type":"gossip","seen":[16,17]}
           n1 n0 110 210 {"type":"gossip","seen":[16,17]}
           n0 n2 300 - {"type":"gossip","seen":[16,17,18]}
           n0 n1 400 500 {"type":"gossip","seen":[17]}
           c3 n2 900 900 {"type":"read","msg_id":4}
           n2 c3 900 900 {"type":"read_ok","in_reply_to":4,"messages":[16,18]}"#,
    );
    let operations = [(10, "n0"), (900, "n2")].map(|(ms, node)| (Time(ms * 1_000_000), node.to_string()));
    let shown = choose(&all, &operations, 0);
    let drawn: Vec<String> =
        shown.messages.iter().map(|(it, label)| format!("{} {} {label}", it.from, it.to)).collect();
    assert_eq!(
        drawn,
        [
            "c1 n0 broadcast 17",
            "n0 c1 broadcast_ok",
            "n0 n1 gossip [16,17]",
            "n0 n2 gossip [16,17]",
            "c3 n2 read",
            "n2 c3 read_ok of 2, without 17"
        ]
    );
    assert_eq!(
        shown.explanation,
        [
            "the way of 17: n0 had it from a client at 0.010 s, n1 had it from n0 at 0.110 s",
            "n0 sent it to n2 at 0.010 s, and once more, which was lost: the link was cut",
            "n2 never got it"
        ]
    );
}

#[test]
fn a_message_id_is_not_taken_for_a_value() {
    assert!(!mentions(&json!({ "type": "x", "msg_id": 5, "in_reply_to": 5 }), &json!(5)));
    assert!(mentions(&json!({ "type": "x", "state": { "5": true } }), &json!(5)));
}
