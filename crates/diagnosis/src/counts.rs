//! Counts the calls of each kind of request. No call names its request, so only the operations
//! count that overlapped no other.
//!
//! The median leaves out what happens now and then: a login, a miss of a cache, a health check.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use history::{ErrorKind, Operation, Outcome, Phase};
use measure::Histogram;

use crate::activity::LoneRequest;
use crate::summary::ratio;
use crate::{CLIENTS, CallCount, ObservedLoad, RequestCalls};

/// With fewer requests, one exception decides the median.
const MIN_REQUESTS: usize = 3;
/// A call is uncertain if background work would send so many of it during a request.
const MAX_BACKGROUND_CALLS: f64 = 0.25;
/// A response that ends so long after the next call, beyond the network's delay, was still being written.
const STREAMING_SECONDS: f64 = 0.002;

/// The server and the name.
type CallKey<'a> = (&'a str, &'a str);

#[derive(Default)]
struct CountedRequests<'a> {
    name: String,
    /// The calls of each.
    requests: Vec<BTreeMap<CallKey<'a>, u64>>,
    undecoded: BTreeSet<CallKey<'a>>,
    latency: Histogram,
    /// Of all that began while no other was open. The slow ones are overlapped more often.
    unbiased_latency: Histogram,
    /// How many had calls during their response, which are not counted.
    streamed: usize,
}

/// Empty if no calls between nodes were seen.
pub(crate) fn by_request(load: &ObservedLoad<'_>) -> Vec<RequestCalls> {
    if load.activity.iter().flat_map(|interval| &interval.links).all(|link| link.from == CLIENTS) {
        return Vec::new();
    }
    // The kernel reports a drop before the packets around it are read, so no interval can be trusted.
    let has_drops = load.activity.iter().any(|it| it.dropped_packets > 0 && it.end > load.span.start.seconds());
    let intervals = if has_drops { &[] } else { &load.activity[..] };
    let lone = Vec::from_iter(intervals.iter().flat_map(|interval| &interval.lone_requests));

    let mut kinds = BTreeMap::<u32, CountedRequests<'_>>::new();
    let mut busy_until = Time::ZERO;
    let mut operations = load.history.sent().peekable();
    while let Some(operation) = operations.next() {
        let end = load.end_of(&operation);
        let began_alone = busy_until <= operation.sent;
        busy_until = busy_until.max(end);
        if operation.phase != Phase::Load {
            continue;
        }
        let new_kind = || CountedRequests { name: load.name_of(&operation), ..CountedRequests::default() };
        let kind = kinds.entry(load.kind_of(&operation)).or_insert_with(new_kind);
        let has_succeeded =
            (operation.completion.outcome, operation.completion.error) == (Outcome::Ok, ErrorKind::None);
        if !began_alone || !has_succeeded || !load.span.contains(operation.due) {
            continue;
        }
        kind.unbiased_latency.record_latency(end.since(operation.sent).into());
        if operations.peek().is_none_or(|next| end <= next.sent) {
            kind.add(&operation, &lone);
        }
    }
    let background = BackgroundCalls::measure(load);
    kinds.into_values().filter(|kind| !kind.name.is_empty()).map(|kind| kind.median(&background)).collect()
}

/// What is sent while no request is open.
struct BackgroundCalls<'a> {
    idle_seconds: f64,
    counts: BTreeMap<CallKey<'a>, f64>,
}

impl<'a> BackgroundCalls<'a> {
    fn measure(load: &'a ObservedLoad<'_>) -> BackgroundCalls<'a> {
        // What comes before the load is the start-up.
        let span = load.span.start.seconds()..=load.span.end.seconds();
        let intervals = || load.activity.iter().filter(|it| span.contains(&it.start) && span.contains(&it.end));
        let mut counts = BTreeMap::new();
        for link in intervals().flat_map(|interval| &interval.links).filter(|link| link.from != CLIENTS) {
            for (name, call) in &link.calls {
                *counts.entry((link.to.as_str(), name.as_str())).or_default() += call.sent_while_idle;
            }
        }
        BackgroundCalls { idle_seconds: intervals().map(|interval| interval.idle).sum(), counts }
    }
}

impl<'a> CountedRequests<'a> {
    /// An operation can send several requests, as for a redirect.
    fn add(&mut self, operation: &Operation, lone: &[&'a LoneRequest]) {
        let index_at = |time: Time| lone.partition_point(|request| request.sent < time.seconds());
        let Some(requests @ [_, ..]) = lone.get(index_at(operation.sent)..index_at(operation.done)) else { return };
        let delay = requests[0].sent - operation.sent.seconds();
        let written = operation.done.seconds() - 2.0 * delay - STREAMING_SECONDS;
        if requests.iter().filter_map(|request| request.next_call).any(|sent| sent < written) {
            self.streamed += 1;
            return;
        }
        let mut calls = BTreeMap::new();
        for call in requests.iter().flat_map(|request| &request.calls) {
            let key = (call.to.as_str(), call.name.as_str());
            *calls.entry(key).or_default() += call.count;
            self.undecoded.extend(call.is_undecoded.then_some(key));
        }
        self.requests.push(calls);
        self.latency.record_latency(operation.done.since(operation.sent).into());
    }

    fn median(mut self, background: &BackgroundCalls<'_>) -> RequestCalls {
        let counted = self.requests.len();
        let mut result = RequestCalls { request: self.name, counted: counted as u64, calls: None };
        let median = |times: &Histogram| times.percentile(0.5).map_or(0.0, |time| time.micros() / 1e6);
        let seconds = median(&self.latency);
        let are_typical = counted >= MIN_REQUESTS.max(self.streamed) && 2.0 * seconds >= median(&self.unbiased_latency);
        // Without pauses between the requests, background work would pass for theirs.
        if !are_typical || background.idle_seconds < seconds / MAX_BACKGROUND_CALLS {
            return result;
        }
        // One whole request: behind a balancer, each single server gets a call only now and then.
        self.requests.sort_by_cached_key(|calls| (calls.values().sum::<u64>(), calls.clone()));
        let mut calls = Vec::new();
        for (key @ (to, name), count) in &self.requests[(counted - 1) / 2] {
            let by_chance = background.counts.get(key).unwrap_or(&0.0) * ratio(seconds, background.idle_seconds);
            calls.push(CallCount {
                is_uncertain: by_chance > MAX_BACKGROUND_CALLS,
                is_undecoded: self.undecoded.contains(key),
                ..CallCount::new(to, name, *count)
            });
        }
        calls.sort_by_key(|call| std::cmp::Reverse(call.count));
        result.calls = Some(calls);
        result
    }
}
