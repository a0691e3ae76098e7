use std::time::Duration;

use calls::{Call, CallKind, CallProtocol, CallReply};
use report::AnomalyType;

use super::requests::RequestAnswer;
use super::*;
use crate::run_folder::calls::{CallFault, CallRecord};
use crate::run_folder::fault_facts::FaultFacts;

const SECOND: u64 = 1_000_000_000;

/// It takes a second.
fn request(at: u64, name: &str, answer: RequestAnswer) -> NamedRequest {
    let sent = Time(at * SECOND);
    NamedRequest {
        name: name.into(),
        node: "n1".into(),
        sent,
        done: Time(sent.0 + SECOND),
        answer,
        ..NamedRequest::default()
    }
}

fn write(at: u64, value: &str) -> NamedRequest {
    let request = request(at, &format!("POST /{value}"), RequestAnswer::Acknowledged);
    NamedRequest { is_write: true, written: Some(value.into()), ..request }
}

fn read(at: u64, value: &str) -> NamedRequest {
    request(at, "GET /", RequestAnswer::Value(value.into()))
}

/// It hits `n2` for a second, and its id is its time.
fn fault(at: u64, effect: &str) -> FaultRecord {
    FaultRecord {
        id: at as u32,
        kind: effect.split(' ').next().unwrap().into(),
        target: "n2".into(),
        nodes: vec!["n2".into()],
        text: format!("{effect} n2"),
        start_ns: at * SECOND,
        end_ns: (at + 1) * SECOND,
        ..FaultRecord::default()
    }
}

fn names() -> ServiceNames {
    let mut names = ServiceNames::default();
    names.by_node.extend([("n1".into(), "shop".into()), ("n2".into(), "provider".into())]);
    names
}

fn summary(
    anomaly: AnomalyType,
    requests: &[NamedRequest],
    faults: &[FaultRecord],
    calls: &[CallRecord],
) -> FindingSummary {
    summary_of(FindingKind::Anomaly(anomaly), requests, faults, calls)
}

fn summary_of(
    kind: FindingKind,
    requests: &[NamedRequest],
    faults: &[FaultRecord],
    calls: &[CallRecord],
) -> FindingSummary {
    let finding = Finding::new(kind);
    summarize(FailureFacts {
        finding: &finding,
        anomaly: AnomalyFacts::default(),
        story: &[],
        is_of_logs: false,
        loss: None,
        requests: requests.to_vec(),
        calls: calls.iter().map(|call| LabelledCall { call, label: call.name.clone() }).collect(),
        span: selection::span(&finding, requests, None, Duration::from_secs(2)),
        faults,
        fault_facts: &FaultFactsById::default(),
        slow_faults: Vec::new(),
        has_trials: false,
        has_moves: true,
        admin: &[],
        leader_overlaps: &[],
        names: &names(),
    })
}

#[test]
fn a_duplicate_names_the_call_that_its_fault_has_hit() {
    let list = NamedRequest { elements: Some(vec!["13".into(); 3]), ..read(9, "") };
    let mut call =
        CallRecord::new("n1", "n2", Time(SECOND), Call::new(CallProtocol::Http, "POST /pay", CallKind::Write));
    call.reply = Some(CallReply::ok("200"));
    call.fault = Some(CallFault::new(1, "http-error"));
    let faults = [fault(1, "http-error 503 after 100 % of requests at"), fault(4, "pause")];
    let summary = summary(AnomalyType::Duplicate, &[write(1, "13"), list], &faults, &[call]);
    assert_eq!(summary.symptom, "`POST /13` was sent once, but `GET /` returned 13 three times.");
    assert_eq!(
        summary.circumstances,
        "Meanwhile, `provider` handled `POST /pay`, but `shop` got an injected 503 for it. The run had 1 other fault."
    );
}

#[test]
fn a_stale_read_names_the_write_that_it_missed() {
    let summary = summary(AnomalyType::StaleRead, &[write(1, "4"), write(3, "5"), read(6, "4")], &[], &[]);
    assert_eq!(summary.symptom, "`POST /5` was acknowledged, but 2.00 s later `GET /` returned the older 4.");
    assert_eq!(summary.diagram.unwrap().lanes, ["clients", "shop"]);
}

#[test]
fn a_write_without_an_answer_is_not_called_acknowledged() {
    let unanswered = NamedRequest { answer: RequestAnswer::Missing, ..write(1, "5") };
    let summary = summary(AnomalyType::StaleRead, &[unanswered, read(3, "5"), read(5, "4")], &[], &[]);
    assert!(summary.symptom.starts_with("Stale read: `POST /5` got no answer, `GET /` returned 5 and"), "{summary:?}");
}

