//! When to send the two requests of a pair.

use std::time::Duration;

use base::Rng;

use super::experiment::Experiment;
use crate::judging::model::SerialModel;
use crate::sending::calls::{self, AimedFault, CallEffect, RequestCall};
use crate::sending::channel::Sent;
use crate::session::ApiSession;

/// Three miss bugs. A search comes back to a pair with other timings.
const BLIND_TIMINGS: usize = 6;
/// Beside delays at calls, these are for races in the application's own memory and files.
const BLIND_TIMINGS_BESIDE_DELAYS: usize = 3;
/// Of a request with more writes, a run delays the first and draws the others.
const MAX_DELAYED_WRITES: usize = 6;
/// For a request that is slower than in the serial runs, such as one that must open a connection.
const MARGIN: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub(crate) struct PairTiming {
    /// When each request is sent.
    pub starts: [Duration; 2],
    /// The index of a request, and the delay of one of its calls.
    pub delayed: Option<(usize, AimedFault)>,
}

/// The model needs a run of each order.
pub(super) async fn draw(
    session: &mut ApiSession,
    experiment: &Experiment,
    model: &SerialModel,
) -> Sent<Vec<PairTiming>> {
    let mut all = delays_at_writes(session, model, 0, all_writes).await?;
    if experiment.operations[0] != experiment.operations[1] {
        all.extend(delays_at_writes(session, model, 1, all_writes).await?);
    }
    let blind = if all.is_empty() { BLIND_TIMINGS } else { BLIND_TIMINGS_BESIDE_DELAYS };
    all.extend(blind_timings(model, blind, &mut session.rng));
    Ok(all)
}

/// Fewer timings, for when only rows count. Others see nothing of a transaction before it commits.
pub(crate) async fn draw_for_transactions(
    session: &mut ApiSession,
    model: &SerialModel,
    is_symmetric: bool,
) -> Sent<Vec<PairTiming>> {
    let mut all = delays_at_writes(session, model, 0, first_writes_and_commits).await?;
    if !is_symmetric {
        all.extend(delays_at_writes(session, model, 1, first_writes_and_commits).await?);
    }
    let blind = if all.is_empty() { BLIND_TIMINGS } else { 1 };
    all.extend(blind_timings(model, blind, &mut session.rng));
    Ok(all)
}

fn all_writes(calls: &mut Vec<RequestCall>) {
    calls.retain(RequestCall::may_write);
}

fn first_writes_and_commits(calls: &mut Vec<RequestCall>) {
    all_writes(calls);
    calls.dedup_by(|later, earlier| !later.may_commit() && !earlier.may_commit());
}

fn blind_timings(model: &SerialModel, count: usize, rng: &mut Rng) -> Vec<PairTiming> {
    (0..count).map(|number| PairTiming { starts: blind_starts(model, number, rng), delayed: None }).collect()
}

/// One request waits before a write for as long as the other needs. So it is let go in any case, also
/// if the other waits for its locks.
async fn delays_at_writes(
    session: &mut ApiSession,
    model: &SerialModel,
    index: usize,
    choose: fn(&mut Vec<RequestCall>),
) -> Sent<Vec<PairTiming>> {
    let run = model.runs.iter().find(|run| run.order.first() == Some(&index)).unwrap_or(&model.runs[0]);
    let mut writes =
        calls::of_request(session, run.set, &run.responses[index], Duration::ZERO).await?.unwrap_or_default();
    choose(&mut writes);
    if writes.len() > MAX_DELAYED_WRITES {
        session.rng.shuffle(&mut writes[1..]);
        writes.truncate(MAX_DELAYED_WRITES);
    }
    let took = longest_times(model);
    let other = 1 - index;
    let mut starts = [Duration::ZERO; 2];
    starts[other] = took[index] + MARGIN;
    let effect = CallEffect::Delay(starts[other] + took[other] * 2 + MARGIN);
    let timing = |call| PairTiming { starts, delayed: Some((index, AimedFault { call, effect })) };
    Ok(writes.into_iter().map(timing).collect())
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
