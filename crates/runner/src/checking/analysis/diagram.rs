//! Makes the sequence diagram of each failure from the recorded calls.
//!
//! 1. `requests` finds the clients' calls that belong to the blamed operations and tests.
//! 2. `origins` says which of those requests each further call may serve.
//! 3. `selection` chooses the calls to draw.
//! 4. `rows` lays them out, with the faults. `race` says which of them show a race.

use std::collections::BTreeMap;

use base::Time;
use calls::CallProtocol;
use report::{BlamedRequest, Finding, SequenceDiagram};

use self::origins::CallContext;
pub(super) use self::rows::fault_title;
use super::StoredRun;
use super::blame::ClientOperation;
use super::service_names::ServiceNames;
use crate::run_folder::calls::{self as call_file, CLIENTS, CallRecord};
use crate::run_folder::fault_facts::FaultFactsById;
use crate::run_folder::record::FaultRecord;

mod origins;
mod race;
mod requests;
mod rows;
mod selection;
#[cfg(test)]
mod tests;

const MAX_DIAGRAMS: usize = 20;

impl StoredRun {
    /// Returns what they were made from.
    pub(super) fn add_diagrams(&self, findings: &mut [Finding]) -> Option<RecordedTraffic<'_>> {
        let failures = Vec::from_iter(findings.iter_mut().filter(|it| it.is_failure() && !it.requests.is_empty()));
        if failures.is_empty() {
            return None;
        }
        let calls = call_file::read(&self.folder);
        if calls.is_empty() {
            return None;
        }
        let mut traffic = RecordedTraffic::new(calls, self.client_operations().collect(), &self.faults);
        traffic.service_names = ServiceNames::from_deployment(self.plan.system.info());
        traffic.fault_facts = self.fault_facts.clone();
        traffic.letters = self.request_letters();
        for finding in failures.into_iter().take(MAX_DIAGRAMS) {
            finding.diagram = traffic.diagram(&finding.requests).map(Box::new);
        }
        Some(traffic)
    }
}

/// A call with the text of its arrow.
pub(super) struct LabelledCall<'r> {
    pub call: &'r CallRecord,
    pub label: String,
}

/// What all diagrams of a run are made from.
pub(super) struct RecordedTraffic<'r> {
    /// In order of sending.
    calls: Vec<CallRecord>,
    /// One for each call.
    contexts: Vec<CallContext>,
    operations: Vec<ClientOperation>,
    /// For the operations that a finding's text calls by a letter.
    letters: BTreeMap<u32, char>,
    faults: &'r [FaultRecord],
    fault_facts: FaultFactsById,
    service_names: ServiceNames,
}

impl<'r> RecordedTraffic<'r> {
    fn new(mut calls: Vec<CallRecord>, operations: Vec<ClientOperation>, faults: &'r [FaultRecord]) -> Self {
        calls.sort_by_key(|call| call.sent);
        let contexts = origins::contexts(&calls, faults);
        RecordedTraffic {
            calls,
            contexts,
            operations,
            letters: BTreeMap::new(),
            faults,
            fault_facts: FaultFactsById::default(),
            service_names: ServiceNames::default(),
        }
    }

    /// The decoded calls that are known to serve these requests, in order of sending.
    pub(super) fn calls_of(&self, blamed: &[BlamedRequest]) -> Vec<LabelledCall<'_>> {
        let requests = requests::find(self, blamed).requests;
        let origins = origins::trace(self, &requests);
        let has_value = |call: &CallRecord| requests.iter().flat_map(|it| &it.value).any(|it| call.values.contains(it));
        let mut drawn = selection::select(&self.calls, &requests, &origins).calls;
        drawn.retain(|it| it.call.protocol != CallProtocol::Turns && (it.request.is_some() || has_value(it.call)));
        drawn.iter().map(|it| LabelledCall { call: it.call, label: rows::label(it) }).collect()
    }

    /// `None` if no call to draw was decoded.
    fn diagram(&self, blamed: &[BlamedRequest]) -> Option<SequenceDiagram> {
        let found = requests::find(self, blamed);
        let origins = origins::trace(self, &found.requests);
        let selection = selection::select(&self.calls, &found.requests, &origins);
        if selection.calls.iter().all(|drawn| drawn.call.protocol == CallProtocol::Turns) {
            return None;
        }
        let mut diagram = rows::lay_out(self, &selection.calls);
        diagram.notes = [found.notes, selection.notes()].concat();
        Some(diagram)
    }
}

/// The last moment at which a call was seen.
fn last_seen(call: &CallRecord) -> Time {
    call.replied.unwrap_or(call.sent)
}

fn overlaps(fault: &FaultRecord, call: &CallRecord) -> bool {
    Time(fault.start_ns) <= last_seen(call) && call.sent <= Time(fault.end_ns)
}
