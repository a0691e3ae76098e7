//! The seed search in virtual time: runs a plan with consecutive seeds in parallel, and shrinks a
//! run that fails.
//!
//! The tracer takes over its whole process, so each run is a child process of this binary. It is
//! pinned to one core and dies with its parent.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use report::{RunResults, Verdict};
use runner::seeds::{self, SeedJob};
use testbed::child::{StopReason, SupervisedChild};
use virtual_backend::digest;

use crate::shrink::PlanShrinker;
use run::record::RunRecord;
use run::{Event, Folder, REGISTRY, RunError, Stop};

/// The plan to search, and where its runs go.
#[derive(Clone, Debug)]
pub struct VirtualSearch<'a> {
    /// The plan, as `assize run` takes it: a file, or the name of a built-in one.
    pub plan: &'a str,
    /// Overrides: dotted path and value.
    pub set: Vec<(String, String)>,
    /// Where run folders go.
    pub runs: &'a Path,
    /// Whether a fault that cannot be injected is an error.
    pub strict: bool,
    /// Set when the user wants to stop.
    pub stop: &'a Stop,
}

/// One analyzed run of a search.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// Its seed.
    pub seed: u64,
    /// Its folder.
    pub folder: PathBuf,
    /// Its results.
    pub results: RunResults,
}

/// One attempt to shrink a failing run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShrinkStep {
    /// What was left out: `without fault 2`.
    pub what: String,
    /// The seed with which the smaller plan still fails; `None` if it passes.
    pub seed: Option<u64>,
}

/// How many seeds a smaller run is tried with.
const SEEDS_PER_CANDIDATE: u64 = 4;
/// The time limit of shrinking.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(90);

impl<'a> VirtualSearch<'a> {
    /// A search of this plan without overrides, in which unsupported faults are skipped.
    pub fn new(plan: &'a str, runs: &'a Path, stop: &'a Stop) -> VirtualSearch<'a> {
        VirtualSearch { plan, set: Vec::new(), runs, strict: false, stop }
    }

    /// Runs `times` consecutive seeds on all cores, and reports each run in the order of the seeds.
    /// Stops at an error and, with `until_invalid`, at the first invalid run.
    ///
    /// # Errors
    /// If a run ends without a verdict.
    pub fn run(
        &self,
        first_seed: u64,
        times: u64,
        until_invalid: bool,
        report: &mut dyn FnMut(&FinishedRun),
    ) -> Result<Option<FinishedRun>, RunError> {
        let cores = cores();
        let run = |job: &SeedJob<'_>| self.run_one(job.seed, job, &cores).transpose();
        let is_last = |finished: &Result<FinishedRun, RunError>| {
            finished.as_ref().map_or(true, |finished| until_invalid && finished.results.exit_code == 1)
        };
        let mut invalid = Ok(None);
        seeds::search(
            first_seed..=first_seed.saturating_add(times - 1),
            cores.len(),
            &run,
            &is_last,
            &mut |finished| match finished {
                Ok(finished) => {
                    report(&finished);
                    if matches!(invalid, Ok(None)) && finished.results.exit_code == 1 {
                        invalid = Ok(Some(finished));
                    }
                }
                Err(error) => invalid = Err(error),
            },
        );
        match invalid? {
            Some(failing) if until_invalid => Ok(Some(failing)),
            _ if self.stop.is_set() => Err(self.interrupted()),
            failing => Ok(failing),
        }
    }

    /// Runs one seed in a child process. `None` if its result is no longer needed.
    fn run_one(&self, seed: u64, job: &SeedJob<'_>, cores: &[usize]) -> Result<Option<FinishedRun>, RunError> {
        let must_stop = || StopReason::from_flags(self.stop.is_set(), job.is_obsolete());
        if must_stop().is_some() {
            return Ok(None);
        }
        pin_to_core(cores[job.worker]);
        let mut options = vec![format!("--seed={seed}")];
        options.extend(self.strict.then(|| "--strict".into()));
        options.extend(self.set.iter().map(|(key, value)| format!("--set={key}={value}")));
        let child = run_in_child(self.plan.as_ref(), &options, self.runs, &mut &must_stop)?;
        if must_stop().is_some() {
            return Ok(None);
        }
        let Some(folder) = child.folder.filter(|_| child.is_finished) else {
            return Err(RunError::Unavailable(format!("{}\n(seed {seed})", child.error)));
        };
        let results = Folder::open(&folder)?.read_json("results.json");
        let results = results.ok_or_else(|| RunError::History(format!("`{}` has no results", folder.display())))?;
        Ok(Some(FinishedRun { seed, folder, results }))
    }

    /// Shrinks a failing run to less time, fewer faults and fewer processes, as long as one of a
    /// few seeds still fails.
    ///
    /// # Errors
    /// If the user wants to stop.
    pub fn shrink(&self, failing: FinishedRun, report: &mut dyn FnMut(&ShrinkStep)) -> Result<FinishedRun, RunError> {
        let cores = cores();
        let try_candidate = |candidate: &Candidate, job: &SeedJob<'_>| {
            let search = VirtualSearch { set: candidate.set.clone(), ..self.clone() };
            // A candidate that cannot run does not count as failing.
            let finished = search.run_one(candidate.seed, job, &cores).ok().flatten();
            Ok(finished.filter(|run| run.results.verdict == Verdict::Invalid).map(|run| (run, search.set)))
        };
        let mut report_step = |candidate: &Candidate, failed: Option<&(FinishedRun, Overrides)>| {
            if failed.is_some() || candidate.is_last_seed {
                report(&ShrinkStep { what: candidate.what.clone(), seed: failed.map(|_| candidate.seed) });
            }
        };
        let rules = SHRINK_RULES.map(|rule| move |(best, set): &(FinishedRun, Overrides)| candidates(rule, best, set));
        let shrinker = PlanShrinker::new(&try_candidate, cores.len(), Instant::now() + SHRINK_TIMEOUT, self.stop);
        let (smallest, _) = shrinker.shrink((failing, self.set.clone()), rules, &mut report_step)?;
        if self.stop.is_set() { Err(self.interrupted()) } else { Ok(smallest) }
    }

