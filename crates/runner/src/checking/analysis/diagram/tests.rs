use calls::{Call, CallKind, CallReply, TlsContent};

use super::*;
use crate::run_folder::calls::CallFault;

const MILLISECOND: u64 = 1_000_000;

/// `SENT REPLIED FROM TO CONNECTION NAME [VALUE]`, in milliseconds. `-` is no reply, and `!` at the end
/// a lost one.
fn call(line: &str) -> CallRecord {
    let words = Vec::from_iter(line.trim_end_matches('!').split_whitespace());
    let time = |word: &str| word.parse().ok().map(|ms: u64| Time(ms * MILLISECOND));
    let kind = match words[5] {
        "login" => CallKind::Login,
        "GET" | "SELECT" => CallKind::Read,
        "UPDATE" => CallKind::TransactionWrite,
        "COMMIT" => CallKind::Commit,
        _ => CallKind::Write,
    };
    CallRecord {
        connection: words[4].parse().unwrap(),
        replied: time(words[1]),
        reply: time(words[1]).map(|_| CallReply::ok("ok")),
        values: words[6..].iter().map(ToString::to_string).collect(),
        fault: line.ends_with('!').then(|| CallFault::new(1, "lost-reply")),
        ..CallRecord::new(words[2], words[3], time(words[0]).unwrap(), Call::new(CallProtocol::Http, words[5], kind))
    }
}

/// Each request of the clients is an operation.
fn traffic<'r>(calls: &str, faults: &'r [FaultRecord]) -> RecordedTraffic<'r> {
    let calls = Vec::from_iter(calls.split("; ").map(call));
    let operation = |call: &CallRecord| ClientOperation {
        sent: call.sent,
        done: call.replied.unwrap_or(Time::MAX),
        is_ok: call.reply.is_some(),
        value: call.values.first().cloned(),
        ..ClientOperation::default()
    };
    let operations = calls.iter().filter(|call| call.from == CLIENTS).map(operation).collect();
    RecordedTraffic::new(calls, operations, faults)
}

fn summary(traffic: &RecordedTraffic<'_>, blamed: BlamedRequest) -> String {
    let rows = traffic.diagram(&[blamed]).unwrap_or_default().rows.into_iter().filter(|row| row.text != "ok");
    Vec::from_iter(rows.map(|row| format!("{} {}", row.request.unwrap_or('?'), row.text.replace(" → ok", ""))))
        .join("; ")
}

/// Blames the first request.
#[track_caller]
fn check(calls: &str, expected: &str) {
    assert_eq!(summary(&traffic(calls, &[]), BlamedRequest::Operation(0)), expected);
}

#[test]
fn a_retry_is_drawn_with_its_faults_and_without_its_login() {
    let calls = "10 20 clients app 1 POST 7; 11 12 app n2 2 INSERT 7!; 13 14 app n2 3 login; 15 16 app n2 3 INSERT 7";
    let pause = [FaultRecord {
        id: 2,
        text: "pause leader".into(),
        nodes: vec!["n2".into()],
        start_ns: 18 * MILLISECOND,
        end_ns: 99 * MILLISECOND,
        ..FaultRecord::default()
    }];
    let mut traffic = traffic(calls, &pause);
    traffic.service_names.by_node.insert("n2".into(), "db".into());
    let expected = [
        "           clients  app   db",
        "0.010 s  P |------->|     |  POST with 7",
        "0.011 s  P |        |---->|  INSERT with 7",
        "0.012 s  P |        |X....|  ok",
        "           |        |     |  the reply is lost: #1 lost-reply",
        "0.015 s  P |        |---->|  INSERT with 7 → ok",
        "0.018 s    ================  #2 pause leader (db)",
        "0.020 s  P |<.......|     |  ok",
    ];
    assert_eq!(traffic.diagram(&[BlamedRequest::Operation(0)]).unwrap().to_text(80), expected);
}

#[test]
fn a_note_says_what_tls_hides() {
    let mut traffic = traffic("10 20 clients app 1 POST; 11 12 app db 2 turn; 13 14 app db 2 turn", &[]);
    traffic.calls[1..].iter_mut().for_each(|call| call.tls = Some(TlsContent::Postgres));
    assert_eq!(summary(&traffic, BlamedRequest::Operation(0)), "P POST; P turn in TLS; P turn in TLS");
    let notes = traffic.diagram(&[BlamedRequest::Operation(0)]).unwrap().notes;
    assert_eq!(notes, ["TLS hides the statements; to see them, connect with `sslmode=disable`."]);
}

