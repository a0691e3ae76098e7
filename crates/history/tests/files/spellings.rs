//! Tests that all spellings that a tool's own parser accepts give the same operations, and that a
//! completion that contradicts its invocation is rejected.

use history::event::{EventError, Events};
use history::import::{self, Format};

fn read(text: &str) -> Result<Events, EventError> {
    let format = Format::recognise(text.as_bytes()).unwrap_or_else(|message| panic!("{message}: {text}"));
    import::read(text.as_bytes(), format)
}

/// Each operation as `process value outcome`, joined by `; `.
fn operations(text: &str) -> String {
    let events = read(text).unwrap_or_else(|wrong| panic!("{wrong:?}: {text}"));
    let operations = events.operations().unwrap_or_else(|wrong| panic!("{wrong:?}: {text}"));
    let shown =
        operations.iter().map(|it| format!("{} {} {}", events.process_name(it.process), it.value(), it.outcome));
    shown.collect::<Vec<_>>().join("; ")
}

#[track_caller]
fn all_are(expected: &str, spellings: &[&str]) {
    for text in spellings {
        assert_eq!(operations(text), expected, "{text}");
    }
}

fn edn(function: &str, invoked: &str, completed: &str) -> String {
    let event = |kind, value| format!("{{:process 0 :type :{kind} :f :{function} :value {value}}}\n");
    event("invoke", invoked) + &event("ok", completed)
}

