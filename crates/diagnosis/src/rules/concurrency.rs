//! Limits on how much a node does at once: its connections, its workers, or something inside it.

use super::causes::{self, Cause, MAIN_SHARE};
use super::{QUEUEING_FACTOR, Suspect, remedies};
use crate::summary::{CallSummary, LinkSummary, largest};
use crate::wording::{percent, quoted, rounded_count, show_amount, time};
use crate::{Bottleneck, BottleneckKind, CLIENTS};

/// Without a limit, the number of busy connections varies, and is seldom at its highest.
const MIN_SHARE_AT_CEILING: f64 = 0.7;
/// A server that seems to serve fewer requests at once has become slower for another reason.
const MIN_AT_ONCE: f64 = 0.6;
/// Requests that lie unread for less only wait for the next turn of an event loop.
const MIN_UNREAD_SECONDS: f64 = 0.01;

/// The connections of a link are all busy, and further requests have been read.
pub(super) fn pool(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let in_service = suspect.in_service();
    // Unread requests are not counted in one instant, so their number may be off by one.
    let min_waiters = if suspect.leaves_requests_unread() { 2.0 } else { 1.0 };
    let full = suspect.outgoing().filter_map(|link| {
        let ceiling = link.ceiling?;
        // One connection of an unknown protocol may carry any number of calls.
        let is_counted = link.protocol.is_some() || ceiling.connections > 1.0;
        let elsewhere = if is_held_elsewhere(link) { 0.0 } else { suspect.in_calls() - link.in_flight() };
        // A pipeline has many calls on one connection.
        let has_waiters = in_service - elsewhere - ceiling.connections.max(link.in_flight())
            >= (ceiling.connections / 5.0).max(min_waiters);
        (is_counted && has_waiters && ceiling.share >= MIN_SHARE_AT_CEILING).then_some((link, ceiling))
    });
    // A call inside a transaction has the same ceiling as the transaction.
    let (link, ceiling) = largest(full, |(link, ceiling)| ceiling.share + f64::from(is_held_elsewhere(link)))?;
    let cause = match &link.held_during {
        Some((call, _)) if is_held_elsewhere(link) => {
            let calls = suspect.outgoing().flat_map(|link| &link.calls);
            let seconds = calls.filter(|it| it.name == *call).map(|it| it.answered_seconds).fold(0.0, f64::max);
            let sentence = format!("It keeps a transaction open during {}, for {}.", quoted(call), time(seconds));
            Cause::with_call(call, sentence).with_remedy(remedies::CALL_OUTSIDE_TRANSACTION)
        }
        _ => causes::longest_call(suspect.load, link),
    };
    let [caller, server] = [suspect.label(), quoted(&link.to)];
    let mut found = if ceiling.connections == 1.0 {
        let limit =
            format!("Requests wait in {caller} for a lock or a single connection: they use {server} one at a time.");
        let remedy = cause.remedy.unwrap_or(remedies::CALL_OUTSIDE_LOCK);
        suspect.bottleneck(BottleneckKind::Lock, limit, cause.with_remedy(remedy))
    } else {
        let limit = format!(
            "Requests wait in {caller}, which uses at most {} connections to {server} at once.",
            ceiling.connections
        );
        suspect.bottleneck(BottleneckKind::Pool, limit, cause)
    };
    found.figures.push(format!(
        "that limit is reached for {} of the time, while {} has read {} requests",
        percent(ceiling.share),
        suspect.label(),
        show_amount(in_service)
    ));
    if !suspect.leaves_requests_unread() {
        found.figures.push("it reads every request, so a limit on its workers would look the same".into());
    }
    Some(found)
}

/// Whether its transactions mostly wait for a call on another link.
fn is_held_elsewhere(link: &LinkSummary) -> bool {
    let Some(((call, held), ceiling)) = link.held_during.as_ref().zip(link.ceiling) else { return false };
    *held >= MAIN_SHARE * ceiling.connections && link.calls.iter().all(|own| own.name != *call)
}

