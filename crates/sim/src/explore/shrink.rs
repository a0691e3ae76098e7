//! Shrinks a failing case to the smallest one that fails in the same way, in three steps.
//!
//! 1. *Fail sooner*: try other seeds under the same conditions, in runs of half the length, then a
//!    quarter, and so on.
//! 2. *Simplify the conditions*: remove loss, latency tails and kinds of faults, and use fewer
//!    servers, clients and keys. Such a change shifts every later decision, so each is tried with
//!    several seeds.
//! 3. *Delete single faults*, each with the action that heals it (delta debugging: Zeller &
//!    Hildebrandt 2002). The rest of the run is unaffected, because every participant has its own
//!    random stream.

use std::time::Duration;

use base::delta_debug::{Attempt, minimize};

use crate::actors::PROGRESS;
use crate::explore::case::{Case, Faults};
use crate::explore::run::{Finding, Run, SearchSubject};
use crate::faults::FaultMix;
use crate::sim_fault::SimFault;
use crate::trace::Transcript;

/// The smallest failing case that was found.
#[derive(Clone, Debug)]
pub struct ShrinkResult {
    /// The case.
    pub case: Case,
    /// Its run, with the transcript.
    pub run: Run,
    /// The number of runs that shrinking took.
    pub tries: u32,
}

/// A run that fails within this time is short enough.
const SHORT_ENOUGH: Duration = Duration::from_millis(300);

/// Seeds that are tried for each simpler condition.
const SEEDS_PER_CANDIDATE: u64 = 4;

/// Shrinks a case that fails with `finding`, until the budget of simulated events is used up or
/// `stop` returns true. The result fails the same oracle or model. It is the original case if no
/// smaller one fails.
///
/// # Errors
///
/// If the case's parameters are invalid.
pub fn shrink(
    case: &Case,
    finding: &Finding,
    subject: &dyn SearchSubject,
    events: u64,
    stop: &dyn Fn() -> bool,
) -> Result<ShrinkResult, String> {
    // Half of the budget is reserved for minimizing the steps.
    let mut shrinker =
        Shrinker { failed_check: &finding.by, subject, stop, budget: events / 2, max_events: u64::MAX, tries: 0 };
    let mut best = case.clone();
    shrinker.max_events = case.run(subject, Transcript::Off)?.events;
    shrinker.fail_sooner(&mut best)?;
    shrinker.simplify(&mut best)?;
    shrinker.budget += if stop() { 0 } else { events / 2 };
    match shrinker.shortest_counterexample(&best)? {
        Some(steps) => best = steps,
        None => {
            shrinker.convert_to_script(&mut best)?;
            shrinker.delete_faults(&mut best);
        }
    }
    let run = best.run(subject, Transcript::Kinds)?;
    Ok(ShrinkResult { case: best, run, tries: shrinker.tries })
}

pub(super) struct Shrinker<'a> {
    /// The oracle or model that every smaller case must fail too.
    pub(super) failed_check: &'a str,
    pub(super) subject: &'a dyn SearchSubject,
    /// Returns true when shrinking should stop.
    stop: &'a dyn Fn() -> bool,
    /// The remaining budget, in events.
    pub(super) budget: u64,
    /// The events of the shortest failing run so far. Simpler conditions that need more are
    /// rejected.
    max_events: u64,
    pub(super) tries: u32,
}

