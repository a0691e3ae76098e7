//! The consistency models of registers. [`model`] has the registry and the entry point.
//!
//! - One file per model: `sequential` (with its search, `interleaving`), `causal`, `memory`,
//!   `pram`, `two_atomicity`, `staleness`, `convergence`, and the session guarantees
//!   `read_your_writes`, `monotonic_reads`, `monotonic_writes` and `writes_follow_reads`, which
//!   share `guarantees`.
//! - `sessions`: a history without real time; `reads_from`: the search when a read's write is
//!   ambiguous.
//! - `clocks`, `overwritten`, `saturate`: the happens-before graph, and what follows from it.
//! - `shrink`: minimises a witness; `counterexample`: explains and draws it.
//!
//! [`MAP`] says which model implies which. Linearizability is tried first, because it is cheapest.

mod causal;
mod clocks;
mod convergence;
mod counterexample;
mod guarantees;
mod interleaving;
mod memory;
pub mod model;
mod monotonic_reads;
mod monotonic_writes;
mod overwritten;
mod pram;
mod read_your_writes;
mod reads_from;
mod saturate;
mod sequential;
mod sessions;
mod shrink;
mod staleness;
mod two_atomicity;
mod writes_follow_reads;

pub use causal::{CAUSAL, CAUSAL_CONVERGENCE};
pub use convergence::CONVERGENCE;
pub use history::verdicts::Bound;
pub use history::verdicts::models::MAP;
pub use memory::CAUSAL_MEMORY;
pub use monotonic_reads::MONOTONIC_READS;
pub use monotonic_writes::MONOTONIC_WRITES;
pub use pram::PRAM;
pub use read_your_writes::READ_YOUR_WRITES;
pub use sequential::SEQUENTIAL;
pub use staleness::{BOUNDED_STALENESS, Staleness, bound, staleness};
pub use two_atomicity::TWO_ATOMICITY;
pub use writes_follow_reads::WRITES_FOLLOW_READS;

use crate::report::{Anomaly, Report, explain, picture};
use history::verdicts::{AnomalyType, Limit, Options, Verdict};
use history::{History, Outcome};
use verifier::weaker;

use clocks::{Edges, Graph};
use reads_from::{Refute, SessionVerdict, resolve};
use sessions::{INITIAL, Sessions};

/// The search budget while shrinking. An operation is kept if the check without it runs out.
const SHRINK_BUDGET: usize = 20_000;
/// The largest history for which a recheck builds a proof when the checker found no order. That
/// costs more than the check itself, up to 4 µs per operation.
const MAX_PROVEN_OPERATIONS: usize = 20_000;
/// The search budget for the initial linearizability check.
const LINEARIZABILITY_BUDGET: usize = 100_000;

/// The models whose checkers use vector clocks, which get wider with each session that has ended unseen.
const MODELS_WITH_CLOCKS: [&str; 6] =
    ["sequential", "causal-convergence", "causal-memory", "causal", "pram", "writes-follow-reads"];
/// With more sessions than this, those models are first checked in windows, whose clocks are narrow.
const MANY_SESSIONS: usize = 256;
/// The operations in a window. Each overlaps the one before by half.
const WINDOW: usize = 4096;

/// The decision procedure of a model: checks sessions within a budget.
type Decider<'a> = &'a dyn Fn(&Sessions, usize) -> SessionVerdict;

/// Checks a model that is given by its bad patterns for a known reads-from relation.
fn check_patterns(history: &History, options: &Options, model: &'static str, refute: Refute) -> Report {
    let decide =
        |sessions: &Sessions, effort: usize| resolve(sessions, refute, &options.limit, effort.saturating_mul(20));
    check_model(history, options, model, &decide)
}

