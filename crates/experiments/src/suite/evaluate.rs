//! Mutation testing of a suite: runs its cases on unchanged code, then against each planted bug or
//! patch. Only a case that always passed on unchanged code can catch anything.

use std::path::{Path, PathBuf};

use plan::FromValue;
use report::Verdict;

use crate::suite::error::SuiteError;
use crate::suite::file::Suite;
use crate::suite::job::Job;
use crate::suite::pool::{Batch, Pool, Progress, Supervisor};
use crate::suite::record::{self, CaseRecord, CaseStatus};
use crate::suite::selection::Selection;

mod checkout;
mod results;

use checkout::Checkout;
pub use results::{BaselineCase, Evaluation, Mutant, MutantStatus};

/// The subfolder for an evaluation's runs. They fail on purpose, so they are stored apart from
/// ordinary runs.
pub(crate) const RUNS: &str = "runs";

/// How to evaluate a suite.
#[derive(Debug)]
pub struct Evaluator<'a> {
    /// How often each case runs on unchanged code.
    pub rounds: u32,
    /// Whether the other cases are skipped once a mutant is caught.
    pub first_only: bool,
    pool: &'a Pool,
    selection: &'a Selection,
    folder: PathBuf,
}

type OnProgress<'r> = &'r mut dyn FnMut(Progress<'_>);

impl<'a> Evaluator<'a> {
    /// Creates the folder of an evaluation, in `runs/evaluations`.
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn new(suite: &Suite, selection: &'a Selection, pool: &'a Pool, runs: &Path) -> Result<Self, SuiteError> {
        let evaluations = runner::folder::create_runs_subfolder(runs, "evaluations")?;
        let folder = record::create_folder(&evaluations, &suite.name)?.canonicalize()?;
        record::point_latest(&folder)?;
        Ok(Evaluator { rounds: 3, first_only: false, pool, selection, folder })
    }

    /// Where its report and its runs are.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Evaluates the suite against the planted bugs in `names` (all if empty) of the reference
    /// protocols under test.
    ///
    /// # Errors
    /// If no case tests such a protocol, or a bug is unknown.
    pub fn planted_bugs(
        &self,
        suite: &Suite,
        names: &[String],
        report: OnProgress<'_>,
    ) -> Result<Evaluation, SuiteError> {
        let mut jobs = self.jobs(suite)?;
        let is_tested = |name: &str| jobs.iter().any(|job| job.system == name && job.expected() == Verdict::Valid);
        let protocols = reference_system::built_in::PROTOCOLS.iter().filter(|protocol| is_tested(protocol.name));
        let mut bugs: Vec<_> = protocols.flat_map(|it| it.bugs.iter().map(|bug| (it.name, bug))).collect();
        if let Some(unknown) = names.iter().find(|name| !bugs.iter().any(|(_, bug)| bug.name == *name)) {
            let text = format!("no system of these cases has the planted bug `{unknown}`; see `assize list systems`");
            return Err(SuiteError::Usage(text));
        }
        bugs.retain(|(_, bug)| names.is_empty() || names.iter().any(|name| name == bug.name));
        if bugs.is_empty() {
            let text = "only reference protocols have planted bugs; for your own system, give `--patch` and `--build`";
            return Err(SuiteError::Usage(text.into()));
        }
        jobs.retain(|job| job.expected() == Verdict::Valid && bugs.iter().any(|(protocol, _)| job.system == *protocol));
        let mut evaluation = self.baseline(suite, &mut jobs, report)?;
        evaluation.mutants =
            bugs.iter().map(|(it, bug)| Mutant::new(format!("{it}/{}", bug.name), bug.about)).collect();
        let mut trials = Vec::new();
        for job in &jobs {
            for (index, (_, bug)) in bugs.iter().enumerate().filter(|(_, (protocol, _))| job.system == *protocol) {
                let mut planted = variant(job, bug.name);
                planted.settings.set.push(("system.bug".into(), bug.name.to_string().literal()));
                trials.push((index, job, planted));
            }
        }
        report(Progress::Note(&format!("planted bugs: {}", bugs.len())));
        self.try_mutants(&mut evaluation, trials, report)?;
        Ok(evaluation)
    }

    /// Copies the project to a temporary folder, then builds and tests the unchanged code and each
    /// patch there. The process's working directory is that copy until this returns.
    ///
    /// # Errors
    /// If a patch does not apply, or the unchanged code does not build.
    pub fn patches(
        &self,
        suite: &Suite,
        patches: &[PathBuf],
        build: Option<&str>,
        report: OnProgress<'_>,
    ) -> Result<Evaluation, SuiteError> {
        let patches = checkout::list_patches(patches)?;
        let checkout = Checkout::create(&self.folder)?;
        patches.iter().try_for_each(|patch| checkout.apply(patch, &["--check"]))?;
        let suite_file = checkout.enter(&suite.file)?;
        let build = |name: &str, report: OnProgress<'_>| {
            let Some(command) = build else { return Ok(None) };
            let log = self.folder.join(format!("build-{name}.log"));
            checkout.build(command, &log, &self.pool.stop, report)
        };
        if let Some(failure) = build("unchanged", report)? {
            return Err(SuiteError::Unavailable(format!("the unchanged code does not build: {failure}")));
        }
        let mut jobs = self.jobs(&Suite::read(&suite_file)?)?;
        jobs.iter().try_for_each(|job| checkout.check_isolated(job))?;
        let mut evaluation = self.baseline(suite, &mut jobs, report)?;
        for (index, patch) in patches.iter().enumerate() {
            let name = patch.file_stem().unwrap_or_default().to_string_lossy();
            report(Progress::Note(&format!("patch {} of {}: {name}", index + 1, patches.len())));
            checkout.apply(patch, &[])?;
            let mut mutant = Mutant::new(name.to_string(), "");
            mutant.build_error = build(&format!("{}-{name}", index + 1), report)?;
            let trials = jobs.iter().filter(|_| mutant.build_error.is_none());
            let trials = trials.map(|job| (index, job, variant(job, &name))).collect();
            evaluation.mutants.push(mutant);
            self.try_mutants(&mut evaluation, trials, report)?;
            checkout.apply(patch, &["--reverse"])?;
        }
        Ok(evaluation)
    }

    /// The selected jobs with retries disabled, because retries would hide flaky cases.
    fn jobs(&self, suite: &Suite) -> Result<Vec<Job>, SuiteError> {
        Selection { retries: Some(0), ..self.selection.clone() }.jobs(suite)
    }

    /// Runs the jobs on unchanged code, and retains those that always pass.
    fn baseline(&self, suite: &Suite, jobs: &mut Vec<Job>, report: OnProgress<'_>) -> Result<Evaluation, SuiteError> {
        let rounds = self.rounds.max(1) as usize;
        report(Progress::Note(&format!("runs of each case on unchanged code: {rounds}")));
        let repeated: Vec<Job> = jobs.iter().flat_map(|job| vec![job.clone(); rounds]).collect();
        let (records, result) = self.run(&repeated, &[], report);
        result?;
        let cases: Vec<BaselineCase> = records.chunks(rounds).map(BaselineCase::new).collect();
        jobs.retain(|job| cases.iter().any(|case| case.id == job.id && case.is_stable()));
        let evaluation = Evaluation::new(&suite.name, cases, self.first_only);
        evaluation.save(&self.folder)?;
        Ok(evaluation)
    }

    /// Runs trials, each `(mutant index, original job, mutated job)`.
    fn try_mutants(
        &self,
        evaluation: &mut Evaluation,
        trials: Vec<(usize, &Job, Job)>,
        report: OnProgress<'_>,
    ) -> Result<(), SuiteError> {
        let mutants: Vec<usize> = trials.iter().map(|(mutant, ..)| *mutant).filter(|_| self.first_only).collect();
        let jobs: Vec<Job> = trials.iter().map(|(.., job)| job.clone()).collect();
        let (records, result) = self.run(&jobs, &mutants, report);
        for ((mutant, original, _), record) in trials.into_iter().zip(records).filter(|(_, it)| it.status.has_result())
        {
            evaluation.mutants[mutant].trials.push(CaseRecord { id: original.id.clone(), ..record });
        }
        // What was measured before an interrupt is kept.
        result.and(evaluation.save(&self.folder))
    }

    fn run(
        &self,
        jobs: &[Job],
        mutants: &[usize],
        report: OnProgress<'_>,
    ) -> (Vec<CaseRecord>, Result<(), SuiteError>) {
        let mut records: Vec<CaseRecord> = jobs.iter().map(CaseRecord::pending).collect();
        let batch = Batch { jobs, records: &mut records, runs: &self.folder.join(RUNS), scratch: &self.folder };
        let result = self.pool.run(batch, &mut UntilCaught(mutants), report);
        (records, result)
    }
}

/// The job under a name that includes the mutant.
fn variant(job: &Job, mutant: &str) -> Job {
    Job { id: format!("{}+{mutant}", job.id), case_id: format!("{}+{mutant}", job.case_id), ..job.clone() }
}

/// Skips a mutant's jobs once it is caught. Holds each job's mutant index; empty skips nothing.
struct UntilCaught<'a>(&'a [usize]);

impl Supervisor for UntilCaught<'_> {
    fn skip_reason(&self, records: &[CaseRecord], index: usize) -> Option<String> {
        let mut trials = self.0.iter().zip(records).filter(|(mutant, _)| **mutant == self.0[index]);
        trials.any(|(_, record)| record.status == CaseStatus::Failed).then(|| "caught already".into())
    }
}
