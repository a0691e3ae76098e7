//! Turns calls into the rows of a diagram, adds the faults, and folds what is long.

use std::collections::BTreeSet;

use base::Time;
use base::units::show_duration;
use calls::{CallKind, CallProtocol};
use fault::FaultImpact;
use report::{SequenceDiagram, SequenceRow, SequenceRowKind};

use super::selection::DrawnCall;
use super::{CLIENTS, RecordedTraffic, ServiceNames, last_seen, race};
use crate::run_folder::calls::CallRecord;
use crate::run_folder::record::FaultRecord;

/// Of more reads in a row, only the first and the last are drawn.
const MAX_READS: usize = 3;
/// The same for calls of any kind.
const MAX_CALLS: usize = 16;
const MAX_ROWS: usize = 80;
const MAX_FAULTS: usize = 4;

struct RankedRow {
    row: SequenceRow,
    importance: RowImportance,
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum RowImportance {
    Read,
    Call,
    /// A client's request, an error or a fault.
    Essential,
}

pub(super) fn lay_out(traffic: &RecordedTraffic<'_>, calls: &[DrawnCall<'_>]) -> SequenceDiagram {
    let mut lanes = vec![CLIENTS];
    for node in calls.iter().flat_map(|drawn| [drawn.call.from.as_str(), &drawn.call.to]) {
        if !lanes.contains(&node) {
            lanes.push(node);
        }
    }
    let faults = fault_rows(traffic, calls);
    let of_calls = calls.iter().flat_map(|drawn| [drawn.call.sent, last_seen(drawn.call)]).map(Time::seconds);
    let mut moments = Vec::from_iter(of_calls.chain(faults.iter().map(|row| row.at)));
    moments.sort_by(f64::total_cmp);
    let mut rows = Vec::from_iter(calls.iter().flat_map(|drawn| call_rows(traffic, drawn, &lanes, &moments)));
    rows.extend(faults.into_iter().map(|row| RankedRow { row, importance: RowImportance::Essential }));
    rows.sort_by(|a, b| a.row.at.total_cmp(&b.row.at));
    fold(&mut rows, RowImportance::Read, MAX_READS, "rows without a write");
    fold(&mut rows, RowImportance::Call, MAX_CALLS, "rows");
    fold(&mut rows, RowImportance::Essential, MAX_ROWS, "rows");
    SequenceDiagram {
        lanes: lanes.iter().map(|node| traffic.service_names.rename(node)).collect(),
        rows: rows.into_iter().map(|ranked| ranked.row).collect(),
        ..SequenceDiagram::default()
    }
}

/// An ordinary call shares a row with its reply, unless one of the sorted moments is between them.
fn call_rows(traffic: &RecordedTraffic<'_>, drawn: &DrawnCall<'_>, lanes: &[&str], moments: &[f64]) -> Vec<RankedRow> {
    let call = drawn.call;
    let lane = |node: &str| lanes.iter().position(|lane| *lane == node).unwrap_or(0);
    let arrow = |kind, at: Time, text, [from, to]: [&str; 2]| {
        let mut row = SequenceRow::new(kind, at.seconds(), text);
        row.request = drawn.request;
        row.from = lane(from);
        row.to = lane(to);
        row.is_in_race = drawn.is_in_race && kind == SequenceRowKind::Call;
        row
    };
    let importance = if drawn.is_in_race { RowImportance::Essential } else { importance(call) };
    let mut sent = arrow(SequenceRowKind::Call, call.sent, label(drawn), [&call.from, &call.to]);
    let outcome = call.reply.as_ref().map(|reply| if reply.text.is_empty() { "reply" } else { &reply.text });
    let mut reply =
        outcome.map(|text| arrow(SequenceRowKind::Reply, last_seen(call), text.into(), [&call.to, &call.from]));
    mark_fault(traffic, call, &mut sent, reply.as_mut());
    let next = moments.get(moments.partition_point(|moment| *moment <= sent.at));
    let is_interrupted = next.is_some_and(|next| *next < last_seen(call).seconds());
    let needs_two_rows = is_interrupted || call.from == CLIENTS || call.fault.is_some();
    // Where it was sent, it would seem to come before the calls that have overtaken it.
    if race::is_delayed(call) {
        sent.at = last_seen(call).seconds();
        sent.fault = format!("sent {} earlier: {}", show_duration(last_seen(call).since(call.sent)), sent.fault);
    }
    if reply.is_none() || !needs_two_rows || race::is_delayed(call) {
        sent.text += &format!(" → {}", outcome.unwrap_or("no reply"));
        reply = None;
    }
    [sent].into_iter().chain(reply).map(|row| RankedRow { row, importance }).collect()
}

fn importance(call: &CallRecord) -> RowImportance {
    let has_failed = call.reply.as_ref().is_none_or(|reply| reply.is_error);
    match call.kind {
        _ if has_failed || call.fault.is_some() || call.from == CLIENTS => RowImportance::Essential,
        CallKind::Read | CallKind::Control => RowImportance::Read,
        _ => RowImportance::Call,
    }
}

