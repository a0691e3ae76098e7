//! Decides from the recorded runs of the test commands whether they have passed.
//!
//! A failure counts unless the plan allows it during a fault. A command that was to run and never
//! passed leaves the verdict `unknown`. If its runner ran no test, it is listed as not tested.

use std::collections::BTreeSet;
use std::time::Duration;

use base::Time;
use report::signature::without_numbers;
use report::{
    BlamedRequest, Check, EvidenceLine, Finding, FindingKind, MetricTable, Review, Untested, UntestedKind, Verdict,
};

use super::AssertionRecord;
use crate::plan::RunPlan;
use crate::run_folder::event::Event;
use crate::run_folder::folder::Folder;
use crate::run_folder::record::{FaultRecord, OPTIONAL_FAULTS_FILE};
use crate::run_folder::test_cases::{self, FailureSpan};
use crate::run_folder::test_runs::{Refusals, TestOutcome, TestRecord, TestRun};

/// The runs that are quoted for the first failed test of a command.
const MAX_QUOTED: usize = 2;
/// The failed tests of a command that get a finding each. One outage can fail hundreds.
const MAX_FAILED_TESTS: usize = 10;

pub(super) struct TestResults {
    /// Each command with its runs, in the order of their ends.
    commands: Vec<(TestRecord, Vec<TestRun>)>,
    faults: Vec<FaultRecord>,
    optional_faults: Vec<u32>,
    failure_spans: Vec<FailureSpan>,
    settle: Duration,
    has_load: bool,
    requires_recovery: bool,
    shows_logs: bool,
}

impl TestResults {
    pub fn read(plan: &RunPlan, folder: &Folder) -> TestResults {
        let records: Vec<TestRecord> = folder.read_json(TestRecord::FILE).unwrap_or_default();
        let runs: Vec<TestRun> = folder.read_lines(TestRun::FILE);
        let runs_of = |name: &str| runs.iter().filter(|run| run.command == name).cloned().collect();
        TestResults {
            commands: records.into_iter().map(|record| (record.clone(), runs_of(&record.name))).collect(),
            faults: read_faults(folder),
            optional_faults: folder.read_lines(OPTIONAL_FAULTS_FILE),
            failure_spans: test_cases::failure_spans(folder),
            settle: plan.phases.settle,
            has_load: plan.load.is_sent,
            requires_recovery: plan.checks.recovery.required,
            shows_logs: plan.checks.shows_logs,
        }
    }