/// Checks a model. With [`Options::recheck`], the verifier confirms the order or the witness.
fn check_model(history: &History, options: &Options, model: &'static str, decider: Decider<'_>) -> Report {
    if is_linearizable(history, options) {
        return Report::new(model, Verdict::Valid, history.len());
    }
    let mut report = check_unverified(history, options, model, decider);
    let order = report.order.take();
    let has_valid_order =
        |anomaly: &Anomaly| weaker::contradicts(&history.operations, model, &anomaly.indices) == Some(false);
    let bug = match report.verdict {
        _ if !options.recheck || options.limit.exceeded().is_some() => None,
        Verdict::Valid => refute(history, model, order.as_deref(), &options.limit),
        _ => report.anomalies.iter().any(has_valid_order).then(|| "an order explains the witness".to_string()),
    };
    if let Some(bug) = bug {
        return Report::new(model, Verdict::bug(bug), history.len());
    }
    report.order = order.filter(|_| options.certificate);
    report
}

/// Why the verifier rejects a `valid` verdict. Uses `found_order`, or builds an order if the
/// reads-from relation is unambiguous.
fn refute(history: &History, model: &str, found_order: Option<&[u32]>, limit: &Limit) -> Option<String> {
    let columns = &history.operations;
    let rejection = match found_order {
        Some(order) => verifier::register::sequential(columns, order),
        None if columns.len() > MAX_PROVEN_OPERATIONS => None,
        None if model == "sequential" || !Sessions::from_history(history).0.ambiguous.is_empty() => None,
        None => verifier::models::flaw(columns, &order(history, model, limit)?, model),
    };
    // A replay that takes too long does not count as a rejection.
    rejection.filter(|rejection| rejection.operation != u32::MAX).map(|rejection| rejection.why)
}

fn check_unverified(history: &History, options: &Options, model: &'static str, decider: Decider<'_>) -> Report {
    let report = Report::new(model, Verdict::Valid, history.len());
    let (sessions, thin_air) = Sessions::from_history(history);
    if !thin_air.is_empty() {
        let anomalies = thin_air.iter().take(options.anomalies.max(1)).map(|&i| thin_air_read(history, i)).collect();
        return Report { verdict: Verdict::Invalid, anomalies, broken: thin_air.len(), ..report };
    }
    let has_wide_clocks = sessions.sessions > MANY_SESSIONS && MODELS_WITH_CLOCKS.contains(&model);
    let local = has_wide_clocks.then(|| suspects_in_a_window(&sessions, decider, &options.limit)).flatten();
    let verdict = if local.is_some() { SessionVerdict::Broken(None) } else { decider(&sessions, options.budget) };
    match verdict {
        SessionVerdict::Holds(order) => Report { order, ..report },
        SessionVerdict::Undecided(reason) => Report { verdict: Verdict::unknown(reason), ..report },
        SessionVerdict::Broken(refutation) => {
            let suspects = refutation.map(|refutation| refutation.operations());
            let certain = local.or_else(|| suspects.is_none().then(|| certain_suspects(&sessions, decider)).flatten());
            let (sessions, suspects) = match certain {
                Some(suspects) => (Sessions { ambiguous: Vec::new(), ..sessions }, Some(suspects)),
                None => (sessions, suspects),
            };
            match witness(history, &sessions, suspects, decider, &options.limit) {
                Some(anomaly) => Report { verdict: Verdict::Invalid, anomalies: vec![anomaly], broken: 1, ..report },
                None => Report { verdict: Verdict::bug("a suspected contradiction could not be confirmed"), ..report },
            }
        }
    }
}

/// An order that proves a `valid` verdict of `model`, if any order does.
pub fn order(history: &History, model: &str, limit: &Limit) -> Option<Vec<u32>> {
    let (sessions, _) = Sessions::from_history(history);
    let (from, kept) = reads_from::certain(&sessions);
    let sessions = sessions.resolved(&from, &kept);
    let graph = Graph { sessions: &sessions, from: &sessions.from, edges: &Edges::default() };
    let converges = matches!(model, "causal-convergence" | "causal" | "writes-follow-reads");
    let order = if converges { saturate::arbitrate(&graph, limit) } else { graph.order().ok() };
    Some(order?.into_iter().map(|op| sessions.index[op as usize]).collect())
}

fn is_linearizable(history: &History, options: &Options) -> bool {
    let options = Options { certificate: false, budget: options.budget.min(LINEARIZABILITY_BUDGET), ..options.clone() };
    crate::register::is_linearizable(history, &options)
}

