//! Tests that assize's JSON Lines format can hold operations on any object.

use history::event::Events;
use history::import::{self, Format, ImportOptions};
use history::{History, edn, jsonl, object, register, txn};

fn read(text: &str) -> Events {
    assert_eq!(Format::recognise(text.as_bytes()), Ok(Format::JsonLines), "{text}");
    import::read(text.as_bytes(), Format::JsonLines).unwrap_or_else(|wrong| panic!("{wrong:?}: {text}"))
}

/// The kinds of all events, with their processes.
fn order(events: &Events) -> String {
    let shown = |event: history::event::Event<'_>| {
        let process = events.process_name(event.process().expect("a process")).into_owned();
        if event.kind().name() == "invoke" { format!("({process}") } else { format!("{process})") }
    };
    events.iter().map(shown).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_queue_a_set_and_transactions_are_read() {
    let queue = read(
        r#"{"process": "producer", "f": "enqueue", "value": 5, "outcome": "ok", "sent": 10, "done": 20}
           {"process": "consumer", "f": "dequeue", "value": 5, "outcome": "ok", "sent": 15, "done": 30}"#,
    );
    assert_eq!(order(&queue), "(producer (consumer producer) consumer)");
    let queue = object::from_events(&queue).expect("a queue");
    assert_eq!((queue.calls[0].argument, queue.calls[1].result), (5, 5));

    let txn = read(r#"{"process": 0, "f": "txn", "value": [["append", "x", 1], ["r", "x", [1]]], "outcome": "ok"}"#);
    assert!(!txn.real_time);
    let txn = txn::from_events(&txn, true).expect("transactions");
    assert_eq!(txn.ops(0).iter().map(|op| txn.show(op)).collect::<Vec<_>>(), ["append x 1", "read x [1]"]);
}

#[test]
fn registers_hold_any_value_and_need_no_key() {
    let text = r#"{"process": 0, "f": "write", "value": "3", "outcome": "ok", "sent": 10, "done": 20}
        {"process": 0, "f": "cas", "value": ["a", "b"], "outcome": "ok", "sent": 30, "done": 40}
        {"process": 0, "f": "cas", "expected": "b", "value": 3, "outcome": "ok", "sent": 40, "done": 50}"#;
    let history = jsonl::parse(text).expect("registers");
    let values: Vec<_> = history
        .iter()
        .map(|op| [op.request.expected, op.request.argument].map(|value| history.value_name(value).into_owned()))
        .collect();
    assert_eq!(values, [["nil", "\"3\""], ["a", "b"], ["b", "3"]]);
}

#[test]
fn plain_registers_are_read_the_fast_way_and_mean_the_same() {
    let text = r#"{"process":0,"f":"write","key":"x","value":1,"sent":10,"done":20,"outcome":"ok"}
{"process":0,"f":"read","key":"x","value":1,"sent":20,"done":30,"outcome":"ok"}
{"process":1,"f":"cas","key":"x","value":2,"expected":1,"sent":5,"done":null,"outcome":"info"}"#;
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("history.jsonl");
    std::fs::write(&path, text).expect("written");
    assert!(!import::holds_events(&path).expect("well formed"));
    let fast = History::open(&path).expect("well formed");
    let slow = register::from_events(&read(text)).expect("registers");
    let told = |history: &History| {
        let shown = |op: history::Operation| format!("{} {:?} {:?}", op.process, op.request, op.completion.outcome);
        history.iter().map(shown).collect::<Vec<_>>()
    };
    assert_eq!(told(&fast), told(&slow));
    std::fs::write(&path, text.replace("\"value\":1", "\"value\":\"one\"")).expect("written");
    assert!(import::holds_events(&path).expect("well formed"));
}

#[test]
fn an_array_and_objects_over_several_lines_are_read_too() {
    let line = r#"{"process": 0, "f": "add", "value": 5, "outcome": "ok"}"#;
    for text in [
        format!("[{line},{line}]"),
        format!("[\n  {line},\n  {line}\n]\n"),
        format!("[{line},{line}]").replace(", ", ",\n    ").replace('{', "{\n    "),
    ] {
        assert_eq!(read(&text).operations().expect("paired").len(), 2, "{text}");
    }
}

#[test]
fn mistakes_have_their_place() {
    let good = r#"{"process": 0, "f": "add", "value": 5, "outcome": "ok", "sent": 1, "done": 2}"#;
    let folder = tempfile::tempdir().expect("a folder");
    for (bad, expected) in [
        (
            r#"{"f": "add", "value": 5, "outcome": "ok", "sent": 1, "done": 2}"#,
            "2:63: expected `process` in the operation",
        ),
        (
            r#"{"process": 0, "f": "add", "outcome": "ok", "sent": 3, "done": 2}"#,
            "2:64: expected a time in `done` that is not before `sent`, 3, not 2",
        ),
        (r#"{"process": 0, "f": "add", "outcome": "done"}"#, "2:39: expected one of `ok`, `fail`, `info`, not `done`"),
        (r#"{"process": 0, "f": "add", "outcome": "ok"}"#, "2:1: expected `sent` in all operations or in none"),
        (
            r#"{"process": 0, "f": "add", "outcome": "ok", "sent": 1}"#,
            "2:39: expected a number in `done`: the operation is `ok`",
        ),
    ] {
        let path = folder.path().join("history.jsonl");
        std::fs::write(&path, format!("{good}\n{bad}\n{}\n", good.replace("\"process\": 0", "\"process\": 1")))
            .expect("written");
        let error = import::open(&path, &ImportOptions::default()).expect_err(bad).to_string();
        assert_eq!(error, format!("{}:{expected}", path.display()));
        let import =
            import::open(&path, &ImportOptions { lenient: true, ..ImportOptions::default() }).expect("lenient");
        assert_eq!((import.events.len(), import.skipped), (4, 1), "{bad}");
    }
}

#[test]
fn an_exported_run_is_read_again() {
    // Processes go on in the nanosecond in which they end, and after unknown outcomes.
    let text = r#"{"process":0,"f":"write","key":0,"value":1,"sent":10,"done":20,"outcome":"ok"}
{"process":0,"f":"write","key":0,"value":2,"sent":20,"done":null,"outcome":"info","error":"timeout"}
{"process":0,"f":"read","key":0,"value":1,"sent":30,"done":40,"outcome":"ok"}
{"process":"late","f":"read","key":0,"value":2,"sent":30,"done":40,"outcome":"ok"}"#;
    let history = jsonl::parse(text).expect("registers");
    let exported = edn::export(&history);
    let again = edn::parse(&exported).unwrap_or_else(|error| panic!("{error}: {exported}"));
    let told = |history: &History| {
        history
            .iter()
            .map(|op| format!("{} {:?} {:?}", history.process_name(op.process), op.request, op.completion))
            .collect::<Vec<_>>()
    };
    assert_eq!(told(&again), told(&history), "{exported}");
}
