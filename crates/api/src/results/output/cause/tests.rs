use base::Time;
use calls::{Call, CallReply};
use runner::calls::CallFault;
use serde_json::json;

use super::*;
use crate::engine::judging::evidence::StateEvidence;

/// Calls like `SELECT 1 FROM t => SELECT 0`, parted by `;;`. One that ends in `!` was hit by a fault.
fn execution(order: &[usize], requests: usize, calls: &str) -> Execution {
    let record = |(index, text): (usize, &str)| {
        let (name, reply) = text.trim().split_once(" => ").unwrap_or((text.trim(), "OK"));
        let (protocol, kind) = match name.split(' ').next().unwrap() {
            "SELECT" => (CallProtocol::Postgres, CallKind::Read),
            "COMMIT" => (CallProtocol::Postgres, CallKind::Commit),
            "POST" => (CallProtocol::Http, CallKind::Write),
            _ => (CallProtocol::Postgres, CallKind::TransactionWrite),
        };
        let mut record = CallRecord::new("app", "db", Time(index as u64), Call::new(protocol, name, kind));
        record.reply = (reply != "!").then(|| CallReply::ok(reply));
        record.fault = (reply == "!").then(|| CallFault::new(1, "reset"));
        record
    };
    let mut execution = Execution { order: order.to_vec(), ..Execution::new(Default::default(), requests) };
    execution.add_calls(Some(calls.split(";;").enumerate().map(record).collect()));
    execution
}

#[track_caller]
fn check(order: &[usize], trial: &str, serial: &str, statement: &str, remedy: &str) {
    let evidence = StateEvidence {
        trial: execution(&[], order.len(), trial),
        orders: vec![order.to_vec()],
        serial: SerialModel { runs: vec![execution(order, order.len(), serial)], ..SerialModel::default() },
        effect: None,
        shown_tables: Default::default(),
    };
    let cause = Cause::find(&Evidence::State(evidence));
    assert_eq!(cause.lines.get(1).map_or("", |line| line.trim()), statement);
    let found = cause.remedy.unwrap_or_default();
    assert!(found.contains(remedy) && found.is_empty() == remedy.is_empty(), "{found}");
}

#[test]
fn a_check_that_finds_no_row_gets_a_unique_index() {
    let read = "SELECT ... FROM public.users WHERE lower(users.email) = lower(?) LIMIT ?";
    let rest = "SELECT count(*) FROM users => SELECT 1;; INSERT INTO users VALUES (?)";
    let trial = format!("{read} => SELECT 0;; {rest};; {read} => SELECT 0;; {rest}");
    let serial = format!("{read} => SELECT 0;; {rest};; {read} => SELECT 1");
    check(&[0, 1], &trial, &serial, read, "a unique index on `users.email`");
}

#[test]
fn a_count_below_a_limit_gets_none() {
    let read = "SELECT count(*) FROM seats WHERE show = ?";
    let booking = format!("{read} => SELECT 1;; INSERT INTO seats VALUES (?)");
    check(&[0, 1], &format!("{booking};; {booking}"), &format!("{booking};; {read} => SELECT 1"), read, "");
}

#[test]
fn a_lost_update_gets_a_lock_unless_it_has_one() {
    for (read, remedy) in [("SELECT n FROM stock", "`stock` with `FOR UPDATE`"), ("SELECT n FROM stock FOR UPDATE", "")]
    {
        let both = format!("{read} => SELECT 1;; SELECT ? FROM tax => SELECT 1;; UPDATE stock SET n = ?;;").repeat(2);
        check(&[0, 1], both.trim_end_matches(';'), both.trim_end_matches(';'), read, remedy);
    }
}

#[test]
fn real_statements_get_their_columns_and_a_poller_gets_no_blame() {
    let rows = |view: &str, found: Value| {
        serde_json::from_value(json!({ "is_of_rows": true, "readings": [{ "view": view, "found": found }] })).unwrap()
    };
    let cause = |view: &str, calls: [String; 2], found: [Value; 2]| {
        let run = |order: &[usize], at: usize| Execution {
            state: rows(view, found[at].clone()),
            ..execution(order, 2, &calls[at])
        };
        let mut trial = run(&[], 0);
        std::sync::Arc::make_mut(trial.calls.as_mut().unwrap())[0].values = vec!["ann".into()];
        let serial = SerialModel { runs: vec![run(&[0, 1], 1)], ..SerialModel::default() };
        let shown_tables = Default::default();
        Cause::find(&Evidence::State(StateEvidence {
            trial,
            orders: vec![vec![0, 1]],
            serial,
            effect: None,
            shown_tables,
        }))
    };
    let read = "SELECT ... FROM user LEFT JOIN role ...";
    let user = json!({ "identifier": "ann", "verified": true });
    let sign_up = format!("{read} => SELECT 0;; INSERT INTO user VALUES (?)");
    let calls = [format!("{sign_up};; {sign_up}"), format!("{sign_up};; {read} => SELECT 1")];
    let remedy = cause("new user", calls, [json!([user, user]), json!([user])]).remedy.unwrap();
    assert!(remedy.contains("a unique index on `user.identifier`"), "{remedy}");

    let buy = "SELECT n FROM stock => SELECT 1;; UPDATE stock SET n = ?;; INSERT INTO jobs VALUES (?)";
    let calls = [0, 1].map(|jobs| format!("{buy};; {buy};; SELECT id FROM jobs => SELECT {jobs}"));
    let lines = cause("changed stock", calls, [json!([{ "n": 1 }]), json!([{ "n": 0 }])]).lines;
    assert_eq!(lines[1], "  SELECT n FROM stock with ann");
}

#[test]
fn a_half_done_request_gets_a_transaction_a_key_or_a_worker() {
    let whole = "COMMIT (INSERT a);; COMMIT (UPDATE b)";
    check(ONCE, "COMMIT (INSERT a);; COMMIT (UPDATE b) => !", whole, "", "one transaction of `COMMIT (INSERT a)` and");
    let whole = "POST /pay;; COMMIT (INSERT a)";
    check(ONCE, &format!("POST /pay;; COMMIT (INSERT a) => !;; {whole}"), whole, "", "an idempotency key");
    check(ONCE, "COMMIT (INSERT a);; POST /pay => !", "COMMIT (INSERT a);; POST /pay", "", "let a worker deliver it");
}
