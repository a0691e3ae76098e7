//! Finds when the failure of a run in virtual time became inevitable.
//!
//! A *continuation* repeats the run up to a moment, and goes on with another seed. From the end of the
//! run all of them fail, and from its start usually few. Bisection narrows down where that changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use base::Time;
use report::{FailureCause, RunResults};
use run::record::FaultRecord;
use run::{Folder, RunError, Stop};
use runner::seeds::{self, SeedJob};
use testbed::child::StopReason;

use crate::running::symptoms::{signatures, texts};

/// The continuations from each moment.
const CONTINUATIONS: u32 = 6;
/// The search ends when the jump is within this many microseconds.
const RESOLUTION_US: u64 = 1_000;

struct CauseSearch<'a> {
    run: &'a Folder,
    symptoms: BTreeSet<String>,
    /// Where the continuations go.
    scratch: Folder,
    deadline: Instant,
    stop: &'a Stop,
}

/// Searches for at most `time`, and reports each step. `None` if there was no time for the first.
///
/// # Errors
/// If the run has not failed, or does not fail again.
pub fn find_cause(
    run: &Folder,
    runs: &std::path::Path,
    time: Duration,
    stop: &Stop,
    on_step: &mut dyn FnMut(&FailureCause),
) -> Result<Option<FailureCause>, RunError> {
    let results = run.read_json::<RunResults>("results.json").filter(|results| results.exit_code == 1);
    let results =
        results.ok_or(RunError::Unavailable("this run has not failed, so there is no cause to find".into()))?;
    let lines = run.read_lines::<serde_json::Value>("events.jsonl");
    let end_us = (lines.iter().filter_map(|event| event["at"].as_f64()).fold(0.001, f64::max) * 1e6) as u64;
    let deadline = Instant::now() + time.min(Duration::from_secs(u32::MAX.into()));
    let scratch = Folder::create(runs, "cause", results.seed)?;
    let search = CauseSearch { run, symptoms: texts(&signatures(&results)), scratch, deadline, stop };
    let cause = search.bisect(end_us, on_step);
    search.scratch.close();
    std::fs::remove_dir_all(search.scratch.path()).map_err(RunError::from).and(cause)
}

