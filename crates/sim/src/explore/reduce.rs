//! Shrinks a failing run to the few steps that cause the failure.
//!
//! The run is recorded as [`Steps`], and steps are deleted as long as the rest still fails: first
//! whole groups, then halves, quarters and so on, down to single steps (delta debugging: Zeller &
//! Hildebrandt 2002). A deleted message never arrives and a deleted timer never fires, so the steps
//! that depend on them disappear too.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use crate::actors::PROGRESS;
use crate::explore::case::{Case, Faults};
use crate::explore::run::Run;
use crate::explore::shrink::Shrinker;
use crate::explore::steps::{StepTrace, Steps};
use crate::steps::{Step, TargetSpec, TimedStep};

/// The maximum number of passes over single steps. One deletion may enable another.
const PASSES: usize = 4;

/// A counterexample of this many steps is short enough.
const SHORT_ENOUGH_STEPS: usize = 20;

/// The length of the shortest suffix of a run that is tried on its own.
const MIN_SUFFIX_STEPS: usize = 64;

/// With at most this many steps left, pairs of steps are deleted too.
const MAX_STEPS_FOR_PAIRS: usize = 80;

impl Shrinker<'_> {
    /// Reduces the case to its essential steps. With the remaining budget, it tries other runs
    /// under the same conditions for a shorter result. Returns `None` if no list of steps fails.
    pub(super) fn shortest_counterexample(&mut self, case: &Case) -> Result<Option<Case>, String> {
        // Steps can express only register operations. Other clients are dropped if the run still
        // fails.
        let clientless;
        let case = match self.subject.dialogue(case) {
            None => case,
            Some(_) => {
                let Some(variant) = self.without_clients(case)? else { return Ok(None) };
                clientless = variant;
                &clientless
            }
        };
        let mut best = self.reduce_to_steps(case)?;
        // If no list of steps fails, keep half of the budget for deleting faults.
        let reserve = if best.is_some() { 0 } else { self.budget / 2 };
        let mut seed = case.seed;
        while self.budget > reserve && best.as_ref().is_none_or(|best| steps_of(best).len() > SHORT_ENOUGH_STEPS) {
            seed = seed.wrapping_add(1);
            let other = Case { seed, ..case.clone() };
            if self.fails(&other)?.is_none() {
                continue;
            }
            if let Some(steps) = self.reduce_to_steps(&other)?
                && best.as_ref().is_none_or(|best| steps_of(&steps).len() < steps_of(best).len())
            {
                best = Some(steps);
            }
        }
        Ok(best)
    }

    /// Finds a variant of the case that fails without clients.
    fn without_clients(&mut self, case: &Case) -> Result<Option<Case>, String> {
        if self.failed_check == PROGRESS {
            return Ok(None);
        }
        // Without clients, the failure may need a longer run or another seed.
        let mut clientless = Case { clients: 0, storm: 2 * case.storm, ..case.clone() };
        let reserve = self.budget / 2;
        while self.budget > reserve {
            if self.fails(&clientless)?.is_some() {
                self.truncate(&mut clientless)?;
                return Ok(Some(clientless));
            }
            clientless.seed = clientless.seed.wrapping_add(1);
        }
        Ok(None)
    }

    /// Converts the case to steps, and minimizes them.
    fn reduce_to_steps(&mut self, case: &Case) -> Result<Option<Case>, String> {
        let mut steps = case.in_steps(self.subject)?;
        if self.failed_check == PROGRESS {
            // A progress failure needs the fault-free phase after the steps.
            steps.calm = case.calm;
        }
        let Some(run) = self.fails(&steps)? else { return Ok(None) };
        keep_executed(&mut steps, &run);
        self.make_syncs_immediate(&mut steps)?;
        self.delete_middle(&mut steps)?;
        self.delete_groups(&mut steps)?;
        self.delete_kinds(&mut steps)?;
        self.delete_chunks(&mut steps, usize::MAX, is_spontaneous)?;
        self.delete_chunks(&mut steps, usize::MAX, |_| true)?;
        self.remove_idle_time(&mut steps)?;
        self.make_syncs_immediate(&mut steps)?;
        self.target_directly(&mut steps)?;
        for _ in 0..PASSES {
            let before = steps_of(&steps).len();
            self.delete_chunks(&mut steps, 8, |_| true)?;
            self.delete_pairs(&mut steps)?;
            if steps_of(&steps).len() == before {
                break;
            }
        }
        Ok(Some(steps))
    }

    /// Tries to keep only a suffix of the steps, alone or after an equally long prefix (which
    /// elects a leader). The middle of a run is rarely the cause.
    fn delete_middle(&mut self, best: &mut Case) -> Result<(), String> {
        let mut suffix_len = MIN_SUFFIX_STEPS;
        while 2 * suffix_len < steps_of(best).len() {
            for prefix_len in [0, suffix_len] {
                let keep_ends = |steps: &mut Steps| {
                    steps.loose = true;
                    steps.stages.drain(prefix_len..steps.stages.len() - suffix_len);
                };
                if self.try_steps(best, keep_ends)? {
                    return Ok(());
                }
            }
            suffix_len *= 2;
        }
        Ok(())
    }

    /// Applies an edit to the steps if the result still fails.
    fn try_steps(&mut self, best: &mut Case, edit: impl FnOnce(&mut Steps)) -> Result<bool, String> {
        if self.budget == 0 {
            return Ok(false);
        }
        let mut candidate = best.clone();
        let Faults::Steps(steps) = &mut candidate.faults else { return Ok(false) };
        edit(steps);
        let Some(run) = self.fails(&candidate)? else { return Ok(false) };
        keep_executed(&mut candidate, &run);
        *best = candidate;
        Ok(true)
    }

    /// Makes syncs immediate where the failure does not depend on their timing.
    fn make_syncs_immediate(&mut self, best: &mut Case) -> Result<(), String> {
        let make_immediate = |steps: &mut Steps, node: Option<u16>| {
            steps.slow.retain(|slow| node.is_some_and(|node| *slow != node));
            steps.loose = true;
        };
        if !self.try_steps(best, |steps| make_immediate(steps, None))? {
            for node in 0..best.nodes as u16 {
                self.try_steps(best, |steps| make_immediate(steps, Some(node)))?;
            }
        }
        Ok(())
    }

    /// Removes idle time, so that the clock advances only for timers.
    fn remove_idle_time(&mut self, best: &mut Case) -> Result<(), String> {
        let remove_idle_time = |steps: &mut Steps| {
            steps.tick = Duration::from_micros(100);
            steps.stages.iter_mut().for_each(|timed| timed.at = 0);
        };
        self.try_steps(best, remove_idle_time).map(drop)
    }

    /// Makes clients send directly to the server that performs the operation.
    fn target_directly(&mut self, best: &mut Case) -> Result<(), String> {
        let mut index = 0;
        while self.budget > 0 && index < steps_of(best).len() {
            if let Step::Invoke(..) = &steps_of(best)[index].step {
                for node in 0..best.nodes as u16 {
                    let before = steps_of(best).len();
                    let retarget = |steps: &mut Steps| {
                        steps.loose = true;
                        if let Step::Invoke(_, operation) = &mut steps.stages[index].step {
                            operation.aim = TargetSpec::Node(node);
                        }
                    };
                    let mut candidate = best.clone();
                    if self.try_steps(&mut candidate, retarget)? && steps_of(&candidate).len() < before {
                        *best = candidate;
                    }
                }
            }
            index += 1;
        }
        Ok(())
    }

    /// Deletes the steps of groups of clients, then of each server.
    fn delete_groups(&mut self, best: &mut Case) -> Result<(), String> {
        self.try_steps(best, |steps| steps.stages.iter_mut().for_each(|timed| timed.more = false))?;
        self.try_steps(best, |steps| steps.stages.retain(|timed| !matches!(timed.step, Step::Lost(..))))?;
        self.try_steps(best, |steps| steps.stages.retain(|timed| !matches!(timed.step, Step::GiveUp(_))))?;
        let Faults::Steps(steps) = &best.faults else { return Ok(()) };
        let clients: Vec<u32> = steps.invoking_clients().into_iter().collect();
        let mut size = clients.len() / 2;
        while size > 0 {
            for group in clients.chunks(size) {
                self.try_steps(best, |steps| steps.stages.retain(|timed| !is_of_clients(timed, group)))?;
            }
            size /= 2;
        }
        for node in 0..best.nodes as u16 {
            self.try_steps(best, |steps| steps.stages.retain(|timed| !is_of_server(timed, node)))?;
        }
        Ok(())
    }

    /// Deletes all steps with the same signature, first for all participants and then for each.
    /// Periodic traffic is most of a long run, and rarely the cause.
    fn delete_kinds(&mut self, best: &mut Case) -> Result<(), String> {
        for signature in [global_signature, local_signature] {
            let kinds: BTreeSet<StepSignature> =
                steps_of(best).iter().filter_map(|timed| signature(&timed.step)).collect();
            for kind in kinds {
                self.try_steps(best, |steps| {
                    steps.stages.retain(|timed| signature(&timed.step).as_ref() != Some(&kind))
                })?;
            }
        }
        Ok(())
    }

    /// Deletes chunks of the selected steps, from the end backwards, halving the size down to 1.
    fn delete_chunks(&mut self, best: &mut Case, size: usize, is_selected: fn(&Step) -> bool) -> Result<(), String> {
        let indices = |best: &Case| -> Vec<usize> {
            let selected = steps_of(best).iter().enumerate().filter(|(_, timed)| is_selected(&timed.step));
            selected.map(|(index, _)| index).collect()
        };
        let mut size = (indices(best).len() / 2).min(size).max(1);
        loop {
            let mut selected = indices(best);
            let mut end = selected.len();
            while end > 0 && self.budget > 0 {
                let start = end.saturating_sub(size);
                if self.try_steps(best, |steps| remove(&mut steps.stages, &selected[start..end]))? {
                    selected = indices(best);
                }
                end = start.min(selected.len());
            }
            if size == 1 {
                return Ok(());
            }
            size /= 2;
        }
    }

    /// Deletes pairs that cannot be deleted singly, such as a crash and its restart, or a request
    /// and its response.
    fn delete_pairs(&mut self, best: &mut Case) -> Result<(), String> {
        let mut first = 0;
        while first < steps_of(best).len() && steps_of(best).len() <= MAX_STEPS_FOR_PAIRS {
            let mut second = first + 1;
            while second < steps_of(best).len() && self.budget > 0 {
                if !self.try_steps(best, |steps| remove(&mut steps.stages, &[first, second]))? {
                    second += 1;
                }
            }
            first += 1;
        }
        Ok(())
    }
}

