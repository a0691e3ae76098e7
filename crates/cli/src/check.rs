//! `assize check`: the verdict on recorded histories, a line each, and the worst as exit code.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use ::check::certificate::Subject;
use ::check::workload::{INITIAL, Question, Refusal, WORKLOADS, Workload, observed, unread};
use ::check::{LINEARIZABLE, Model, Options};
use history::import::{self, Format, Import, ImportOptions};
use history::{Function, History, Origin};
use run::Terms;

use crate::arguments::CheckOptions;
use crate::exit::Exit;
use crate::run::worse;
use crate::{history_failed, list};
use told::{Judged, Telling};
use watch::{Ended, Limits, Teller};

mod certificates;
mod questions;
mod recognised;
mod same;
mod told;
mod watch;

/// Judges each of the histories.
pub fn command(paths: &[PathBuf], options: &CheckOptions) -> Exit {
    let limits = match Limits::parse(options.time_limit.as_deref(), options.memory_limit.as_deref(), options.quiet) {
        Ok(limits) => limits,
        Err(message) => {
            eprintln!("error: {message}");
            return Exit::Usage;
        }
    };
    if let Some(table) = &options.questions {
        return questions::command(table, options.corrections.as_deref(), options.lenient, &limits);
    }
    if let Some(other) = &options.same_as {
        let [run] = paths else {
            eprintln!("error: `--same-as` compares two runs: name one, and the other after it");
            return Exit::Usage;
        };
        return same::command(run, other, options.json);
    }
    let wanted = match Wanted::of(paths, options) {
        Ok(wanted) => wanted,
        Err(message) => {
            eprintln!("error: {message}");
            return Exit::Usage;
        }
    };
    let telling = Telling { json: options.json, draw: options.draw.clone() };
    let mut exits = Vec::new();
    let mut hear = |judged: Result<Judged, Exit>| {
        exits.push(judged.map_or_else(|exit| exit, |judged| judged.tell(&telling)));
    };
    let files = paths.to_vec();
    let ended = watch::watch(&limits, move |teller| wanted.judge_all(&files, teller), &mut hear);
    match ended {
        Ended::Finished => {}
        Ended::Crashed => exits.push(Exit::Bug),
        Ended::Stopped(reason, doing) => {
            for (at, path) in paths.iter().enumerate().skip(exits.len()) {
                let doing = if at == exits.len() { &doing } else { watch::NOT_BEGUN };
                exits.push(Judged::not(path, format!("{reason}: {doing}")).tell(&telling));
            }
        }
    }
    exits.into_iter().fold(Exit::Success, worst)
}

/// What is asked, by names that exist.
struct Wanted {
    import: ImportOptions,
    workload: Option<&'static Workload>,
    question: Question,
    /// Where to write the certificate of the verdict.
    certify: Option<PathBuf>,
    /// The certificate to check again, in place of the history.
    certificate: Option<PathBuf>,
}

/// Is told how many of what are judged now.
type Judging<'a> = &'a dyn Fn(usize, &str);

impl Wanted {
    fn of(paths: &[PathBuf], options: &CheckOptions) -> Result<Wanted, String> {
        let (certify, certificate) = (options.certify.clone(), options.certificate.clone());
        if paths.len() != 1 && (certify.is_some() || certificate.is_some()) {
            return Err("a certificate is of one history: name one file or run".to_string());
        }
        if let Some(model) = &options.model
            && Model::find(model).is_none()
            && !WORKLOADS.iter().any(|workload| workload.models.contains(&model.as_str()))
        {
            return Err(format!("there is no model `{model}`; {}", list::models_hint(model)));
        }
        let format = options.format.as_deref().map(|name| Format::find(name).ok_or_else(|| no_format(name)));
        let workload = options.workload.as_deref().map(|name| Workload::find(name).ok_or_else(|| no_workload(name)));
        let settings = options.settings.iter().map(|text| setting(text)).collect::<Result<_, _>>()?;
        Ok(Wanted {
            import: ImportOptions { format: format.transpose()?, lenient: options.lenient },
            workload: workload.transpose()?,
            question: Question {
                model: options.model.clone(),
                settings,
                options: Options { certificate: certify.is_some(), ..all_threads() },
            },
            certify,
            certificate,
        })
    }

    /// Judges one after the other until a limit is reached.
    fn judge_all(mut self, paths: &[PathBuf], teller: &Teller<Result<Judged, Exit>>) {
        self.question.options.limit = teller.limit.clone();
        for path in paths {
            if teller.limit.exceeded().is_some() {
                return;
            }
            teller.doing(format!("reading {}", path.display()));
            let judged = self.judge(path, &|count, what| teller.doing(watch::judging(count, what, path)));
            teller.done(judged);
        }
    }