    /// The failures, or else the reasons why the commands prove too little.
    pub fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.chosen().flat_map(|(record, runs)| self.failures(record, runs)));
        if findings.is_empty() {
            findings.extend(self.chosen().filter_map(|(record, runs)| missing_pass(record, runs)));
            findings.extend(self.missing_overlap());
        }
        if findings.is_empty() {
            findings.extend(self.missing_recovery());
        }
        findings.extend(self.chosen().filter_map(|(record, runs)| self.failed_checks(record, runs)));
        findings
    }

    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        let mut add = |title: &str, list: Vec<String>| {
            notes.extend((!list.is_empty()).then(|| format!("{title}: {}", list.join(", "))));
        };
        let names = |is_listed: fn(&TestRecord) -> bool| {
            self.commands.iter().filter(|(it, _)| is_listed(it)).map(|(it, _)| format!("`{}`", it.name)).collect()
        };
        add("tests that are left to other seeds", names(|it| !it.is_chosen));
        if self.commands.iter().any(|(record, _)| record.meets_faults) {
            add(
                "faults during which no test ran",
                self.faults_without_tests().map(|it| format!("#{}", it.id)).collect(),
            );
        }
        if self.requires_recovery && self.faults.iter().any(|fault| !self.was_requested(fault)) {
            add(
                "tests that run once, and were not tried again after the faults",
                names(|it| it.meets_faults && !it.repeats),
            );
        }
        for (record, runs) in self.chosen().filter(|(_, runs)| has_passed(runs)) {
            if let Some(run) = runs.iter().find(|run| is_undecided(run)) {
                notes.push(format!("not every run of `{}` counts: {}", record.name, run.reason));
            }
        }
        if let Some((command, refusals)) = self.refusals().find(|(_, refusals)| refusals.is_excused) {
            notes.push(format!("`{command}` has skipped a test, and a fault was refused: {}", refusals.first_reason));
        }
        notes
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

    pub fn review(&self, folder: &Folder) -> Review {
        let columns = ["runs", "passed", "failed", "allowed to fail", "interrupted", "longest (s)"];
        let mut table = MetricTable::new("tests", &columns);
        let mut failed_runs = Vec::new();
        for (record, runs) in self.chosen() {
            let count = |outcome| runs.iter().filter(|run| run.outcome == outcome).count();
            let failed = self.counted_failures(record, runs);
            let allowed = (count(TestOutcome::Failed) + count(TestOutcome::NotRun)).saturating_sub(failed.len());
            let counts =
                [runs.len(), count(TestOutcome::Passed), failed.len(), allowed, count(TestOutcome::Interrupted)];
            let longest =
                runs.iter().map(|run| Time(run.end_ns.saturating_sub(run.start_ns)).seconds()).reduce(f64::max);
            let cells = counts.map(|it| Some(it as f64)).into_iter().chain([longest]);
            table.rows.push((record.name.clone(), cells.collect()));
            failed_runs.extend(failed);
        }
        let mut review = Review::default();
        review.tables.extend((!table.rows.is_empty()).then_some(table));
        review.tests = test_cases::results(folder, &self.faults, &failed_runs);
        review.checks.extend(self.refused_fault());
        review.untested.extend(self.untested());
        review
    }

    fn untested(&self) -> impl Iterator<Item = Untested> {
        self.chosen().filter_map(|(record, runs)| {
            Some(Untested::new(UntestedKind::NoTests, &record.name, &run_without_tests(runs)?.reason))
        })
    }

    /// Many HTTP clients raise no error for a status, so their test goes on without its fault.
    fn refused_fault(&self) -> Option<Check> {
        let (command, refusals) = self.refusals().find(|(_, refusals)| !refusals.is_excused)?;
        let hint = "a test that skips instead reports that with `DELETE /refusals/ID`";
        let reason =
            format!("`{command}` has run without a fault that it requested: {} ({hint})", refusals.first_reason);
        Some(Check { model: "requested faults".into(), verdict: Verdict::Unknown, reason, ..Check::default() })
    }

    /// Each with the name of its command.
    fn refusals(&self) -> impl Iterator<Item = (&str, &Refusals)> {
        let runs = self.commands.iter().flat_map(|(_, runs)| runs);
        runs.filter_map(|run| Some((run.command.as_str(), run.refusals.as_ref()?)))
    }

    fn was_requested(&self, fault: &FaultRecord) -> bool {
        self.commands.iter().flat_map(|(_, runs)| runs).any(|run| run.faults.contains(&fault.id))
    }

    fn chosen(&self) -> impl Iterator<Item = &(TestRecord, Vec<TestRun>)> {
        self.commands.iter().filter(|(record, _)| record.is_chosen)
    }

    /// A finding for each test of a command that has failed, or one for the whole command.
    fn failures(&self, record: &TestRecord, runs: &[TestRun]) -> Vec<Finding> {
        let failed = self.counted_failures(record, runs);
        let (Some(first), Some(last)) = (failed.first(), failed.last()) else { return Vec::new() };
        let start = Time(first.start_ns).seconds();
        if first.is_retry && last.has_given_up {
            let finding = Finding::new(FindingKind::NoRecovery).with("test", &record.name).with_time(start);
            let finding = finding.with_requests([self.requests_of(last, None)]);
            let hint = "If the system needs longer, raise `recovery.timeout`.";
            return vec![finding.with_evidence(self.quote(last)).with_evidence([hint])];
        }
        let of_command = Finding::new(FindingKind::FailedTest).with("command", &record.name);
        let mut findings = Vec::new();
        let mut names = BTreeSet::new();
        if first.failures.is_empty() || first.crash.as_ref().is_some_and(|crash| crash.test.is_none()) {
            let message = if self.shows_logs { first.message.as_str() } else { "" };
            let finding = of_command.clone().with("message", message).with_time(start);
            let finding = self.with_crash(finding, first, None);
            findings.push(finding.with_requests([self.requests_of(first, None)]));
        }
        for (run, case) in failed.iter().flat_map(|run| run.failures.iter().map(move |case| (run, case))) {
            let name = without_numeric_parameters(&case.name);
            if names.insert(name.clone()) && findings.len() < MAX_FAILED_TESTS {
                let finding = of_command.clone().with("test", name).with_time(Time(run.start_ns).seconds());
                let finding = finding.with("message", if self.shows_logs { case.message.as_str() } else { "" });
                let mut finding = self.with_crash(finding, run, Some(&case.name));
                finding.evidence.extend((!case.message.is_empty()).then(|| EvidenceLine::output(&case.message)));
                finding.evidence.extend((!findings.is_empty()).then(|| self.heading(run).into()));
                findings.push(finding.with_requests([self.requests_of(run, Some(&case.name))]));
            }
        }
        let evidence = &mut findings[0].evidence;
        evidence.extend(failed.iter().take(MAX_QUOTED).flat_map(|run| self.quote(run)));
        let tests = if names.len() > 1 { format!(", in {} tests", names.len()) } else { String::new() };
        evidence
            .push(format!("{} of {} runs failed{tests}; their output is in `tests/`", failed.len(), runs.len()).into());
        findings
    }

    /// Adds why Go has ended this test, or the command outside any test.
    fn with_crash(&self, finding: Finding, run: &TestRun, test: Option<&str>) -> Finding {
        match &run.crash {
            Some(crash) if self.shows_logs && crash.test.as_deref() == test => {
                finding.with("reason", &crash.reason).with("detector", if crash.is_race { "race" } else { "" })
            }
            _ => finding,
        }
    }

    /// What a single test has sent, or the whole run if the test's time is not known.
    fn requests_of(&self, run: &TestRun, test: Option<&str>) -> BlamedRequest {
        let case = self.failure_spans.iter().find(|it| it.run_start_ns == run.start_ns && Some(&*it.name) == test);
        let [from, to] = case.map_or([run.start_ns, run.end_ns], |case| case.span_ns);
        BlamedRequest::Test(Time(from).seconds(), Time(to).seconds())
    }

    fn missing_overlap(&self) -> Option<Finding> {
        if self.chosen().next().is_none() {
            return Some(Finding::new(FindingKind::TestNotRun));
        }
        let should_meet_faults = self.chosen().any(|(record, _)| record.meets_faults) && !self.has_load;
        let has_met_none = !self.faults.is_empty() && self.faults_without_tests().count() == self.faults.len();
        let reads_back = self.chosen().any(|(record, runs)| {
            let is_last = |run: &TestRun| self.faults.iter().all(|fault| fault.end_ns <= run.start_ns);
            !record.meets_faults && runs.iter().any(is_last)
        });
        let hint = "let the faults begin earlier, or the tests repeat";
        (should_meet_faults && has_met_none && !reads_back)
            .then(|| Finding::new(FindingKind::TestsMetNoFault).with_detail(hint))
    }

    /// Commands that run once are not retried. If there are no others, one must outlast the faults.
    fn missing_recovery(&self) -> Option<Finding> {
        // A suite for Toxiproxy ends by deleting its proxies, which cuts their links.
        let is_exempt = |fault: &FaultRecord| self.optional_faults.contains(&fault.id) && self.was_requested(fault);
        let healed = self.faults.iter().filter(|fault| !is_exempt(fault)).map(|fault| fault.end_ns).max()?;
        let shows_recovery = |run: &TestRun| run.outcome == TestOutcome::Passed && run.end_ns >= healed;
        let is_shown = self.has_load || self.chosen().flat_map(|(_, runs)| runs).any(shows_recovery);
        let hint = "add one that repeats or has `when = \"after\"`, or set `recovery.required = false`";
        (self.requires_recovery && !is_shown).then(|| Finding::new(FindingKind::TestsShowNoRecovery).with_detail(hint))
    }

    fn failed_checks(&self, record: &TestRecord, runs: &[TestRun]) -> Option<Finding> {
        let run = *self.unexcused(record, runs, |run| run.failed_checks.is_some()).first()?;
        let line = run.failed_checks.as_ref()?;
        let hint = "Only thresholds change the exit code of k6. Say how many checks must pass, as with \
                    `thresholds: { checks: ['rate==1'] }`.";
        let finding = Finding::new(FindingKind::FailedChecks).with("command", &record.name);
        let evidence = [self.heading(run).into(), EvidenceLine::output(line), hint.into()];
        Some(finding.with_time(Time(run.start_ns).seconds()).with_evidence(evidence))
    }

    fn counted_failures<'r>(&self, record: &TestRecord, runs: &'r [TestRun]) -> Vec<&'r TestRun> {
        // Once a command has passed, the exit code of a missing program comes from inside it.
        let was_found = has_passed(runs);
        let has_failed =
            |run: &TestRun| run.outcome == TestOutcome::Failed || (run.outcome == TestOutcome::NotRun && was_found);
        self.unexcused(record, runs, has_failed)
    }

    /// A command that may fail is excused from the start of a fault until the system has settled,
    /// and a run that began after the fault has passed. Its own faults excuse nothing.
    fn unexcused<'r>(
        &self,
        record: &TestRecord,
        runs: &'r [TestRun],
        has_failed: impl Fn(&TestRun) -> bool,
    ) -> Vec<&'r TestRun> {
        let passed = || runs.iter().filter(|run| run.outcome == TestOutcome::Passed);
        let excused_span = |fault: &FaultRecord| {
            let recovered = passed().find(|run| run.start_ns >= fault.end_ns).map_or(u64::MAX, |run| run.end_ns);
            (fault.start_ns, recovered.max((Time(fault.end_ns) + self.settle).nanos()))
        };
        let own_faults = BTreeSet::from_iter(runs.iter().flat_map(|run| run.faults.iter().copied()));
        let mut spans: Vec<(u64, u64)> = Vec::new();
        if record.may_fail && record.meets_faults {
            spans.extend(self.faults.iter().filter(|fault| !own_faults.contains(&fault.id)).map(excused_span));
        }
        // The run itself may have left the system broken, and its verdict is `unknown` anyway.
        let cut_off = self.faults.iter().filter(|fault| fault.is_cut_off).map(|fault| fault.end_ns).min();
        let is_excused = |run: &TestRun| match run.is_retry {
            _ if cut_off.is_some_and(|at| at <= run.end_ns) => true,
            true if run.has_given_up && has_passed(runs) => false,
            true => !spans.is_empty(),
            false => spans.iter().any(|(from, to)| *from <= run.end_ns && run.start_ns <= *to),
        };
        runs.iter().filter(|run| has_failed(run) && !is_excused(run)).collect()
    }

    fn quote(&self, run: &TestRun) -> impl Iterator<Item = EvidenceLine> {
        std::iter::once(self.heading(run).into()).chain(run.output.iter().map(EvidenceLine::output))
    }

    fn heading(&self, run: &TestRun) -> String {
        let faults =
            self.faults.iter().filter(|fault| overlaps(fault, run)).map(|it| format!("#{} {}", it.id, it.text));
        let faults = Some(Vec::from_iter(faults).join(", ")).filter(|it| !it.is_empty());
        let during = faults.map_or("while no fault was in force".into(), |faults| format!("during {faults}"));
        let start = Time(run.start_ns).seconds();
        let end = Time(run.end_ns).seconds();
        let how = if run.reason.is_empty() { "exit code 0" } else { &run.reason };
        format!("From {start:.2} s to {end:.2} s, {during}: {how}")
    }

    fn faults_without_tests(&self) -> impl Iterator<Item = &FaultRecord> {
        let runs = || self.commands.iter().flat_map(|(_, runs)| runs).filter(|run| run.outcome.has_tested());
        self.faults.iter().filter(move |fault| !runs().any(|run| overlaps(fault, run)))
    }
}

