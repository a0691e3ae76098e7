//! `assize check`: reads recorded histories, checks each against its consistency model, prints the
//! verdicts and exits with the worst. The verdict of a run folder is that of the run.
//!
//! - [`output`]: prints a verdict as text or JSON.
//! - [`own_model`]: `--model` with a file or a command.
//! - [`watchdog`]: time limit, memory limit and progress.
//! - [`certificates`], [`table`], [`same_as`]: the options `--certify` and `--certificate`,
//!   `--questions` and `--same-as`.

use std::path::{Path, PathBuf};
use std::time::Instant;

use ::check::certificate::Subject;
use ::check::workload::{CheckError, CheckRequest, WORKLOADS, Workload};
use ::check::{Model, Options};
use base::units::show_count;
use history::import::{self, Format, Import, ImportOptions};
use history::{Function, History};
use report::junit::{self, TestCase, TestStatus, TestSuite};
use runner::record::RunRecord;
use runner::{CustomModel, Folder, HistoryChecker, analysis};
use terminal::exit::{CliError, CliResult, Exit, usage, worse, write_file};

use crate::list;
use output::{FileVerdict, OutputOptions};
use watchdog::{CheckLimits, WorkerEnd, WorkerHandle};

mod certificates;
mod options;
mod output;
mod own_model;
mod same_as;
mod table;
mod watchdog;

pub use options::CheckOptions;

/// Checks each of the histories. A file that cannot be read outweighs any verdict.
pub fn command(paths: &[PathBuf], options: &CheckOptions) -> CliResult {
    let limits = CheckLimits::parse(options.time_limit.as_deref(), options.memory_limit.as_deref(), options.quiet);
    let limits = limits.map_err(usage)?;
    if let Some(table) = &options.questions {
        return table::command(table, options.corrections.as_deref(), options.lenient, &limits);
    }
    if let Some(other) = &options.same_as {
        let [run] = paths else { return Err(usage("`--same-as` compares two runs: name one, and the other after it")) };
        return same_as::command(run, other, options.json);
    }
    let job = CheckJob::from_options(paths, options).map_err(usage)?;
    if let Some(master) = &options.spark {
        return crate::python::check(master, paths, options);
    }
    let output = OutputOptions { json: options.json, draw: options.draw.clone() };
    let mut ends = Vec::new();
    let print = |verdict: FileVerdict| (verdict.print(&output), verdict.text());
    let on_result = |result: CliResult<FileVerdict>| {
        ends.push(match result {
            Ok(verdict) => print(verdict),
            Err(error) => {
                let text = error.text().to_string();
                (error.print(), text)
            }
        });
    };
    let files = paths.to_vec();
    match watchdog::supervise(&limits, move |worker| job.check_all(&files, worker), on_result) {
        WorkerEnd::Finished => {}
        WorkerEnd::Crashed => ends.resize(paths.len().max(ends.len() + 1), (Exit::Bug, "assize has crashed".into())),
        WorkerEnd::Stopped(reason, activity) => {
            let finished = ends.len();
            for (at, path) in paths.iter().enumerate().skip(finished) {
                let activity = if at == finished { &activity } else { watchdog::NOT_BEGUN };
                ends.push(print(FileVerdict::unchecked(path, format!("{reason}: {activity}"))));
            }
        }
    }
    if let Some(file) = &options.junit {
        write_file(file, junit_document(paths, &ends))?;
    }
    Ok(ends.into_iter().map(|(exit, _)| exit).fold(Exit::Success, worse))
}

/// A test for each history, from its exit code and what was printed.
fn junit_document(paths: &[PathBuf], ends: &[(Exit, String)]) -> String {
    let tests = paths.iter().zip(ends).map(|(path, (exit, text))| {
        let status = match exit {
            Exit::Success => TestStatus::Passed,
            Exit::Invalid => TestStatus::Failure,
            _ => TestStatus::Error,
        };
        TestCase::new(path.display().to_string(), status, text)
    });
    junit::document("assize check", 0.0, &[TestSuite::new("histories", "histories".into(), tests.collect())])
}

/// The validated command line.
struct CheckJob {
    import: ImportOptions,
    workload: Option<&'static Workload>,
    own_model: Option<CustomModel>,
    request: CheckRequest,
    /// Where to write the certificate of the verdict.
    certify: Option<PathBuf>,
    /// The certificate to verify instead of checking the history.
    certificate: Option<PathBuf>,
}

/// Progress callback. It gets the size of the history and its unit: `1000, "events"`.
type OnProgress<'a> = &'a dyn Fn(usize, &str);