#[test]
fn dbcop_in_json_and_text() {
    let tagged = r#"[[{"events":[{"Write":{"variable":1,"version":5}},{"Read":{"variable":2}}],"committed":true}],
        [{"committed":false,"note":1,"events":[{"Read":{"version":5,"variable":1}}]}]]"#;
    let arrays = r#"[[[[{"Write":[1,5]},["r",2,null]],true]],[[[["r",1,5]],false]]]"#;
    let header = r#"{"id":0,"n_node":2,"n_variable":2,"n_transaction":1,"n_event":2}"#;
    all_are(
        "0 [[w 1 5] [r 2 nil]] ok; 1 [[r 1 5]] fail",
        &[
            tagged,
            arrays,
            r#"[[{"events":[["w",1,5],["r",2,0]],"committed":true}],[{"events":[["r",1,5]],"committed":false}]]"#,
            &format!(r#"{{"info":"","data":{arrays},"params":{header}}}"#),
            &format!(r#"[{header},"","start","end",{tagged}]"#),
            &format!(r#"[[0,2,2,1,2],"","start","end",{arrays}]"#),
            r#"{"data":[[{"events":[{"write":true,"variable":1,"value":5,"success":true},
                {"write":true,"variable":3,"value":6,"success":false},{"write":false,"variable":2,"value":0,"success":true}],
                "success":true}],[{"events":[{"write":false,"variable":1,"value":5,"success":true}],"success":false}]]}"#,
            "[1:=5 2==?]\n---\n[1==5]!\n",
            "// first\r\n\r\n\t[1:=5\t2==0] \r\n - \r\n// second\r\n[1==5]!",
        ],
    );
    all_are(
        "1 [[w größe_1 5]] fail; 1 [[r x 18446744073709551615]] ok",
        &["-\n[größe_1:=5]![x==18446744073709551615]\n"],
    );
    all_are(
        "0 [[r 1 18446744073709551615]] ok",
        &[r#"[[{"events":[["r",1,18446744073709551615]],"committed":true}]]"#],
    );
    for wrong in ["[x:=1 y=2]\n", "[x:=?]\n", "[x:=1\n", r#"[[{"events":[["r",1,"five"]],"committed":true}]]"#] {
        assert!(read(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn awdit_and_plume() {
    all_are(
        "0 [[w 1 5]] ok; 0 [[r 1 5]] ok; 1 [[r 1 5]] ok",
        &[
            "w 1 5\n-----\nr 1 5\n=====\nr 1 5\n",
            "-\nw\t1\t+5 the first\n--\n\n-\n  r 1 5\n-\n=\nr 1 5\n==",
            "w 1 5 - r 1 5=r 1 5",
            "w(1,5,0,7)\nr(1,5,0,8,extra)\nr(1,+5,1,9)\n",
        ],
    );
    let large = u64::MAX;
    all_are(
        &format!("0 [[w {large} {large}]] ok"),
        &[&format!("w {large} {large}"), &format!("w({large},{large},0,1)")],
    );
    assert!(read("w 1 5\nw 1\n").is_err());
}

#[test]
fn clojure_literals() {
    for thirty in ["0x1E", "2r11110", "60/2", "3e1", "+30", "30N", "^:old 30", "^{:a 1}\u{c}30", "; no\r30"] {
        all_are("0 30 ok", &[&edn("write", "30", thirty)]);
    }
    all_are("0 [A A 1/2] ok", &[&format!("^{{:a 1}} {}", edn("read", "nil", r#"["\101" \o101 1/2]"#))]);
}

#[test]
fn a_failed_cas_of_an_old_log_found_another_value_however_the_dash_is_spaced() {
    let events =
        read("INFO\tjepsen.util\t-\t0 :invoke :cas [1 2]\nINFO jepsen.util  -  0 :fail :cas [1 2]\n").expect("a log");
    assert_eq!(events.get(1).error().word(), Some("precondition-failed"));
}

#[test]
fn tables_that_name_their_columns() {
    all_are(
        "3 [1 2] ok",
        &[
            "process\ttype\tf\tvalue\n3\t:invoke\t:cas\t[1 2]\n3\t:ok\t:cas\t[1 2]\n",
            "Run 7\n\nProcess  Type  Function  Value\n-------  ----\n3  :invoke  :cas  [1 2]\n3  :ok  :cas  [1 2]\n",
            "index\tvalue\tf\ttype\tprocess\n1\t[1 2]\tcas\tok\t3\n0\t[1 2]\tcas\tinvoke\t3\n",
            "time type value f process\n5 :invoke [1 2] :cas 3\n9 :ok [1 2] :cas 3\n",
            "| :process | :type | :f | :value |\n|---+---|\n| 3 | :invoke | :cas | [1 2] |\n| 3 | :ok | :cas | [1 2] |\n",
        ],
    );
    let events = read("time\tkey\tprocess\ttype\tf\n9\tx\t0\t:invoke\t:read\n").expect("a table");
    assert_eq!((events.get(0).time(), events.get(0).key().word()), (Some(9), Some("x")));
}

#[test]
fn a_completion_must_not_contradict_its_invocation() {
    for (function, invoked, completed) in [
        ("write", "1", "2"),
        ("write", "[1 5]", "[2 5]"),
        ("write", "false", "true"),
        ("cas", "[1 2]", "[1 3]"),
        ("cas", "[1 2]", "false"),
        ("enqueue", ":a", ":b"),
        ("add", "1", "2"),
        ("transfer", "{:from 1 :amount 5}", "{:amount 6 :from 1}"),
        ("get", "nil :key 1", "5 :key 2"),
    ] {
        let text = edn(function, invoked, completed);
        let wrong = read(&text).expect("events").operations().expect_err(&text);
        assert_eq!(text[..wrong.at].lines().count(), 1, "{}", wrong.message);
    }
    for (invoked, completed) in [("1", "nil"), ("1", ":ok"), ("[nil 3]", "[7 3]"), ("[:k 5]", "5"), ("5", "[7 5]")] {
        assert!(read(&edn("write", invoked, completed)).expect("events").operations().is_ok(), "{completed}");
    }
    let chosen_late = history::edn::parse(&edn("write", "nil", "4")).expect("registers");
    assert_eq!(chosen_late.operations.argument, [4]);
}

#[test]
fn a_number_and_its_text_are_two_keys() {
    for number in ["1", "-1", "4000000000"] {
        let a = format!("[{number} 5]");
        let b = format!("[\"{number}\" 5]");
        let text = edn("write", &a, &a) + &edn("write", &b, &b) + &edn("read", "[0 nil]", "[0 nil]");
        let registers = history::edn::parse(&text).expect("registers");
        let names = [0, 1].map(|at| registers.key_name(registers.operations.key[at]));
        assert_eq!(names, [number.to_string(), format!("\"{number}\"")]);
        let objects = history::object::from_events(&read(&text.replace(":write", ":add")).expect("events"));
        assert_eq!(objects.expect("objects").keys[..2], names);
    }
}

#[test]
fn a_log_named_by_digits_is_the_same_as_the_key_of_a_json_object() {
    let line = |value| format!("{{\"process\":0,\"f\":\"txn\",\"value\":{value},\"outcome\":\"ok\"}}\n");
    let text = line(r#"[["send","9",[0,5]]]"#) + &line(r#"[["poll",{"9":[[0,5]]}]]"#);
    let logs = history::object::from_events(&read(&text).expect("events")).expect("logs");
    assert_eq!(logs.list(&logs.calls[0])[1..], logs.list(&logs.calls[1])[1..]);
}