impl Shrinker<'_> {
    /// Runs a case, and returns the run if it fails in the same way. Invalid settings count as a
    /// pass.
    pub(super) fn fails(&mut self, case: &Case) -> Result<Option<Run>, String> {
        if self.budget == 0 || (self.stop)() {
            self.budget = 0;
            return Ok(None);
        }
        let Ok(run) = case.run(self.subject, Transcript::Off) else { return Ok(None) };
        self.budget = self.budget.saturating_sub(cost(case, &run));
        self.tries += 1;
        let is_same_failure = run.finding.as_ref().is_some_and(|finding| finding.by == self.failed_check);
        Ok(is_same_failure.then_some(run))
    }

    /// Repeatedly halves the time to failure by trying other seeds. A late failure of a long run
    /// usually occurs early in one of many short runs, which are cheaper to minimize.
    fn fail_sooner(&mut self, best: &mut Case) -> Result<(), String> {
        if is_liveness(self.failed_check) {
            return Ok(());
        }
        let reserve = self.budget / 2;
        self.truncate(best)?;
        let mut fails_at = best.run(self.subject, Transcript::Off)?.simulated.min(best.storm);
        while fails_at > SHORT_ENOUGH {
            // The failure may depend on the conditions of a fork, so both sets are tried.
            let conditions =
                best.conditions().map(|conditions| Case { storm: fails_at / 2, calm: Duration::ZERO, ..conditions });
            let mut failing = None;
            while failing.is_none() && self.budget > reserve {
                let seed = best.seed.wrapping_add(u64::from(self.tries) + 1);
                let case = Case { seed, ..conditions[self.tries as usize % conditions.len()].clone() };
                failing = self.fails(&case)?.map(|run| (case, run));
            }
            let Some((case, run)) = failing else { return Ok(()) };
            self.max_events = run.events;
            fails_at = run.simulated.min(case.storm);
            *best = case;
        }
        Ok(())
    }

    /// Shortens the fault phase to just after the failure.
    pub(super) fn truncate(&mut self, best: &mut Case) -> Result<(), String> {
        let last_fork = best.forks.last().map_or(Duration::ZERO, |fork| Duration::from_nanos(fork.at));
        let mut step = best.storm.saturating_sub(last_fork) / 2;
        while step > SHORT_ENOUGH / 2 {
            let shorter = Case { storm: best.storm.saturating_sub(step), calm: Duration::ZERO, ..best.clone() };
            if let Some(run) = self.fails(&shorter)? {
                self.max_events = run.events;
                *best = shorter;
            }
            step /= 2;
        }
        Ok(())
    }

    /// Applies the simplifications until none keeps the failure.
    fn simplify(&mut self, best: &mut Case) -> Result<(), String> {
        loop {
            let mut simplified = false;
            for simplify in SIMPLIFICATIONS {
                let mut candidate = best.clone();
                simplify(&mut candidate);
                if candidate != *best
                    && let Some(failing) = self.find_failing_seed(&candidate)?
                {
                    *best = failing;
                    simplified = true;
                }
            }
            for name in best.parameters.keys().cloned().collect::<Vec<_>>() {
                let mut candidate = best.clone();
                candidate.parameters.remove(&name);
                if let Some(failing) = self.find_failing_seed(&candidate)? {
                    *best = failing;
                    simplified = true;
                }
            }
            if !simplified {
                return Ok(());
            }
        }
    }

    fn find_failing_seed(&mut self, candidate: &Case) -> Result<Option<Case>, String> {
        for offset in 0..SEEDS_PER_CANDIDATE {
            let case = Case { seed: candidate.seed.wrapping_add(offset), ..candidate.clone() };
            if let Some(run) = self.fails(&case)?.filter(|run| run.events <= self.max_events) {
                self.max_events = run.events;
                return Ok(Some(case));
            }
        }
        Ok(None)
    }

    /// Replaces the random faults with the script of those injected up to the failure.
    fn convert_to_script(&mut self, best: &mut Case) -> Result<(), String> {
        let Some(run) = self.fails(best)? else { return Ok(()) };
        let stopped_early = run.simulated < best.storm;
        let storm = if stopped_early { run.simulated + Duration::from_nanos(1) } else { best.storm };
        let script = Case { faults: Faults::Script(run.acts), storm, ..best.clone() };
        if self.fails(&script)?.is_some() {
            *best = script;
        }
        Ok(())
    }

    /// Deletes halves, quarters and so on of the faults, down to single ones.
    fn delete_faults(&mut self, best: &mut Case) {
        let Faults::Script(acts) = &best.faults else { return };
        let faults = pair_with_heals(acts);
        let chunk = faults.len();
        minimize(faults, chunk, &mut |kept| {
            let candidate = Case { faults: Faults::Script(flatten(&kept)), ..best.clone() };
            let Ok(Some(_)) = self.fails(&candidate) else { return Attempt::Passes };
            *best = candidate;
            Attempt::Fails(kept)
        });
    }
}