impl CheckJob {
    fn from_options(paths: &[PathBuf], options: &CheckOptions) -> Result<CheckJob, String> {
        let certify = options.certify.clone();
        let certificate = options.certificate.clone();
        if paths.len() != 1 && (certify.is_some() || certificate.is_some()) {
            return Err("a certificate is of one history: name one file or run".to_string());
        }
        let own_model = own_model::from_options(options)?;
        if let Some(model) = &options.model
            && own_model.is_none()
            && Model::find(model).is_none()
            && !WORKLOADS.iter().any(|workload| workload.models.contains(&model.as_str()))
        {
            return Err(format!("there is no model `{model}`; {}", list::models_hint(model)));
        }
        let format = options.format.as_deref().map(|name| Format::find(name).ok_or_else(|| no_format(name)));
        let workload = options.workload.as_deref().map(|name| Workload::find(name).ok_or_else(|| no_workload(name)));
        Ok(CheckJob {
            import: ImportOptions { format: format.transpose()?, lenient: options.lenient },
            workload: workload.transpose()?,
            own_model,
            request: CheckRequest {
                model: options.model.clone(),
                settings: options.set.iter().cloned().collect(),
                options: Options { certificate: certify.is_some(), ..all_threads() },
            },
            certify,
            certificate,
        })
    }

    /// Checks one file after another until a limit is reached.
    fn check_all(mut self, paths: &[PathBuf], worker: &WorkerHandle<CliResult<FileVerdict>>) {
        self.request.options.limit = worker.limit.clone();
        for path in paths {
            if worker.limit.exceeded().is_some() {
                return;
            }
            worker.set_activity(format!("reading {}", path.display()));
            let on_progress = |count: usize, unit: &str| {
                worker.set_activity(format!("checking {} {unit} of {}", show_count(count as u64), path.display()));
            };
            worker.send(self.check(path, &on_progress));
        }
    }

    fn check(&self, path: &Path, on_progress: OnProgress) -> CliResult<FileVerdict> {
        let Ok(folder) = Folder::open(path) else { return self.check_history(path, on_progress) };
        let missing_evidence = || analysis::missing_evidence(&run::REGISTRY, path);
        if !folder.has_history() && folder.read_json("run.json").is_some_and(|it: RunRecord| !it.complete) {
            return Ok(FileVerdict::unchecked(path, missing_evidence().unwrap_or_default()));
        }
        let verdict = self.check_history(path, on_progress)?;
        let CheckRequest { model, settings, .. } = &self.request;
        let uses_defaults =
            model.is_none() && settings.is_empty() && self.workload.is_none() && self.certificate.is_none();
        Ok(match uses_defaults.then(|| analysis::results_with(&run::REGISTRY, &folder, verdict.report())) {
            Some(Ok(results)) => verdict.of_run(&results),
            // With explicit options only the history is checked, but missing evidence still counts.
            _ => verdict.unless_missing(missing_evidence),
        })
    }

    fn check_history(&self, path: &Path, on_progress: OnProgress) -> CliResult<FileVerdict> {
        let path = &import::find(path)?;
        if let Some(format) = self.import.format
            && (format == Format::Records)
                != (path.is_dir() || import::format_of(path).is_ok_and(|found| found == Format::Records))
            && path.exists()
        {
            let is = if format == Format::Records { "is not" } else { "is" };
            let name = format.name();
            let path = path.display();
            eprintln!("warning: `--format {name}` is ignored: `{path}` {is} the record of a run");
        }
        if let Some(model) = &self.own_model {
            return own_model::check(self, model, path, on_progress);
        }
        let imported = match self.import.format {
            Some(format) if format.has_events() => true,
            Some(Format::JsonLines) if self.workload.is_some() => true,
            _ => import::holds_events(path)?,
        };
        match (&self.certificate, imported) {
            (Some(certificate), imported) => self.verify_certificate(path, certificate, imported, on_progress),
            (None, true) => self.check_events(path, on_progress),
            (None, false) => self.check_registers(path, on_progress),
        }
    }

    /// Takes the verdict from a certificate, without running a checker.
    fn verify_certificate(
        &self,
        path: &Path,
        file: &Path,
        imported: bool,
        on_progress: OnProgress,
    ) -> CliResult<FileVerdict> {
        let certificate = certificates::read(file)?;
        let subject = if imported {
            let import = import::open(path, &self.import)?;
            let workload = Workload::find(&certificate.workload);
            let workload =
                workload.ok_or_else(|| file_error(file, Exit::BadData, &no_workload(&certificate.workload)))?;
            Subject::from_events_with(&import.events, workload, &certificate.settings)
                .map_err(|error| check_error(path, &import, error))?
        } else {
            Subject::Registers(Box::new(self.read_native_history(path)?.0))
        };
        on_progress(subject.len(), "operations");
        certificates::check(path, file, &subject, &certificate)
    }

