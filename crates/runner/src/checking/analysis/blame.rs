//! Names the requests to blame for the findings that do not name their own.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use base::Time;
use history::Outcome;
use history::event::Value;
use report::{BlamedRequest, Finding, FindingCategory, FindingKind};

use super::StoredRun;
use super::timeline::Witness;
use crate::backend::logs::EXIT_TIME;
use crate::run_folder::calls::{self, CallRecord};

/// More requests explain nothing.
pub(super) const MAX_REQUESTS: usize = 6;
/// An exit that comes later than this after a call is not put down to it.
const MAX_TIME_TO_EXIT: Duration = Duration::from_secs(1);

/// An operation of any workload.
#[derive(Default)]
pub(super) struct ClientOperation {
    pub sent: Time,
    /// `Time::MAX` if it never completed.
    pub done: Time,
    pub is_ok: bool,
    pub key: Option<String>,
    /// The number that it writes.
    pub value: Option<String>,
    /// What a scenario or the workload `api` has sent: `GET /orders/7`.
    pub request: Option<String>,
}

impl StoredRun {
    /// `witnesses` has an entry for each of the first findings.
    pub(super) fn blame_requests(&self, findings: &mut [Finding], witnesses: &[Witness]) {
        findings.iter_mut().for_each(|finding| _ = self.blame_broken_call(finding));
        let failures = findings.iter_mut().enumerate().filter(|(_, finding)| finding.is_failure());
        for (index, finding) in failures.filter(|(_, finding)| finding.requests.is_empty()) {
            let mut blamed = witnesses.get(index).cloned().unwrap_or_else(|| self.operations_at(finding));
            blamed.sort_unstable();
            blamed.dedup();
            let innocent = self.innocent_adds(&blamed);
            blamed.retain(|index| !innocent.contains(index));
            if blamed.len() > MAX_REQUESTS {
                blamed = self.nearest_to_faults(&blamed);
            }
            finding.requests = blamed.into_iter().map(BlamedRequest::Operation).collect();
        }
    }

    /// If a node has ended right after a fault at one of its calls, blames the request that made that call.
    fn blame_broken_call(&self, finding: &mut Finding) -> Option<()> {
        let exit = Time(finding.fields.remove(EXIT_TIME)?.parse().ok()?);
        let node = finding.field("node")?;
        let is_cause = |call: &CallRecord| {
            let is_broken = call.fault.as_ref().is_some_and(|fault| fault.impact().breaks_call());
            is_broken && call.from == node && call.sent <= exit && exit.since(call.sent) <= MAX_TIME_TO_EXIT
        };
        let call = calls::read(&self.folder).into_iter().rfind(is_cause)?;
        let earlier = (0..).zip(self.client_operations()).filter(|(_, operation)| operation.sent <= call.sent);
        let (index, _) = earlier.max_by_key(|(_, operation)| (call.sent <= operation.done, operation.sent))?;
        finding.at = Some(exit.seconds());
        finding.requests = vec![BlamedRequest::Operation(index)];
        Some(())
    }

    /// The counterexample of a set also has the `add` of each element that its reads rightly list.
    fn innocent_adds(&self, indices: &[u32]) -> Vec<u32> {
        if indices.is_empty() || self.uses_registers() {
            return Vec::new();
        }
        let Some(operations) = self.events().ok().and_then(|events| events.operations().ok()) else {
            return Vec::new();
        };
        let get = |index: u32| operations.get(index as usize);
        let known = indices.iter().copied().filter(|index| (*index as usize) < operations.len());
        let adds = Vec::from_iter(known.clone().filter(|index| get(*index).function() == "add"));
        let reads = Vec::from_iter(known.filter(|index| get(*index).function() == "read"));
        let is_innocent = |add: &u32| {
            let element = get(*add).invoke.value().integer();
            let lists_it_once =
                |read: &u32| get(*read).value().items().filter(|it| it.integer() == element).count() == 1;
            get(*add).outcome != Outcome::Fail && reads.iter().all(lists_it_once)
        };
        let innocent = Vec::from_iter(adds.iter().copied().filter(is_innocent));
        // If all look right, it is their order that is wrong.
        if innocent.len() == adds.len() { Vec::new() } else { innocent }
    }

