//! Finds the clients' calls that belong to blamed operations and tests. The record does not name a
//! call's operation, so they are matched by their times and values.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::Time;
use calls::CallKind;
use report::BlamedRequest;

use super::{CLIENTS, RecordedTraffic, last_seen};
use crate::checking::analysis::blame::{ClientOperation, MAX_REQUESTS};
use crate::run_folder::calls::CallRecord;

/// Enough to connect and to deliver a message, with the default latency.
const TRANSIT: Duration = Duration::from_millis(3);

const NOT_RECORDED: &str = "A request to blame is missing: it reached no service, or was not found among the calls.";
const AMBIGUOUS: &str = "Some requests were sent at the same time as one to blame, and could not be told from it.";
const MAY_BE_SWAPPED: &str = "The requests were sent to one path at the same time, so their letters may be swapped.";
const OF_TEST: &str = "These requests were sent around the time of the test; some may be from other tests.";

/// What a client has sent for one operation.
pub(super) struct ClientRequest {
    /// The indices of its calls; not empty.
    pub calls: Vec<usize>,
    /// The number that it writes.
    pub value: Option<String>,
    /// What the finding's text calls it.
    pub letter: Option<char>,
}

pub(super) struct FoundRequests {
    /// At most `MAX_REQUESTS`, in order of sending.
    pub requests: Vec<ClientRequest>,
    pub notes: Vec<String>,
}

pub(super) fn find(traffic: &RecordedTraffic<'_>, blamed: &[BlamedRequest]) -> FoundRequests {
    let mut requests = Vec::new();
    let mut notes = BTreeSet::new();
    for request in blamed {
        match *request {
            BlamedRequest::Operation(index) => {
                let Some(operation) = traffic.operations.get(index as usize) else { continue };
                let mut candidates = of_operation(&traffic.calls, operation);
                let letter = traffic.letters.get(&index).copied();
                // The workload `api` sends nothing beside the requests to blame.
                if letter.is_some() {
                    candidates.retain(|calls| requests.iter().all(|known: &ClientRequest| known.calls != *calls));
                    candidates.sort();
                    notes.extend((candidates.len() > 1).then_some(MAY_BE_SWAPPED));
                    candidates.truncate(1);
                }
                notes.extend(candidates.is_empty().then_some(NOT_RECORDED));
                let value = if candidates.len() == 1 { operation.value.clone() } else { None };
                let request = |calls| ClientRequest { calls, value: value.clone(), letter };
                requests.extend(candidates.into_iter().map(request));
            }
            BlamedRequest::Test(from, to) => {
                let [from, to] = [from, to].map(|seconds| Time((seconds * 1e9).round() as u64));
                let sent = of_tests(traffic, from, to);
                notes.insert(OF_TEST);
                requests.extend(sent.into_iter().map(|call| ClientRequest {
                    calls: vec![call],
                    value: None,
                    letter: None,
                }));
            }
        }
    }
    requests.sort_by_key(|request| request.calls[0]);
    requests.dedup_by_key(|request| request.calls[0]);
    if requests.len() > blamed.len() && !notes.contains(OF_TEST) {
        notes.insert(AMBIGUOUS);
    }
    let mut notes = Vec::from_iter(notes.into_iter().map(String::from));
    if requests.len() > MAX_REQUESTS {
        notes.push(format!("Only {MAX_REQUESTS} of {} requests are drawn.", requests.len()));
        requests.sort_by_cached_key(|request| meets_fault(traffic, request));
        // The last one has probably shown the failure.
        let last = requests.iter().map(|request| request.calls[0]).max();
        requests.sort_by_key(|request| Some(request.calls[0]) == last);
        requests.drain(..requests.len() - MAX_REQUESTS);
        requests.sort_by_key(|request| request.calls[0]);
    }
    FoundRequests { requests, notes }
}

/// For each connection that may have carried the operation, its calls during the operation.
fn of_operation(calls: &[CallRecord], operation: &ClientOperation) -> Vec<Vec<usize>> {
    let mut by_connection = BTreeMap::<u64, Vec<usize>>::new();
    for index in sent_by_clients(calls, operation.sent, operation.done) {
        by_connection.entry(calls[index].connection).or_default().push(index);
    }
    let begins_with_it = |group: &[usize]| calls[group[0]].sent.since(operation.sent) <= TRANSIT;
    let end = |group: &[usize]| last_seen(&calls[group[group.len() - 1]]);
    let ends_with_it = |group: &[usize]| end(group) <= operation.done && operation.done.since(end(group)) <= TRANSIT;
    let has = |group: &[usize], value: &Option<String>| {
        value.as_ref().is_some_and(|value| group.iter().any(|index| calls[*index].values.contains(value)))
    };
    let mut groups = Vec::from_iter(by_connection.into_values());
    if operation.is_ok {
        groups.retain(|group| end(group) <= operation.done);
    } else {
        // It may have sent nothing at all.
        groups.retain(|group| begins_with_it(group));
    }
    prefer(&mut groups, |group| operation.request.as_ref().is_some_and(|line| fits_line(&calls[group[0]], line)));
    prefer(&mut groups, |group| begins_with_it(group) || ends_with_it(group));
    prefer(&mut groups, |group| has(group, &operation.key));
    prefer(&mut groups, |group| begins_with_it(group) && ends_with_it(group));
    prefer(&mut groups, |group| has(group, &operation.value));
    groups
}

/// Keeps the groups that fit, unless none does.
fn prefer(groups: &mut Vec<Vec<usize>>, fits: impl Fn(&[usize]) -> bool) {
    if groups.iter().any(|group| fits(group)) {
        groups.retain(|group| fits(group));
    }
}

/// Whether a request line has all fixed parts of the call's name.
fn fits_line(call: &CallRecord, line: &str) -> bool {
    call.name.split('?').all(|part| line.contains(part))
}

/// The clients' calls that are not the workload's.
fn of_tests(traffic: &RecordedTraffic<'_>, from: Time, to: Time) -> Vec<usize> {
    let operations = traffic.operations.iter().filter(|operation| operation.sent <= to && from <= operation.done);
    let of_workload = BTreeSet::from_iter(operations.flat_map(|it| of_operation(&traffic.calls, it)).flatten());
    sent_by_clients(&traffic.calls, from, to).filter(|index| !of_workload.contains(index)).collect()
}

fn sent_by_clients(calls: &[CallRecord], from: Time, to: Time) -> impl Iterator<Item = usize> {
    let [start, end] = [from, to].map(|time| calls.partition_point(|call| call.sent < time));
    (start..end).filter(move |index| calls[*index].from == CLIENTS && calls[*index].kind != CallKind::Login)
}

fn meets_fault(traffic: &RecordedTraffic<'_>, request: &ClientRequest) -> bool {
    let call = &traffic.calls[request.calls[0]];
    traffic.faults.iter().any(|fault| super::overlaps(fault, call))
}
