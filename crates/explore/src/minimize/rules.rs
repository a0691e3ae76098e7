//! The ways to make a case smaller.

use std::collections::BTreeSet;

use crate::case::{Case, DrawnFault, DrawnMove, DrawnStep, Failpoint, LENGTHS};
use crate::test_hold::TestHold;
use crate::thread_order::DrawnOrder;

/// Makes smaller cases, the most promising first.
pub(super) type ShrinkRule = fn(&Case) -> Vec<Case>;

/// These leave fewer faults.
pub(super) const REMOVING_RULES: [ShrinkRule; 8] = [
    with_fewer_moves,
    without_test_hold,
    without_thread_order,
    with_half_of_the_calls,
    with_last_faults,
    without_later_faults,
    without_a_class,
    without_some_faults,
];

/// These show what it is about a fault that the failure needs.
pub(super) const NARROWING_RULES: [ShrinkRule; 10] = [
    with_milder_kinds,
    without_context,
    with_fewer_functions,
    |case| with_test_holds(case, TestHold::with_fewer_functions),
    |case| with_test_holds(case, TestHold::with_fewer_calls),
    |case| with_test_holds(case, TestHold::with_shorter_span),
    |case| with_test_holds(case, TestHold::with_stacks),
    |case| with_thread_orders(case, DrawnOrder::with_shorter_starvation),
    |case| with_thread_orders(case, DrawnOrder::with_fewer_changes),
    |case| with_thread_orders(case, DrawnOrder::with_stacks),
];

/// These only make the run shorter and its plan plainer.
pub(super) const TIDYING_RULES: [ShrinkRule; 4] =
    [with_earlier_faults, without_settings, without_a_wait, with_shorter_load];

/// Keeps only the fault that began last before this millisecond of the load, or else all up to that one.
pub(super) fn with_suspect(case: &Case, at_ms: u64) -> Vec<Case> {
    let began_ms = case.faults.iter().filter_map(|fault| fault.began_ms).filter(|ms| *ms <= at_ms).max();
    if case.has_moves() {
        let has_suspect = |it: &DrawnMove| it.fault_indexes().any(|index| case.faults[index].began_ms == began_ms);
        let suspect = case.sequence.iter().position(has_suspect).unwrap_or(0);
        return vec![filter_moves(case, |index| index == suspect), filter_moves(case, |index| index <= suspect)];
    }
    let alone = filter_faults(case, |_, fault| fault.began_ms == began_ms);
    let mut cases = Vec::from_iter(with_earlier_faults(&alone).into_iter().take(1));
    cases.push(alone);
    cases.push(filter_faults(case, |_, fault| fault.began_ms <= began_ms));
    cases.retain(|smaller| (1..case.faults.len()).contains(&smaller.faults.len()));
    cases
}

pub(super) fn without_faults(case: &Case) -> Vec<Case> {
    // An aimed case adds its faults to a run that has passed.
    if case.faults.is_empty() || case.is_aimed { Vec::new() } else { vec![case.without_faults()] }
}

fn filter_faults(case: &Case, keep: impl Fn(usize, &DrawnFault) -> bool) -> Case {
    let effective = case.faults.iter().enumerate().filter(|(_, fault)| fault.began_ms.is_some());
    let kept = effective.enumerate().filter(|(number, (_, fault))| keep(*number, fault));
    let indexes = BTreeSet::from_iter(kept.map(|(_, (index, _))| index));
    case.with_faults(|index| indexes.contains(&index))
}

fn filter_moves(case: &Case, keep: impl Fn(usize) -> bool) -> Case {
    let kept = case.sequence.iter().enumerate().filter(|(index, _)| keep(*index));
    let indexes = BTreeSet::from_iter(kept.flat_map(|(_, drawn)| drawn.fault_indexes()));
    case.with_faults(|index| indexes.contains(&index))
}

