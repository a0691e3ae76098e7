use std::time::Duration;

use calls::{Call, CallKind, CallProtocol, CallReply};
use report::AnomalyType;

use super::requests::RequestAnswer;
use super::*;
use crate::run_folder::calls::{CallFault, CallRecord};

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

fn summary(
    anomaly: AnomalyType,
    requests: &[NamedRequest],
    faults: &[FaultRecord],
    calls: &[CallRecord],
) -> FindingSummary {
    let finding = Finding::new(FindingKind::Anomaly(anomaly));
    let mut names = ServiceNames::default();
    names.by_node.extend([("n1".into(), "shop".into()), ("n2".into(), "provider".into())]);
    summarize(FailureFacts {
        finding: &finding,
        explanation: &[],
        requests: requests.to_vec(),
        calls: calls.iter().map(|call| LabelledCall { call, label: call.name.clone() }).collect(),
        span: selection::span(&finding, requests, None, Duration::from_secs(2)),
        faults,
        admin: &[],
        names: &names,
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
fn a_repeated_request_of_an_api_names_the_wrong_field() {
    let lines = [
        "A: POST /charge",
        "`charged` in GET /me, 150 s later:",
        "  with the fault: 100 (A got 200)",
        "  afterwards, without faults: 50 (A got 200)",
    ];
    let difference = anomalies::difference_of_states(&lines.map(String::from));
    assert_eq!(difference.unwrap(), "then `charged` in GET /me was `100` instead of `50`");
}
