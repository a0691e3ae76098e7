//! When to send the two requests of a pair.

use std::collections::BTreeSet;
use std::time::Duration;

use base::Rng;

use super::Reset;
use super::calls::{AimedFault, CallEffect, RequestCall};
use super::schedule::PairTiming;
use crate::engine::judging::model::SerialModel;
use crate::engine::text::identifiers;

/// Three miss bugs. A search comes back to a pair with other timings.
const BLIND_TIMINGS: usize = 6;
/// Beside delays at calls, these are for races in the application's own memory and files.
const BLIND_TIMINGS_BESIDE_DELAYS: usize = 3;
/// Of a request with more writes, a run delays the first and draws the others.
const MAX_DELAYED_WRITES: usize = 6;
/// Of its other calls, such as a read between two others.
const MAX_FURTHER_DELAYS: usize = 4;
/// For a request that is slower than in the serial runs, such as one that must open a connection.
const MARGIN: Duration = Duration::from_millis(50);

/// How many timings a pair gets.
#[derive(Clone, Copy)]
pub(crate) struct Thoroughness {
    /// Whether both requests run the same code, so that it is enough to delay the first.
    pub is_symmetric: bool,
    /// Whether the pair has been tested before. Then also the calls that seldom matter are delayed.
    pub is_repeat: bool,
}

/// The model needs a run of each order.
pub(super) fn draw(model: &SerialModel, reset: Reset, thoroughness: Thoroughness, rng: &mut Rng) -> Vec<PairTiming> {
    let mut all = Vec::new();
    for index in 0..if thoroughness.is_symmetric { 1 } else { 2 } {
        let calls = calls_of(model, index);
        let mut chosen = likeliest(&calls, reset, rng);
        if thoroughness.is_repeat {
            let other = if thoroughness.is_symmetric { index } else { 1 - index };
            chosen.extend(further(&calls, &chosen, &calls_of(model, other), rng));
        }
        all.extend(chosen.into_iter().map(|call| delay_at(model, index, call, CallEffect::Delay)));
    }
    let blind = match reset {
        _ if all.is_empty() => BLIND_TIMINGS,
        Reset::FreshObjects => BLIND_TIMINGS_BESIDE_DELAYS,
        Reset::Undo | Reset::NewStart => 1,
    };
    all.extend((0..blind).map(|number| PairTiming { starts: blind_starts(model, number, rng), delayed: None }));
    all
}

/// One request is held inside its first commit to a node's SQLite, then inside its second, and so on.
pub(super) fn at_sqlite_commits(model: &SerialModel, node: &str, index: usize) -> Vec<PairTiming> {
    let timing = |nth| delay_at(model, index, RequestCall::to_sqlite(node, Some(nth)), CallEffect::Hold);
    (1..=MAX_DELAYED_WRITES).map(timing).collect()
}

/// The two take turns, one transaction each. That reaches a check which comes after a request's first write.
pub(super) fn in_turns_at_sqlite(node: &str, first: usize) -> PairTiming {
    let mut starts = [MARGIN; 2];
    starts[first] = Duration::ZERO;
    let fault = AimedFault { call: RequestCall::to_sqlite(node, None), effect: CallEffect::Hold(MARGIN * 2) };
    PairTiming { starts, delayed: Some((first, fault)) }
}

fn calls_of(model: &SerialModel, index: usize) -> Vec<RequestCall> {
    let run = model.runs.iter().find(|run| run.order.first() == Some(&index)).unwrap_or(&model.runs[0]);
    RequestCall::of_request(run, index, Duration::ZERO)
}

fn likeliest(calls: &[RequestCall], reset: Reset, rng: &mut Rng) -> Vec<RequestCall> {
    let mut writes = Vec::from_iter(calls.iter().filter(|call| call.may_write()).cloned());
    // Where trials are dear, the first write of a transaction stands for all. Others see none before the commit.
    if reset != Reset::FreshObjects {
        writes.dedup_by(|later, earlier| !later.may_commit() && !earlier.may_commit());
    }
    if writes.len() > MAX_DELAYED_WRITES {
        rng.shuffle(&mut writes[1..]);
        writes.truncate(MAX_DELAYED_WRITES);
    }
    writes
}

/// Those that name what the other request writes come first. A delay of the first call is a serial order.
fn further(calls: &[RequestCall], chosen: &[RequestCall], others: &[RequestCall], rng: &mut Rng) -> Vec<RequestCall> {
    let names = |call: &RequestCall| BTreeSet::from_iter(identifiers(call.name.as_deref().unwrap_or_default()));
    let written = BTreeSet::from_iter(others.iter().filter(|call| call.may_write()).flat_map(names));
    let mut rest = Vec::from_iter(calls.iter().skip(1).filter(|call| !chosen.contains(call)).cloned());
    rng.shuffle(&mut rest);
    rest.sort_by_cached_key(|call| names(call).is_disjoint(&written));
    rest.truncate(MAX_FURTHER_DELAYS);
    rest
}

/// One request waits before a call for as long as the other needs. So it is let go in any case, also
/// if the other waits for its locks.
fn delay_at(model: &SerialModel, index: usize, call: RequestCall, effect: fn(Duration) -> CallEffect) -> PairTiming {
    let took = longest_times(model);
    let other = 1 - index;
    let mut starts = [Duration::ZERO; 2];
    starts[other] = took[index] + MARGIN;
    let effect = effect(starts[other] + took[other] * 2 + MARGIN);
    PairTiming { starts, delayed: Some((index, AimedFault { call, effect })) }
}

/// The two begin together, end together, or one begins at a random moment of the other.
fn blind_starts(model: &SerialModel, number: usize, rng: &mut Rng) -> [Duration; 2] {
    let took = longest_times(model);
    let first = number % 2;
    let mut starts = [Duration::ZERO; 2];
    match number {
        0 => {}
        1 => starts = [took[1].saturating_sub(took[0]), took[0].saturating_sub(took[1])],
        // Squared, because handlers mostly read at their start.
        _ => starts[1 - first] = took[first].mul_f64(rng.unit().powi(2)),
    }
    starts
}

fn longest_times(model: &SerialModel) -> [Duration; 2] {
    [0, 1].map(|index| model.runs.iter().map(|run| run.responses[index].took).max().unwrap_or_default())
}
