//! The search: draws and runs cases on all cores until its time is up, then minimises the failures.
//!
//! Its folder has `search.toml`, the plan that all cases share; `trials.jsonl`, from which it can
//! resume; `failures/`, the saved plans and their reports; `repeats.json`;
//! `runs/`; `summary.json` and `report.html`.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use base::{Rng, Seed};
use run::{PlanSource, RunError, Stop};
use runner::seeds::{self, SeedJob};
use sut::memo::SearchMemo;

use crate::base_plan::BasePlan;
use crate::case::Case;
use crate::coverage::Coverage;
use crate::known::{RepeatRecord, excuse_known};
use crate::settings::SettingsDraw;
use crate::spark::SparkExecutors;
use crate::strategy::Strategy;
use crate::summary::{ExploreSummary, reason_signature};
use crate::swarm::Swarm;
use crate::trial::{Outcome, Trial, TrialRunner};
use crate::{aim, corpus, failure, first_run, holds, minimize, sweep};

const PLAN_FILE: &str = "search.toml";
const TRIALS_FILE: &str = "trials.jsonl";
/// Drawn settings may contradict each other or the plan. The seed then draws again, this often.
const MAX_DRAWS: u64 = 20;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// A search for bugs in the system of one plan.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Exploration<'a> {
    /// The plan. Its seed is that of the first run.
    pub source: PlanSource<'a>,
    /// Where the folder of a new search is created.
    pub runs: PathBuf,
    /// The folder of an earlier search, to continue it.
    pub resume: Option<PathBuf>,
    /// No run starts that would probably end after this time.
    pub time: Duration,
    /// The maximum number of runs.
    pub max_runs: u64,
    /// Whether the first failure ends the search.
    pub until_invalid: bool,
    /// The time for minimising all failures.
    pub minimize_time: Duration,
    /// How long one run may take.
    pub run_timeout: Duration,
    /// Whether the plan runs on its own testbed instead of in virtual time.
    pub real_time: bool,
    /// If set, the runs go to Spark through this command of the Python package.
    pub spark_command: Option<Vec<std::ffi::OsString>>,
}

/// The progress of a search.
#[derive(Debug)]
#[non_exhaustive]
pub enum ExploreEvent<'a> {
    /// The search begins or resumes.
    Started {
        /// Its folder.
        folder: &'a Path,
        /// The failure model.
        kinds: &'a [&'static str],
        /// The seed of its first run.
        seed: u64,
    },
    /// About every second. The summary has no failure groups yet.
    Progress(&'a ExploreSummary),
    /// A run has failed with a new symptom.
    Found {
        /// The symptom, worded for people.
        symptom: &'a str,
        /// The run folder.
        run: &'a Path,
    },
    /// A failure is being minimised.
    Minimizing {
        /// Its symptom.
        symptom: &'a str,
        /// How many faults are left.
        faults: usize,
    },
}

/// What the workers share.
struct SearchState {
    trials: Vec<Trial>,
    coverage: Coverage,
    log: fs::File,
    repeats: RepeatRecord,
    /// The symptoms and undecided reasons seen so far. One run folder is kept for each.
    seen: BTreeSet<String>,
    /// Only then is the corpus varied: a new search finds known bugs no sooner with it.
    is_resumed: bool,
}