/// The faults that have happened. One that was never healed has no record, and lasts to the end.
pub(super) fn read_faults(folder: &Folder) -> Vec<FaultRecord> {
    let mut faults: Vec<FaultRecord> = folder.read_lines("faults.jsonl");
    for event in folder.read_lines("events.jsonl") {
        if let Event::FaultBegan { at, id, fault } = event
            && faults.iter().all(|healed| healed.id != id)
        {
            let start_ns = (at * 1e9) as u64;
            faults.push(FaultRecord { id, text: fault, start_ns, end_ns: u64::MAX, ..FaultRecord::default() });
        }
    }
    faults.retain(FaultRecord::has_begun);
    faults.sort_by_key(|fault| fault.start_ns);
    faults
}

/// Whether a command has failed that no fault excuses.
pub(super) fn has_certain_failure(folder: &Folder) -> bool {
    let records: Vec<TestRecord> = folder.read_json(TestRecord::FILE).unwrap_or_default();
    let must_pass = |run: &TestRun| records.iter().any(|record| record.name == run.command && !record.may_fail);
    folder.read_lines(TestRun::FILE).iter().any(|run: &TestRun| run.outcome == TestOutcome::Failed && must_pass(run))
}

/// Why a command that has not failed proves too little, if it does.
fn missing_pass(record: &TestRecord, runs: &[TestRun]) -> Option<Finding> {
    let finding = |kind| Finding::new(kind).with("command", &record.name);
    let Some(last) = runs.last() else { return Some(finding(FindingKind::TestNotRun)) };
    let detail = match last.output.last() {
        Some(line) if !is_undecided(last) => format!("{}: {line}", last.reason),
        _ => last.reason.clone(),
    };
    if run_without_tests(runs).is_some() {
        return None;
    }
    if !has_passed(runs) {
        return Some(finding(FindingKind::TestNotPassed).with_detail(detail));
    }
    last.has_given_up.then(|| finding(FindingKind::TestsShowNoRecovery).with_detail(detail))
}

