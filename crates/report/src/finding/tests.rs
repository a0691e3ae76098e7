use std::collections::BTreeSet;

use super::*;
use crate::RunResults;
use crate::signature::group_by_kind;

const HOSTILE_NAMES: [&str; 8] = [
    "lost",
    "in the end",
    "a node has x: y",
    "a, b",
    "acknowledged write",
    "ended by itself",
    "does not hold",
    "{key} nodes/n1/log:7: x",
];

/// The results of a run with these findings, after a trip through JSON.
fn results_with(mut findings: Vec<Finding>) -> RunResults {
    let mut results = RunResults::new("plan", 1);
    results.checks.push(Check::from_findings("check", &mut findings));
    results.findings = findings;
    results.conclude();
    RunResults::from_json(&results.to_json()).unwrap()
}

#[test]
fn names_are_unique_and_templates_use_declared_fields() {
    let mut names = BTreeSet::new();
    for kind in FindingKind::all() {
        assert!(names.insert(kind.name()), "{kind:?}");
        let finding = kind.fields().iter().fold(Finding::new(kind), |finding, field| finding.with(field, 1));
        for template in kind.titles().iter().chain(kind.signatures()) {
            assert!(template.contains('=') || finding.fill(&[template]).is_some(), "{template}");
        }
    }
    // Old run folders have only the title of an anomaly, from which its type is recovered.
    let titles = BTreeSet::from_iter(AnomalyType::ALL.iter().map(|it| it.title()));
    assert_eq!(titles.len(), AnomalyType::ALL.len());
    assert!(titles.iter().all(|title| !title.contains(',')));
}

#[test]
fn names_change_no_group() {
    for name in HOSTILE_NAMES {
        let stale = Finding::from_anomaly(AnomalyType::StaleRead, "stale read", &AnomalyLocation::Key(name.into()));
        assert_eq!(stale.field("key"), Some(name));
        let lost = Finding::new(FindingKind::LostWrites).with("count", 2);
        let test = Finding::new(FindingKind::FailedTest).with("command", "api").with("test", name);
        let exit = Finding::new(FindingKind::NodeExit).with("node", name).with("exit", "exit code 3");
        let stuck = Finding::new(FindingKind::NoRecovery).with("scenario", name);
        let runs = [vec![stale, lost, test.clone()], vec![exit, stuck.clone()], vec![test, stuck]];
        let signatures = runs.map(|findings| results_with(findings).signatures());
        let pairs = signatures.each_ref().map(|run| Vec::from_iter(run.iter().map(|it| (it.kind, it.text.as_str()))));
        let groups =
            group_by_kind(&pairs).into_iter().map(|it| format!("{} in {:?}", it.signatures.join(" + "), it.runs));
        let expected = [
            &format!("the test `api` failed: {name} in {{0, 2}}"),
            "a node ended by itself with exit code 3 in {1}",
            "acknowledged writes are lost + stale read in {0}",
            "did not recover in {2}",
        ];
        assert_eq!(Vec::from_iter(groups), expected);
    }
}

#[test]
fn a_location_that_only_sounds_like_a_key_is_none() {
    let location = AnomalyLocation::Other("key rotation.txt".into());
    let finding = Finding::from_anomaly(AnomalyType::LostFile, AnomalyType::LostFile.title(), &location);
    assert_eq!((finding.field("key"), finding.field("location")), (None, Some("key rotation.txt")));
}

#[test]
fn anomalies_with_one_title_keep_their_own_pictures() {
    let anomaly = |svg: &str| {
        let model = "check".into();
        let title = "G1c".into();
        Finding::from_anomaly(AnomalyType::IsolationAnomaly, "G1c", &AnomalyLocation::WholeHistory)
            .with_counterexample(Anomaly { model, title, story: vec!["a cycle".into()], svg: svg.into() })
    };
    let results = results_with(vec![Finding::new(FindingKind::LostWrites), anomaly("first"), anomaly("second")]);
    let mut stored = serde_json::to_value(&results).unwrap();
    assert_eq!([&stored["problems"][1]["id"], &stored["problems"][2]["id"]], ["g1c", "g1c-2"]);
    // Earlier versions stored only the text.
    stored["findings"] = serde_json::json!([]);
    for results in [results, serde_json::from_value(stored).unwrap()] {
        let pictures = results.problem_findings().map(|it| Some(it.counterexample.as_ref()?.svg.as_str()));
        assert_eq!(Vec::from_iter(pictures), [None, Some("first"), Some("second")]);
    }
}

#[test]
fn whatever_keeps_a_run_from_passing_is_a_finding() {
    let mut results = RunResults::new("plan", 1);
    results.checks.push(Check { model: "own".into(), ..Check::default() });
    results.scope.faults.push(crate::Fault::default());
    results.objectives.push(crate::Objective::default());
    results.conclude();
    let kinds = Vec::from_iter(results.findings.iter().map(|finding| finding.kind.name()));
    assert_eq!(kinds, ["check-undecided", "unproven-fault", "objective-undecided"]);
    assert_eq!(results.all_findings(), results.findings);
}

#[test]
fn a_reason_for_unknown_comes_with_advice() {
    let never_ok = |function| Finding::new(FindingKind::NeverOk).with("function", function);
    let results = results_with(vec![never_ok("read"), never_ok("write")]);
    for output in [results.to_html(), results.to_terminal(120, crate::Colour::Off)] {
        assert_eq!(output.matches("lacks credentials").count(), 1, "{output}");
    }
    assert!(!results_with(Vec::new()).to_html().contains("Usual causes"));
}

#[test]
fn panics_stay_apart_without_their_text() {
    let signature = |message: &str| {
        let lines = [EvidenceLine::log("n1", message).with_location("log", 7), EvidenceLine::log("n1", message)];
        let mut finding = Finding::new(FindingKind::Panic).with_evidence(lines).with_crash_site();
        finding.remove_quotes();
        assert!(!serde_json::to_string(&finding).unwrap().contains("private"));
        finding.signature()
    };
    assert_eq!(signature("private index 1"), signature("private index 2"));
    assert_ne!(signature("private index 1"), signature("private key"));
}

#[test]
fn stored_problems_get_their_kinds_and_keep_their_text() {
    let evidence =
        ["it was at 1.5 s", "#0 replay at a.c:9", "r/nodes/n1/log:7: panic: x", "n1 | a: b", "n1 db | c", "| d"];
    for (title, kind) in [
        ("n1 ended by itself with signal 11", "node-exit"),
        ("n1 ended by itself with exit code 1, when the disk was full", "disk-full"),
        ("n1 has a livelock", "livelock"),
        ("assertion failed: n1 has a livelock", "failed-assertion"),
        ("the test `acknowledged write` failed", "failed-test"),
        ("the test `api` does not pass again after the faults", "no-recovery"),
        ("1 acknowledged write is lost", "lost-writes"),
        ("something else", "other"),
    ] {
        let evidence = evidence.map(String::from).to_vec();
        let problem = Problem { title: title.into(), severity: Severity::Critical, evidence, ..Problem::default() };
        let finding = Finding::from_problem(&problem);
        assert_eq!(finding.kind.name(), kind);
        assert_eq!(finding.at, Some(1.5));
        assert_eq!(finding.to_problem(), problem);
    }
}
