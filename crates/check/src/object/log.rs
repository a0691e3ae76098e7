//! Checks Kafka-style partitioned logs by the rules of Jepsen's `kafka` workload: an offset has one
//! value, nothing is lost below the last offset polled, and consumers move forward without skipping.
//! `O(n log n)` over all records.
//!
//! The version order is the order of offsets. It is known from every poll, because a poll returns
//! only committed records even if its own transaction aborts, and from the sends that committed.
//! Transactions are not isolated, so their sends may interleave (G0). `visibility` checks which
//! records a poll may see, and `remarks` counts what the rules allow.

mod remarks;
mod visibility;

use std::collections::{BTreeMap, BTreeSet};

use crate::report::words::client;
use history::Outcome;
use history::object::{KEEPS_POSITIONS, NOTHING, ObjectAction, Objects, SUBSCRIBES};
use history::verdicts::{AnomalyLocation, AnomalyType};

pub use self::remarks::LogRemarks;
use super::{Exactness, Findings, Object, committed};

/// Logs that are sent to and polled from.
pub const KAFKA: Object = Object {
    name: "kafka",
    summary: "an offset holds one value and a value one offset; sends of a process go forward, and so do its polls, which skip nothing unless logs are rebalanced; whoever begins anew is not sent ahead of what was committed; no acknowledged value is lost, none is seen before it is committed",
    exactness: Exactness::Conditions,
    decide: |history, _| decide(Logs::from_history(history)),
};

/// Logs that drop their oldest records. Any poll may then begin later than the one before has ended.
pub const KAFKA_WITH_RETENTION: Object =
    Object { decide: |history, _| decide(Logs { has_retention: true, ..Logs::from_history(history) }), ..KAFKA };

/// The kinds of entries in the list of an operation.
pub(crate) const SEND: i64 = 0;
pub(crate) const POLL: i64 = 1;
const REBALANCE: i64 = 2;

/// One record sent or polled.
#[derive(Clone, Copy)]
pub(crate) struct Record {
    call: usize,
    pub log: i64,
    pub offset: i64,
    value: i64,
}

/// The sends of one value to one log.
#[derive(Clone, Copy)]
struct Senders {
    /// One of the sends; a failed one only if all failed.
    call: usize,
    /// The number of sends that did not fail.
    possible: u32,
}

/// An index of the sends and polls of a history.
struct Logs<'a> {
    history: &'a Objects,
    has_retention: bool,
    /// By log and value.
    senders: BTreeMap<(i64, i64), Senders>,
    /// By operation: a poll that proves that it committed, if its outcome is unknown.
    polled_by: Vec<Option<usize>>,
    /// The first record of each log and offset, and of each log and value.
    by_offset: BTreeMap<(i64, i64), Record>,
    by_value: BTreeMap<(i64, i64), Record>,
}

fn decide(mut logs: Logs<'_>) -> Findings {
    let mut findings = Findings::default();
    logs.order_versions(&mut findings);
    visibility::check_polls(&logs, &mut findings);
    if !logs.has_retention {
        logs.check_losses(&mut findings);
    }
    logs.check_sends(&mut findings);
    logs.check_consumers(&mut findings);
    committed::check_offsets(logs.history, &mut findings);
    findings
}

/// The entries of one kind in an operation.
pub(crate) fn records(history: &Objects, call: usize, kind: i64) -> impl Iterator<Item = Record> {
    let operation = &history.calls[call];
    let list = if operation.action == ObjectAction::Log { history.list(operation) } else { &[] };
    let entries = list.chunks_exact(4).filter(move |entry| entry[0] == kind);
    entries.map(move |entry| Record { call, log: entry[1], offset: entry[2], value: entry[3] })
}

fn all_records(history: &Objects, kind: i64) -> impl Iterator<Item = Record> {
    (0..history.len()).flat_map(move |call| records(history, call, kind))
}

/// The state of a consumer process.
#[derive(Default)]
struct Consumer {
    is_subscribed: bool,
    /// By log: the last record that it consumed.
    positions: BTreeMap<i64, Record>,
}

