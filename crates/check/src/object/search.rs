//! Checks any object by exact search: converts each key's calls for a [`SequentialModel`].

use crate::search::{Interval, IntervalOf, Linearization, SearchResult, SequentialModel, linearize};
use base::Time;
use history::object::{Call, NEVER, ObjectAction, Objects};
use history::verdicts::{AnomalyLocation, AnomalyType, Options};

use super::model::{Container, ContainerModel};
use super::{Findings, KeyHistory, each_key, shrink};

/// The input of a call: process, action and argument. The process is 0 if it does not matter.
pub type ObjectCall = (u32, ObjectAction, i64);

/// Checks each key by search. `owned`: the process matters.
pub(crate) fn by_search<M>(history: &Objects, options: &Options, model: &M, owned: bool) -> Findings
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>> + Sync,
{
    each_key(history, options, &|part| decide(part, options, model, owned))
}

/// Checks one key by search.
pub(crate) fn decide<M>(part: KeyHistory<'_>, options: &Options, model: &M, owned: bool) -> Findings
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>> + Sync,
{
    decide_with_replay(part, options, model, owned, &|intervals, order| {
        verifier::object::refute_order(model, intervals, order)
    })
}

/// Checks one key of a container. Each step of a model copies the state, so the order is replayed by
/// the verifier's definition, which changes it in place.
pub(crate) fn decide_container<C: Container + Sync>(part: KeyHistory<'_>, options: &Options, container: C) -> Findings {
    decide_with_replay(part, options, &ContainerModel(container), false, &|_, order| {
        let calls = part.happened().map(|(_, call)| Call { key: 0, ..*call }).collect();
        let flaw = verifier::replay::refute(&Objects { calls, ..Objects::default() }, &C::definition(), order);
        flaw.map(|flaw| flaw.why)
    })
}

/// Says why an order does not explain the operations, if it does not.
type Replay<'a> = &'a dyn Fn(&[Interval<ObjectCall, Vec<i64>>], &[u32]) -> Option<String>;

fn decide_with_replay<M>(
    part: KeyHistory<'_>,
    options: &Options,
    model: &M,
    owned: bool,
    replay: Replay<'_>,
) -> Findings
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>> + Sync,
{
    let (mut indices, mut intervals): (Vec<usize>, Vec<IntervalOf<M>>) =
        part.happened().map(|(i, call)| (i, interval(part.history, call, owned))).unzip();
    options.limit.expect(intervals.len() as u64);
    let mut has_lost_value = false;
    let result = match model.search(&intervals, &options.into()) {
        Some(SearchResult::Order(order)) => Linearization::Order(order),
        Some(SearchResult::GaveUp { at, reason }) => Linearization::Undecided { from: 0, at, reason },
        Some(SearchResult::None) if !part.is_shown => Linearization::Contradiction { at: 0, operation: 0 },
        Some(SearchResult::None) => {
            let lost_value = shrink::to_lost_value(model, &intervals, options);
            has_lost_value = lost_value.is_some();
            let kept = lost_value.unwrap_or_else(|| shrink::to_few_values(model, &intervals, options));
            (indices, intervals) = kept.into_iter().map(|at| (indices[at], intervals[at].clone())).unzip();
            linearize(model, &intervals, options)
        }
        None => linearize(model, &intervals, options),
    };
    let mut findings = Findings::default();
    let mut witness = Vec::new();
    match &result {
        Linearization::Order(order) => {
            let flaw = options.recheck.then(|| replay(&intervals, order)).flatten();
            flaw.into_iter().for_each(|flaw| findings.bug(flaw));
            if options.certificate {
                findings.certify(part.key, order.iter().map(|i| indices[*i as usize] as u32));
            }
        }
        Linearization::Contradiction { .. } if part.is_shown => {
            witness = shrink::witness(model, &intervals, options);
            if options.recheck && verifier::object::contradicts(model, &intervals, &witness) == Some(false) {
                findings.bug(format!("the witness of key {} is not a contradiction", part.key));
                return findings;
            }
        }
        _ => {}
    }
    findings.extend(conclude(part.history, result, &indices, part.location(), || witness));
    if has_lost_value && let Some(found) = findings.found.first_mut() {
        found.because += "; more values are missing than the operations with unknown outcome can have removed";
    }
    findings
}

/// Converts a search result into findings. `shrink` finds a small witness.
pub(super) fn conclude(
    history: &Objects,
    result: Linearization,
    indices: &[usize],
    location: AnomalyLocation,
    shrink: impl FnOnce() -> Vec<u32>,
) -> Findings {
    let mut findings = Findings::default();
    match result {
        Linearization::Order(_) => {}
        Linearization::Undecided { from, at, reason } => {
            let reason = location.after(reason);
            let from = Time(from);
            let at = Time(at);
            findings.undecided(if history.has_times() {
                format!("{reason}, in the window from {from} to {at}; it is consistent up to there")
            } else {
                reason
            });
        }
        Linearization::Contradiction { at, .. } => {
            let since =
                if history.has_times() { format!("; it is certain from {} on", Time(at)) } else { String::new() };
            let because = format!("no order of these explains what came back{since}");
            let witness = shrink().into_iter().map(|i| indices[i as usize]);
            findings.add(AnomalyType::NoOrder, location, because, witness);
        }
    }
    findings
}

/// Converts a call for the search. `owned`: the process matters.
pub(super) fn interval(history: &Objects, call: &Call, owned: bool) -> Interval<ObjectCall, Vec<i64>> {
    let input = (if owned { call.process } else { 0 }, call.action, call.argument);
    let list = history.list(call);
    let answer = call.is_ok().then(|| if list.is_empty() { vec![call.result] } else { list.to_vec() });
    let completed = (call.completed != NEVER).then_some(call.completed);
    Interval { process: call.process, call: input, answer, invoked: call.invoked, completed }
}

/// Whether the calls are linearizable (Herlihy & Wing, 1990) as `model`; `None`: not decided.
pub fn linearizable<M>(history: &Objects, model: &M, options: &Options) -> Option<bool>
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>> + Sync,
{
    let findings = by_search(history, options, model, true);
    if findings.is_empty() && !findings.undecided.is_empty() { None } else { Some(findings.is_empty()) }
}
