//! Compares the way in which a job has ended with what its case expects, and makes the case's record.

use std::path::Path;

use report::{RunResults, Verdict};
use serde_json::Value;

use crate::suite::case::Target;
use crate::suite::expectation::has_violation;
use crate::suite::job::Job;
use crate::suite::record::{CaseRecord, CaseStatus};
use crate::suite::render::show_seconds;

/// The exit code of a case whose process was killed externally or exited unexpectedly.
const UNAVAILABLE: u8 = 69;

/// What a job has left behind.
pub(super) struct JobEnding<'j> {
    pub job: &'j Job,
    /// Its exit code; `None` after a signal.
    pub code: Option<u8>,
    pub has_timed_out: bool,
    /// Those of its run or its search; no object if it has written none.
    pub results: Value,
    /// What to say if it has no results.
    pub error: String,
    /// All of its standard error, which explains an exit code for which the results have no reason.
    pub notes: String,
}

/// What a case adds to the suite.
struct CaseOutcome {
    exit_code: u8,
    /// What has gone wrong, in the same words for each run that fails in this way.
    cause: String,
    /// What is particular to this run.
    detail: String,
}

impl CaseOutcome {
    fn new(exit_code: u8, cause: String) -> CaseOutcome {
        CaseOutcome { exit_code, cause, detail: String::new() }
    }

    fn message(&self) -> String {
        if self.detail.is_empty() { self.cause.clone() } else { format!("{}: {}", self.cause, self.detail) }
    }
}

impl JobEnding<'_> {
    /// Whether the run has proved a violation that the case does not expect.
    pub fn is_violation(&self) -> bool {
        let may_be_violation = self.verdict() == Verdict::Invalid || self.job.expected() == Verdict::Valid;
        may_be_violation && has_violation(&self.results) && !self.is_expected_violation()
    }

    /// `run` is the name of the folder that the job has announced.
    pub fn record(&self, run: Option<String>) -> CaseRecord {
        let job = self.job;
        let mut record = CaseRecord { run: self.run_name(run), ..CaseRecord::pending(job) };
        if job.settings.is_seed_search() {
            record.search_seconds = self.results["seconds"].as_f64();
        }
        // A stopped seed search reports `valid` for the seeds that it has tried.
        let is_complete = self.code.is_some_and(|code| code <= 2) && !self.has_timed_out;
        let verdict = if is_complete { self.verdict() } else { self.verdict().max(Verdict::Unknown) };
        record.verdict = self.results.is_object().then_some(verdict);
        self.add_outcome(&mut record);
        if job.expected() == Verdict::Valid && self.verdict() == Verdict::Invalid && !self.has_timed_out {
            record.violation = self.reason().lines().next().map(String::from);
        }
        if record.status.is_bad() && (self.has_timed_out || self.code == Some(0)) {
            record.repeat_through_suite(job);
        }
        if record.status == CaseStatus::Failed && !self.has_timed_out && self.results["checks"].is_array() {
            self.add_signatures(&mut record);
        }
        record
    }

    fn run_name(&self, announced: Option<String>) -> Option<String> {
        if matches!(self.job.target, Target::Explore(_)) {
            let name = Path::new(self.results["folder"].as_str()?).file_name()?;
            return Some(format!("explore/{}", name.display()));
        }
        if self.job.settings.is_seed_search() && !self.results.is_object() {
            return None;
        }
        announced
    }

    fn add_outcome(&self, record: &mut CaseRecord) {
        let mut outcome = self.outcome();
        if outcome.exit_code != 0 && outcome.cause.is_empty() {
            outcome.cause.clone_from(&self.notes);
        }
        record.exit_code = outcome.exit_code;
        record.message = outcome.message();
        record.status = match outcome.exit_code {
            0 => CaseStatus::Passed,
            1 => CaseStatus::Failed,
            _ => CaseStatus::Error,
        };
        record.cause = (record.status == CaseStatus::Failed).then_some(outcome.cause);
    }

    fn outcome(&self) -> CaseOutcome {
        if self.has_timed_out {
            let cause = format!("timed out after {}", show_seconds(self.job.timeout().as_secs_f64()));
            return match self.verdict() {
                Verdict::Invalid => {
                    CaseOutcome { exit_code: 1, cause: cause + ", and is invalid", detail: self.reason() }
                }
                _ => CaseOutcome::new(1, cause),
            };
        }
        match self.code {
            _ if self.is_violation() => self.compare_with_expectation(1),
            Some(code @ 0..=2) if self.results.is_object() => self.compare_with_expectation(code),
            Some(code @ 64..=70) => CaseOutcome::new(code, self.error.clone()),
            _ => CaseOutcome::new(UNAVAILABLE, self.error.clone()),
        }
    }

    fn compare_with_expectation(&self, code: u8) -> CaseOutcome {
        let expected = self.job.expected();
        let exit_code = match (expected, self.verdict()) {
            // The history is valid, but an objective is missed or undecided.
            (Verdict::Valid, Verdict::Valid) if code != 0 => return CaseOutcome::new(code, self.reason()),
            (Verdict::Invalid, Verdict::Invalid) if !self.is_expected_violation() => 1,
            (expected, verdict) if expected == verdict => return self.check_conditions(),
            (_, Verdict::Unknown) if code != 1 || expected == Verdict::Invalid => 2,
            _ => 1,
        };
        let names = self.job.settings.expect.as_ref().map(|expect| expect.names().join("` or `")).unwrap_or_default();
        let expected = if names.is_empty() { expected.name().into() } else { format!("invalid with `{names}`") };
        let cause = format!("expected {expected}, but it is {}", self.verdict().name());
        CaseOutcome { exit_code, cause, detail: self.reason() }
    }

    /// Checks the case's `require`.
    fn check_conditions(&self) -> CaseOutcome {
        let conditions = self.job.settings.require.iter();
        match conditions.map(|condition| condition.check(&self.results)).collect::<Result<Vec<_>, _>>() {
            Ok(measured) => {
                let parts = [self.reason()].into_iter().chain(measured).filter(|part| !part.is_empty());
                CaseOutcome::new(0, Vec::from_iter(parts).join("; "))
            }
            Err(missed) => CaseOutcome::new(1, missed),
        }
    }

    fn add_signatures(&self, record: &mut CaseRecord) {
        let Ok(run) = serde_json::from_value::<RunResults>(self.results.clone()) else { return };
        let findings = run.all_findings();
        for signature in run.signatures() {
            record.examples.push(signature.example(&findings));
            record.signatures.push(signature.text);
            record.kinds.push(signature.kind);
        }
        if !record.signatures.is_empty() {
            record.system_fingerprint = self.job.system_fingerprint();
        }
    }

    fn verdict(&self) -> Verdict {
        serde_json::from_value(self.results["verdict"].clone()).unwrap_or(Verdict::Unknown)
    }

    /// The headline of a run or a seed search; empty if nothing went wrong.
    fn reason(&self) -> String {
        let found = self.results["found"]["by"].as_str().zip(self.results["found"]["sentence"].as_str());
        let reason = found.map(|(by, sentence)| format!("{by}: {sentence}"));
        reason.or_else(|| self.results["reasons"][0].as_str().map(String::from)).unwrap_or_default()
    }

    fn is_expected_violation(&self) -> bool {
        let expect = self.job.settings.expect.as_ref().filter(|expect| expect.verdict == Verdict::Invalid);
        expect.is_some_and(|expect| expect.anomalies.is_empty() || expect.is_shown_in(&self.results))
    }
}
