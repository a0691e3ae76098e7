//! What the index knows of one run, and how that is read from its folder.

use std::fs;
use std::time::Duration;

use base::units::{show_duration, show_rate};
use report::RunResults;
use report::compare::{CompareMethod, CompareTable};
use runner::GitCommit;
use serde::{Deserialize, Serialize};

use crate::run_index::folder::RunsFolder;
use crate::run_index::suite::{IndexedSuite, SuiteCase};
use crate::run_index::variant::Variant;
use crate::run_index::{message_signature, stored};

/// How long a run that has stopped its nodes is assumed to be still checking its history.
const MAX_CHECK_TIME: Duration = Duration::from_secs(600);

base::named_enum! {
    /// How a run ended.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum RunStatus {
        /// Exit code 0.
        Passed => "passed",
        /// Exit code 1: invalid, or an objective missed.
        Failed => "failed",
        /// Exit code 2.
        Unknown => "unknown",
        /// It is in progress.
        Running => "running",
        /// It was cut short, and its history proves no violation: the verdict is `unknown`.
        #[default]
        Unfinished => "unfinished",
        /// Its files cannot be read.
        Damaged => "damaged",
    }
    with all, find
}

base::named_enum! {
    /// A measurement that the index keeps of each run, named as in `assize compare --fail-if`.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Metric {
        /// Operations that ended `ok`, per second.
        Rate => "rate",
        /// Median latency in microseconds.
        P50 => "p50",
        /// 99th percentile of latency in microseconds.
        P99 => "p99",
        /// Processor time of the nodes per `ok`, in microseconds.
        Cpu => "cpu",
        /// The longest recovery from a fault, in microseconds.
        Recovery => "recovery",
    }
    with all
}

impl Metric {
    /// Its name in the tables of comparisons.
    pub fn title(self) -> &'static str {
        match self {
            Metric::Rate => "ok rate",
            Metric::Cpu => "CPU per ok",
            other => other.name(),
        }
    }

    /// Formats a value with its unit.
    pub fn show(self, value: f64) -> String {
        match self {
            Metric::Rate => show_rate(value),
            _ if value.is_infinite() => "never".into(),
            _ => Duration::try_from_secs_f64(value / 1e6).map_or("-".into(), show_duration),
        }
    }
}

/// What an [`IndexedRun`] stands for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RunKind {
    /// A run of a plan, with its run folder.
    #[default]
    Plan,
    /// An `assize load`.
    Load,
    /// A case of a suite that has no run folder, such as a seed search.
    Case,
}

/// One run. The fields are the columns of the table `runs`, and those of the exports.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct IndexedRun {
    /// The name of its folder.
    pub run: String,
    /// When it started (RFC 3339, UTC); empty if unknown.
    pub started: String,
    /// The plan's name.
    pub plan: String,
    /// Identifies the plan's settings, without seed and folders.
    pub variant: String,
    /// The system under test.
    pub system: String,
    /// The versions that the system reported.
    pub version: String,
    /// Where the nodes ran.
    pub testbed: String,
    /// Processor and cores of the machine.
    pub machine: String,
    /// The seed.
    pub seed: u64,
    /// How it ended.
    pub status: RunStatus,
    /// `valid`, `invalid` or `unknown`; empty without results.
    pub verdict: String,
    /// The first reason why it did not pass.
    pub reason: String,
    /// The signatures of its failures, a line each.
    pub signatures: String,
    /// The kind of each signature.
    #[serde(skip)]
    pub(crate) kinds: Vec<report::FindingKind>,
    /// Each signature with its real numbers, a line each.
    #[serde(skip)]
    pub(crate) examples: String,
    /// The git commit; empty if none was recorded.
    pub commit: String,
    /// The git branch.
    pub branch: String,
    /// Whether tracked files had uncommitted changes.
    pub dirty: bool,
    /// How long it took.
    pub seconds: f64,
    /// Whether latencies and rates can be believed.
    pub trusted: bool,
    /// [`Metric::Rate`]. Metrics are `None` if they were not measured, and may be infinite.
    pub rate: Option<f64>,
    /// [`Metric::P50`].
    pub p50_us: Option<f64>,
    /// [`Metric::P99`].
    pub p99_us: Option<f64>,
    /// [`Metric::Cpu`].
    pub cpu_us: Option<f64>,
    /// [`Metric::Recovery`].
    pub recovery_us: Option<f64>,
    /// The share of executed lines in its `coverage.lcov`.
    pub line_coverage: Option<f64>,
    /// The execution of a suite that it belongs to. This field and the next come from `suites`.
    pub suite: String,
    /// The id of its case in that suite.
    pub case: String,
    /// Whether it failed as its case expects.
    #[serde(skip)]
    pub failure_expected: bool,
    /// The command of its case, if that has failed although the run has not.
    #[serde(skip)]
    pub case_command: Option<String>,
    /// What it stands for.
    #[serde(skip)]
    pub kind: RunKind,
    /// Orders runs that started in the same second: when `plan.toml` was written, in nanoseconds.
    #[serde(skip)]
    pub(crate) created_ns: i64,
}

