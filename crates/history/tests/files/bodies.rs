//! Tests that transactions and lists, which do not fit into a record, are written to the side file
//! and read back as events.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use base::{NodeId, ProcessId, Rng, Seed, Time};
use history::event::EventKind;
use history::{
    Answer, Claim, ClockDomain, Completion, Datum, ErrorKind, Function, Invocation, Phase, Recorder, recorded,
};

fn claim(process: u32, invocation: &Invocation, sent: u64) -> Claim {
    let sent = Time(sent);
    let request = invocation.request;
    Claim { process: ProcessId(process), node: NodeId(0), request, due: sent, sent, phase: Phase::Load }
}

#[test]
fn an_operation_of_any_shape_is_read_back_as_it_was() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut recorder = Recorder::create(dir.path(), 0, &ClockDomain::default()).expect("records");
    let json = |text| Datum::parse(text).expect(text);
    let asked = [
        Invocation::new("txn", Function::Txn, 0, json(r#"[["append","x",1],["r","x",null]]"#)),
        Invocation::new("queue", Function::Enqueue, 0, 7i64),
        Invocation::new("counter", Function::Add, 0, -3i64),
        Invocation::new("queue", Function::Dequeue, 0, Datum::Nil),
    ];
    let answers = [
        Some(Answer::ok(json(r#"[["append","x",1],["r","x",[1]]]"#))),
        Some(Answer::ok(Datum::Nil)),
        None,
        Some(Completion::fail(ErrorKind::Other).into()),
    ];
    for (process, (invocation, answer)) in asked.iter().zip(&answers).enumerate() {
        let (process, sent) = (process as u32, 10 * process as u64);
        let slot = recorder.claim_with(&claim(process, invocation, sent), &invocation.body);
        if let Some(answer) = answer {
            recorder.complete_with(slot, Time(sent + 5), answer);
        }
    }
    recorder.finish().expect("recorded");
    let events = recorded::events(dir.path()).expect("events");
    let told: Vec<String> =
        events.iter().map(|e| format!("{} {} {}", e.kind().name(), e.function(), e.value())).collect();
    assert_eq!(
        told,
        [
            "invoke txn [[append x 1] [r x nil]]",
            "ok txn [[append x 1] [r x [1]]]",
            "invoke enqueue 7",
            "ok enqueue 7",
            "invoke add -3",
            "invoke dequeue nil",
            "fail dequeue nil",
            "info add -3",
        ]
    );
}

#[test]
fn an_operation_that_ends_as_the_next_of_its_process_begins_comes_first() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut recorder = Recorder::create(dir.path(), 0, &ClockDomain::default()).expect("records");
    let enqueue = Invocation::new("queue", Function::Enqueue, 0, 1i64);
    for (process, sent, done) in [(0, 0, 20), (0, 20, 20), (1, 20, 30), (0, 20, 40)] {
        let slot = recorder.claim(&claim(process, &enqueue, sent));
        recorder.complete(slot, Time(done), Completion::ok(history::NIL));
    }
    recorder.finish().expect("recorded");
    let events = recorded::events(dir.path()).expect("events");
    let operations = events.operations().expect("every process has one operation at a time");
    assert_eq!(operations.len(), 4);
    let of_nobody_else = events.iter().position(|event| event.process() == Some(1)).expect("it is there");
    assert!(of_nobody_else < 2, "it touches the first operation, so it is concurrent with it");
    assert_eq!(events.iter().filter(|event| event.kind() == EventKind::Ok).count(), 4);
}

/// The transaction of this number: its length differs, and a read of it must find what its number
/// says.
fn transaction(number: i64, answered: bool) -> Datum {
    let read = if answered { Datum::list((0..number % 50).map(Datum::from)) } else { Datum::Nil };
    [["append".into(), "x".into(), number.into()].into(), ["r".into(), "x".into(), read].into()].into()
}

/// Not a test of its own: the body of the processes that the next test kills.
#[test]
fn writer_of_transactions_to_be_killed() {
    let Some(dir) = std::env::var_os("ASSIZE_TEST_KILLED_WRITER") else { return };
    let mut recorder = Recorder::create(Path::new(&dir), 0, &ClockDomain::default()).expect("records");
    let start = Instant::now();
    println!("began");
    for number in 0i64.. {
        let invocation = Invocation::new("txn", Function::Txn, 0, transaction(number, false));
        let slot = recorder.claim_with(&claim(1, &invocation, number as u64 * 10), &invocation.body);
        recorder.complete_with(slot, Time(number as u64 * 10 + 5), &Answer::ok(transaction(number, true)));
        if start.elapsed() > Duration::from_secs(5) {
            break;
        }
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_kill_at_any_moment_leaves_every_recorded_transaction_whole() {
    use std::io::BufRead;
    let mut rng = Rng::new(Seed(1));
    let mut whole = 0;
    for _ in 0..50 {
        let dir = tempfile::tempdir().expect("a folder");
        let mut child = Command::new(std::env::current_exe().expect("this test"))
            .args(["--exact", "bodies::writer_of_transactions_to_be_killed", "--nocapture"])
            .env("ASSIZE_TEST_KILLED_WRITER", dir.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("it starts");
        let output = std::io::BufReader::new(child.stdout.take().expect("piped"));
        assert!(output.lines().map_while(Result::ok).any(|line| line.contains("began")));
        std::thread::sleep(rng.duration(Duration::ZERO..=Duration::from_millis(10)));
        child.kill().expect("it is killed");
        child.wait().expect("it has ended");

        let events = recorded::events(dir.path()).expect("every record and body can be read");
        for (place, event) in events.iter().enumerate() {
            let expected = transaction(place as i64 / 2, event.kind() == EventKind::Ok);
            assert_eq!(event.value().to_string(), recorded_as(&expected), "event {place}");
        }
        whole += events.len();
    }
    assert!(whole > 1_000, "only {whole} events were recorded before the kills");
}

/// As events show it: with blanks, and without quotation marks.
fn recorded_as(value: &Datum) -> String {
    value.to_string().replace('"', "").replace(',', " ").replace("null", "nil")
}