#[test]
fn a_call_beside_another_request_has_no_letter() {
    let calls = "10 50 clients app 1 POST; 11 12 app db 3 SELECT; 21 22 app db 3 INSERT; 41 42 app db 3 DELETE";
    check(&format!("{calls}; 20 30 clients app 2 PUT"), "P POST; P SELECT; ? INSERT; P DELETE");
    check(&format!("{calls}; 1 - clients app 2 PUT"), "P POST; ? INSERT; ? DELETE");
}

#[test]
fn a_pollers_calls_are_not_the_requests() {
    let poller = "11 12 app db 2 SELECT; 13 14 app db 2 SET; 211 212 app db 2 SELECT; 213 214 app db 2 SET";
    check(&format!("10 50 clients app 1 POST; {poller}; 20 21 worker db 3 DELETE"), "P POST; ? SET");
}

#[test]
fn work_after_the_response_is_drawn() {
    let request = "10 20 clients app 1 POST 7; 11 12 app db 2 UPDATE";
    check(&format!("{request}; 21 40 clients app 1 GET; 22 23 app db 2 COMMIT"), "P POST with 7; P UPDATE; P COMMIT");
    let tasks = "22 23 app queue 3 LPUSH; 800 801 worker db 4 INSERT 6; 900 901 worker db 4 INSERT 7";
    check(&format!("{request}; {tasks}"), "P POST with 7; P UPDATE; ? LPUSH; ? INSERT with 7");
}

#[test]
fn long_runs_of_reads_are_folded() {
    let reads = String::from_iter((10..30).map(|at| format!("{at} {at} app db 2 SELECT; ")));
    let expected = "P POST; P SELECT; ? 18 more rows without a write; P SELECT; P INSERT";
    check(&format!("1 50 clients app 1 POST; {reads}40 41 app db 2 INSERT"), expected);
}

#[test]
fn a_test_is_not_blamed_for_the_workloads_requests() {
    let mut traffic = traffic("10 20 clients app 1 POST; 30 - clients app 2 GET", &[]);
    traffic.operations.truncate(1);
    assert_eq!(summary(&traffic, BlamedRequest::Test(0.0, 1.0)), "P GET → no reply");
}

#[test]
fn no_call_gets_the_letter_of_another_request() {
    let mut rng = base::Rng::new(base::Seed(1));
    let mut attributed = 0;
    for _ in 0..200 {
        let request = |number: u64| {
            let start = rng.below(150);
            let inner = start + 1 + rng.below(20);
            let request = format!("{start} {} clients app {number} POST {number}", start + 30);
            let call = format!("{inner} {} app pay 1{number} PUT {number}", inner + 5);
            format!("{request}; {call}; {} {} pay db 2{number} INSERT {number}", inner + 1, inner + 2)
        };
        let calls = Vec::from_iter((0..5).map(request)).join("; ");
        for row in summary(&traffic(&calls, &[]), BlamedRequest::Operation(0)).split("; ") {
            assert!(row.starts_with('?') || row.ends_with("with 0"), "{row} in {calls}");
            attributed += usize::from(row.starts_with("P INSERT"));
        }
    }
    assert!(attributed > 40, "{attributed}");
}

#[test]
fn a_delayed_write_is_drawn_where_it_arrives_and_with_the_letter_of_the_text() {
    let calls = "10 60 clients app 1 POST; 11 12 app db 3 SELECT; 13 50 app db 3 INSERT; \
                 20 30 clients app 2 PUT; 21 22 app db 4 DELETE";
    let mut traffic = traffic(calls, &[]);
    traffic.calls[2].fault = Some(CallFault::new(1, "delay"));
    traffic.letters = [(0, 'B'), (1, 'A')].into();
    let diagram = traffic.diagram(&[0, 1].map(BlamedRequest::Operation)).unwrap();
    let in_race = diagram.rows.iter().filter(|row| row.is_in_race);
    let in_race = Vec::from_iter(in_race.map(|row| format!("{} {}", row.request.unwrap_or('?'), row.text)));
    assert_eq!(in_race, ["B SELECT → ok", "? DELETE → ok", "B INSERT → ok"]);
    assert!(diagram.rows.iter().any(|row| row.request == Some('A') && row.text == "PUT"));
}