impl CauseSearch<'_> {
    fn bisect(&self, end_us: u64, on_step: &mut dyn FnMut(&FailureCause)) -> Result<Option<FailureCause>, RunError> {
        let faults: Vec<FaultRecord> = self.run.read_lines("faults.jsonl");
        match self.count_failures(u64::from(u32::MAX) * 1_000, 1)? {
            Some(0) => {
                return Err(RunError::Unavailable(
                    "the run does not fail again; see `assize replay` without `--cause`".into(),
                ));
            }
            None => return Ok(None),
            Some(_) => {}
        }
        let Some(at_start) = self.count_failures(0, CONTINUATIONS)? else { return Ok(None) };
        let mut failures = BTreeMap::from([(0, at_start), (end_us, CONTINUATIONS)]);
        let mut span = (0, end_us);
        // A jump is most likely at a fault, so the moments just before and after each are tried first.
        let edges =
            faults.iter().filter(|fault| fault.proven).flat_map(|fault| [fault.start_ns / 1_000, fault.end_ns / 1_000]);
        let likely =
            BTreeSet::from_iter(edges.flat_map(|at| [at.saturating_sub(RESOLUTION_US / 2), at + RESOLUTION_US / 2]));
        let has_jump = at_start + 1 < CONTINUATIONS;
        loop {
            let cause = describe(&failures, has_jump.then_some(span), &faults);
            on_step(&cause);
            let inside = Vec::from_iter(likely.iter().filter(|at| span.0 < **at && **at < span.1));
            let at = inside.get(inside.len() / 2).map_or(span.0.midpoint(span.1), |at| **at);
            let is_open = cause.is_sharp() && span.1 - span.0 > RESOLUTION_US;
            let Some(failed) = is_open.then(|| self.count_failures(at, CONTINUATIONS)).transpose()?.flatten() else {
                return Ok(Some(cause));
            };
            failures.insert(at, failed);
            *(if 2 * failed > at_start + CONTINUATIONS { &mut span.1 } else { &mut span.0 }) = at;
        }
    }

    /// How many continuations from this microsecond fail as the run did. `None` if the time is up.
    fn count_failures(&self, at_us: u64, count: u32) -> Result<Option<u32>, RunError> {
        let cores = experiments::search::cores();
        let mut outcomes = Vec::new();
        let is_over = || self.stop.is_set() || Instant::now() >= self.deadline;
        let replay_settings = run::REGISTRY.replay_settings(&std::fs::read_to_string(self.run.file("plan.toml"))?);
        let fails = |job: &SeedJob<'_>| -> Result<bool, RunError> {
            experiments::search::pin_to_core(cores[job.worker]);
            let mut set =
                vec![format!("--set=virtual.fork_at={at_us}us"), format!("--set=virtual.fork_seed={}", job.seed)];
            set.extend(replay_settings.iter().map(|(key, value)| format!("--set={key}={value}")));
            let must_stop = &mut || StopReason::from_flags(self.stop.is_set(), is_over());
            let child = experiments::search::run_in_child(
                self.run.file("plan.toml").as_os_str(),
                &set,
                self.scratch.path(),
                must_stop,
            )?;
            let results = child
                .folder
                .as_ref()
                .and_then(|folder| Folder::open(folder).ok()?.read_json::<RunResults>("results.json"));
            child.folder.iter().try_for_each(std::fs::remove_dir_all)?;
            Ok(results.is_some_and(|results| {
                results.exit_code == 1 && !texts(&signatures(&results)).is_disjoint(&self.symptoms)
            }))
        };
        let job = |job: &SeedJob<'_>| {
            if is_over() {
                return None;
            }
            let has_failed = fails(job);
            // A run that was cut short has not passed.
            if is_over() { None } else { Some(has_failed) }
        };
        // A thread of its own, because a worker stays on its core.
        let search =
            || seeds::search(1..=count.into(), cores.len(), &job, &Result::is_err, &mut |it| outcomes.push(it));
        base::thread::scope(|scope| scope.spawn(search).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let outcomes = outcomes.into_iter().collect::<Result<Vec<bool>, _>>()?;
        Ok((outcomes.len() == count as usize).then(|| outcomes.iter().filter(|failed| **failed).count() as u32))
    }
}

fn describe(failures: &BTreeMap<u64, u32>, jump: Option<(u64, u64)>, faults: &[FaultRecord]) -> FailureCause {
    let mut cause = FailureCause::default();
    let seconds = |micros: u64| Time(micros * 1_000).seconds();
    cause.samples = failures.iter().map(|(at, failed)| (seconds(*at), *failed, CONTINUATIONS)).collect();
    cause.jump = jump.map(|(from, to)| (seconds(from), seconds(to)));
    if !cause.is_sharp() {
        return cause;
    }
    let is_inside = |nanos: u64| jump.is_some_and(|(from, to)| (from..=to).contains(&(nanos / 1_000)));
    let mut events = Vec::new();
    for FaultRecord { id, text, start_ns, end_ns, evidence, .. } in faults.iter().filter(|fault| fault.proven) {
        if is_inside(*start_ns) {
            let evidence = evidence.first().map_or("", String::as_str);
            events.push((start_ns, format!("fault #{id} begins: {text}; {evidence}")));
        } else if is_inside(*end_ns) {
            events.push((end_ns, format!("fault #{id} ends: {text}")));
        }
    }
    // The faults are recorded in the order of their heals.
    events.sort_by_key(|(at, _)| *at);
    cause.events.extend(events.into_iter().map(|(_, text)| text));
    cause
}