#[test]
fn faults_are_placed_in_time() {
    let check = |faults: &[FaultRecord], expected: &str| {
        let summary = summary(AnomalyType::StaleRead, &[write(10, "5"), read(15, "4")], faults, &[]);
        assert_eq!(summary.circumstances, expected);
    };
    check(&[], "No fault was injected.");
    check(&[fault(20, "kill")], "No fault had been injected yet.");
    check(&[fault(2, "kill")], "8.00 s earlier, `provider` was killed.");
    check(
        &[fault(2, "pause"), fault(12, "power-cut")],
        "In between, `provider` lost power. The run had 1 other fault.",
    );
    check(
        &[fault(10, "loss 20 % from n1 to")],
        "Meanwhile, packets were lost (20 %) on the link from `shop` to `provider`.",
    );
    check(
        &[fault(8, "kill"), fault(12, "kill")],
        "Before that, `provider` was killed. In between, `provider` was killed.",
    );
    let outage = FaultRecord { end_ns: 12 * SECOND, ..fault(8, "kill") };
    check(&[outage], "Before that, `provider` was killed (still down at the first request).");
    let mut at_event = fault(12, "kill");
    at_event.set_trigger("after n2's unlink `log`");
    check(&[at_event], "In between, `provider` was killed right after its unlink `log`.");
    check(&[fault(10, "lie")], "Meanwhile, the fault `lie` hit `provider`.");
}

#[test]
fn a_fault_long_before_the_missed_write_is_only_counted() {
    let requests = [write(1, "4"), write(10, "5"), read(15, "4")];
    let summary = summary(AnomalyType::StaleRead, &requests, &[fault(3, "kill"), fault(12, "wipe")], &[]);
    assert_eq!(summary.circumstances, "In between, `provider` lost all data. The run had 1 other fault.");
}

#[test]
fn a_fault_may_hit_a_request_that_has_no_recorded_end() {
    let open = NamedRequest { done: Time(SECOND), ..request(1, "GET /", RequestAnswer::Missing) };
    let summary = summary(AnomalyType::NoOrder, &[open], &[fault(2, "kill")], &[]);
    assert_eq!(summary.circumstances, "Meanwhile, `provider` was killed.");
}

#[test]
fn a_race_says_that_its_requests_overlapped() {
    let summary = summary(AnomalyType::LostUpdate, &[write(1, "4"), write(1, "5")], &[], &[]);
    assert_eq!(summary.circumstances, "No fault was injected. The two requests overlapped.");
}

#[test]
fn a_request_shows_all_its_arguments() {
    let label = |template| {
        let mut request = NamedRequest::default();
        request.set_name("write", template, &[("key".into(), "3".into()), ("value".into(), "4".into())]);
        request.label()
    };
    assert_eq!(label(Some("SET {key} {value}")), "`SET 3 4`");
    assert_eq!(label(Some("PUT /kv/{key}")), "`PUT /kv/3` with 4");
    assert_eq!(label(Some("GRPC kv/Put")), "`GRPC kv/Put` with key=3, value=4");
    assert_eq!(label(None), "`write(key=3, value=4)`");
}

#[test]
fn a_fault_within_a_longer_one_is_not_told_as_before_it() {
    let long = FaultRecord { end_ns: 20 * SECOND, ..fault(2, "loss 20 %") };
    let summary = summary(AnomalyType::StaleRead, &[write(10, "5"), read(15, "4")], &[fault(8, "kill"), long], &[]);
    assert_eq!(
        summary.circumstances,
        "Meanwhile, packets were lost (20 %) on the links of `provider`. \
         After that fault began and before the failure, `provider` was killed."
    );
}

#[test]
fn a_call_is_told_at_its_own_time_and_not_at_the_start_of_its_fault() {
    let mut call =
        CallRecord::new("n1", "n2", Time(6 * SECOND), Call::new(CallProtocol::Http, "POST /pay", CallKind::Write));
    call.fault = Some(CallFault::new(1, "reset"));
    let reset = FaultRecord { end_ns: 9 * SECOND, ..fault(1, "reset at") };
    let slow = NamedRequest { done: Time(8 * SECOND), ..write(2, "5") };
    let summary = summary(AnomalyType::NoOrder, &[slow], &[fault(3, "kill"), reset], &[call]);
    assert_eq!(
        summary.circumstances,
        "Meanwhile, `provider` was killed, and the connection from `shop` to `provider` was reset at `POST /pay`."
    );
}