/// Like [`certain_suspects`], for a violation within one window and the writes that it read.
fn suspects_in_a_window(sessions: &Sessions, decider: Decider<'_>, limit: &Limit) -> Option<Vec<u32>> {
    if sessions.len() <= 2 * WINDOW {
        return None;
    }
    let starts = (0..sessions.len() - WINDOW / 2).step_by(WINDOW / 2);
    starts.take_while(|_| limit.exceeded().is_none()).find_map(|start| {
        let window = start..sessions.len().min(start + WINDOW);
        let sources = sessions.from[window.clone()].iter().copied().filter(|from| *from < INITIAL);
        let mut ops: Vec<u32> = window.map(|op| op as u32).chain(sources).collect();
        ops.sort_unstable();
        ops.dedup();
        let suspects = certain_suspects(&sessions.only(&ops), decider)?;
        Some(suspects.into_iter().map(|op| ops[op as usize]).collect())
    })
}

/// The operations of a violation that needs no ambiguous read, if there is one. A write of unknown
/// outcome comes with a read that shows that it happened.
fn certain_suspects(sessions: &Sessions, decider: Decider<'_>) -> Option<Vec<u32>> {
    let (from, kept) = reads_from::certain(sessions);
    // A search names no suspects, so it gets no budget.
    let SessionVerdict::Broken(refutation) = decider(&sessions.resolved(&from, &kept), 0) else {
        return None;
    };
    let certain_ops: Vec<u32> = (0..sessions.len() as u32).filter(|op| kept[*op as usize]).collect();
    let mut suspects: Vec<u32> = refutation?.operations().into_iter().map(|op| certain_ops[op as usize]).collect();
    for mut op in suspects.clone() {
        while sessions.optional.binary_search(&op).is_ok() {
            op = *certain_ops.iter().find(|reader| from[**reader as usize] == op)?;
            if suspects.contains(&op) {
                break;
            }
            suspects.push(op);
        }
    }
    Some(suspects)
}

/// Shrinks the suspects, or all operations, to a minimal witness.
fn witness(
    history: &History,
    sessions: &Sessions,
    suspects: Option<Vec<u32>>,
    decider: Decider<'_>,
    limit: &Limit,
) -> Option<Anomaly> {
    let decide = |sessions: &Sessions| decider(sessions, SHRINK_BUDGET);
    let mut is_violation = |sessions: &Sessions| matches!(decide(sessions), SessionVerdict::Broken(_));
    let all = || (0..sessions.len() as u32).collect();
    let suspects = suspects.map(|ops| sessions.closed(&ops)).filter(|ops| is_violation(&sessions.only(ops)));
    let suspected = sessions.only(&suspects.unwrap_or_else(all));
    let minimal = suspected.only(&shrink::shrink(&suspected, limit, &mut is_violation));
    let SessionVerdict::Broken(refutation) = decide(&minimal) else { return None };
    let generic_refutation =
        || counterexample::Refutation::new(AnomalyType::NoOrder, counterexample::Argument::nothing_fits());
    Some(counterexample::anomaly(history, &refutation.unwrap_or_else(generic_refutation), &minimal.index))
}

/// A read of a value that nobody can have written.
fn thin_air_read(history: &History, read: u32) -> Anomaly {
    let columns = &history.operations;
    let operation = columns.get(read as usize);
    let is_read = operation.request.function == history::Function::Read;
    let seen = if is_read { operation.completion.result } else { operation.request.expected };
    let failed = (0..columns.len()).find(|&i| {
        columns.key[i] == operation.request.key
            && columns.function[i].is_mutation()
            && columns.outcome[i] == Outcome::Fail
            && columns.argument[i] == seen
    });
    let kind = if failed.is_some() { AnomalyType::AbortedRead } else { AnomalyType::PhantomRead };
    let mut indices: Vec<u32> = failed.map(|i| i as u32).into_iter().chain([read]).collect();
    indices.sort_unstable();
    let operations: Vec<_> = indices.iter().map(|&i| columns.get(i as usize)).collect();
    let anomaly = Anomaly::new(kind, crate::report::words::key_location(history, operation.request.key));
    let story = explain::explain_anomaly_in(history, kind, &operations);
    let drawing = picture::of(history, &anomaly.title, &operations);
    Anomaly { story, operations, indices, drawing, ..anomaly }
}
