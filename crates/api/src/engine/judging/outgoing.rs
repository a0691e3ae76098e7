//! The HTTP writes that the application sends to other services, such as a charge.

use std::collections::BTreeSet;

use base::Fingerprint;
use calls::{CallKind, CallProtocol};
use runner::calls::CallRecord;
use serde::{Deserialize, Serialize};

use super::model::Execution;

/// One that has succeeded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct OutgoingCall {
    /// Like `POST /charges`.
    pub name: String,
    /// A digest of the ids in its reply, if that has any.
    pub id: Option<u64>,
}

impl OutgoingCall {
    pub fn from_record(call: &CallRecord) -> Option<OutgoingCall> {
        let has_succeeded = call.reply.as_ref().is_some_and(|reply| !reply.is_error);
        let id = (!call.returned_ids.is_empty()).then(|| Fingerprint::of(&call.returned_ids));
        (call.protocol == CallProtocol::Http && call.kind == CallKind::Write && has_succeeded)
            .then(|| OutgoingCall { name: call.name.clone(), id })
    }
}

/// The different ids that the calls with this name have got.
pub(crate) fn ids(execution: &Execution, name: &str) -> BTreeSet<u64> {
    execution.outgoing.iter().filter(|call| call.name == name).filter_map(|call| call.id).collect()
}

/// The call that has created more in a trial than in any of these runs. One with an idempotency key gets
/// the same id again, and a read gets ids that a serial run has got too.
pub(crate) fn repeated<'a>(trial: &'a Execution, runs: &[Execution]) -> Option<&'a str> {
    let is_usual = |call: &OutgoingCall| runs.iter().flat_map(|run| &run.outgoing).any(|it| it.name == call.name);
    // A further kind of call, such as a refund, may take the surplus back.
    if !trial.outgoing.iter().all(is_usual) {
        return None;
    }
    trial.outgoing.iter().map(|call| call.name.as_str()).find(|name| {
        let at_once = ids(trial, name);
        let in_turn = Vec::from_iter(runs.iter().map(|run| ids(run, name)));
        let has_new_id = at_once.iter().any(|id| in_turn.iter().all(|ids| !ids.contains(id)));
        at_once.len() > 1 && has_new_id && in_turn.iter().all(|ids| ids.len() < at_once.len())
    })
}

/// The call that each of these runs has made, and that a worker has given up after a fault.
pub(crate) fn undelivered<'a>(trial: &Execution, runs: &'a [Execution]) -> Option<&'a str> {
    let has_call = |execution: &Execution, name: &str| execution.outgoing.iter().any(|call| call.name == name);
    let mut names = runs.first()?.outgoing.iter().map(|call| call.name.as_str());
    names.find(|name| trial.has_worker_fault && !has_call(trial, name) && runs.iter().all(|run| has_call(run, name)))
}