impl<'a> Logs<'a> {
    fn from_history(history: &'a Objects) -> Logs<'a> {
        let mut senders = BTreeMap::new();
        for Record { call, log, value, .. } in all_records(history, SEND) {
            let sends = senders.entry((log, value)).or_insert(Senders { call, possible: 0 });
            if history.calls[call].may_have_happened() {
                *sends = Senders { call, possible: sends.possible + 1 };
            }
        }
        let mut polled_by = vec![None; history.len()];
        for poll in all_records(history, POLL).filter(|poll| history.calls[poll.call].is_ok()) {
            if let Some(&Senders { call, possible: 1 }) = senders.get(&(poll.log, poll.value))
                && !history.calls[call].is_ok()
            {
                polled_by[call].get_or_insert(poll.call);
            }
        }
        Logs {
            history,
            has_retention: false,
            senders,
            polled_by,
            by_offset: BTreeMap::new(),
            by_value: BTreeMap::new(),
        }
    }

    fn is_committed(&self, call: usize) -> bool {
        self.history.calls[call].is_ok() || self.polled_by[call].is_some()
    }

    /// Adds a violation. Its witness also gets the polls which show that its operations committed.
    fn report(&self, findings: &mut Findings, kind: AnomalyType, log: i64, because: String, calls: &[usize]) {
        let polls = calls.iter().filter_map(|&call| self.polled_by[call]);
        findings.add(kind, AnomalyLocation::Other(format!("log {log}")), because, calls.iter().copied().chain(polls));
    }

    /// Builds the version order, and reports offsets with two values and values at two offsets.
    fn order_versions(&mut self, findings: &mut Findings) {
        let history = self.history;
        for call in 0..history.len() {
            let is_committed = self.is_committed(call);
            let visible = records(history, call, SEND).filter(|_| is_committed).chain(records(history, call, POLL));
            for record in visible.filter(|record| record.offset != NOTHING) {
                let Record { log, offset, value, .. } = record;
                let first = *self.by_offset.entry((log, offset)).or_insert(record);
                if first.value != value {
                    let because = format!("offset {offset} of log {log} holds {} and {value}", first.value);
                    self.report(findings, AnomalyType::InconsistentOffset, log, because, &[first.call, call]);
                }
                let first = *self.by_value.entry((log, value)).or_insert(record);
                if first.offset != offset {
                    let because = format!("{value} is in log {log} at offset {} and at {offset}", first.offset);
                    self.report(findings, AnomalyType::Duplicate, log, because, &[first.call, call]);
                }
            }
        }
    }

    /// Finds committed records that nobody polled, although a later one was. The tail of a log may
    /// stay unseen, because polls may lag.
    fn check_losses(&self, findings: &mut Findings) {
        let calls = &self.history.calls;
        let mut seen = BTreeSet::new();
        let mut last = BTreeMap::<i64, Record>::new();
        for poll in all_records(self.history, POLL).filter(|poll| calls[poll.call].may_have_happened()) {
            seen.insert((poll.log, poll.value));
            if calls[poll.call].is_ok() && last.get(&poll.log).is_none_or(|last| last.offset < poll.offset) {
                last.insert(poll.log, poll);
            }
        }
        for send in all_records(self.history, SEND).filter(|send| self.is_committed(send.call)) {
            let Record { call, log, value, .. } = send;
            let Some(at) = self.locate(send).filter(|_| !seen.contains(&(log, value))) else { continue };
            if let Some(last) = last.get(&log).filter(|last| at.offset < last.offset) {
                let how = if calls[call].is_ok() { "acknowledged" } else { "committed" };
                let because = format!(
                    "{value} was {how} at offset {} of log {log}; offset {} was polled, it never was",
                    at.offset, last.offset
                );
                self.report(findings, AnomalyType::LostValue, log, because, &[call, at.call, last.call]);
            }
        }
    }

    /// A record with the offset of this send: itself, or a poll of its value.
    fn locate(&self, send: Record) -> Option<Record> {
        let name = (send.log, send.value);
        let polled = || self.by_value.get(&name).copied().filter(|_| self.senders[&name].possible == 1);
        if send.offset == NOTHING { polled() } else { Some(send) }
    }

    /// Checks that the sends of each process move forward.
    fn check_sends(&self, findings: &mut Findings) {
        let mut last: BTreeMap<(u32, i64), (usize, Record)> = BTreeMap::new();
        for send in all_records(self.history, SEND).filter(|send| self.is_committed(send.call)) {
            let (Record { call, log, .. }, Some(at)) = (send, self.locate(send)) else { continue };
            let process = self.history.calls[call].process;
            // A send with an unknown outcome may arrive after those of later operations.
            if let Some((earlier, before)) = last.insert((process, log), (call, at))
                && (earlier == call || self.history.calls[earlier].is_ok())
                && at.offset <= before.offset
            {
                let name = client(&self.history.labels, process);
                let because =
                    format!("{name} sent offset {} of log {log}, and offset {} after it", before.offset, at.offset);
                self.report(findings, AnomalyType::SendWentBack, log, because, &[earlier, before.call, call, at.call]);
            }
        }
    }

    /// Checks that the polls of each process move forward and skip nothing.
    fn check_consumers(&self, findings: &mut Findings) {
        let mut consumers: BTreeMap<u32, Consumer> = BTreeMap::new();
        for (i, call) in self.history.calls.iter().enumerate() {
            let consumer = consumers.entry(call.process).or_default();
            if call.action == ObjectAction::Log {
                self.consume(i, consumer, findings);
            } else if call.action == ObjectAction::Assign && call.may_have_happened() {
                let kept = if call.argument == KEEPS_POSITIONS { self.history.list(call) } else { &[] };
                consumer.positions.retain(|log, _| kept.contains(log));
                consumer.is_subscribed = call.argument == SUBSCRIBES || consumer.is_subscribed && !call.is_ok();
            }
            // The operation may have consumed records that the history does not show.
            if call.outcome == Outcome::Info {
                consumer.positions.clear();
            }
        }
    }

    fn consume(&self, call: usize, consumer: &mut Consumer, findings: &mut Findings) {
        let operation = &self.history.calls[call];
        let rebalanced: BTreeSet<i64> = records(self.history, call, REBALANCE).map(|entry| entry.log).collect();
        rebalanced.iter().for_each(|log| _ = consumer.positions.remove(log));
        // Each final poll names its own offset: they read every log from its start, on every node.
        if self.history.settled.is_some_and(|settled| settled <= operation.invoked) {
            consumer.positions.clear();
        }
        let mut polled = BTreeMap::new();
        for poll in records(self.history, call, POLL).filter(|it| it.offset != NOTHING && !rebalanced.contains(&it.log))
        {
            if let Some(before) = polled.insert(poll.log, poll).or_else(|| consumer.positions.get(&poll.log).copied()) {
                self.check_step(before, poll, findings);
            }
        }
        // A failed transaction consumes nothing. A subscriber's logs may go to others between its polls.
        if operation.is_ok() && !consumer.is_subscribed {
            consumer.positions.extend(polled);
        }
    }

    /// Checks two records of a log that a process polled one after the other.
    fn check_step(&self, before: Record, Record { call, log, offset, .. }: Record, findings: &mut Findings) {
        let name = || client(&self.history.labels, self.history.calls[call].process);
        let from = before.offset;
        if offset <= from {
            let because = format!("{} polled offset {from} of log {log}, and offset {offset} after it", name());
            self.report(findings, AnomalyType::PollWentBack, log, because, &[before.call, call]);
        } else if from + 1 < offset
            && (before.call == call || !self.has_retention)
            && let Some((_, skipped)) = self.by_offset.range((log, from + 1)..(log, offset)).next()
        {
            let there = skipped.offset;
            let because =
                format!("{} polled offset {from} of log {log} and then {offset}, but offset {there} is there", name());
            self.report(findings, AnomalyType::PollSkipped, log, because, &[before.call, call, skipped.call]);
        }
    }
}