    /// Of many sorted operations: the last, which shows the failure, and those nearest to a fault.
    fn nearest_to_faults(&self, indices: &[u32]) -> Vec<u32> {
        let distance = |operation: &ClientOperation| {
            let begun = self.faults.iter().filter(|fault| fault.has_begun());
            begun.map(|it| Time(it.start_ns).since(operation.done).max(operation.sent.since(Time(it.end_ns)))).min()
        };
        let all = (0u32..).zip(self.client_operations());
        let mut ranked = Vec::from_iter(all.filter(|(index, _)| indices.binary_search(index).is_ok()));
        ranked.sort_by_key(|(index, operation)| (Some(index) != indices.last(), distance(operation), Reverse(*index)));
        let mut nearest = Vec::from_iter(ranked.iter().take(MAX_REQUESTS).map(|(index, _)| *index));
        nearest.sort_unstable();
        nearest
    }

    /// The operations that a crash has cut off, or the last one that a broken system has failed.
    fn operations_at(&self, finding: &Finding) -> Vec<u32> {
        let Some(at) = finding.at else { return Vec::new() };
        let has_failed = |operation: &ClientOperation| !operation.is_ok && operation.sent.seconds() <= at;
        let failed = || (0..).zip(self.client_operations()).filter(|(_, operation)| has_failed(operation));
        match finding.kind {
            FindingKind::NoRecovery => Vec::from_iter(failed().map(|(index, _)| index).max()),
            kind if kind.category() == FindingCategory::Crash => {
                let was_open = |operation: &ClientOperation| at <= operation.done.seconds();
                failed().filter(|(_, operation)| was_open(operation)).map(|(index, _)| index).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The letters by which the workload `api` calls the requests of its findings, by their indices in the history.
    pub(super) fn request_letters(&self) -> BTreeMap<u32, char> {
        let events = self.plan.load.workload.records_findings().then(|| self.events().ok()).flatten();
        let Some(operations) = events.and_then(|events| events.operations().ok()) else { return BTreeMap::new() };
        let mut by_number = BTreeMap::new();
        for found in operations.iter().filter_map(|it| it.value().get("found")).flat_map(Value::items) {
            let list = |name| found.get(name).into_iter().flat_map(Value::items);
            let letters = list("letters").filter_map(|letter| letter.word()?.chars().next());
            by_number.extend(list("requests").filter_map(Value::integer).zip(letters));
        }
        let letter = |index: usize| by_number.get(&operations.get(index).invoke.value().get("n")?.integer()?);
        (0..operations.len()).filter_map(|index| Some((index as u32, *letter(index)?))).collect()
    }

    /// In the order of the history.
    pub(super) fn client_operations(&self) -> Box<dyn Iterator<Item = ClientOperation> + '_> {
        if self.uses_registers() {
            return Box::new(self.history.iter().map(|operation| ClientOperation {
                sent: operation.sent,
                done: operation.done,
                is_ok: operation.completion.is_answer(),
                key: Some(self.history.key_name(operation.request.key).to_string()),
                value: written_value(&operation.request),
                request: None,
            }));
        }
        let Some(operations) = self.events().ok().and_then(|events| events.operations().ok()) else {
            return Box::new(std::iter::empty());
        };
        Box::new((0..operations.len()).map(move |index| {
            let operation = operations.get(index);
            let invoke = operation.invoke;
            ClientOperation {
                sent: invoke.time().map_or(Time::ZERO, Time),
                done: operation.complete.and_then(|event| event.time()).map_or(Time::MAX, Time),
                is_ok: operation.outcome == Outcome::Ok,
                key: invoke.key().integer().map(|key| key.to_string()),
                value: invoke.value().integer().map(|value| value.to_string()),
                request: request_line(invoke.value()),
            }
        }))
    }
}

fn written_value(request: &history::Request) -> Option<String> {
    (request.function.is_mutation() && request.argument != history::NIL).then(|| request.argument.to_string())
}

pub(super) fn request_line(invocation: Value<'_>) -> Option<String> {
    match invocation.get("send") {
        Some(step) => Some(Vec::from_iter(step.items().take(2).filter_map(Value::word)).join(" ")),
        None => invocation.get("request")?.word().map(String::from),
    }
}