/// The last run of a command that has never run a test, although it could.
fn run_without_tests(runs: &[TestRun]) -> Option<&TestRun> {
    let mut ended = runs.iter().filter(|run| run.outcome != TestOutcome::Interrupted);
    let last = ended.clone().next_back()?;
    ended.all(|run| run.outcome == TestOutcome::NoTests).then_some(last)
}

/// `test_pay[17]` and `test_pay[18]` are one test, but `test_1` and `test_2` are two.
fn without_numeric_parameters(name: &str) -> String {
    let (function, parameters) = name.split_at(name.find('[').unwrap_or(name.len()));
    format!("{function}{}", without_numbers(parameters))
}

fn is_undecided(run: &TestRun) -> bool {
    matches!(run.outcome, TestOutcome::NoTests | TestOutcome::Inconclusive)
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
    /// one second to settle. `+` passes, `-` fails, `r` is a retry that fails, `i` is interrupted, and
    /// `s` skips all its tests. A capital is the last retry.
    fn verdict(picture: &str, may_fail: bool) -> String {
        const SECOND: u64 = 1_000_000_000;
        let run = |(second, letter): (u64, char)| TestRun {
            command: "t".into(),
            start_ns: second * SECOND + 1,
            end_ns: (second + 1) * SECOND - 1,
            outcome: match letter {
                '+' => TestOutcome::Passed,
                'i' => TestOutcome::Interrupted,
                's' | 'S' => TestOutcome::NoTests,
                _ => TestOutcome::Failed,
            },
            reason: "why".into(),
            is_retry: "rRS".contains(letter),
            has_given_up: letter.is_uppercase(),
            ..TestRun::default()
        };
        let runs = (0..).zip(picture.chars()).filter(|(_, letter)| *letter != ' ').map(run).collect();
        let record = TestRecord { name: "t".into(), is_chosen: true, may_fail, meets_faults: true, repeats: true };
        let faults = vec![FaultRecord { start_ns: 2 * SECOND, end_ns: 4 * SECOND, ..FaultRecord::default() }];
        let results = TestResults {
            commands: vec![(record, runs)],
            faults,
            optional_faults: Vec::new(),
            failure_spans: Vec::new(),
            settle: Duration::from_secs(1),
            has_load: false,
            requires_recovery: true,
            shows_logs: true,
        };
        let first = results.untested().map(|entry| entry.finding()).chain(results.findings()).next();
        first.map_or("valid".into(), |finding| finding.sentence())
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
            ("++----rR", true, "the test `t` does not pass again after the faults"),
            ("++iirR", false, "the test `t` does not pass again after the faults"),
            ("ssssss", false, "`t` was not tested: why"),
            ("+++ssS", false, "the test `t` has shown nothing since the faults: why"),
            ("  ----rR", true, "the test `t` never passed: why"),
        ] {
            assert_eq!(verdict(picture, may_fail), expected, "{picture}");
        }
        assert!(verdict("", true).starts_with("the test `t` never ran"));
        assert!(verdict("++ss++", true).starts_with("no test ran during a fault"));
        assert!(verdict("+++", true).starts_with("no test has passed since the faults"));
        assert!(verdict("+", true).starts_with("no test ran during a fault"));
    }
}
