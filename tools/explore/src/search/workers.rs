//! The loop of a search: each core draws a case, runs it and stores its trial, until the time is up.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use base::thread::lock;
use run::RunError;
use runner::seeds::{self, SeedJob};

use super::deadline;
use crate::case::Case;
use crate::running::{TrialRunner, first_run};
use crate::search::state::SearchState;
use crate::search::{Exploration, ExploreEvent};
use crate::trial::{Outcome, Trial};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Adds trials to `state` until the search is over. The calling thread reports the progress.
pub(super) fn search(
    options: &Exploration<'_>,
    runner: &TrialRunner<'_>,
    state: SearchState,
    folder: &Path,
    emit: &mut dyn FnMut(ExploreEvent<'_>),
) -> Result<SearchState, RunError> {
    let plan = runner.plan;
    let stored_first = state.trials.iter().find(|trial| trial.number == 0);
    stored_first.inspect(|trial| _ = runner.first_run.set(trial.work_of_whole_load(plan)));
    let first_seed = stored_first.map(|trial| trial.case.seed).or(options.source.seed).unwrap_or(1);
    let first = state.trials.iter().map(|trial| trial.number + 1).max().unwrap_or(0);
    let kinds = Vec::from_iter(plan.kinds.iter().map(|kind| kind.name));
    emit(ExploreEvent::Started { folder, kinds: &kinds, seed: first_seed.wrapping_add(first) });
    let state = Mutex::new(state);
    let (found, new_failures) = mpsc::channel();
    let workers =
        Workers { options, runner, state: &state, deadline: deadline(options.time), first_seed, first, found };
    base::thread::scope(|scope| {
        let workers = scope.spawn(move || workers.run());
        loop {
            match new_failures.recv_timeout(PROGRESS_INTERVAL) {
                Ok((symptom, run)) => emit(ExploreEvent::Found { symptom: &symptom, run: &run }),
                Err(RecvTimeoutError::Timeout) => emit(ExploreEvent::Progress(&lock(&state).summary(plan, folder))),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        workers.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    Ok(state.into_inner().unwrap_or_else(PoisonError::into_inner))
}

struct Workers<'a> {
    options: &'a Exploration<'a>,
    runner: &'a TrialRunner<'a>,
    state: &'a Mutex<SearchState>,
    deadline: Instant,
    /// The seed of trial 0.
    first_seed: u64,
    /// The number of the first trial that is not stored yet.
    first: u64,
    /// Takes each new symptom with its run folder.
    found: Sender<(String, PathBuf)>,
}

impl Workers<'_> {
    fn run(self) -> Result<(), RunError> {
        let run_trial = |job: &SeedJob<'_>| self.run_trial(job).transpose();
        let is_last = |failed: &Result<bool, RunError>| {
            failed.as_ref().map_or(true, |failed| *failed && self.options.until_invalid)
        };
        // The first run sets the budgets of the others, and shows what they can aim at.
        let alone = self.runner.first_run.get().is_none().then_some(self.first..=self.first);
        let last_number = self.first.saturating_add(self.options.max_runs.max(1) - 1);
        let rest = self.first + u64::from(alone.is_some())..=last_number;
        let mut last = Ok(false);
        for numbers in alone.into_iter().chain([rest]) {
            if !numbers.is_empty() && !is_last(&last) {
                seeds::search(numbers, self.runner.cores.len(), &run_trial, &is_last, &mut |result| last = result);
            }
        }
        last.map(drop)
    }

    /// Returns whether the run has failed, or `None` if the search is over.
    fn run_trial(&self, job: &SeedJob<'_>) -> Result<Option<bool>, RunError> {
        let Workers { runner, deadline, first_seed, first, .. } = *self;
        let plan = runner.plan;
        if runner.stop.is_set() || (job.seed > first && Instant::now() + lock(self.state).mean_run_time() >= deadline) {
            return Ok(None);
        }
        let trial = if job.seed == 0 {
            first_run::run(runner, first_seed)?
        } else {
            let time_left = deadline.saturating_duration_since(Instant::now()).min(runner.timeout / 4);
            let case = lock(self.state).draw(plan, first_seed.wrapping_add(job.seed), time_left)?;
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
        let mut state = lock(self.state);
        let new_symptoms = state.add(Trial { number: job.seed, ..trial }, runner)?;
        new_symptoms.into_iter().for_each(|symptom| _ = self.found.send((symptom, run.clone())));
        Ok(state.trials.last().map(|trial| trial.symptoms().next().is_some()))
    }
}