    fn judge(&self, path: &Path, judging: Judging) -> Result<Judged, Exit> {
        let path = &import::find(path).map_err(|error| history_failed(&error))?;
        if let Some(format) = self.import.format
            && (format == Format::Records)
                != (path.is_dir() || import::format_of(path).is_ok_and(|found| found == Format::Records))
            && path.exists()
        {
            let is = if format == Format::Records { "is not" } else { "is" };
            eprintln!(
                "warning: `--format {}` is ignored: `{}` {is} the record of a run",
                format.name(),
                path.display()
            );
        }
        let imported = match self.import.format {
            Some(format) if format.has_events() => true,
            Some(Format::JsonLines) if self.workload.is_some() => true,
            _ => import::holds_events(path).map_err(|error| history_failed(&error))?,
        };
        match (&self.certificate, imported) {
            (Some(certificate), imported) => self.judge_again(path, certificate, imported, judging),
            (None, true) => self.judge_import(path, judging),
            (None, false) => self.judge_own(path, judging),
        }
    }

    /// By a certificate alone.
    fn judge_again(&self, path: &Path, file: &Path, imported: bool, judging: Judging) -> Result<Judged, Exit> {
        let certificate = certificates::read(file)?;
        let subject = if imported {
            let import = import::open(path, &self.import).map_err(|error| history_failed(&error))?;
            let workload = Workload::find(&certificate.workload);
            let workload = workload.ok_or_else(|| told(file, Exit::BadData, &no_workload(&certificate.workload)))?;
            Subject::with(&import.events, workload, &certificate.settings)
                .map_err(|refusal| refused(path, &import, refusal))?
        } else {
            Subject::Registers(Box::new(self.read_own(path)?.0))
        };
        judging(subject.len(), "operations");
        certificates::judge(path, file, &subject, &certificate)
    }

    fn read_own(&self, path: &Path) -> Result<(History, Option<(usize, history::OpenError)>), Exit> {
        let read =
            if self.import.lenient { History::open_lenient(path) } else { History::open(path).map(|h| (h, None)) };
        read.map_err(|error| history_failed(&error))
    }

    /// A run of ours, or its export.
    fn judge_own(&self, path: &Path, judging: Judging) -> Result<Judged, Exit> {
        let usage = |message: String| told(path, Exit::Usage, &message);
        let name = self.question.model.as_deref().unwrap_or(LINEARIZABLE.name);
        let model = Model::find(name).ok_or_else(|| usage(format!("registers cannot be held against `{name}`")))?;
        if let Some(other) =
            self.workload.filter(|workload| !workload.settings.iter().any(|(name, _)| *name == INITIAL))
        {
            return Err(usage(format!("this is a history of registers, not of `{}`", other.name)));
        }
        let known = Workload::find("register").map_or(&[][..], |register| register.settings);
        if let Some(name) = self.question.settings.keys().find(|name| !known.iter().any(|(known, _)| known == name)) {
            return Err(usage(format!("registers have no setting `{name}`")));
        }
        if self.question.settings.contains_key("tuples") {
            eprintln!(
                "warning: `--option tuples` is ignored: the keys of `{}` have a field of their own",
                path.display()
            );
        }
        let (history, skipped) = self.read_own(path)?;
        let skipped = skipped.map(|(count, first)| (count, first.to_string()));
        judging(history.len(), "operations");
        let own_run = matches!(history.origin, Origin::Records(_));
        let terms = if own_run { Terms::of_folder(path) } else { Terms::default() };
        let mut question = self.question.clone();
        if let (Some(initial), None) = (&terms.initial, question.settings.get(INITIAL)) {
            question.settings.insert(INITIAL.to_string(), initial.clone());
        }
        let staleness = ::check::consistency::bound(&question.settings).map_err(usage)?;
        let initial = question.settings.get(INITIAL).cloned();
        let start = Instant::now();
        let options = Options { staleness, initial, ..question.options.clone() };
        let report = match own_run {
            true => terms.check(&history, model, &options).unless_unobserved(|| run::judge::missing_evidence(path)),
            false => ::check::check(&history, model, &options).unless_unobserved(|| {
                observed::registers(&history.operations).or_else(|| unread::registers(&history.operations))
            }),
        };
        let workload = if history.operations.function.contains(&Function::Cas) { "cas-register" } else { "register" };
        let judged = Judged::own(path, workload, report, start.elapsed().as_secs_f64(), skipped);
        self.certified(judged, "register", &question, || Ok(Subject::Registers(Box::new(history))))
    }