#[test]
fn a_fault_is_not_told_as_later_than_a_request_that_it_may_have_cut_off() {
    let kill = [FaultRecord { start_ns: SECOND + 1_000, ..fault(1, "kill") }];
    let circumstances = |request| summary_of(FindingKind::NoRecovery, &[request], &kill, &[]).circumstances;
    let open = NamedRequest { done: Time(SECOND), ..request(1, "POST /", RequestAnswer::Missing) };
    let refused = NamedRequest { done: Time(SECOND + 1), ..request(1, "GET /", RequestAnswer::Error("500".into())) };
    assert_eq!(circumstances(open), "Meanwhile, `provider` was killed.");
    assert_eq!(circumstances(refused), "Later, `provider` was killed.");
}

#[test]
fn the_data_of_a_fault_gives_the_same_phrase_as_the_text_of_an_earlier_release() {
    let cases = [
        ("kind = 'kill'", "`provider` was killed"),
        ("kind = 'kill-process'", "a process of `provider` was killed"),
        ("kind = 'partition'", "`provider` was cut off by a partition for 1.00 s"),
        ("kind = 'partition', shape = 'halves'", "a partition (halves) cut the links of `provider` for 1.00 s"),
        ("kind = 'partition', from = 'n1'", "a partition cut the link from `shop` to `provider` for 1.00 s"),
        ("kind = 'loss', port = 80", "% at port 80) on the links of `provider`"),
        ("kind = 'reset', port = 80", "connections were reset (at port 80) on"),
        ("kind = 'reset', matching = 'COMMIT'", "(before calls that match `COMMIT`"),
        (
            "kind = 'http-error', status = 429, from = 'clients'",
            "(429 for 100 % of requests) on the link from the client",
        ),
        ("kind = 'hold', functions = ['lock']", "threads of `provider` were delayed (at lock)"),
        ("kind = 'hold', functions = ['syscall:lock']", "were delayed at system calls"),
        ("kind = 'flip-bit', file = '*.wal'", "a bit was flipped in a file (*.wal) of `provider`"),
        ("kind = 'rolling-restart'", "had a rolling restart"),
        ("kind = 'lie'", "the fault `lie` hit `provider`"),
    ];
    let plain = ["delay", "flaky", "duplicate", "reorder", "lost-reply", "slow-disk", "dns", "wipe", "power-cut"];
    let plain = plain.map(|kind| (format!("kind = '{kind}'"), "`provider`"));
    for (settings, expected) in cases.map(|(settings, phrase)| (settings.to_string(), phrase)).into_iter().chain(plain)
    {
        let text = format!("at = [{{ at = '1s', lasts = '1s', target = 'n2', {settings} }}]");
        let document = plan::Document::parse("plan.toml", &text).unwrap();
        let topology = fault::Topology::new(5);
        let schedule = fault::Schedule::from_plan(
            fault::FAULTS,
            &document.root(),
            base::Seed(1),
            Duration::from_secs(30),
            &topology,
        );
        let injection = schedule.injections.first().expect(&settings);
        let stored =
            FaultRecord { nodes: vec!["n2".into()], end_ns: SECOND, ..FaultRecord::beginning(injection, Time::ZERO) };
        let reworded = FaultRecord { text: "other words".into(), ..stored.clone() };
        let phrase = fault_phrase(&reworded, vec![FaultFacts::from_spec(injection.id, &injection.spec, None)]);
        assert!(phrase.contains(expected), "{settings}: {phrase}");
        assert_eq!(phrase, fault_phrase(&stored, Vec::new()), "{settings}");
    }
}

fn fault_phrase(fault: &FaultRecord, facts: Vec<FaultFacts>) -> String {
    let facts = FailureFacts {
        finding: &Finding::new(FindingKind::NoRecovery),
        anomaly: AnomalyFacts::default(),
        story: &[],
        is_of_logs: false,
        loss: None,
        requests: Vec::new(),
        calls: Vec::new(),
        span: None,
        faults: &[],
        fault_facts: &FaultFactsById::from_lines(facts),
        slow_faults: Vec::new(),
        has_trials: false,
        has_moves: true,
        admin: &[],
        leader_overlaps: &[],
        names: &names(),
    };
    fault_phrases::describe(&facts, fault)
}

#[test]
fn replicas_that_differ_after_moves_name_the_last_faults() {
    let faults = [fault(1, "kill"), fault(3, "kill"), fault(5, "pause"), fault(7, "pause")];
    let circumstances = summary_of(FindingKind::ReplicasDiffer, &[], &faults, &[]).circumstances;
    assert!(circumstances.contains("paused") && !circumstances.contains("killed"), "{circumstances}");
}