/// Requests lie unread.
pub(super) fn workers(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let node = suspect.node()?;
    let rate = suspect.link.map_or(suspect.load.clients.answered, LinkSummary::rate);
    if !suspect.leaves_requests_unread() || node.unread < MIN_UNREAD_SECONDS * rate {
        return None;
    }
    let estimate = Demand::of(suspect).at_once();
    let (at_once, about) = match node.in_service {
        // A short load may have only two samples, and one may be wrong. The estimate decides between them.
        Some((lower, upper)) => (estimate.round().max(lower).min(upper), ""),
        None => (estimate, "about "),
    };
    let limit = format!(
        "Requests wait for a worker of {}, which serves {about}{} at once.",
        suspect.label(),
        rounded_count(at_once, "request")
    );
    let mut cause = causes::of_waiting(suspect, at_once);
    cause.remedy = cause.remedy.or((at_once < 1.5).then_some(remedies::ONE_WORKER));
    let mut found = suspect.bottleneck(BottleneckKind::Workers, limit, cause);
    found.figures.push(format!(
        "{} requests lie unread, while {} uses {} processors",
        show_amount(node.unread),
        suspect.label(),
        show_amount(node.cpu)
    ));
    // The workers may only wait for a queue further on.
    found.is_weak = suspect.link.is_none() && suspect.load.nodes.len() > 1;
    Some(found)
}

/// Requests queue, and nothing that was measured explains it.
pub(super) fn inside(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let demand = Demand::of(suspect);
    if demand.seconds < QUEUEING_FACTOR * demand.unloaded || demand.rate * demand.seconds < demand.at_once() + 1.0 {
        return None;
    }
    let place = if suspect.link.is_some() { "inside" } else { "at or behind" };
    let mut found = if demand.at_once() >= MIN_AT_ONCE {
        let at_once = rounded_count(demand.at_once(), "request");
        let limit = format!("Requests queue {place} {}, which serves about {at_once} at once.", suspect.label());
        let mut candidates =
            if demand.at_once() < 1.5 { "a lock or a single worker" } else { "a pool or workers of that number" }
                .to_string();
        if suspect.node().is_none() {
            candidates += ", or a full CPU";
        }
        let cause = match largest(queued_calls(suspect), |call| call.demand()) {
            Some(call) => Cause::with_call(&call.name, format!("Look for {candidates}, in {}.", quoted(&call.name))),
            None => Cause::without_call(format!("Look for {candidates}.")),
        };
        suspect.bottleneck(BottleneckKind::Concurrency, limit, cause)
    } else {
        let limit = format!("Requests wait {place} {}, and assize does not know what for.", suspect.label());
        let cause = format!(
            "It answers {} a second, far fewer than one worker could. Look for a rate limit, also in the clients that it uses.",
            show_amount(demand.rate)
        );
        suspect.bottleneck(BottleneckKind::Unknown, limit, Cause::without_call(cause))
    };
    found.is_weak = true;
    found.figures.push(format!(
        "{} answers a second × {} without a queue = {} at once",
        show_amount(demand.rate),
        time(demand.unloaded),
        show_amount(demand.at_once())
    ));
    Some(found)
}

fn queued_calls<'a>(suspect: &Suspect<'a>) -> impl Iterator<Item = &'a CallSummary> + use<'a> {
    suspect.incoming().filter(|call| call.slowdown() >= QUEUEING_FACTOR && call.in_flight >= 0.5)
}

/// The requests that queue at a node.
struct Demand {
    rate: f64,
    seconds: f64,
    unloaded: f64,
}

impl Demand {
    fn of(suspect: &Suspect<'_>) -> Demand {
        let Some(link) = suspect.link.filter(|link| link.protocol.is_some() || link.from != CLIENTS) else {
            let clients = &suspect.load.clients;
            let rate = clients.answered / clients.servers.len().max(1) as f64;
            return Demand { rate, seconds: clients.service, unloaded: clients.unloaded };
        };
        let mut calls = Vec::from_iter(queued_calls(suspect));
        if calls.is_empty() {
            calls.extend(&link.calls);
        }
        let sum = |figure: fn(&CallSummary) -> f64| calls.iter().copied().map(figure).sum::<f64>();
        let rate = sum(|call| call.rate).max(1e-9);
        Demand { rate, seconds: sum(|call| call.in_flight) / rate, unloaded: sum(CallSummary::demand) / rate }
    }

    /// Little's law.
    fn at_once(&self) -> f64 {
        self.rate * self.unloaded
    }
}