/// The part of `run.json` that a run without results is listed with.
#[derive(Deserialize)]
struct RunStart {
    plan: String,
    seed: u64,
    system: String,
    testbed: String,
    started_unix: i64,
    complete: bool,
}

impl IndexedRun {
    /// The value of a metric.
    pub fn metric(&self, metric: Metric) -> Option<f64> {
        match metric {
            Metric::Rate => self.rate,
            Metric::P50 => self.p50_us,
            Metric::P99 => self.p99_us,
            Metric::Cpu => self.cpu_us,
            Metric::Recovery => self.recovery_us,
        }
    }

    /// The abbreviated commit, with `+` if there were uncommitted changes.
    pub fn short_commit(&self) -> String {
        self.commit.chars().take(8).chain(self.dirty.then_some('+')).collect()
    }

    /// `2026-11-21 10:46:00`, in UTC.
    pub fn time(&self) -> String {
        self.started.replace('T', " ").replace('Z', "")
    }

    /// One of its signatures with the real numbers.
    pub(crate) fn example(&self, signature: &str) -> Option<&str> {
        let index = self.signatures.lines().position(|own| own == signature)?;
        self.examples.lines().nth(index)
    }

    /// Identifies the code that was tested; `None` if the commit is unknown or was modified.
    pub(crate) fn build(&self) -> Option<(&str, &str)> {
        (!self.commit.is_empty() && !self.dirty).then_some((&self.commit, &self.version))
    }

    /// Reads a run folder. An unreadable folder gives a `Damaged` run with the reason.
    pub(crate) fn read(folder: &RunsFolder, name: &str) -> (IndexedRun, Option<Variant>) {
        let mut run = IndexedRun { run: name.to_string(), ..IndexedRun::default() };
        let commit = folder.read(&format!("{name}/{}", GitCommit::FILE)).ok().flatten();
        let commit: GitCommit = commit.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default();
        run.commit = commit.commit;
        run.branch = commit.branch;
        run.dirty = commit.dirty;
        run.line_coverage = folder.line_coverage(name);
        run.created_ns =
            crate::run_index::folder::modified_ns(&folder.path().join(name).join("plan.toml")).unwrap_or(0);
        let text = folder.read(&format!("{name}/results.json")).map_err(|error| error.to_string());
        let parse = |text: String| RunResults::from_json(&text).map_err(|error| error.to_string());
        let results = match text.and_then(|text| text.map(parse).transpose()) {
            Ok(Some(results)) => Some(results),
            Ok(None) => {
                run.add_start(folder);
                (run.status == RunStatus::Unfinished).then(|| folder.analyze(name)).flatten()
            }
            Err(error) => {
                run.add_start(folder);
                run.status = RunStatus::Damaged;
                run.reason = format!("`results.json`: {error}");
                None
            }
        };
        let Some(results) = results else { return (run, None) };
        let variant = Variant::from_plan(&results.reproduction.plan);
        run.variant.clone_from(&variant.id);
        run.add_results(results);
        (run, Some(variant))
    }

    /// Links the run to its suite case. The case's expectation decides what counts as a failure.
    pub(crate) fn add_case(&mut self, suite: &str, case: &SuiteCase) {
        self.suite = suite.to_string();
        self.case = case.id.clone();
        self.failure_expected = self.status == RunStatus::Failed && case.status == "passed";
        if self.failure_expected {
            self.signatures.clear();
        } else if case.status == "failed" && !matches!(self.status, RunStatus::Failed | RunStatus::Damaged) {
            self.status = RunStatus::Failed;
            self.reason = case.message.clone().unwrap_or_default();
            self.signatures = message_signature(case.cause.as_deref().unwrap_or(stored::cause_in(&self.reason)));
            self.examples = self.reason.lines().next().unwrap_or_default().to_string();
            self.kinds = vec![report::FindingKind::Other];
            self.case_command = Some(case.command.clone());
        }
    }

