//! Records the single tests from JUnit files, and sums each one up with the faults that it met.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use crate::test_output::junit::{self, CaseOutcome, JunitCase};
use base::Time;
use report::TestResult;
use serde::{Deserialize, Serialize};

use crate::run_folder::folder::Folder;
use crate::run_folder::node_text::{excerpt, lines};
use crate::run_folder::record::FaultRecord;
use crate::run_folder::test_runs::TestRun;

const FILE: &str = "test-cases.jsonl";
/// Keeps the lines of that file short enough to read.
const CASES_PER_LINE: usize = 1_000;

/// Tests of one run of a command.
#[derive(Serialize, Deserialize)]
struct CaseBatch {
    command: String,
    /// The start of that run.
    start_ns: u64,
    cases: Vec<CaseRecord>,
}

#[derive(Clone, Serialize, Deserialize)]
struct CaseRecord {
    name: String,
    outcome: CaseOutcome,
    /// It ran at some time between these two.
    from_ns: u64,
    to_ns: u64,
}

pub(crate) fn record(folder: &Folder, run: &TestRun, cases: &[JunitCase]) -> io::Result<()> {
    let start = Time(run.start_ns);
    let spans = junit::spans(cases, Time(run.end_ns).since(start));
    let records = Vec::from_iter(cases.iter().zip(spans).map(|(case, (from, to))| CaseRecord {
        name: excerpt(&case.name),
        outcome: case.outcome,
        from_ns: (start + from).nanos(),
        to_ns: (start + to).nanos(),
    }));
    for cases in records.chunks(CASES_PER_LINE) {
        let batch = CaseBatch { command: run.command.clone(), start_ns: run.start_ns, cases: cases.to_vec() };
        folder.append(FILE)?.push(&batch)?;
    }
    Ok(())
}

/// When a single test has failed.
pub(crate) struct FailureSpan {
    pub name: String,
    /// The start of the command's run.
    pub run_start_ns: u64,
    pub span_ns: [u64; 2],
}

pub(crate) fn failure_spans(folder: &Folder) -> Vec<FailureSpan> {
    let mut spans = Vec::new();
    for batch in batches(folder) {
        for case in batch.cases.into_iter().filter(|case| case.outcome == CaseOutcome::Failed) {
            spans.push(FailureSpan {
                name: case.name,
                run_start_ns: batch.start_ns,
                span_ns: [case.from_ns, case.to_ns],
            });
        }
    }
    spans
}

fn batches(folder: &Folder) -> impl Iterator<Item = CaseBatch> {
    lines(&folder.file(FILE)).into_iter().flatten().filter_map(|line| serde_json::from_str(&line).ok())
}

/// All tests, the failed ones first. `failed_runs` are those whose failures count.
pub(crate) fn results(folder: &Folder, faults: &[FaultRecord], failed_runs: &[&TestRun]) -> Vec<TestResult> {
    let failed_runs = BTreeSet::from_iter(failed_runs.iter().map(|run| (run.command.as_str(), run.start_ns)));
    let mut tests: BTreeMap<(String, String), TestResult> = BTreeMap::new();
    for batch in batches(folder) {
        let is_counted = failed_runs.contains(&(&batch.command, batch.start_ns));
        for case in &batch.cases {
            let test = tests.entry((batch.command.clone(), case.name.clone())).or_default();
            test.command.clone_from(&batch.command);
            test.name.clone_from(&case.name);
            match case.outcome {
                CaseOutcome::Passed => test.passed += 1,
                CaseOutcome::Failed if is_counted => test.failed += 1,
                CaseOutcome::Failed => test.excused += 1,
                _ => test.skipped += 1,
            }
            let met = faults.iter().filter(|it| it.start_ns <= case.to_ns && case.from_ns <= it.end_ns).map(|it| it.id);
            if case.outcome != CaseOutcome::Skipped {
                test.faults.extend(met.clone());
            }
            if case.outcome == CaseOutcome::Failed {
                test.failed_during.extend(met);
            }
        }
    }
    let mut tests = Vec::from_iter(tests.into_values());
    tests.sort_by_key(|test| (test.failed == 0, test.excused == 0));
    tests
}