/// A run ends soon after it has failed, so one of its last moves is the likely cause. A single move is
/// cheap, and so gets several seeds.
fn with_fewer_moves(case: &Case) -> Vec<Case> {
    const SEEDS: u64 = 4;
    let has_begun = |it: &DrawnMove| it.fault_indexes().any(|index| case.faults[index].began_ms.is_some());
    let count = case.sequence.iter().rposition(has_begun).map_or(0, |last| last + 1);
    let mut cases = Vec::new();
    for seed in (0..SEEDS).map(|offset| case.seed.wrapping_add(offset)) {
        let alone = (0..count).rev().take(2).map(|only| filter_moves(case, |index| index == only));
        cases.extend(alone.map(|alone| Case { seed, ..alone }));
    }
    cases.push(filter_moves(case, |index| (count / 2..count).contains(&index)));
    cases.extend((0..count).rev().map(|dropped| filter_moves(case, |index| index != dropped && index < count)));
    cases.push(filter_moves(case, |index| index < count));
    cases.retain(|smaller| (1..case.sequence.len()).contains(&smaller.sequence.len()));
    cases
}

/// Faults at calls hardly depend on each other or on their times, so bisection finds the one to blame.
fn with_half_of_the_calls(case: &Case) -> Vec<Case> {
    let half = case.effective_faults().count() / 2;
    if half == 0 || !case.effective_faults().all(DrawnFault::is_at_call) {
        return Vec::new();
    }
    let later = filter_faults(case, |index, _| index >= half);
    vec![filter_faults(case, |index, _| index < half), with_earlier_faults(&later).into_iter().next().unwrap_or(later)]
}

/// A run ends soon after it has failed, so its last faults are the likely cause. They move to the
/// start, which drops the earlier rounds.
fn with_last_faults(case: &Case) -> Vec<Case> {
    let mut starts: Vec<u64> = case.faults.iter().filter_map(|fault| fault.began_ms).collect();
    starts.sort_unstable();
    let counts = [1, 3, 9].into_iter().filter(|count| case.takes_shortcuts && *count < starts.len());
    let last = counts.map(|count| filter_faults(case, |_, fault| fault.began_ms >= Some(starts[starts.len() - count])));
    last.map(|case| with_earlier_faults(&case).into_iter().next().unwrap_or(case)).collect()
}

/// A run stays the same up to the first fault that is taken out, so this rule rarely loses a bug by
/// chance.
fn without_later_faults(case: &Case) -> Vec<Case> {
    let mut starts: Vec<u64> = case.faults.iter().filter_map(|fault| fault.began_ms).collect();
    starts.sort_unstable();
    let count = starts.len();
    let kept: BTreeSet<usize> = [count / 4, count / 2, count * 3 / 4, count.saturating_sub(1)].into();
    let cuts = kept.into_iter().filter(|kept| *kept > 0).filter_map(|kept| starts.get(kept).copied());
    let mut cases: Vec<Case> = cuts.map(|cut| filter_faults(case, |_, fault| fault.began_ms < Some(cut))).collect();
    cases.extend((count < case.faults.len()).then(|| filter_faults(case, |_, _| true)));
    cases
}

fn without_a_class(case: &Case) -> Vec<Case> {
    let classes = Some(case.fault_classes()).filter(|classes| classes.len() > 1).unwrap_or_default();
    classes.iter().map(|class| filter_faults(case, |_, fault| fault.class() != *class)).collect()
}

/// Takes out halves, then quarters, then single faults if there are few.
fn without_some_faults(case: &Case) -> Vec<Case> {
    let count = case.effective_faults().count();
    let sizes: BTreeSet<usize> = [count / 2, count / 4, usize::from((2..8).contains(&count))].into();
    let sizes = sizes.into_iter().rev().filter(|size| *size > 0);
    let chunks = sizes.flat_map(|size| (0..count).step_by(size).map(move |first| first..first + size));
    chunks.map(|chunk| filter_faults(case, |index, _| !chunk.contains(&index))).collect()
}

/// Shows whether the failure needs the disk to lose anything, or an address to change.
fn with_milder_kinds(case: &Case) -> Vec<Case> {
    let mut milder = case.clone();
    for fault in &mut milder.faults {
        if let Some(kind) = fault.kind.milder {
            fault.kind = kind;
            fault.options.remove("seed");
        }
    }
    Vec::from_iter((milder != *case).then_some(milder))
}