    /// Stands for a case that has passed or failed, and has no run.
    pub(crate) fn from_case(suite: &IndexedSuite, case: &SuiteCase) -> IndexedRun {
        let started = suite.started.parse::<jiff::Timestamp>().unwrap_or_default();
        let mut run = IndexedRun {
            run: format!("suites/{}/{}", suite.folder, case.id),
            kind: RunKind::Case,
            started: started.strftime("%FT%TZ").to_string(),
            plan: case.id.clone(),
            variant: suite.name.clone(),
            status: RunStatus::Passed,
            seconds: case.seconds.unwrap_or_default(),
            ..IndexedRun::default()
        };
        run.add_case(&suite.folder, case);
        run
    }

    pub(super) fn add_results(&mut self, results: RunResults) {
        let versions = results.reproduction.versions.iter().filter(|fact| fact.name != "assize");
        self.version = versions.map(|fact| format!("{} {}", fact.name, fact.value)).collect::<Vec<_>>().join(", ");
        let fact =
            |name| results.reproduction.machine.iter().find(|fact| fact.name == name).map_or("?", |fact| &fact.value);
        self.machine = format!("{}, {} cores", fact("processor"), fact("cores"));
        self.status = match results.exit_code {
            0 => RunStatus::Passed,
            1 => RunStatus::Failed,
            _ if results.scope.cut_short => RunStatus::Unfinished,
            _ => RunStatus::Unknown,
        };
        self.verdict = results.verdict.name().to_string();
        self.reason = results.reasons.first().cloned().unwrap_or_default();
        let signatures = results.signatures();
        let findings = results.all_findings();
        self.examples = Vec::from_iter(signatures.iter().map(|signature| signature.example(&findings))).join("\n");
        self.kinds = signatures.iter().map(|signature| signature.kind).collect();
        self.signatures = Vec::from_iter(signatures.into_iter().map(|signature| signature.text)).join("\n");
        self.seed = results.seed;
        self.seconds = results.info.seconds;
        self.trusted = results.trust.trusted;
        self.plan = results.info.name.clone();
        self.started = results.info.started.clone();
        self.system = results.info.system.clone();
        self.testbed = results.info.testbed.clone();
        let table = CompareTable::from_results("", CompareMethod::InTurn, &[(String::new(), vec![results])]);
        let value = |metric: Metric| table.rows[0].figures.iter().find(|it| it.name == metric.title())?.median;
        [self.rate, self.p50_us, self.p99_us, self.cpu_us, self.recovery_us] =
            [Metric::Rate, Metric::P50, Metric::P99, Metric::Cpu, Metric::Recovery].map(value);
    }

    fn add_start(&mut self, folder: &RunsFolder) {
        let text = folder.read(&format!("{}/run.json", self.run)).map_err(|error| error.to_string());
        let parse = |text: String| serde_json::from_str::<RunStart>(&text).map_err(|error| error.to_string());
        match text.and_then(|text| parse(text.ok_or("it is missing")?)) {
            Ok(start) => {
                self.started = jiff::Timestamp::from_second(start.started_unix).unwrap_or_default().to_string();
                self.plan = start.plan;
                self.seed = start.seed;
                self.system = start.system;
                self.testbed = start.testbed;
                if is_running(folder, &self.run, start.complete) {
                    self.status = RunStatus::Running;
                } else {
                    self.reason = "it was killed, or ended with an error".into();
                }
            }
            Err(error) => (self.status, self.reason) = (RunStatus::Damaged, format!("`run.json`: {error}")),
        }
    }
}

/// Whether the process in the file `owner` is still writing the run's events. Its id alone could
/// have been reused, or come from another machine.
fn is_running(folder: &RunsFolder, run: &str, is_complete: bool) -> bool {
    let events = folder.path().join(run).join("events.jsonl");
    let Some(owner) = folder.read(&format!("{run}/owner")).ok().flatten() else {
        let age = fs::metadata(&events).and_then(|file| file.modified()).ok().and_then(|time| time.elapsed().ok());
        return is_complete && age.is_some_and(|age| age < MAX_CHECK_TIME);
    };
    match fs::read_dir(format!("/proc/{}/fd", owner.trim().parse().unwrap_or(0u32))) {
        Ok(files) => files.flatten().any(|file| fs::read_link(file.path()).is_ok_and(|path| path == events)),
        // The process belongs to another user.
        Err(error) => error.kind() == std::io::ErrorKind::PermissionDenied,
    }
}
