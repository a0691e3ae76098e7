//! Compares the checker of files with its definition.

use base::mix;
use check::{CheckRequest, Report, WORKLOADS};
use history::event::Events;
use history::import::{self, Format};
use history::verdicts::Verdict;

/// Start, end (`None` if unknown), and the version that is written or read. A read of -1 finds no
/// file, and one of -2 a corrupt file.
type Span = (u64, Option<u64>, i64);

fn check(events: &Events) -> Report {
    let files = WORKLOADS.iter().find(|workload| workload.name == "files").expect("the workload");
    files.check(events, &CheckRequest::default()).expect("a report")
}

/// The rules of the workload, tried on all pairs.
fn is_allowed(writes: &[Span], read: Span, is_renamed: bool) -> bool {
    let precedes = |a: &Span, b: &Span| a.1.is_some_and(|end| end < b.0);
    let overlap = |a: &Span, b: &Span| !precedes(a, b) && !precedes(b, a);
    let closed = || writes.iter().filter(|write| precedes(write, &read));
    let is_replaced = |write: &Span| closed().any(|later| precedes(write, later));
    let is_mixed = |write: &Span| writes.iter().any(|other| other != write && overlap(write, other));
    match read.2 {
        -1 => closed().count() == 0,
        -2 if is_renamed => false,
        -2 => {
            writes.iter().any(|write| overlap(write, &read))
                || closed().filter(|write| !is_replaced(write)).all(is_mixed)
        }
        seen => writes.iter().any(|write| write.2 == seen && !precedes(&read, write) && !is_replaced(write)),
    }
}

fn line(process: usize, function: &str, (sent, done, _): Span, value: &str) -> String {
    let end = done.map_or(r#""outcome":"info""#.into(), |done| format!(r#""outcome":"ok","done":{done}"#));
    format!(r#"{{"process":{process},"f":"{function}","value":{{"file":"a"{value}}},"sent":{sent},{end}}}"#) + "\n"
}

#[test]
fn a_write_is_lost_only_if_no_final_read_finds_it() {
    let anomaly = |finals: [i64; 2]| {
        let operation = |n: u64, function, version: i64| {
            line(n as usize, function, (10 * n, Some(10 * n + 5), version), &format!(r#","version":{version}"#))
        };
        let reads = operation(2, "read", finals[0]) + &operation(3, "read", finals[1]);
        let reads = reads.replace(r#""sent""#, r#""phase":"final","sent""#);
        let text = operation(0, "write", 1) + &operation(1, "write", 2) + &reads;
        let events = import::read(text.as_bytes(), Format::JsonLines).expect("a history");
        check(&events).anomalies[0].title.clone()
    };
    assert_eq!([[1, 1], [1, 2], [2, 1]].map(anomaly), ["lost write, a", "stale file, a", "stale file, a"]);
}

#[test]
fn it_agrees_with_the_definition_on_small_histories() {
    let mut verdicts = [0; 2];
    for seed in 0..4_000 {
        let draw = |index: u64, bound: u64| mix(seed, index) % bound;
        // No two times are equal.
        let span = |n: u64, version| {
            let sent = draw(3 * n, 12) * 100 + n;
            (sent, Some(sent + 10 + draw(3 * n + 1, 4) * 100).filter(|_| n == 0 || draw(3 * n + 2, 8) > 0), version)
        };
        let writes: Vec<Span> = (1..=1 + draw(90, 4)).map(|n| span(n, n as i64)).collect();
        let read = span(0, draw(91, 7) as i64 - 2);
        let how = ["overwrite", "rename"][draw(92, 2) as usize];
        let write = |(n, write): (usize, &Span)| {
            line(n + 1, "write", *write, &format!(r#","how":"{how}","version":{}"#, write.2))
        };
        let result = match read.2 {
            -1 => String::new(),
            -2 => r#","corrupt":"torn""#.to_string(),
            version => format!(r#","version":{version}"#),
        };
        let text = writes.iter().enumerate().map(write).collect::<String>() + &line(0, "read", read, &result);
        let events = import::read(text.as_bytes(), Format::JsonLines).expect("a history");
        let is_invalid = check(&events).verdict == Verdict::Invalid;
        assert_eq!(is_invalid, !is_allowed(&writes, read, how == "rename"), "{text}");
        verdicts[usize::from(is_invalid)] += 1;
    }
    assert!(verdicts.iter().all(|count| *count > 1_000), "{verdicts:?}");
}
