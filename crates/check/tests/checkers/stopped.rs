//! Tests checks that a limit stops part of the way through.

use base::Seed;
use check::{CheckRequest, Limit, Options, Report, Verdict, WORKLOADS, Workload};
use history::event::Events;
use history::import::{self, Format};

use crate::simulated::{Fault, Simulation, events, text};
use crate::work::{STOP_REASON, Work, stop_after};

/// Each check is stopped at this many places.
const STOPS: usize = 12;

fn check(workload: &Workload, model: &str, events: &Events, limit: &Limit) -> Report {
    let options = Options { recheck: true, limit: limit.clone(), ..Options::default() };
    let request = CheckRequest { model: Some(model.to_string()), options, ..CheckRequest::default() };
    workload.check(events, &request).expect("a report")
}

/// What is wrong with the report of a stopped check, given that of the complete one.
fn flaw(stopped: &Report, complete: &Report) -> Option<&'static str> {
    let levels = |report: &Report| report.isolation.iter().flat_map(|it| it.levels.clone()).collect::<Vec<_>>();
    let differs = |((_, own), (_, other)): (_, _)| matches!(own, Verdict::Valid | Verdict::Invalid) && own != other;
    match &stopped.verdict {
        Verdict::Valid => Some("it is valid"),
        Verdict::Invalid if complete.verdict != Verdict::Invalid => Some("it raises a false alarm"),
        Verdict::Invalid if stopped.anomalies.iter().any(|it| it.indices.is_empty()) => Some("a witness is empty"),
        verdict if verdict.is_bug() => Some("it reports a bug"),
        Verdict::Unknown { reason, .. } if !reason.contains(STOP_REASON) && stopped.verdict != complete.verdict => {
            Some("it gives another reason")
        }
        _ => levels(stopped).into_iter().zip(levels(complete)).any(differs).then_some("a level is wrong"),
    }
}

#[test]
fn a_stopped_check_is_unknown_or_keeps_a_real_anomaly() {
    let mut wrong = Vec::new();
    let mut kept = 0;
    for workload in WORKLOADS {
        for (fault, repeats) in [(None, false), (Some(Fault::Stale), false), (Some(Fault::Lost), true)] {
            let fault = fault.map(|fault| (fault, 0.05));
            let simulation = Simulation { operations: 120, fault, unknown: 0.02, repeats, ..Simulation::default() };
            let events = events(&text(&simulation.run(workload.name, Seed(1))));
            // One check of transactions decides all levels.
            let is_transactional = workload.models[0] == "strict-serializable";
            for model in &workload.models[..if is_transactional { 1 } else { workload.models.len() }] {
                let (complete, work) = Work::measure(|| check(workload, model, &events, &Limit::default()));
                for stop in 0..STOPS {
                    let bytes = work.bytes() * stop / STOPS;
                    let (report, is_stopped) = stop_after(bytes, |limit| check(workload, model, &events, limit));
                    kept += usize::from(is_stopped && report.verdict == Verdict::Invalid);
                    let name = format!("{} {model} {fault:?}, stop {stop}: {}", workload.name, report.verdict);
                    wrong.extend(flaw(&report, &complete).filter(|_| is_stopped).map(|flaw| format!("{name}: {flaw}")));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(kept > 50, "{kept}");
}

#[test]
fn a_stale_read_is_reported_although_the_search_of_another_key_was_stopped() {
    let history = r#"
        {"process":0,"f":"write","key":1,"value":5,"sent":10,"done":20,"outcome":"ok"}
        {"process":0,"f":"read","key":1,"value":null,"sent":30,"done":40,"outcome":"ok"}
        {"process":1,"f":"write","key":2,"value":7,"sent":10,"done":20,"outcome":"ok"}
        {"process":1,"f":"write","key":2,"value":7,"sent":30,"done":40,"outcome":"ok"}
        {"process":1,"f":"read","key":2,"value":7,"sent":50,"done":60,"outcome":"ok"}"#;
    let events = import::read(history.trim().as_bytes(), Format::JsonLines).expect("a history");
    let registers = Workload::find("register").expect("a workload");
    let (_, work) = Work::measure(|| check(registers, "linearizable", &events, &Limit::default()));
    let (report, is_stopped) = stop_after(work.bytes() / 50, |limit| check(registers, "linearizable", &events, limit));
    assert!(is_stopped);
    assert_eq!(report.anomalies[0].title, "stale read, key 1");
}
