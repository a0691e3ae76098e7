//! Tests that each workload gets its online checker.

use check::Verdict;
use check::stream::{Alarm, OnlineChecker};
use history::{Answer, Completion, Datum, Function, Invocation, Request};

fn feed(mut object: OnlineChecker, calls: &[(Function, &str, &str)]) -> (Vec<Alarm>, Verdict) {
    let mut alarms = Vec::new();
    for (at, (function, argument, answer)) in calls.iter().enumerate() {
        let datum = |text: &str| Datum::parse(text).expect(text);
        let invocation = Invocation::new("object", *function, 0, datum(argument));
        let ticket = object.invoke(at as u32 % 2, &invocation.request, &invocation.body);
        let answer = Answer::ok(datum(answer));
        alarms.extend(object.complete(ticket, &answer.completion, &answer.body, at as u64));
    }
    (alarms, object.progress().verdict())
}

#[test]
fn every_kind_of_object_is_checked() {
    use Function::{Acquire, Add, Read, Txn};
    let of = |workload, model| OnlineChecker::for_workload(workload, model).expect(workload);
    let set = [(Add, "1", "null"), (Read, "null", "[1]"), (Add, "2", "null"), (Read, "null", "[1]")];
    let (alarms, verdict) = feed(of("set", "linearizable"), &set);
    assert_eq!((alarms.len(), alarms[0].at, verdict), (1, 3, Verdict::Invalid), "2 is lost");
    assert_eq!(feed(of("set", "linearizable"), &set[..3]).1, Verdict::Valid);
    let counter = [(Add, "1", "null"), (Read, "null", "1"), (Read, "null", "0")];
    assert_eq!(feed(of("counter", "linearizable"), &counter).0.len(), 1);
    let lock = [(Acquire, r#""a""#, "7"), (Acquire, r#""b""#, "8")];
    assert_eq!(feed(of("fenced-mutex", "linearizable"), &lock).0.len(), 1, "held twice");
    assert!(OnlineChecker::for_workload("kafka", "jepsen").is_none());
    let mut lists = of("list-append", "strict-serializable");
    let steps = |text| Datum::parse(text).expect(text);
    let append = steps(r#"[["append",0,1]]"#);
    let ticket = lists.invoke(0, &Request::read(0), &append);
    assert_eq!(lists.complete(ticket, &Completion::ok(history::NIL), &append, 1), None);
    let ticket = lists.invoke(1, &Request::read(0), &steps(r#"[["r",0,null]]"#));
    lists.complete(ticket, &Completion::ok(history::NIL), &steps(r#"[["r",0,[]]]"#), 2);
    // Transactions are checked in batches.
    let (alarms, _) = feed(lists, &vec![(Txn, "[]", "[]"); 5_000]);
    assert_eq!(alarms.len(), 1, "the append is lost");
    assert_eq!(feed(of("list-append", "strict-serializable"), &[(Txn, "[]", "[]")]).1, Verdict::Valid);
}
