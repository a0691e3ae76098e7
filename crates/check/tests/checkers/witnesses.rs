//! Tests that witnesses are self-contained: an anomaly's operations alone are `invalid` for the
//! same reason.

use std::collections::BTreeSet;
use std::path::PathBuf;

use check::AnomalyType::{NoOrder, SplitBrain, StaleRead};
use check::workload::{CheckRequest, Workload};
use check::{Anomaly, Options, Report, Verdict};
use history::event::{EventKind, Events, Notation, export};
use history::import::{self, Format, ImportOptions};

use crate::corpus;

/// A history of the table and how it is to be read, each once.
type Recorded = (PathBuf, &'static str, Vec<(String, String)>);

fn recorded() -> BTreeSet<Recorded> {
    let table = corpus::table();
    let recorded = |row: corpus::Row| {
        (table.with_file_name(row.file), row.workload.name, row.question.settings.into_iter().collect())
    };
    corpus::rows(&table).into_iter().map(recorded).collect()
}

/// The models to ask for: a history of transactions is checked against every level at once.
fn models(workload: &Workload) -> &'static [&'static str] {
    if workload.models.contains(&"strict-serializable") { &["strict-serializable"] } else { workload.models }
}

/// Everything that was found.
fn anomalies(report: &Report) -> Vec<&Anomaly> {
    match &report.isolation {
        Some(isolation) => isolation.found.iter().filter_map(|found| found.witness.as_ref()).collect(),
        None => report.anomalies.iter().collect(),
    }
}

/// The events of some operations, in their order.
fn part(events: &Events, operations: &[u32]) -> Events {
    let mut lines = Vec::new();
    export(events, Notation::Edn, &mut lines).expect("it is memory");
    let lines: Vec<&str> = std::str::from_utf8(&lines).expect("it is text").lines().collect();
    let all = events.operations().expect("it was judged");
    let mut chosen = BTreeSet::new();
    for &place in operations {
        let operation = all.get(place as usize);
        chosen.insert(operation.invoked as usize);
        let completes = |&event: &usize| {
            let of_same = events.get(event).process() == operation.invoke.process();
            of_same && events.get(event).kind() != EventKind::Invoke
        };
        match operation.complete {
            Some(_) if events.real_time && operation.completed != u32::MAX => {
                chosen.insert(operation.completed as usize);
            }
            Some(_) => chosen.extend((operation.invoked as usize + 1..events.len()).find(completes)),
            None => {}
        }
    }
    let text: String = chosen.into_iter().map(|event| format!("{}\n", lines[event])).collect();
    import::read(text.as_bytes(), Format::JepsenEdn).unwrap_or_else(|wrong| panic!("{}\n{text}", wrong.message))
}

/// Why the witness of an anomaly does not stand alone, if it does not.
fn flaw(events: &Events, workload: &Workload, question: &CheckRequest, anomaly: &Anomaly) -> Option<String> {
    let alone = part(events, &anomaly.indices);
    let report = match workload.check(&alone, question) {
        Ok(report) => report,
        Err(refusal) => return Some(format!("{refusal:?}")),
    };
    // The name of an anomaly of transactions says all; the title of others says where, too.
    let is_same = |other: &&Anomaly| match &report.isolation {
        Some(_) => other.title == anomaly.title,
        // Two values that replace each other have several names.
        None if matches!(anomaly.kind, NoOrder | SplitBrain | StaleRead) => {
            matches!(other.kind, NoOrder | SplitBrain | StaleRead)
        }
        None => other.kind == anomaly.kind,
    };
    let found = anomalies(&report);
    match &report.verdict {
        Verdict::Invalid if found.iter().any(is_same) => None,
        Verdict::Invalid => {
            let others: Vec<&str> = found.iter().map(|other| &*other.title).collect();
            Some(format!("invalid because of {}", others.join("; ")))
        }
        other => Some(other.to_string()),
    }
}

#[test]
fn witnesses_contradict_themselves_alone() {
    let mut tried = 0;
    let mut wrong = Vec::new();
    for (path, workload, settings) in recorded() {
        let workload = Workload::find(workload).expect("it was found before");
        let import = import::open(&path, &ImportOptions::default()).unwrap_or_else(|error| panic!("{error}"));
        let mut known = BTreeSet::new();
        let all = models(workload);
        // The searches of all models in a long history take minutes.
        let asked = if import.events.len() > 2_000 { &all[..1] } else { all };
        for &model in asked {
            let question = CheckRequest {
                model: Some(model.to_string()),
                settings: settings.iter().cloned().collect(),
                options: Options { budget: 20_000, ..Options::default() },
            };
            let Ok(report) = workload.check(&import.events, &question) else { continue };
            for anomaly in anomalies(&report) {
                if !known.insert((anomaly.title.clone(), anomaly.indices.clone())) {
                    continue;
                }
                tried += 1;
                if let Some(flaw) = flaw(&import.events, workload, &question, anomaly) {
                    wrong.push(format!("{} [{} {model}] {}: {flaw}", path.display(), workload.name, anomaly.title));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{} of {tried} witnesses:\n{}", wrong.len(), wrong.join("\n"));
    assert!(tried > 100, "{tried}");
}
