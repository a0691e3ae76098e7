//! Says which requests a call may serve. No call names its request, so this goes by exclusion. A call
//! is a request's if its service has nothing else to answer, and never makes such a call while idle.
//! After its first write, a transaction stays with that write's request.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::time::Duration;

use base::Time;
use calls::{CallKind, CallProtocol};
use fault::FaultImpact;

use super::requests::ClientRequest;
use super::{CLIENTS, RecordedTraffic};
use crate::run_folder::calls::CallRecord;
use crate::run_folder::record::FaultRecord;

/// How long a service is taken to work on a call that it never answers.
const MAX_UNANSWERED: Duration = Duration::from_secs(10);
/// How long after its response a service may still finish a request's work.
const AFTER_RESPONSE: Duration = Duration::from_millis(50);

/// What the whole record says about a call.
pub(super) struct CallContext {
    /// When the callee stopped working on it.
    end: Time,
    /// How many calls its caller had yet to answer.
    open_calls: usize,
    /// Whether the caller also makes such calls while it has none to answer.
    occurs_when_idle: bool,
    /// The index of the first write of its transaction, if that came before.
    first_write: Option<usize>,
}

#[derive(Clone, Default)]
pub(super) struct CallOrigin {
    /// The indices of the drawn requests that the call may serve.
    pub requests: BTreeSet<usize>,
    /// Whether it serves one of those, and nothing else.
    pub is_exclusive: bool,
}

impl CallOrigin {
    pub fn known_request(&self) -> Option<usize> {
        if self.is_exclusive && self.requests.len() == 1 { self.requests.first().copied() } else { None }
    }
}

pub(super) fn contexts(calls: &[CallRecord], faults: &[FaultRecord]) -> Vec<CallContext> {
    let mut ends_by_service = BTreeMap::<&str, BinaryHeap<Reverse<Time>>>::new();
    let mut first_writes = BTreeMap::<u64, usize>::new();
    let mut contexts = Vec::new();
    for (index, call) in calls.iter().enumerate() {
        let open = ends_by_service.entry(&call.from).or_default();
        while open.peek().is_some_and(|end| end.0 <= call.sent) {
            open.pop();
        }
        let end = end_of(call, faults);
        let first_write = first_writes.get(&call.connection).copied();
        contexts.push(CallContext { end, open_calls: open.len(), occurs_when_idle: false, first_write });
        ends_by_service.entry(&call.to).or_default().push(Reverse(end));
        if call.kind == CallKind::TransactionWrite {
            first_writes.entry(call.connection).or_insert(index);
        } else if ends_transaction(call) {
            first_writes.remove(&call.connection);
        }
    }
    // What comes before the first request is the start-up.
    let in_service = calls.iter().zip(&contexts).skip_while(|(call, _)| call.from != CLIENTS);
    let idle = BTreeSet::from_iter(in_service.filter(|(_, it)| it.open_calls == 0).map(|(call, _)| signature(call)));
    for (call, context) in calls.iter().zip(&mut contexts) {
        context.occurs_when_idle = idle.contains(&signature(call));
    }
    contexts
}

/// The origin of each call.
pub(super) fn trace(traffic: &RecordedTraffic<'_>, requests: &[ClientRequest]) -> Vec<CallOrigin> {
    let mut origins = vec![CallOrigin::default(); traffic.calls.len()];
    for (number, request) in requests.iter().enumerate() {
        for index in &request.calls {
            origins[*index] = CallOrigin { requests: [number].into(), is_exclusive: true };
        }
    }
    // For each service, its recent incoming calls that may serve a drawn request.
    let mut incoming = BTreeMap::<&str, Vec<usize>>::new();
    for (index, call) in traffic.calls.iter().enumerate() {
        if call.from != CLIENTS {
            let parents = incoming.entry(&call.from).or_default();
            parents.retain(|parent| call.sent <= traffic.contexts[*parent].end + AFTER_RESPONSE);
            origins[index] = origin_of(traffic, index, parents, &origins);
        }
        // Replicas call each other all the time, so a mere suspicion would spread for ever.
        if origins[index].is_exclusive || is_during(traffic, call, requests, &origins[index]) {
            incoming.entry(&call.to).or_default().push(index);
        }
    }
    origins
}

fn origin_of(traffic: &RecordedTraffic<'_>, index: usize, parents: &[usize], origins: &[CallOrigin]) -> CallOrigin {
    let context = &traffic.contexts[index];
    if let Some(write) = context.first_write {
        return origins[write].clone();
    }
    let is_open = |parent: usize| traffic.calls[index].sent < traffic.contexts[parent].end;
    let possible = parents.iter().filter(|parent| context.occurs_when_idle || is_open(**parent));
    let requests = BTreeSet::from_iter(possible.clone().flat_map(|parent| &origins[*parent].requests).copied());
    let serves_nothing_else = possible.filter(|parent| origins[**parent].is_exclusive).count() == context.open_calls;
    CallOrigin { is_exclusive: serves_nothing_else && !requests.is_empty() && !context.occurs_when_idle, requests }
}

/// Whether one of the requests that a call may serve is still unanswered.
fn is_during(
    traffic: &RecordedTraffic<'_>,
    call: &CallRecord,
    requests: &[ClientRequest],
    origin: &CallOrigin,
) -> bool {
    let mut of_clients = origin.requests.iter().flat_map(|number| &requests[*number].calls);
    of_clients.any(|index| call.sent < traffic.contexts[*index].end)
}

fn end_of(call: &CallRecord, faults: &[FaultRecord]) -> Time {
    call.replied.unwrap_or_else(|| {
        let crashes = faults.iter().filter(|it| it.impact() == FaultImpact::Crash && it.nodes.contains(&call.to));
        let later = crashes.filter(|fault| call.sent <= Time(fault.end_ns)).map(|fault| Time(fault.start_ns));
        later.fold(call.sent + MAX_UNANSWERED, Time::min)
    })
}

fn ends_transaction(call: &CallRecord) -> bool {
    let verb = call.name.split(' ').next().unwrap_or_default().to_ascii_uppercase();
    matches!(call.kind, CallKind::Commit | CallKind::Write)
        || ["ABORT", "COMMIT", "DISCARD", "END", "EXEC", "ROLLBACK"].contains(&&*verb)
}

/// What calls of one kind have in common. The number of a turn says nothing.
pub(super) fn signature(call: &CallRecord) -> [&str; 3] {
    [&call.from, &call.to, if call.protocol == CallProtocol::Turns { "" } else { &call.name }]
}