    fn judge_import(&self, path: &Path, judging: Judging) -> Result<Judged, Exit> {
        let import = import::open(path, &self.import).map_err(|error| history_failed(&error))?;
        judging(import.events.len(), "events");
        let start = Instant::now();
        // A run's plan says which workload it is.
        let terms = if import.format == Format::Records { Terms::of_folder(path) } else { Terms::default() };
        let (workload, report) = match (self.workload, terms.workload) {
            (Some(workload), _) => (workload, workload.judge(&import.events, &self.question)),
            (None, Some(workload)) => {
                let options = Options { own_run: true, ..self.question.options.clone() };
                let report = terms.check_events(&import.events, &Question { options, ..self.question.clone() });
                (workload, report.map(|report| report.unless_unobserved(|| run::judge::missing_evidence(path))))
            }
            (None, None) => {
                recognised::judge(&import, &self.question).map_err(|message| told(path, Exit::Usage, &message))?
            }
        };
        let report = report.map_err(|refusal| refused(path, &import, refusal))?;
        let seconds = start.elapsed().as_secs_f64();
        let skipped = import.first_skipped.as_ref().map(|first| (import.skipped, first.to_string()));
        let is_valid_run = terms.workload.is_some() && report.verdict == ::check::Verdict::Valid;
        let lost = is_valid_run.then(|| allowed_losses(&import, workload)).flatten();
        let judged = Judged::imported(path, workload.name, &import, report, seconds, skipped)
            .noting(lost.or_else(|| workload.remark(&import.events, &self.question)));
        let settings = &self.question.settings;
        let subject =
            || Subject::with(&import.events, workload, settings).map_err(|refusal| refused(path, &import, refusal));
        self.certified(judged, workload.name, &self.question, subject)
    }

    /// With the certificate, if one is wanted.
    fn certified(
        &self,
        judged: Judged,
        workload: &str,
        question: &Question,
        subject: impl FnOnce() -> Result<Subject, Exit>,
    ) -> Result<Judged, Exit> {
        let Some(file) = &self.certify else { return Ok(judged) };
        let proven = certificates::write(file, &subject()?, workload, question, judged.report())?;
        Ok(judged.proven(proven))
    }
}

/// The lost writes of a run whose model holds all the same.
fn allowed_losses(import: &Import, workload: &Workload) -> Option<String> {
    let losses = ::check::losses(&import.events, workload.name)?;
    let first = &losses.first()?.description;
    let count: u64 = losses.iter().map(|loss| loss.writes).sum();
    Some(format!("acknowledged writes are lost, which this model allows: {count} in all, such as {first}"))
}

fn refused(path: &Path, import: &Import, refusal: Refusal) -> Exit {
    match refusal {
        // Records have no lines to look at.
        Refusal::Malformed(wrong) if import.format == Format::Records => told(path, Exit::BadData, &wrong.message),
        Refusal::Malformed(wrong) => history_failed(&import.malformed(wrong)),
        Refusal::Unsupported(message) => told(path, Exit::Usage, &message),
    }
}

fn told(path: &Path, exit: Exit, message: &str) -> Exit {
    eprintln!("error: {}: {}", path.display(), history::excerpt(message));
    exit
}

fn no_format(name: &str) -> String {
    let known = Format::ALL.iter().map(|format| format.name()).collect::<Vec<_>>().join(", ");
    format!("there is no format `{name}`; there are {known}")
}

fn no_workload(name: &str) -> String {
    let known = WORKLOADS.iter().map(|workload| workload.name).collect::<Vec<_>>().join(", ");
    format!("there is no workload `{name}`; there are {known}")
}

fn setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or_else(|| format!("expected `key=value`, not `{text}`"))?;
    Ok((key.trim().to_string(), value.trim().to_string()))
}

/// The settings of one field: separated by commas or spaces.
fn settings(text: &str) -> Result<BTreeMap<String, String>, String> {
    text.split([',', ' ']).filter(|part| !part.is_empty()).map(setting).collect()
}

fn all_threads() -> Options {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(crate::memory::max_threads());
    Options { threads, recheck: true, ..Options::default() }
}

fn is_verdict(exit: Exit) -> bool {
    matches!(exit, Exit::Success | Exit::Invalid | Exit::Unknown)
}

/// A file that cannot be read weighs more than any verdict: the question was not answered.
fn worst(a: Exit, b: Exit) -> Exit {
    match (is_verdict(a), is_verdict(b)) {
        (true, true) => worse(a, b),
        (true, false) => b,
        (false, _) => a,
    }
}
