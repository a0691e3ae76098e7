//! What a search says about the threads of a test command, and about a command that never passes.

use std::collections::BTreeSet;
use std::time::Duration;

use base::units::show_duration;
use serde::Serialize;

use crate::coverage::Coverage;
use crate::reporting::summary::{counted, listed};
use crate::search_run::{Outcome, SearchRun};
use crate::space::BasePlan;

/// A command is given up when it has failed so often without a pass, or a few times and for so long.
const MAX_FAILED_RUNS: usize = 20;
const MIN_FAILED_RUNS: usize = 3;
const MAX_FAILED_SECONDS: f64 = 20.0;
const MAX_NAMED_FUNCTIONS: usize = 4;
const MAX_STACKS: usize = 4;
const MAX_FRAMES: usize = 4;

/// A part of `summary.json`.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct TestCommandSummary {
    /// How often a thread of a test command was held.
    test_threads_held: u64,
    /// The runs that had a drawn order of threads.
    thread_orders: usize,
    /// Whether the command has failed in the first run and in others, and passed in none.
    pub always_fails: bool,
    /// Whether it has passed outside virtual time, if that was tried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passed_plain_run: Option<bool>,
    #[serde(skip)]
    pub is_alone: bool,
    #[serde(skip)]
    has_runs: bool,
    /// The places that holds have had, and all known ones.
    #[serde(skip)]
    places: (usize, usize),
}

impl TestCommandSummary {
    pub(crate) fn new(plan: &BasePlan, runs: &[SearchRun], coverage: &Coverage) -> TestCommandSummary {
        let holds = runs.iter().filter_map(|run| run.case.test_hold.as_ref());
        let tried = BTreeSet::from_iter(holds.flat_map(|hold| &hold.functions));
        let known = Vec::from_iter(coverage.test_places.classes.values().flatten());
        let of_tests = runs.iter().filter(|run| run.case.thread_order.as_ref().is_none_or(|it| !it.is_for_nodes));
        TestCommandSummary {
            test_threads_held: of_tests.map(|run| run.reach.test_threads.held).sum(),
            thread_orders: runs.iter().filter(|run| run.case.thread_order.is_some()).count(),
            always_fails: plan.testbed.is_for_command && has_never_passed(runs) && runs.len() >= MIN_FAILED_RUNS,
            passed_plain_run: None,
            is_alone: plan.varies_only_tests(),
            has_runs: !runs.is_empty(),
            places: (known.iter().filter(|place| tried.contains(**place)).count(), known.len()),
        }
    }

    /// Why there is no verdict, if the runs in virtual time contradict the plain one.
    pub(crate) fn contradiction(&self, passed: usize, failed: usize) -> Option<&'static str> {
        match self.passed_plain_run? {
            true if passed == 0 && failed > 0 => {
                Some("the command passed its plain run and none in virtual time, which has no way to other servers")
            }
            false if failed == 0 && passed > 0 => Some("the command failed its plain run, and none in virtual time"),
            _ => None,
        }
    }

    pub(crate) fn line(&self) -> Option<String> {
        let (tried, known) = self.places;
        if self.is_alone && self.has_runs && known == 0 {
            return Some("no thread was held: no program of the command had two threads or processes at once".into());
        }
        let orders = (self.thread_orders > 0).then(|| counted(self.thread_orders, "drawn order"));
        let holds = (tried > 0).then(|| format!("holds at {tried} of {known} places in the tests"));
        listed("threads", orders.into_iter().chain(holds))
    }
}

/// Whether a command has failed, and it is known whether it can also pass.
pub(crate) fn is_settled(runs: &[SearchRun]) -> bool {
    let seconds: f64 = runs.iter().map(|run| run.seconds).sum();
    let enough_runs = if seconds < MAX_FAILED_SECONDS { MAX_FAILED_RUNS } else { MIN_FAILED_RUNS };
    runs.iter().any(has_failed) && (!has_never_passed(runs) || runs.len() >= enough_runs)
}

fn has_never_passed(runs: &[SearchRun]) -> bool {
    runs.first().is_some_and(has_failed) && runs.iter().all(|run| run.outcome != Outcome::Passed)
}

fn has_failed(run: &SearchRun) -> bool {
    run.symptoms().next().is_some()
}

/// Where the threads of a failed run were held, a line each.
pub(crate) fn held_threads(run: &SearchRun) -> Vec<String> {
    let threads = &run.reach.test_threads;
    let Some((heading, delay)) = describe_hold(run).or_else(|| describe_order(run)) else { return Vec::new() };
    let mut lines = vec![heading];
    // Earlier holds often only set the scene, so the latest comes first.
    let mut shown = BTreeSet::new();
    let stacks = threads.stacks.iter().rev().map(|stack| telling_frames(stack)).filter(|it| shown.insert(it.clone()));
    lines.extend(stacks.take(MAX_STACKS).flatten().map(|frame| format!("  {frame}")));
    let is_proven_race = run.failure.findings.iter().any(|finding| finding.field("detector") == Some("race"));
    if threads.has_outlasted_timeout && !is_proven_race {
        let delay = show_duration(delay);
        lines
            .push(format!("this may be no race: a timeout or a sleep of the test ran out during the delay of {delay}"));
    }
    lines
}

/// A line, and for how long threads were delayed.
fn describe_hold(run: &SearchRun) -> Option<(String, Duration)> {
    let threads = &run.reach.test_threads;
    let hold = run.case.test_hold.as_ref()?;
    let place = match hold.functions.len() {
        ..=MAX_NAMED_FUNCTIONS => format!("`{}`", hold.functions.join("`, `")),
        count => counted(count, "function"),
    };
    let calls = counted(threads.held as usize, "call");
    let line = format!("held: {calls} of {place}, for {}", show_duration(threads.held_for));
    (threads.held > 0).then_some((line, threads.held_for))
}

fn describe_order(run: &SearchRun) -> Option<(String, Duration)> {
    let order = run.case.thread_order.as_ref()?;
    let starvation = Duration::from_micros(order.starvation_us);
    let line = match order.changes.as_ref()?.len() {
        0 if run.reach.test_threads.stacks.is_empty() => "threads: they ran in another order".into(),
        0 => "held: a thread, while one that it had started or woken went first".into(),
        1 if starvation.is_zero() => "held: a thread, while the others went first".into(),
        1 => format!("held: a thread, for {}", show_duration(starvation)),
        count if starvation.is_zero() => format!("held: threads at {count} points, while the others went first"),
        count => format!("held: threads at {count} points, the first for {}", show_duration(starvation)),
    };
    Some((line, starvation))
}

/// The innermost frame, and the first of the others that are not in Rust's standard library.
fn telling_frames(stack: &[String]) -> Vec<&String> {
    let callers = stack.iter().skip(1).filter(|frame| !frame.contains("/rustc/") && !frame.contains("/rustlib/"));
    stack.first().into_iter().chain(callers).take(MAX_FRAMES).collect()
}