fn steps_of(case: &Case) -> &[TimedStep] {
    match &case.faults {
        Faults::Steps(steps) => &steps.stages,
        _ => &[],
    }
}

/// Removes the steps at these ascending indices.
fn remove(steps: &mut Vec<TimedStep>, indices: &[usize]) {
    let mut index = 0;
    let mut removed = indices.iter().peekable();
    steps.retain(|_| {
        let is_removed = removed.next_if(|removed| **removed == index).is_some();
        index += 1;
        !is_removed
    });
}

/// Whether a step is caused by no other step.
fn is_spontaneous(step: &Step) -> bool {
    !matches!(step, Step::Deliver(..) | Step::Sync(..) | Step::Told(_) | Step::Lost(..))
}

/// Keeps only the steps that the run executed.
fn keep_executed(case: &mut Case, run: &Run) {
    if let Faults::Steps(steps) = &mut case.faults {
        steps.stages = run.steps.iter().map(executed).collect();
        steps.loose = false;
    }
}

/// An executed step, with the id of the message that it really delivered.
fn executed(traced: &StepTrace) -> TimedStep {
    let step = match (&traced.stage.step, traced.message) {
        (Step::Deliver(..), Some((id, from, to, kind))) => Step::Deliver(id, from, to, kind.into()),
        (step, _) => step.clone(),
    };
    TimedStep { step, ..traced.stage.clone() }
}

