//! Tests that a broken history of an object costs little more than a valid one, and that its
//! counterexamples are short. `ASSIZE_OPERATIONS=50000` with `--nocapture` prints the whole table.

use base::Seed;
use check::{CheckRequest, Options, Report, Verdict, WORKLOADS, Workload};

use crate::simulated::{FAULTS, Simulation, events, text};
use crate::work::Work;

/// Registers and transactions have tests of their own.
fn workloads() -> impl Iterator<Item = &'static Workload> {
    let others = ["register", "cas-register", "list-append", "rw-register"];
    let chosen = std::env::var("ASSIZE_WORKLOADS").ok();
    let is_chosen = move |name| chosen.as_ref().is_none_or(|chosen| chosen.split(',').any(|it| it == name));
    WORKLOADS.iter().copied().filter(move |workload| !others.contains(&workload.name) && is_chosen(workload.name))
}

/// Reads and checks a history as `assize check` does.
fn check(workload: &Workload, model: &str, text: &str) -> (Report, Work) {
    let options = Options { recheck: true, ..Options::default() };
    let request = CheckRequest { model: Some(model.to_string()), options, ..CheckRequest::default() };
    Work::measure(|| {
        let events = events(text);
        let report = workload.check(&events, &request).expect("a report");
        check::losses(&events, workload.name);
        report
    })
}

/// What is wrong with the report of a history with faults.
fn flaw(report: &Report) -> Option<String> {
    let longest = report.anomalies.iter().max_by_key(|anomaly| anomaly.indices.len());
    let long = longest.filter(|anomaly| anomaly.indices.len() > 16);
    let long = long.map(|anomaly| format!("{} operations show `{}`", anomaly.indices.len(), anomaly.title));
    long.or_else(|| report.verdict.is_bug().then(|| report.verdict.to_string()))
}

#[test]
fn a_broken_history_costs_little_more_than_a_valid_one() {
    let size = std::env::var("ASSIZE_OPERATIONS").ok().and_then(|text| text.parse().ok());
    let valid = Simulation { operations: size.unwrap_or(5_000), late: true, ..Simulation::default() };
    let few = 12.0 / valid.operations as f64;
    let mut wrong = Vec::new();
    // Multi-registers are always searched.
    for (index, workload) in workloads().filter(|workload| workload.name != "multi-register").enumerate() {
        let all = FAULTS.iter().flat_map(|fault| [(*fault, few), (*fault, 0.2)]);
        // The quick form takes three of the twelve, and others for each workload.
        let faults = all.enumerate().filter(|(at, _)| size.is_some() || (at / 2 + at + index) % 4 == 0);
        let history = |fault| text(&Simulation { fault, ..valid }.run(workload.name, Seed(1)));
        let broken: Vec<_> = faults.map(|(_, fault)| (fault, history(Some(fault)))).collect();
        let unbroken = history(None);
        for model in workload.models {
            let (report, base) = check(workload, model, &unbroken);
            assert_eq!(report.verdict, Verdict::Valid, "{} {model}: {:?}", workload.name, report.anomalies);
            let mut row = format!("{:16} {model:14} {base}:", workload.name);
            for (fault, history) in &broken {
                let (report, cost) = check(workload, model, history);
                row += &format!(" {cost}{}", if report.verdict == Verdict::Invalid { "!" } else { " " });
                let slow = cost.exceeds(base).then(|| format!("{cost} instead of {base}"));
                let flaws = slow.into_iter().chain(flaw(&report));
                wrong.extend(flaws.map(|flaw| format!("{} {model} {fault:?}: {flaw}", workload.name)));
            }
            println!("{row}");
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn counterexamples_are_short_when_values_repeat() {
    let mut invalid = 0;
    let mut wrong = Vec::new();
    for workload in workloads() {
        for fault in FAULTS {
            let fault = Some((fault, 0.03));
            let simulation = Simulation { operations: 200, fault, late: true, repeats: true, ..Simulation::default() };
            let history = text(&simulation.run(workload.name, Seed(2)));
            for model in workload.models {
                let (report, _) = check(workload, model, &history);
                invalid += usize::from(report.verdict == Verdict::Invalid);
                wrong.extend(flaw(&report).map(|flaw| format!("{} {model} {fault:?}: {flaw}", workload.name)));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(invalid > 80, "{invalid}");
}
