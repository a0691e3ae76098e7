//! Requests that are slow although nothing is full.

use super::causes::{self, Cause, MAIN_SHARE};
use super::{MIN_SHARE_OF_LATENCY, Suspect, cpu, member, resource_of_node};
use crate::summary::{LinkSummary, ratio};
use crate::wording::{percent, quoted, time};
use crate::{Bottleneck, BottleneckKind, CLIENTS};

/// Follows the time downstream, to the node that spends it.
pub(super) fn without_queue(first: &Suspect<'_>) -> Option<Bottleneck> {
    let suspect = first.follow(|caller, link| {
        let is_exchange = link.protocol.is_some() || link.in_flight() <= caller.in_flight();
        is_exchange && caller.in_calls_to_service(link) >= MAIN_SHARE * caller.in_flight() && matters(caller, link)
    });
    if let Some(found) = resource_of_node(&suspect).or_else(|| member::is_slower(&suspect)) {
        return Some(found);
    }
    let label = suspect.label();
    let own_time = suspect.in_flight() - suspect.in_calls();
    if let Some(node) = suspect.node().filter(|node| node.cpu >= own_time / 2.0) {
        let limit = format!("Nothing is full, but requests spend their time on the CPU of {label}.");
        return Some(cpu::computing(&suspect, node, limit, causes::of_cpu(&suspect, node.cpu)));
    }
    if let Some(link) = suspect.link.filter(|link| link.from != CLIENTS) {
        let limit = format!("Requests wait for {label}, which is slow also without a queue.");
        let mut found = suspect.bottleneck(BottleneckKind::Dependency, limit, causes::longest_call(suspect.load, link));
        let caller = suspect.other(&link.from);
        let share = ratio(caller.in_calls_to_service(link), caller.in_flight());
        found.figures.push(format!(
            "its calls take {} of the time that requests spend in {}",
            percent(share),
            quoted(&link.from)
        ));
        found.is_weak = link.protocol.is_none();
        return Some(found);
    }
    let clients = &suspect.load.clients;
    let (place, cause) = match suspect.incoming().next() {
        Some(_) => ("inside", causes::served_call(&suspect)),
        None => {
            let times =
                format!("They take {} on average, and the fastest {}.", time(clients.service), time(clients.unloaded));
            ("at or behind", Cause::without_call(times))
        }
    };
    let limit = format!(
        "assize does not know the bottleneck: no queue was seen, and requests spend their time {place} {label}."
    );
    Some(Bottleneck { is_weak: true, ..suspect.bottleneck(BottleneckKind::Unknown, limit, cause) })
}

/// Calls may have most of the mean time, and still be far too quick to explain why an objective is missed.
fn matters(caller: &Suspect<'_>, link: &LinkSummary) -> bool {
    let per_request = ratio(caller.in_calls_to_service(link), caller.load.clients.answered);
    let of_one_call = link.calls.iter().map(|call| call.answered_seconds).fold(0.0, f64::max);
    per_request.max(of_one_call) >= MIN_SHARE_OF_LATENCY * caller.objective
}
