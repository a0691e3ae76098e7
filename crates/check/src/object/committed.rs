//! Checks Kafka-style committed offsets: a consumer must not resume beyond every committed offset,
//! which would skip records. Resuming earlier is allowed. `O(n log n)`.

use std::collections::BTreeMap;

use crate::report::words::client;
use history::object::{Call, NOTHING, ObjectAction, Objects, POLLS};
use history::verdicts::{AnomalyLocation, AnomalyType};

use super::Findings;
use crate::object::log::{POLL, SEND, records};

/// Finds consumers that resumed too far ahead.
pub(super) fn check_offsets(history: &Objects, findings: &mut Findings) {
    // A commit counts from its invocation, and a resume from its completion.
    let moment = |(i, call): (usize, &Call)| match call.action {
        ObjectAction::Commit => Some((call.invoked, i)),
        ObjectAction::Log if is_transaction_with_poll(history, i) => Some((call.invoked, i)),
        ObjectAction::Assign if call.is_ok() && call.result != NOTHING => Some((call.completed, i)),
        _ => None,
    };
    let mut moments: Vec<(u64, usize)> = history.calls.iter().enumerate().filter_map(moment).collect();
    moments.sort_unstable();
    // By log: the highest next offset of any attempted commit.
    let mut highest: BTreeMap<i64, i64> = BTreeMap::new();
    for (_, i) in moments {
        let call = &history.calls[i];
        let list = history.list(call);
        if call.action == ObjectAction::Log {
            // Nobody knows what this one has polled, so any later offset may be right.
            if !call.is_ok() {
                return;
            }
            for poll in records(history, i, POLL) {
                let highest = highest.entry(poll.log).or_default();
                *highest = (*highest).max(poll.offset.saturating_add(1));
            }
            continue;
        }
        if call.action == ObjectAction::Commit {
            for pair in list.chunks_exact(2) {
                let highest = highest.entry(pair[0]).or_default();
                *highest = (*highest).max(pair[1]);
            }
            continue;
        }
        // Some systems keep the last offset that was processed, some the next.
        for pair in list.get(call.result as usize..).unwrap_or_default().chunks_exact(2) {
            let highest = highest.get(&pair[0]).copied().unwrap_or(0);
            if pair[1] > highest {
                let name = client(&history.labels, call.process);
                let log = history.show(pair[0]);
                let because = format!(
                    "{name} was to go on from offset {} of log {log}, but nobody had committed more than what comes before {highest}",
                    pair[1]
                );
                findings.add(
                    AnomalyType::CommittedOffsetAhead,
                    AnomalyLocation::Other(format!("log {log}")),
                    because,
                    [i],
                );
            }
        }
    }
}

/// Such a transaction may commit the offsets of what it has polled.
fn is_transaction_with_poll(history: &Objects, index: usize) -> bool {
    let call = &history.calls[index];
    call.argument == POLLS && call.may_have_happened() && records(history, index, SEND).next().is_some()
}