/// Finds the event of a fault by its time or its number, instead of the calls before it. A fix often
/// changes those calls, and the saved plan could then never pass.
fn without_context(case: &Case) -> Vec<Case> {
    let mut cases = Vec::new();
    for (index, fault) in case.faults.iter().enumerate() {
        let Some((point, nth)) = fault.trigger.as_ref().filter(|(point, _)| point.following.is_some()) else {
            continue;
        };
        let at =
            |nth| DrawnFault { trigger: Some((Failpoint { following: None, ..point.clone() }, nth)), ..fault.clone() };
        let by_time = fault.began_ms.filter(|ms| *ms > 0 && !case.has_moves()).map(|ms| DrawnFault {
            at_ms: ms - 1,
            from_start: false,
            ..at(1)
        });
        for simpler in by_time.into_iter().chain([at(*nth)]) {
            let mut case = case.clone();
            case.faults[index] = simpler;
            case.sort_faults();
            cases.push(case);
        }
    }
    cases
}

/// Takes out either half of the functions of a hold.
fn with_fewer_functions(case: &Case) -> Vec<Case> {
    let holds = case.faults.iter().enumerate().filter(|(_, fault)| fault.functions.len() > 1);
    let halves = holds
        .flat_map(|(index, hold)| hold.functions.chunks(hold.functions.len().div_ceil(2)).map(move |it| (index, it)));
    let with_half = |(index, half): (usize, &[String])| {
        let mut case = case.clone();
        case.faults[index].functions = half.to_vec();
        case
    };
    halves.map(with_half).collect()
}

fn without_test_hold(case: &Case) -> Vec<Case> {
    Vec::from_iter(case.test_hold.is_some().then(|| Case { test_hold: None, ..case.clone() }))
}

fn without_thread_order(case: &Case) -> Vec<Case> {
    Vec::from_iter(case.thread_order.is_some().then(|| Case { thread_order: None, ..case.clone() }))
}

fn with_thread_orders(case: &Case, rule: fn(&DrawnOrder) -> Vec<DrawnOrder>) -> Vec<Case> {
    case.thread_order.iter().flat_map(rule).map(|order| Case { thread_order: Some(order), ..case.clone() }).collect()
}

fn with_test_holds(case: &Case, rule: fn(&TestHold) -> Vec<TestHold>) -> Vec<Case> {
    case.test_hold.iter().flat_map(rule).map(|hold| Case { test_hold: Some(hold), ..case.clone() }).collect()
}

/// Leaves the faults as they are: every candidate gets the shortest load that they allow.
fn with_shorter_load(case: &Case) -> Vec<Case> {
    Vec::from_iter((case.load_ms().is_none() && !case.faults.is_empty()).then(|| case.clone()))
}

/// The waits that were there for faults that are gone. Each costs a run, so this is for a single move.
fn without_a_wait(case: &Case) -> Vec<Case> {
    let [only] = &case.sequence[..] else { return Vec::new() };
    // The waits after a loss of data keep the move within the failure model.
    if case.faults.iter().any(|fault| fault.kind.is_destructive()) {
        return Vec::new();
    }
    let follows_fault = |index: usize| matches!(only.steps[index - 1], DrawnStep::Begin(_) | DrawnStep::Heal(_));
    let is_spare = |index: &usize| matches!(only.steps[*index], DrawnStep::Wait { .. }) && !follows_fault(*index);
    let without = |index| {
        let mut case = case.clone();
        case.sequence[0].steps.remove(index);
        case
    };
    (1..only.steps.len()).rev().filter(is_spare).map(without).collect()
}

/// Moves all faults towards the start.
fn with_earlier_faults(case: &Case) -> Vec<Case> {
    let first_ms = case.faults.iter().map(|fault| fault.at_ms).min().filter(|first| *first >= 4_000);
    let shifted = |by_ms: u64| {
        let mut case = case.clone();
        for fault in &mut case.faults {
            fault.at_ms -= by_ms;
            fault.began_ms = fault.began_ms.map(|ms| ms.saturating_sub(by_ms));
        }
        case
    };
    first_ms.into_iter().flat_map(|first| [first - 2_000, first / 2]).map(shifted).collect()
}

/// Goes back to all of the plan's own settings.
fn without_settings(case: &Case) -> Vec<Case> {
    without_these_settings(case, &Vec::from_iter(case.settings.keys().cloned()))
}

pub(super) fn without_these_settings(case: &Case, keys: &[String]) -> Vec<Case> {
    let mut plainer = case.clone();
    // A shorter settle phase could make the run fail for a reason that is no bug.
    plainer.settings.retain(|key, _| !keys.contains(key) || LENGTHS.contains(&key.as_str()));
    if plainer == *case { Vec::new() } else { vec![plainer] }
}
