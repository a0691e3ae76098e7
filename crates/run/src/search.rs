//! Many runs in virtual time side by side, seed after seed, and the smallest that still fails.
//!
//! A world takes its whole process with it, so each run is a process: this binary again, with the
//! same plan. It keeps to one core, and dies with us.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use report::{Results, Verdict};

use runner::seeds::{self, SeedJob};
use virtual_backend::digest;

use crate::record::RunRecord;
use crate::{Event, Folder, REGISTRY, RunError, Stop};

/// What to run again and again.
#[derive(Clone, Debug)]
pub struct VirtualSearch<'a> {
    /// The plan, as `assize run` takes it: a file, or the name of a built-in one.
    pub plan: &'a str,
    /// Overrides: dotted path and value.
    pub set: Vec<(String, String)>,
    /// Where run folders go.
    pub runs: &'a Path,
    /// Whether a fault that cannot be inflicted refuses the run.
    pub strict: bool,
    /// The user wants to stop.
    pub stop: &'a Stop,
}

/// One run of a hunt, judged.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// Its seed.
    pub seed: u64,
    /// Its folder.
    pub folder: PathBuf,
    /// What came of it.
    pub results: Results,
}

/// A step on the way to the smallest run that still fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShrinkStep {
    /// What was left out: `without fault 2`.
    pub what: String,
    /// The seed with which it still fails; none if it no longer does.
    pub seed: Option<u64>,
}

/// With how many seeds a smaller run gets its chance to fail.
const CHANCES: u64 = 4;
/// How long a run is cut down at most.
const PATIENCE: Duration = Duration::from_secs(90);

impl VirtualSearch<'_> {
    /// Runs seeds that follow each other, on all cores, until so many are done, one is refused, or,
    /// if `until_invalid`, one is invalid. Tells of each run in the order of seeds.
    ///
    /// # Errors
    /// Why a run did not come to a verdict.
    pub fn run(
        &self,
        first: u64,
        times: u64,
        until_invalid: bool,
        told: &mut dyn FnMut(&FinishedRun),
    ) -> Result<Option<FinishedRun>, RunError> {
        let cores = cores();
        let run = |job: &SeedJob<'_>| self.run_one(job, cores[job.worker]).transpose();
        let is_last = |ran: &Result<FinishedRun, RunError>| {
            ran.as_ref().map_or(true, |ran| until_invalid && ran.results.exit_code == 1)
        };
        let mut invalid = Ok(None);
        seeds::search(first..=first.saturating_add(times - 1), cores.len(), &run, &is_last, &mut |ran| match ran {
            Ok(ran) => {
                told(&ran);
                if matches!(invalid, Ok(None)) && ran.results.exit_code == 1 {
                    invalid = Ok(Some(ran));
                }
            }
            Err(error) => invalid = Err(error),
        });
        match invalid? {
            Some(found) if until_invalid => Ok(Some(found)),
            _ if self.stop.is_set() => Err(RunError::Interrupted { folder: self.runs.display().to_string() }),
            found => Ok(found),
        }
    }

    /// One run, in a process of its own. None if it is not needed any more.
    fn run_one(&self, job: &SeedJob<'_>, core: usize) -> Result<Option<FinishedRun>, RunError> {
        if self.stop.is_set() {
            return Ok(None);
        }
        let seed = job.seed;
        keep_to(core);
        let mut command = Command::new(std::env::current_exe()?);
        command.envs(plan::secret::hidden_credentials());
        command.args(["run", self.plan, "--json", "--seed", &seed.to_string(), "--runs"]).arg(self.runs);
        if self.strict {
            command.arg("--strict");
        }
        for (key, value) in &self.set {
            command.arg("--set").arg(format!("{key}={value}"));
        }
        // SAFETY: the closure runs between fork and exec and makes one system call.
        unsafe {
            command.pre_exec(|| {
                Ok(rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?)
            });
        }
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let mut finished = None;
        // It tells four times a virtual second how it goes.
        for line in child.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines()) {
            if self.stop.is_set() || job.is_obsolete() {
                // All that it has started dies with it.
                child.kill()?;
                child.wait()?;
                return Ok(None);
            }
            if let Ok(Event::Finished { folder, .. }) = serde_json::from_str(&line?) {
                finished = Some(PathBuf::from(folder));
            }
        }
        let ended = child.wait_with_output()?;
        let Some(folder) = finished else {
            let text = String::from_utf8_lossy(&ended.stderr);
            return Err(RunError::Unavailable(format!("{}\n(seed {seed})", text.trim().trim_start_matches("error: "))));
        };
        let results = Folder::open(&folder)?.read_json("results.json");
        let results = results.ok_or_else(|| RunError::History(format!("`{}` has no results", folder.display())))?;
        Ok(Some(FinishedRun { seed, folder, results }))
    }

    /// Cuts a run down that failed: shorter, with fewer faults and fewer processes, as long as one
    /// of a few seeds still fails.
    ///
    /// # Errors
    /// If the user wants to stop.
    pub fn shrink(&self, found: FinishedRun, told: &mut dyn FnMut(&ShrinkStep)) -> Result<FinishedRun, RunError> {
        let end = Instant::now() + PATIENCE;
        let (mut best, mut set) = (found, self.set.clone());
        for cut in CUTS {
            loop {
                if Instant::now() >= end {
                    return Ok(best);
                }
                let Some(smaller) = self.try_cut(*cut, &best, &mut set, end, told)? else { break };
                best = smaller;
            }
        }
        Ok(best)
    }

    /// Tries what a way of cutting offers, in turn. The first that still fails is taken.
    fn try_cut(
        &self,
        cut: Cut,
        best: &FinishedRun,
        set: &mut Vec<(String, String)>,
        end: Instant,
        told: &mut dyn FnMut(&ShrinkStep),
    ) -> Result<Option<FinishedRun>, RunError> {
        for (what, key, value) in cut(best) {
            if Instant::now() >= end {
                break;
            }
            let mut smaller = set.clone();
            smaller.retain(|(known, _)| known != key);
            smaller.push((key.to_string(), value));
            let hunt = VirtualSearch { set: smaller.clone(), ..self.clone() };
            // A run that is refused is no smaller one.
            let ran = match hunt.run(best.seed, CHANCES, true, &mut |_| {}) {
                Err(interrupted @ RunError::Interrupted { .. }) => return Err(interrupted),
                other => other.ok().flatten().filter(|ran| ran.results.verdict == Verdict::Invalid),
            };
            told(&ShrinkStep { what, seed: ran.as_ref().map(|ran| ran.seed) });
            if ran.is_some() {
                *set = smaller;
                return Ok(ran);
            }
        }
        Ok(None)
    }

    /// Runs it once more as it was. Whether clients and faults did the same.
    ///
    /// # Errors
    /// If it does not run.
    pub fn repeats(&self, ran: &FinishedRun) -> Result<bool, RunError> {
        let plan = ran.folder.join("plan.toml").display().to_string();
        let again =
            VirtualSearch { plan: &plan, set: Vec::new(), ..self.clone() }.run(ran.seed, 1, false, &mut |_| {})?;
        let digest = |folder: &Path| std::fs::read_to_string(folder.join(digest::FILE)).ok();
        Ok(again.is_some_and(|again| digest(&again.folder) == digest(&ran.folder)))
    }
}