impl<'a> Exploration<'a> {
    /// A search of ten minutes.
    pub fn new(source: PlanSource<'a>, runs: PathBuf) -> Exploration<'a> {
        let minutes = |count: u64| Duration::from_secs(60 * count);
        let (time, minimize_time, run_timeout) = (minutes(10), minutes(3), minutes(10));
        let (resume, max_runs, until_invalid, real_time) = (None, u64::MAX, false, false);
        Exploration {
            source,
            runs,
            resume,
            time,
            max_runs,
            until_invalid,
            minimize_time,
            run_timeout,
            real_time,
            spark_command: None,
        }
    }

    /// Searches and minimises. If the user stops it, the summary has what was found until then.
    ///
    /// # Errors
    /// If the plan is wrong, or does not run even without faults.
    pub fn run(&self, stop: &Stop, emit: &mut dyn FnMut(ExploreEvent<'_>)) -> Result<ExploreSummary, RunError> {
        let memo = SearchMemo::begin()?;
        let plan = BasePlan::read(&self.source, self.real_time)?;
        let folder = self.open_folder(&plan)?;
        // Parallel real-time runs would disturb each other.
        let cores = if plan.is_traced { run::search::cores() } else { vec![0] };
        let (state, runs) = (SearchState::load(&folder, &plan)?, folder.join("runs"));
        let spark = self.spark_command.as_ref().map(|command| SparkExecutors::start(command, &runs)).transpose()?;
        let cores = spark.as_ref().map_or(cores, |spark| vec![0; spark.cores]);
        let (timeout, first_run) = (self.run_timeout, OnceLock::new());
        let runner = TrialRunner { plan: &plan, runs, timeout, stop, cores, spark, first_run, memo };
        let mut state = self.search(&runner, state, &folder, emit)?;
        let mut on_progress = |symptom: &str, case: &Case| {
            emit(ExploreEvent::Minimizing { symptom, faults: case.effective_faults().count() });
        };
        let mut groups = minimize::group(&state.trials, &runner, deadline(self.minimize_time), &mut on_progress)?;
        if plan.is_traced {
            state.repeats.update(&mut groups);
            state.repeats.write(&folder)?;
            state.trials.iter_mut().for_each(|trial| state.repeats.excuse_fixed(trial));
        }
        let mut summary = state.summary(&plan, &folder);
        summary.failures = failure::save_all(&runner, &folder.join("failures"), groups)?;
        plan::secret::write_file(&folder.join("summary.json"), summary.to_json())?;
        plan::secret::write_file(
            &folder.join("report.html"),
            crate::page::render(&summary, &state.trials, &runner.runs),
        )?;
        Ok(summary)
    }

    fn open_folder(&self, plan: &BasePlan) -> Result<PathBuf, RunError> {
        let descriptions = plan.descriptions()?;
        let Some(folder) = &self.resume else {
            let folder = run::Folder::create(&self.runs.join("explore"), &plan.name, self.source.seed.unwrap_or(1))?;
            folder.write(PLAN_FILE, descriptions[0].as_bytes())?;
            folder.close();
            fs::create_dir(folder.file("runs"))?;
            return Ok(folder.path().into());
        };
        match fs::read_to_string(folder.join(PLAN_FILE)) {
            Ok(stored) if descriptions.contains(&stored) => Ok(folder.canonicalize()?),
            Ok(_) => Err(RunError::Unavailable(format!(
                "the search in `{}` had another plan or other options; repeat its command, or leave `--resume` out",
                folder.display()
            ))),
            Err(_) => Err(RunError::NotFound(format!("`{}` is not the folder of a search", folder.display()))),
        }
    }

    fn search(
        &self,
        runner: &TrialRunner<'_>,
        state: SearchState,
        folder: &Path,
        emit: &mut dyn FnMut(ExploreEvent<'_>),
    ) -> Result<SearchState, RunError> {
        let (plan, deadline) = (runner.plan, deadline(self.time));
        let stored_first = state.trials.iter().find(|trial| trial.number == 0);
        stored_first.inspect(|trial| _ = runner.first_run.set(trial.work_of_whole_load(plan)));
        let first_seed = stored_first.map(|trial| trial.case.seed).or(self.source.seed).unwrap_or(1);
        let first = state.trials.iter().map(|trial| trial.number + 1).max().unwrap_or(0);
        emit(ExploreEvent::Started { folder, kinds: &plan.kinds, seed: first_seed.wrapping_add(first) });
        let (state, (sender, new_failures)) = (Mutex::new(state), mpsc::channel());
        let lock = || base::thread::lock(&state);
        // Returns whether the run has failed, or `None` if the search is over.
        let run_trial = move |job: &SeedJob<'_>| -> Result<Option<bool>, RunError> {
            if runner.stop.is_set() || (job.seed > first && Instant::now() + lock().mean_run_time() >= deadline) {
                return Ok(None);
            }
            let trial = if job.seed == 0 {
                first_run::run(runner, first_seed)?
            } else {
                let time_left = deadline.saturating_duration_since(Instant::now()).min(runner.timeout / 4);
                let case = lock().draw(plan, first_seed.wrapping_add(job.seed), time_left)?;
                let case = Case { max_calls: runner.call_budget(), ..case };
                runner.run_with_control(case, job.worker, &|| job.is_obsolete())?
            };
            let Some(trial) = trial else { return Ok(None) };
            if let (0, Outcome::Error(error)) = (job.seed, &trial.outcome) {
                let hint = if plan.is_traced { "\nif it cannot run in virtual time, add `--real-time`" } else { "" };
                return Err(RunError::Unavailable(format!("the plan does not run even without faults: {error}{hint}")));
            }
            let _ = runner.first_run.set(trial.work_of_whole_load(plan));
            let run = runner.runs.join(trial.run.clone().unwrap_or_default());
            let mut state = lock();
            let new_symptoms = state.add(Trial { number: job.seed, ..trial }, runner)?;
            new_symptoms.into_iter().for_each(|symptom| _ = sender.send((symptom, run.clone())));
            Ok(state.trials.last().map(|trial| trial.symptoms().next().is_some()))
        };
        let is_last =
            |failed: &Result<bool, RunError>| failed.as_ref().map_or(true, |failed| *failed && self.until_invalid);
        let numbers = first..=first.saturating_add(self.max_runs.max(1) - 1);
        base::thread::scope(|scope| {
            let workers = scope.spawn(move || {
                let (mut last, run_trial) = (Ok(false), |job: &SeedJob<'_>| run_trial(job).transpose());
                // The first run sets the budgets of the others, and shows what they can aim at.
                let has_first_run = runner.first_run.get().is_some();
                let rest = *numbers.start() + u64::from(!has_first_run)..=*numbers.end();
                for numbers in (!has_first_run).then_some(first..=first).into_iter().chain([rest]) {
                    if !numbers.is_empty() && !is_last(&last) {
                        seeds::search(numbers, runner.cores.len(), &run_trial, &is_last, &mut |result| last = result);
                    }
                }
                last
            });
            loop {
                match new_failures.recv_timeout(PROGRESS_INTERVAL) {
                    Ok((symptom, run)) => emit(ExploreEvent::Found { symptom: &symptom, run: &run }),
                    Err(RecvTimeoutError::Timeout) => emit(ExploreEvent::Progress(&lock().summary(plan, folder))),
                    Err(RecvTimeoutError::Disconnected) => break,
                }
            }
            workers.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })?;
        Ok(state.into_inner().unwrap_or_else(PoisonError::into_inner))
    }
}

fn deadline(time: Duration) -> Instant {
    const CENTURY: Duration = Duration::from_secs(100 * 365 * 86_400);
    Instant::now() + time.min(CENTURY)
}

impl SearchState {
    /// Reads the trials so far, and locks their file against a second search.
    fn load(folder: &Path, plan: &BasePlan) -> Result<SearchState, RunError> {
        let mut log = fs::File::options().create(true).append(true).open(folder.join(TRIALS_FILE))?;
        if log.try_lock().is_err() {
            return Err(RunError::Unavailable(format!("the search in `{}` is still running", folder.display())));
        }
        let lines = fs::read(folder.join(TRIALS_FILE))?;
        // A kill may have cut the last line short.
        if lines.last().is_some_and(|byte| *byte != b'\n') {
            log.write_all(b"\n")?;
        }
        let mut state = SearchState {
            trials: Vec::new(),
            coverage: Coverage::default(),
            log,
            repeats: RepeatRecord::read(folder),
            seen: BTreeSet::new(),
            is_resumed: !lines.is_empty(),
        };
        for mut trial in
            lines.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice::<Trial>(line).ok())
        {
            state.coverage.count_draws(&trial.case);
            state.coverage.add(&mut trial, plan);
            excuse_known(&mut trial, &plan.known_failures);
            state.repeats.excuse_fixed(&mut trial);
            state.seen.extend(signatures(&trial));
            state.trials.push(trial);
        }
        Ok(state)
    }

    /// A case whose run should not take longer than `time_left`.
    fn draw(&mut self, plan: &BasePlan, seed: u64, time_left: Duration) -> Result<Case, RunError> {
        let rounds = self.coverage.costs.rounds(plan, time_left);
        let mut attempt = 0;
        loop {
            let rng = &mut Seed(seed).derive("case").nth(attempt).rng();
            let mut strategies = self.coverage.shares.in_turn(plan);
            strategies.retain(|strategy| attempt < MAX_DRAWS / 2 || *strategy == Strategy::Swarm);
            let drawn = strategies.into_iter().find_map(|strategy| self.draw_with(strategy, plan, seed, rounds, rng));
            let mut case = drawn.expect("swarm testing always has a case");
            plan.set_settle_time(&mut case);
            attempt += 1;
            match plan.render(&case) {
                Ok(_) => {
                    self.coverage.count_draws(&case);
                    return Ok(case);
                }
                Err(diagnostics) if attempt == MAX_DRAWS => return Err(diagnostics.into()),
                Err(_) => {}
            }
        }
    }

    /// `None` if the strategy has nothing to try.
    fn draw_with(
        &mut self,
        strategy: Strategy,
        plan: &BasePlan,
        seed: u64,
        rounds: u64,
        rng: &mut Rng,
    ) -> Option<Case> {
        let coverage = &mut self.coverage;
        let mut case = match strategy {
            Strategy::Aim => aim::draw(plan, &mut coverage.points, true, rng)?,
            Strategy::AimAtStart => aim::draw(plan, &mut coverage.points, false, rng)?,
            Strategy::Mutate if !self.is_resumed => return None,
            Strategy::Mutate => corpus::mutate(plan, coverage, rng)?,
            Strategy::Sweep => sweep::draw(plan, coverage, rounds, rng)?,
            Strategy::Hold => holds::draw(plan, &coverage.functions, rounds, rng)?,
            Strategy::Swarm => Swarm::new(plan, coverage, Seed(rng.next_u64())).draw(rounds),
        };
        case.strategy = strategy;
        // The others repeat an earlier run, with its seed and settings.
        if matches!(strategy, Strategy::Sweep | Strategy::Hold | Strategy::Swarm) {
            case.seed = seed;
            SettingsDraw { plan, coverage, rng }.add_to(&mut case);
        }
        Some(case)
    }

    /// Of the runs after the first, which has no faults.
    fn mean_run_time(&self) -> Duration {
        let later = self.trials.get(1..).unwrap_or_default();
        let seconds = later.iter().map(|trial| trial.seconds).sum::<f64>() / later.len() as f64;
        Duration::try_from_secs_f64(seconds).unwrap_or_default()
    }

    fn summary(&self, plan: &BasePlan, folder: &Path) -> ExploreSummary {
        ExploreSummary::new(plan, folder, &self.trials, &self.coverage)
    }

    /// Stores a trial, and returns the headlines of its symptoms that are new.
    fn add(&mut self, mut trial: Trial, runner: &TrialRunner<'_>) -> Result<Vec<String>, RunError> {
        // The plan's list of known failures may change before the search is resumed.
        let mut counted = trial.clone();
        excuse_known(&mut counted, &runner.plan.known_failures);
        let mut new = signatures(&counted);
        new.retain(|signature| self.seen.insert(signature.clone()));
        if new.is_empty() {
            runner.remove_run(&mut trial);
        }
        self.coverage.add(&mut trial, runner.plan);
        let line = serde_json::to_string(&trial).map_err(std::io::Error::from)? + "\n";
        self.log.write_all(&plan::secret::redact_file(Path::new(TRIALS_FILE), line.as_bytes()))?;
        new.retain(|_| matches!(counted.outcome, Outcome::Failed(_)));
        let headlines = new.iter().map(|symptom| trial.headline(symptom)).collect();
        self.trials.push(Trial { outcome: counted.outcome, excused: counted.excused, ..trial });
        Ok(headlines)
    }
}

fn signatures(trial: &Trial) -> Vec<String> {
    trial.symptoms().cloned().chain(reason_signature(&trial.outcome)).collect()
}