    fn interrupted(&self) -> RunError {
        RunError::Interrupted { folder: self.runs.display().to_string() }
    }

    /// Repeats a run, and returns whether its digest is the same.
    ///
    /// # Errors
    /// If the repeated run cannot be carried out.
    pub fn repeats(&self, finished: &FinishedRun) -> Result<bool, RunError> {
        let plan = finished.folder.join("plan.toml").display().to_string();
        let again =
            VirtualSearch { plan: &plan, set: Vec::new(), ..self.clone() }.run(finished.seed, 1, false, &mut |_| {})?;
        let digest = |folder: &Path| std::fs::read_to_string(folder.join(digest::FILE)).ok();
        Ok(again.is_some_and(|again| digest(&again.folder) == digest(&finished.folder)))
    }
}

/// What a child `assize run` has reported.
#[derive(Debug)]
pub struct ChildRun {
    /// Its run folder, if it has started.
    pub folder: Option<PathBuf>,
    /// Whether it has come to a verdict.
    pub is_finished: bool,
    /// Its standard error, without the prefix `error: `.
    pub error: String,
}

/// Runs a plan in a child process of this binary, with further options of `assize run`.
///
/// # Errors
/// If the process cannot be started.
pub fn run_in_child(
    plan: &OsStr,
    options: &[String],
    runs: &Path,
    must_stop: &mut dyn FnMut() -> Option<StopReason>,
) -> Result<ChildRun, RunError> {
    follow_child(&[], plan, options, runs, must_stop, &mut |_| {})
}

/// As [`run_in_child`], with further environment variables. `on_event` gets the run's events while
/// it goes on.
///
/// # Errors
/// If the process cannot be started.
pub fn follow_child(
    variables: &[(String, String)],
    plan: &OsStr,
    options: &[String],
    runs: &Path,
    must_stop: &mut dyn FnMut() -> Option<StopReason>,
    on_event: &mut dyn FnMut(&Event),
) -> Result<ChildRun, RunError> {
    let mut command = Command::new(std::env::current_exe()?);
    command.envs(variables.iter().cloned());
    command.envs(plan::secret::hidden_credentials());
    command.arg("run").arg(plan).args(options).args(["--json", "--runs"]).arg(runs);
    let mut child = ChildRun { folder: None, is_finished: false, error: String::new() };
    let output = SupervisedChild::follow(&mut command, &[], must_stop, &mut |line| {
        let Ok(event) = serde_json::from_slice::<Event>(line) else { return };
        on_event(&event);
        child.is_finished |= matches!(event, Event::Finished { .. });
        if let Event::Started { folder, .. } | Event::Finished { folder, .. } = event {
            child.folder = Some(folder.into());
        }
    })?;
    child.error = testbed::child::error_text(&output.stderr);
    Ok(child)
}

