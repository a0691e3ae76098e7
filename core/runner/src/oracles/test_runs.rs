//! Decides from the recorded runs of the test commands whether they have passed.
//!
//! A failure counts unless the plan allows it during a fault. A command that was to run and never
//! passed leaves the verdict `unknown`.

use std::time::Duration;

use base::Time;
use report::{EvidenceLine, Finding, FindingKind, MetricTable, Review};
use serde::{Deserialize, Serialize};

use super::AssertionRecord;
use crate::folder::Folder;
use crate::plan::RunPlan;
use crate::record::FaultRecord;

/// The failures that are quoted of each command.
const MAX_QUOTED: usize = 2;

/// A command of the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TestRecord {
    pub name: String,
    /// False for a command of a template that the seed has left out.
    pub is_chosen: bool,
    pub may_fail: bool,
    /// Whether it runs while faults happen.
    pub meets_faults: bool,
}

impl TestRecord {
    pub const FILE: &str = "tests.json";
}

/// One run of a command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TestRun {
    pub command: String,
    pub start_ns: u64,
    pub end_ns: u64,
    pub outcome: TestOutcome,
    /// How it has ended, unless it has passed.
    pub reason: String,
    /// The end of its output, unless it has passed.
    pub output: Vec<String>,
    /// Whether it is a retry at the end, of a command that has not passed since the last fault.
    pub is_retry: bool,
}

impl TestRun {
    pub const FILE: &str = "test-runs.jsonl";
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TestOutcome {
    Passed,
    Failed,
    /// A fault has taken its service down, or an `eventually_` command has ended it.
    Interrupted,
    /// Its program is missing.
    NotRun,
}

pub(super) struct TestResults {
    /// Each command with its runs, in the order of their ends.
    commands: Vec<(TestRecord, Vec<TestRun>)>,
    faults: Vec<FaultRecord>,
    settle: Duration,
    has_load: bool,
}

impl TestResults {
    pub fn read(plan: &RunPlan, folder: &Folder) -> TestResults {
        let (records, runs): (Vec<TestRecord>, Vec<TestRun>) =
            (folder.read_json(TestRecord::FILE).unwrap_or_default(), folder.read_lines(TestRun::FILE));
        let runs_of = |name: &str| runs.iter().filter(|run| run.command == name).cloned().collect();
        let mut faults: Vec<FaultRecord> = folder.read_lines("faults.jsonl");
        faults.retain(|fault| !fault.nodes.is_empty() || fault.start_ns < fault.end_ns);
        let commands = records.into_iter().map(|record| (record.clone(), runs_of(&record.name))).collect();
        TestResults { commands, faults, settle: plan.phases.settle, has_load: plan.has_load }
    }

    /// A finding for each command that has failed.
    pub fn failures(&self) -> Vec<Finding> {
        let describe = |(record, runs): &(TestRecord, Vec<TestRun>)| {
            let (name, failed) = (&record.name, self.counted_failures(record, runs));
            if !failed.is_empty() {
                let count = format!("{} of {} runs failed; their output is in `tests/`", failed.len(), runs.len());
                let quoted = failed.iter().take(MAX_QUOTED).flat_map(|run| self.quote(run));
                let finding = Finding::new(FindingKind::FailedTest).with("command", name);
                let finding = finding.with_time(Time(failed[0].start_ns).seconds());
                return Some(finding.with_evidence(quoted).with_evidence([count]));
            }
            let last =
                runs.last().filter(|run| run.is_retry && run.outcome != TestOutcome::Passed && has_passed(runs))?;
            let hint = "If the system needs longer, raise `recovery.timeout`.".to_string();
            let finding = Finding::new(FindingKind::NoRecovery).with("test", name);
            let finding = finding.with_time(Time(last.start_ns).seconds());
            Some(finding.with_evidence(self.quote(last)).with_evidence([hint]))
        };
        self.commands.iter().filter_map(describe).collect()
    }