/// The record lacks some values, so only a path that has all of its own gets them back in place.
pub(super) fn label(DrawnCall { call, value, .. }: &DrawnCall<'_>) -> String {
    let mut name = plan::secret::redact(&call.name);
    let mut values = call.values.clone();
    if call.protocol == CallProtocol::Http && name.matches('?').count() == values.len() {
        let fillings = values.drain(..).chain([String::new()]);
        name = name.split('?').zip(fillings).map(|(part, value)| part.to_string() + &value).collect();
    }
    if call.tls.is_some() {
        name += " in TLS";
    }
    values.extend(value.clone().filter(|value| !call.values.contains(value)));
    if values.is_empty() { name } else { format!("{name} with {}", values.join(", ")) }
}

fn mark_fault(
    traffic: &RecordedTraffic<'_>,
    call: &CallRecord,
    sent: &mut SequenceRow,
    reply: Option<&mut SequenceRow>,
) {
    let Some(fault) = &call.fault else { return };
    let record = traffic.faults.iter().find(|record| record.id == fault.id);
    let title =
        record.map_or(format!("#{} {}", fault.id, fault.kind), |record| fault_title(&traffic.service_names, record));
    let kills_caller = fault.impact() == FaultImpact::Crash && record.is_some_and(|it| it.nodes.contains(&call.from));
    match (fault.impact(), reply) {
        (impact, Some(reply)) if kills_caller || matches!(impact, FaultImpact::LostReply | FaultImpact::Reset) => {
            reply.fault = format!("the reply is lost: #{} {}", fault.id, fault.kind);
            reply.is_lost = true;
        }
        (FaultImpact::ErrorResponse, Some(reply)) => {
            let facts = record.map(|record| traffic.fault_facts.get(record)).unwrap_or_default();
            reply.fault = match facts.http_status.filter(|_| facts.replaces_responses) {
                Some(status) => format!("the reply is replaced: #{} {} {status}", fault.id, fault.kind),
                None => format!("the reply is replaced: {title}"),
            };
        }
        // The crash has a row of its own, at its time.
        (FaultImpact::Crash, None) if call.from == CLIENTS => {}
        (FaultImpact::Delay, _) | (_, None) => sent.fault = title,
        (_, Some(reply)) => reply.fault = title,
    }
}

/// The faults between the first and the last call that no arrow shows. If there are none at all, the
/// last one before.
fn fault_rows(traffic: &RecordedTraffic<'_>, calls: &[DrawnCall<'_>]) -> Vec<SequenceRow> {
    let first = calls.first().map_or(0, |drawn| drawn.call.sent.nanos());
    let last = calls.iter().map(|drawn| last_seen(drawn.call).nanos()).max().unwrap_or(first);
    let begun = traffic.faults.iter().filter(|fault| fault.has_begun() && fault.start_ns <= last);
    let mut faults = Vec::from_iter(begun.clone().filter(|fault| first <= fault.end_ns));
    if faults.is_empty() {
        faults.extend(begun.max_by_key(|fault| fault.end_ns));
    }
    let on_arrows = BTreeSet::from_iter(calls.iter().filter_map(|drawn| Some(drawn.call.fault.as_ref()?.id)));
    faults.retain(|fault| !on_arrows.contains(&fault.id) || fault.impact() == FaultImpact::Crash);
    faults.sort_by_key(|fault| (!calls.iter().any(|drawn| super::overlaps(fault, drawn.call)), fault.start_ns));
    let row = |kind, at: u64, text| SequenceRow::new(kind, Time(at).seconds(), text);
    let mut rows = Vec::new();
    for fault in faults.iter().take(MAX_FAULTS) {
        rows.push(row(SequenceRowKind::Fault, fault.start_ns, fault_title(&traffic.service_names, fault)));
        if fault.end_ns <= last {
            rows.push(row(SequenceRowKind::Fault, fault.end_ns, format!("#{} {} is over", fault.id, fault.kind)));
        }
    }
    if let Some(next) = faults.get(MAX_FAULTS) {
        rows.push(row(SequenceRowKind::Omitted, next.start_ns, format!("more faults: {}", faults.len() - MAX_FAULTS)));
    }
    rows
}

pub(in crate::checking::analysis) fn fault_title(names: &ServiceNames, fault: &FaultRecord) -> String {
    let mut title = format!("#{} {}", fault.id, fault.text);
    // `kill leader` does not say which node that was.
    let is_named = |node: &String| fault.target == *node || fault.target == names.rename(node);
    if !fault.nodes.iter().all(is_named) {
        title += &format!(" ({})", fault.nodes.join(", "));
    }
    names.rename(&title)
}

/// Replaces the middle of each run of more than `max` rows of at most this importance.
fn fold(rows: &mut Vec<RankedRow>, importance: RowImportance, max: usize, what: &str) {
    let mut start = 0;
    while start < rows.len() {
        let mut end = start + rows[start..].iter().take_while(|row| row.importance <= importance).count();
        if end - start > max {
            let middle = start + max / 2..end - max / 2;
            let row = SequenceRow::new(
                SequenceRowKind::Omitted,
                rows[middle.start].row.at,
                format!("{} more {what}", middle.len()),
            );
            end -= middle.len() - 1;
            rows.splice(middle, [RankedRow { row, importance }]);
        }
        start = end + 1;
    }
}