/// What could be left out of a run: in words, and the setting that does it.
type Cut = fn(&FinishedRun) -> Vec<(String, &'static str, String)>;

const CUTS: &[Cut] = &[shorter, fewer_faults, shorter, fewer_processes];

fn fewer_faults(ran: &FinishedRun) -> Vec<(String, &'static str, String)> {
    let ids: Vec<u32> = ran.results.faults.iter().map(|fault| fault.id).collect();
    let list = |ids: Vec<u32>| format!("[{}]", ids.iter().map(u32::to_string).collect::<Vec<_>>().join(", "));
    let mut cuts = Vec::new();
    if !ids.is_empty() {
        cuts.push(("without faults".to_string(), "faults.only", list(Vec::new())));
    }
    if ids.len() > 2 {
        let half = ids.len() / 2;
        for (kept, left_out) in [(&ids[..half], &ids[half..]), (&ids[half..], &ids[..half])] {
            cuts.push((format!("without faults {}", words(left_out)), "faults.only", list(kept.to_vec())));
        }
    }
    if ids.len() > 1 {
        for id in ids.iter().rev() {
            let kept = ids.iter().copied().filter(|other| other != id).collect();
            cuts.push((format!("without fault {id}"), "faults.only", list(kept)));
        }
    }
    cuts
}

fn words(ids: &[u32]) -> String {
    ids.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
}

/// Below this nothing is gained.
const SHORTEST: f64 = 1.0;

fn shorter(ran: &FinishedRun) -> Vec<(String, &'static str, String)> {
    let record: Option<RunRecord> = Folder::open(&ran.folder).ok().and_then(|folder| folder.read_json("run.json"));
    let seconds = record.map_or(0.0, |record| record.load_length_ns as f64 / 1e9);
    let shares = [0.5, 0.75].into_iter().map(|share| (seconds * share * 10.0).ceil() / 10.0);
    let cut = |seconds: f64| (format!("with {seconds} s of load"), "phases.until", format!("{seconds}s"));
    shares.filter(|shorter| *shorter >= SHORTEST && *shorter < seconds).map(cut).collect()
}

fn fewer_processes(ran: &FinishedRun) -> Vec<(String, &'static str, String)> {
    let Ok(plan) = REGISTRY.read_stored_plan(&ran.results.plan) else { return Vec::new() };
    let (setting, processes) = match plan.profile {
        workload::Profile::Closed { processes, .. } => ("load.processes", processes),
        _ => ("client.processes", plan.client.processes),
    };
    let few = [2, processes / 2].into_iter().filter(|few| *few >= 2 && *few < processes);
    few.map(|few| (format!("with {few} processes"), setting, few.to_string())).collect()
}

/// The cores that we may use.
fn cores() -> Vec<usize> {
    use rustix::thread::{CpuSet, sched_getaffinity};
    let may = sched_getaffinity(None).ok();
    let cores: Vec<usize> =
        may.map_or(Vec::new(), |may| (0..CpuSet::MAX_CPU).filter(|core| may.is_set(*core)).collect());
    if cores.is_empty() { vec![0] } else { cores }
}

/// What this thread starts runs on one core.
fn keep_to(core: usize) {
    let mut one = rustix::thread::CpuSet::new();
    one.set(core);
    let _ = rustix::thread::sched_setaffinity(None, &one);
}