    /// Why the commands prove too little, if they do.
    pub fn missing_evidence(&self) -> Option<String> {
        let chosen = || self.commands.iter().filter(|(record, _)| record.is_chosen);
        let describe = |(TestRecord { name, .. }, runs): &(TestRecord, Vec<TestRun>)| match runs.last() {
            _ if has_passed(runs) => None,
            None => Some(format!("the test `{name}` never ran")),
            Some(run) => Some(format!(
                "the test `{name}` never passed: {}",
                [std::slice::from_ref(&run.reason), &run.output[run.output.len().saturating_sub(1)..]]
                    .concat()
                    .join(": ")
            )),
        };
        let mut reasons: Vec<String> = chosen().filter_map(describe).collect();
        let should_meet_faults = chosen().any(|(record, _)| record.meets_faults) && !self.has_load;
        if chosen().next().is_none() {
            reasons.push("no test ran".into());
        } else if should_meet_faults
            && !self.faults.is_empty()
            && self.faults_without_tests().count() == self.faults.len()
        {
            reasons.push("no test ran during a fault; let the faults begin earlier, or the tests repeat".into());
        }
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }

    pub fn notes(&self) -> Vec<String> {
        let left_out =
            self.commands.iter().filter(|(record, _)| !record.is_chosen).map(|(it, _)| format!("`{}`", it.name));
        let has_drivers = self.commands.iter().any(|(record, _)| record.meets_faults);
        let untested = self.faults_without_tests().filter(|_| has_drivers).map(|fault| format!("#{}", fault.id));
        let lists = [
            ("tests that are left to other seeds", Vec::from_iter(left_out)),
            ("faults during which no test ran", untested.collect()),
        ];
        lists
            .into_iter()
            .filter(|(_, list)| !list.is_empty())
            .map(|(title, list)| format!("{title}: {}", list.join(", ")))
            .collect()
    }

    /// That each command passes at least once, so that a search can name those that never did.
    pub fn as_assertions(&self) -> impl Iterator<Item = AssertionRecord> {
        self.commands.iter().map(|(record, runs)| AssertionRecord {
            message: record.name.clone(),
            kind: "Test".into(),
            must_pass: true,
            passed: has_passed(runs),
            failures: Vec::new(),
        })
    }

    pub fn review(&self) -> Review {
        let mut table =
            MetricTable::new("tests", &["runs", "passed", "failed", "allowed to fail", "interrupted", "longest (s)"]);
        for (record, runs) in self.commands.iter().filter(|(record, _)| record.is_chosen) {
            let count = |outcome| runs.iter().filter(|run| run.outcome == outcome).count();
            let failed = self.counted_failures(record, runs).len();
            let allowed = (count(TestOutcome::Failed) + count(TestOutcome::NotRun)).saturating_sub(failed);
            let counts = [runs.len(), count(TestOutcome::Passed), failed, allowed, count(TestOutcome::Interrupted)];
            let longest = runs.iter().map(|run| Time(run.end_ns - run.start_ns).seconds()).reduce(f64::max);
            table
                .rows
                .push((record.name.clone(), counts.map(|it| Some(it as f64)).into_iter().chain([longest]).collect()));
        }
        let mut review = Review::default();
        review.tables.push(table);
        review
    }