type Overrides = Vec<(String, String)>;

/// A smaller plan, with one of the seeds that it is tried with.
struct Candidate {
    what: String,
    set: Overrides,
    seed: u64,
    is_last_seed: bool,
}

fn candidates(rule: ShrinkRule, best: &FinishedRun, set: &Overrides) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    let last_seed = best.seed.saturating_add(SEEDS_PER_CANDIDATE - 1);
    for (what, key, value) in rule(best) {
        let mut set = set.clone();
        set.retain(|(existing, _)| existing != key);
        set.push((key.to_string(), value));
        for seed in best.seed..=last_seed {
            candidates.push(Candidate { what: what.clone(), set: set.clone(), seed, is_last_seed: seed == last_seed });
        }
    }
    candidates
}

/// A shrinking rule. Each candidate is a description, a setting and its value.
type ShrinkRule = fn(&FinishedRun) -> Vec<(String, &'static str, String)>;

const SHRINK_RULES: [ShrinkRule; 4] = [shorter, fewer_faults, shorter, fewer_processes];

fn fewer_faults(finished: &FinishedRun) -> Vec<(String, &'static str, String)> {
    let ids: Vec<u32> = finished.results.scope.faults.iter().map(|fault| fault.id).collect();
    let list = |ids: Vec<u32>| format!("[{}]", comma_separated(&ids));
    let mut candidates = Vec::new();
    if !ids.is_empty() {
        candidates.push(("without faults".to_string(), "faults.only", list(Vec::new())));
    }
    if ids.len() > 2 {
        let half = ids.len() / 2;
        for (kept, left_out) in [(&ids[..half], &ids[half..]), (&ids[half..], &ids[..half])] {
            candidates.push((
                format!("without faults {}", comma_separated(left_out)),
                "faults.only",
                list(kept.to_vec()),
            ));
        }
    }
    if ids.len() > 1 {
        for id in ids.iter().rev() {
            let kept = ids.iter().copied().filter(|other| other != id).collect();
            candidates.push((format!("without fault {id}"), "faults.only", list(kept)));
        }
    }
    candidates
}

fn comma_separated(ids: &[u32]) -> String {
    ids.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
}

/// The shortest load phase worth trying, in seconds.
const MIN_LOAD_SECONDS: f64 = 1.0;

fn shorter(finished: &FinishedRun) -> Vec<(String, &'static str, String)> {
    let record: Option<RunRecord> = Folder::open(&finished.folder).ok().and_then(|folder| folder.read_json("run.json"));
    let seconds = record.map_or(0.0, |record| record.load_length_ns as f64 / 1e9);
    let shares = [0.5, 0.75].into_iter().map(|share| (seconds * share * 10.0).ceil() / 10.0);
    let cut = |seconds: f64| (format!("with {seconds} s of load"), "phases.until", format!("{seconds}s"));
    shares.filter(|shorter| *shorter >= MIN_LOAD_SECONDS && *shorter < seconds).map(cut).collect()
}

fn fewer_processes(finished: &FinishedRun) -> Vec<(String, &'static str, String)> {
    let Ok(plan) = REGISTRY.read_stored_plan(&finished.results.reproduction.plan) else { return Vec::new() };
    let (setting, processes) = match plan.load.profile {
        workload::Profile::Closed { processes, .. } => ("load.processes", processes),
        _ => ("client.processes", plan.load.client.processes),
    };
    let fewer = [2, processes / 2].into_iter().filter(|fewer| *fewer >= 2 && *fewer < processes);
    fewer.map(|fewer| (format!("with {fewer} processes"), setting, fewer.to_string())).collect()
}

/// The cores that we may use. They begin with the one that the kernel has chosen for this thread, so that two searches
/// with few jobs do not share a core while others are idle.
pub fn cores() -> Vec<usize> {
    use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu};
    let allowed = sched_getaffinity(None).ok();
    let current = sched_getcpu();
    let in_turn = (current..CpuSet::MAX_CPU).chain(0..current);
    let cores: Vec<usize> =
        allowed.map_or(Vec::new(), |allowed| in_turn.filter(|core| allowed.is_set(*core)).collect());
    if cores.is_empty() { vec![0] } else { cores }
}

/// Pins this thread, and the processes that it starts, to one core.
pub fn pin_to_core(core: usize) {
    let mut cpu_set = rustix::thread::CpuSet::new();
    cpu_set.set(core);
    let _ = rustix::thread::sched_setaffinity(None, &cpu_set);
}