/// The kind of a step, its message kind or timer, its sender and its recipient.
type StepSignature = (u8, Cow<'static, str>, u32, u16, u16);

/// A step's signature, without its participant.
fn global_signature(step: &Step) -> Option<StepSignature> {
    let (tag, kind, timer) = match step {
        Step::Deliver(.., kind) => (0, kind.clone(), 0),
        Step::Timer(_, timer) => (1, Cow::Borrowed(""), *timer),
        Step::Sync(..) | Step::Told(_) => (2, Cow::Borrowed(""), 0),
        Step::Administer(..) => (3, Cow::Borrowed(""), 0),
        Step::Act(..) => (4, Cow::Borrowed(""), 0),
        Step::Lost(..) | Step::Invoke(..) | Step::GiveUp(_) => return None,
    };
    Some((tag, kind, timer, 0, 0))
}

/// A step's signature, with its participant.
fn local_signature(step: &Step) -> Option<StepSignature> {
    let (tag, kind, timer, ..) = global_signature(step)?;
    match step {
        Step::Deliver(_, from, to, _) => Some((tag, kind, timer, *from, *to)),
        Step::Timer(who, _) => Some((tag, kind, timer, *who, 0)),
        Step::Act(fault, ..) => Some((tag, kind, timer, fault.server()?, 0)),
        _ => None,
    }
}

fn is_of_clients(timed: &TimedStep, clients: &[u32]) -> bool {
    matches!(timed.step, Step::Invoke(client, _) | Step::Administer(client, ..) | Step::GiveUp(client) if clients.contains(&client))
}

fn is_of_server(timed: &TimedStep, node: u16) -> bool {
    match &timed.step {
        Step::Timer(who, _) | Step::Sync(who, _) | Step::Told(who) | Step::Lost(who, ..) => *who == node,
        Step::Act(fault, ..) => fault.server() == Some(node),
        Step::Deliver(..) | Step::Invoke(..) | Step::Administer(..) | Step::GiveUp(_) => false,
    }
}