    /// A command that may fail is excused from the start of a fault until the system has settled,
    /// and a run that began after the fault has passed.
    fn counted_failures<'r>(&self, record: &TestRecord, runs: &'r [TestRun]) -> Vec<&'r TestRun> {
        let passed = || runs.iter().filter(|run| run.outcome == TestOutcome::Passed);
        let excused_span = |fault: &FaultRecord| {
            let recovered = passed().find(|run| run.start_ns >= fault.end_ns).map_or(u64::MAX, |run| run.end_ns);
            (fault.start_ns, recovered.max((Time(fault.end_ns) + self.settle).nanos()))
        };
        let spans: Vec<(u64, u64)> =
            self.faults.iter().filter(|_| record.may_fail && record.meets_faults).map(excused_span).collect();
        // Once a command has passed, the exit code of a missing program comes from inside it.
        let was_found = has_passed(runs);
        let has_failed =
            |run: &&TestRun| run.outcome == TestOutcome::Failed || (run.outcome == TestOutcome::NotRun && was_found);
        let is_excused = |run: &TestRun| {
            (run.is_retry && record.may_fail)
                || spans.iter().any(|(from, to)| *from <= run.end_ns && run.start_ns <= *to)
        };
        runs.iter().filter(has_failed).filter(|run| !is_excused(run)).collect()
    }

    fn quote(&self, run: &TestRun) -> impl Iterator<Item = EvidenceLine> {
        let faults =
            self.faults.iter().filter(|fault| overlaps(fault, run)).map(|it| format!("#{} {}", it.id, it.text));
        let faults = Some(Vec::from_iter(faults).join(", ")).filter(|it| !it.is_empty());
        let during = faults.map_or("while no fault was in force".into(), |faults| format!("during {faults}"));
        let (start, end) = (Time(run.start_ns).seconds(), Time(run.end_ns).seconds());
        let heading = format!("From {start:.2} s to {end:.2} s, {during}: {}", run.reason);
        std::iter::once(heading.into()).chain(run.output.iter().map(EvidenceLine::output))
    }

    fn faults_without_tests(&self) -> impl Iterator<Item = &FaultRecord> {
        self.faults
            .iter()
            .filter(|fault| !self.commands.iter().flat_map(|(_, runs)| runs).any(|run| overlaps(fault, run)))
    }
}

fn overlaps(fault: &FaultRecord, run: &TestRun) -> bool {
    fault.start_ns <= run.end_ns && run.start_ns <= fault.end_ns
}

fn has_passed(runs: &[TestRun]) -> bool {
    runs.iter().any(|run| run.outcome == TestOutcome::Passed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict on runs of one second each, with a fault from the third to the fifth second and
    /// one second to settle. `+` passes, `-` fails, `r` is a retry that fails, `i` is interrupted.
    fn verdict(picture: &str, may_fail: bool) -> String {
        const SECOND: u64 = 1_000_000_000;
        let run = |(second, letter): (u64, char)| TestRun {
            command: "t".into(),
            start_ns: second * SECOND + 1,
            end_ns: (second + 1) * SECOND - 1,
            outcome: match letter {
                '+' => TestOutcome::Passed,
                'i' => TestOutcome::Interrupted,
                _ => TestOutcome::Failed,
            },
            reason: "why".into(),
            output: Vec::new(),
            is_retry: letter == 'r',
        };
        let runs = (0..).zip(picture.chars()).filter(|(_, letter)| *letter != ' ').map(run).collect();
        let record = TestRecord { name: "t".into(), is_chosen: true, may_fail, meets_faults: true };
        let faults = vec![FaultRecord { start_ns: 2 * SECOND, end_ns: 4 * SECOND, ..FaultRecord::default() }];
        let results =
            TestResults { commands: vec![(record, runs)], faults, settle: Duration::from_secs(1), has_load: false };
        results.failures().pop().map(|finding| finding.title()).or(results.missing_evidence()).unwrap_or("valid".into())
    }

    #[test]
    fn failures_are_excused_only_around_faults() {
        let failed = "the test `t` failed";
        for (picture, may_fail, expected) in [
            ("++++++", false, "valid"),
            ("++ii++", false, "valid"),
            ("++-+++", false, failed),
            ("++-----+", true, "valid"),
            ("+-++++", true, failed),
            ("++--++-+", true, failed),
            ("++----rr+", true, "valid"),
            ("++----rr", true, "the test `t` does not pass again after the faults"),
            ("  ----rr", true, "the test `t` never passed: why"),
        ] {
            assert_eq!(verdict(picture, may_fail), expected, "{picture}");
        }
        assert!(verdict("", true).starts_with("the test `t` never ran"));
        assert!(verdict("+", true).starts_with("no test ran during a fault"));
    }
}