/// Whether this check is about liveness, whose failures need the whole run.
fn is_liveness(check: &str) -> bool {
    check == PROGRESS || check == "livelock"
}

/// The cost of a run, in events of an ordinary run. Replaying steps is slower, because each is
/// looked up.
fn cost(case: &Case, run: &Run) -> u64 {
    match &case.faults {
        Faults::Steps(steps) => 100 + 2 * steps.stages.len() as u64 + if case.calm.is_zero() { 0 } else { run.events },
        _ => run.events.max(1),
    }
}

/// Changes that make a case simpler to understand.
const SIMPLIFICATIONS: &[fn(&mut Case)] = &[
    |case| edit_mix(case, |mix| mix.partition = FaultMix::none().partition),
    |case| edit_mix(case, |mix| mix.crash = FaultMix::none().crash),
    |case| edit_mix(case, |mix| mix.crash_after_write = 0.0),
    |case| edit_mix(case, |mix| mix.triggers.clear()),
    |case| edit_mix(case, |mix| _ = mix.triggers.pop()),
    |case| edit_mix(case, |mix| mix.pause = FaultMix::none().pause),
    |case| edit_mix(case, |mix| mix.drift = FaultMix::none().drift),
    |case| edit_mix(case, |mix| mix.jump = FaultMix::none().jump),
    |case| edit_mix(case, |mix| mix.slow_link = FaultMix::none().slow_link),
    |case| edit_mix(case, |mix| mix.flaky_link = FaultMix::none().flaky_link),
    |case| edit_mix(case, |mix| mix.replay = FaultMix::none().replay),
    |case| edit_mix(case, |mix| mix.slow_disk = FaultMix::none().slow_disk),
    |case| edit_mix(case, |mix| mix.fail_disk = FaultMix::none().fail_disk),
    |case| edit_mix(case, |mix| mix.fill_disk = FaultMix::none().fill_disk),
    |case| edit_mix(case, |mix| mix.wipe = FaultMix::none().wipe),
    |case| edit_mix(case, |mix| mix.rot = FaultMix::none().rot),
    |case| case.operator = Duration::ZERO,
    |case| case.nodes = case.nodes.min(3),
    |case| case.late = None,
    |case| case.loss = 0.0,
    |case| case.duplicate = 0.0,
    |case| case.tail = (0.0, Duration::ZERO),
    |case| case.keys = 1,
    |case| case.clients = case.clients.div_ceil(2),
    |case| case.storm = (case.storm / 2).max(Duration::from_millis(200)),
];

fn edit_mix(case: &mut Case, change: impl FnOnce(&mut FaultMix)) {
    if let Faults::Drawn(mix) = &mut case.faults {
        change(mix);
    }
}

/// A fault and its heal.
type Fault = Vec<(u64, SimFault)>;

/// Groups each fault with the action that heals it, so that both are deleted together.
fn pair_with_heals(acts: &[(u64, SimFault)]) -> Vec<Fault> {
    let mut faults: Vec<Fault> = Vec::new();
    for (at, act) in acts {
        let is_healed_by_act = |fault: &&mut Fault| fault.len() == 1 && act.undoes(&fault[0].1);
        match faults.iter_mut().find(is_healed_by_act) {
            Some(fault) => fault.push((*at, act.clone())),
            None => faults.push(vec![(*at, act.clone())]),
        }
    }
    faults
}

fn flatten(faults: &[Fault]) -> Vec<(u64, SimFault)> {
    let mut acts: Vec<(u64, SimFault)> = faults.concat();
    acts.sort_by_key(|(at, _)| *at);
    acts
}