    fn read_native_history(&self, path: &Path) -> CliResult<(History, Option<(usize, history::OpenError)>)> {
        Ok(if self.import.lenient { History::open_lenient(path)? } else { (History::open(path)?, None) })
    }

    /// Checks a register history in assize's own format: a run, or its export.
    fn check_registers(&self, path: &Path, on_progress: OnProgress) -> CliResult<FileVerdict> {
        let usage = |message: String| file_error(path, Exit::Usage, &message);
        let checker = HistoryChecker::from_folder(&run::REGISTRY, path);
        let model = checker.register_model(self.workload, &self.request).map_err(usage)?;
        if self.request.settings.contains_key("tuples") {
            eprintln!("warning: `--set tuples` is ignored: the keys of `{}` have a field of their own", path.display());
        }
        let (history, skipped) = self.read_native_history(path)?;
        let skipped = skipped.map(|(count, first)| (count, first.to_string()));
        on_progress(history.len(), "operations");
        let mut request = self.request.clone();
        let start = Instant::now();
        let report = checker.check_registers(&history, model, &mut request).map_err(usage)?;
        let workload = if history.operations.function.contains(&Function::Cas) { "cas-register" } else { "register" };
        let verdict = FileVerdict::new(path, workload, report, start.elapsed().as_secs_f64(), skipped);
        let verdict = verdict.with_process_names(&history.labels);
        self.certified(verdict, "register", &request, || Ok(Subject::Registers(Box::new(history))))
    }

    fn check_events(&self, path: &Path, on_progress: OnProgress) -> CliResult<FileVerdict> {
        let import = import::open(path, &self.import)?;
        on_progress(import.events.len(), "events");
        let start = Instant::now();
        // A run's plan says which workload it is.
        let is_run = import.format == Format::Records;
        let checker = if is_run { HistoryChecker::from_folder(&run::REGISTRY, path) } else { Default::default() };
        let checked = checker.check_import(&import, self.workload, &self.request);
        let (workload, report) = checked.map_err(|error| check_error(path, &import, error))?;
        let seconds = start.elapsed().as_secs_f64();
        let skipped = import.first_skipped.as_ref().map(|first| (import.skipped, first.to_string()));
        let lost = (report.verdict == ::check::Verdict::Valid).then(|| allowed_losses(&import, &checker)).flatten();
        let verdict = FileVerdict::imported(path, workload.name, &import, report, seconds, skipped)
            .with_remark(lost.or_else(|| workload.remark(&import.events, &self.request)));
        let settings = &self.request.settings;
        let subject = || {
            Subject::from_events_with(&import.events, workload, settings)
                .map_err(|error| check_error(path, &import, error))
        };
        self.certified(verdict, workload.name, &self.request, subject)
    }

    /// Writes the certificate, if `--certify` was given.
    fn certified(
        &self,
        verdict: FileVerdict,
        workload: &str,
        request: &CheckRequest,
        subject: impl FnOnce() -> CliResult<Subject>,
    ) -> CliResult<FileVerdict> {
        let Some(file) = &self.certify else { return Ok(verdict) };
        let summary = certificates::write(file, &subject()?, workload, request, verdict.report())?;
        Ok(verdict.with_certificate(summary))
    }
}

/// A remark on lost writes in a run that is valid under its model.
fn allowed_losses(import: &Import, checker: &HistoryChecker) -> Option<String> {
    let losses = checker.losses(&import.events)?;
    let first = &losses.first()?.description;
    let count: u64 = losses.iter().map(|loss| loss.writes).sum();
    let consequence = if checker.is_of_logs() { "makes the run invalid" } else { "this model allows" };
    Some(format!("acknowledged writes are lost, which {consequence}: {count} in all, such as {first}"))
}

fn check_error(path: &Path, import: &Import, error: CheckError) -> CliError {
    match error {
        // Binary records have no line numbers to show.
        CheckError::Malformed(error) if import.format == Format::Records => {
            file_error(path, Exit::BadData, &error.message)
        }
        CheckError::Malformed(error) => import.malformed(error).into(),
        CheckError::Unsupported(message) => file_error(path, Exit::Usage, &message),
    }
}

fn file_error(path: &Path, exit: Exit, message: &str) -> CliError {
    exit.error(format!("{}: {}", path.display(), history::excerpt(message)))
}

fn no_format(name: &str) -> String {
    let known = Format::ALL.iter().map(|format| format.name()).collect::<Vec<_>>().join(", ");
    format!("there is no format `{name}`; there are {known}")
}

fn no_workload(name: &str) -> String {
    let known = WORKLOADS.iter().map(|workload| workload.name).collect::<Vec<_>>().join(", ");
    format!("there is no workload `{name}`; there are {known}")
}

fn all_threads() -> Options {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(crate::memory::max_threads());
    Options { threads, recheck: true, ..Options::default() }
}
