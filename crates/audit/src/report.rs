//! [`AuditReport`]: the content of `audit.json`, and the files that are rendered from it.

use std::path::Path;

use report::{Review, RunResults, Verdict};
use runner::record::RunRecord;
use runner::{Folder, RunPlan};
use serde::{Deserialize, Serialize};
use sut::RunError;

use crate::checks::{CHECKS, Stage};
use crate::execute::AuditRequest;
use crate::outcome::{Finding, Outcome, Severity, Status, count};

mod html;
mod junit;
mod sarif;
mod terminal;

/// The run's own verdict, which is listed among the checks.
const WORKLOAD: (&str, &str) = ("workload", "the run itself passes, as under `assize run`");
const FILE: &str = "audit.json";
const FORMAT: u32 = 1;

/// The results of an audit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditReport {
    /// The version of this format.
    pub version: u32,
    /// The plan's name.
    pub name: String,
    /// The plan's file.
    pub plan: String,
    /// The seed.
    pub seed: u64,
    /// Where the nodes ran; empty if nothing was started.
    pub testbed: String,
    /// When the run began, in RFC 3339.
    pub started: String,
    /// The run folder.
    pub folder: String,
    /// 0 without findings, 1 with findings, 2 if a check that the plan asks for has no result.
    pub exit_code: u8,
    /// Every check, also those that did not run.
    pub checks: Vec<Outcome>,
}

impl AuditReport {
    /// Adds the audit to the reports of its run.
    pub(crate) fn of_run(
        request: &AuditRequest<'_>,
        results: RunResults,
        mut checks: Vec<Outcome>,
        has_reply: bool,
    ) -> Result<AuditReport, RunError> {
        let folder = Folder::open(Path::new(&results.info.folder))?;
        if !has_reply && results.load.operations.answered == 0 {
            let runs_before_start =
                |name: &str| CHECKS.iter().any(|it| it.name == name && matches!(it.stage, Stage::BeforeStart(_)));
            for outcome in checks.iter_mut().filter(|it| it.status == Status::Passed && !runs_before_start(&it.check)) {
                *outcome = std::mem::take(outcome).unless_missing(Some("no node has answered anything".into()));
            }
        }
        checks.push(workload_outcome(&results, has_reply));
        let report = AuditReport::new(request, &results, checks);
        // The analysis reads these, so `assize check RUN` does not pass an audit that has failed.
        let mut review = Review::default();
        review.checks.extend(report.as_checks());
        folder.add_review(review)?;
        report.write(&folder, results)?;
        Ok(report)
    }

    /// The reports of an audit that has refused to start anything.
    pub(crate) fn without_run(
        request: &AuditRequest<'_>,
        plan: &RunPlan,
        folder: &Folder,
        checks: Vec<Outcome>,
    ) -> Result<AuditReport, RunError> {
        let mut results = RunResults::new(&plan.name, plan.seed.0);
        (results.info.run, results.info.folder) = (folder.id(), runner::folder::short_path(folder.path()));
        let started_unix = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        results.info.started = jiff::Timestamp::from_second(started_unix as i64).unwrap_or_default().to_string();
        let mut record = RunRecord::default();
        record.format = runner::record::FORMAT;
        record.run = folder.id();
        record.plan = plan.name.clone();
        record.seed = plan.seed.0;
        record.started_unix = started_unix;
        record.complete = true;
        folder.write("plan.toml", plan.effective.as_bytes())?;
        folder.write_json("run.json", &record)?;
        let report = AuditReport::new(request, &results, checks);
        report.write(folder, results)?;
        folder.close();
        Ok(report)
    }

    /// Writes the reports of an audit's run folder again. `None` if it is not that of an audit.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn rewrite(folder: &Folder) -> Result<Option<AuditReport>, RunError> {
        let Some((report, results)) = folder.read_json::<AuditReport>(FILE).zip(folder.read_json("results.json"))
        else {
            return Ok(None);
        };
        report.render(folder, &results)?;
        Ok(Some(report))
    }

    fn new(request: &AuditRequest<'_>, results: &RunResults, mut checks: Vec<Outcome>) -> AuditReport {
        checks.sort_by_key(|outcome| CHECKS.iter().position(|check| check.name == outcome.check).unwrap_or(usize::MAX));
        for Outcome { check, findings, .. } in &mut checks {
            findings
                .iter_mut()
                .for_each(|finding| finding.repeat = repeat_command(request, results.seed, check, finding));
        }
        let exit_code = match checks.iter().any(|outcome| outcome.status == Status::Failed) {
            true => 1,
            false if checks.iter().any(Outcome::is_open) || !checks.iter().any(Outcome::has_passed) => 2,
            false => 0,
        };
        AuditReport {
            version: FORMAT,
            name: results.info.name.clone(),
            plan: request.plan.source.name.into(),
            seed: results.seed,
            testbed: results.info.testbed.clone(),
            started: results.info.started.clone(),
            folder: results.info.folder.clone(),
            exit_code,
            checks,
        }
    }

    /// `results.json` gets the audit's verdict, because suites and the history of runs read that.
    fn write(&self, folder: &Folder, mut results: RunResults) -> Result<(), RunError> {
        if !self.testbed.is_empty() {
            folder.write("run.html", results.to_html().as_bytes())?;
        }
        let open =
            self.checks.iter().filter(|outcome| outcome.is_open()).map(|it| format!("{}: {}", it.check, it.summary));
        results.reasons =
            self.findings().iter().filter(|it| !it.1.accepted).map(|it| it.1.title.clone()).chain(open).collect();
        results.checks.extend(self.as_checks());
        results.verdict = self.verdict();
        results.exit_code = self.exit_code;
        folder.write("results.json", results.to_json().as_bytes())?;
        folder.write_json(FILE, self)?;
        self.render(folder, &results)
    }

    fn render(&self, folder: &Folder, results: &RunResults) -> Result<(), RunError> {
        folder.write("report.html", html::page(self).as_bytes())?;
        folder.write("junit.xml", junit::document(self, results).as_bytes())?;
        Ok(folder.write_json("audit.sarif", &sarif::log(self))?)
    }

    /// The exit code as a run's verdict.
    pub fn verdict(&self) -> Verdict {
        [Verdict::Valid, Verdict::Invalid].get(usize::from(self.exit_code)).copied().unwrap_or(Verdict::Unknown)
    }

    fn as_checks(&self) -> Vec<report::Check> {
        let check = |outcome: &Outcome| {
            let mut check = report::Check::default();
            check.model = format!("audit {}", outcome.check);
            (check.verdict, check.reason) = match outcome.findings.iter().find(|finding| !finding.accepted) {
                Some(finding) => (Verdict::Invalid, finding.title.clone()),
                None if outcome.is_open() => (Verdict::Unknown, outcome.summary.clone()),
                None => (Verdict::Valid, String::new()),
            };
            check
        };
        self.checks
            .iter()
            .filter(|it| it.check != WORKLOAD.0 && (it.required || it.status != Status::NotRun))
            .map(check)
            .collect()
    }

    /// Every finding with its check: the most severe first, and the accepted ones last.
    pub fn findings(&self) -> Vec<(&str, &Finding)> {
        let all = self.checks.iter().flat_map(|outcome| outcome.findings.iter().map(|it| (outcome.check.as_str(), it)));
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|(_, finding)| (finding.accepted, finding.severity));
        all
    }

    /// `3 findings`, `undecided` or `no findings`.
    pub fn headline(&self) -> String {
        match self.exit_code {
            0 => "no findings".into(),
            1 => count(self.findings().iter().filter(|(_, finding)| !finding.accepted).count(), "finding"),
            _ => "undecided".into(),
        }
    }

    /// How many checks have ended in each way: `5 passed, 2 not run`.
    pub fn tally(&self) -> String {
        let tally = |status: Status| {
            let number = self.checks.iter().filter(|outcome| outcome.status == status).count();
            (number > 0).then(|| format!("{number} {}", status.name()))
        };
        let parts: Vec<String> =
            [Status::Failed, Status::Undecided, Status::Passed, Status::NotRun].into_iter().filter_map(tally).collect();
        format!("checks: {}", parts.join(", "))
    }
}

impl Outcome {
    /// Whether the check is undecided, or required but not run. Either prevents a pass.
    pub(crate) fn is_open(&self) -> bool {
        self.status == Status::Undecided || self.required && self.status == Status::NotRun
    }

    fn has_passed(&self) -> bool {
        self.status == Status::Passed && self.check != WORKLOAD.0
    }
}

/// The description of the named check.
fn about(check: &str) -> &'static str {
    CHECKS.iter().find(|it| it.name == check).map_or(WORKLOAD.1, |it| it.about)
}

/// Without a load, only a reply to a check shows that the system is alive.
fn workload_outcome(results: &RunResults, has_reply: bool) -> Outcome {
    let is_idle = results.load.operations.total() == 0 && results.load.rate.asked == 0.0;
    let summary = count(results.load.operations.total() as usize, "operation");
    let outcome = match results.exit_code {
        1 => {
            let finding = Finding::new(
                WORKLOAD.0,
                Severity::Medium,
                "the run itself fails; see run.html",
                results.reasons.clone(),
            );
            Outcome { status: Status::Failed, ..Outcome::new(summary, [finding]) }
        }
        _ if is_idle => Outcome::not_run("no load was sent")
            .unless_missing((!has_reply).then(|| "no check has had a reply, so the system may be dead".into())),
        0 => Outcome::new(summary, []),
        _ => Outcome::new(summary, []).unless_missing(Some(results.reasons.join("; "))),
    };
    Outcome { check: WORKLOAD.0.into(), ..outcome }
}

fn repeat_command(request: &AuditRequest<'_>, seed: u64, check: &str, finding: &Finding) -> String {
    let mut words = [request.command.clone(), vec!["--seed".into(), seed.to_string()]].concat();
    words.extend(["--only".into(), check.into()].into_iter().filter(|_| check != WORKLOAD.0));
    words.extend(finding.settings.iter().flat_map(|setting| ["--set".into(), setting.clone()]));
    plan::secret::redact(&words.iter().map(|word| base::escape::shell_word(word)).collect::<Vec<_>>().join(" "))
}
