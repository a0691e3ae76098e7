//! Follows the waiting requests from the clients to the node at which they stay.

use super::causes::Cause;
use super::{MIN_SHARE_OF_LATENCY, QUEUEING_FACTOR, cpu, disk, memory, remedies, replicas};
use crate::summary::{CallSummary, LinkSummary, LoadSummary, NodeSummary, largest, ratio};
use crate::wording::quoted;
use crate::{Bottleneck, BottleneckKind, CLIENTS};

/// A link matters if it has this share of the caller's time in calls.
const MIN_SHARE_OF_CALLS: f64 = 0.3;
/// With fewer calls in flight, none waits behind another.
const MIN_IN_FLIGHT: f64 = 1.5;
/// A caller with one thread can keep a server busy with this many.
const MIN_IN_FLIGHT_IF_FULL: f64 = 0.6;

/// A node that may have the bottleneck.
#[derive(Clone, Copy)]
pub(super) struct Suspect<'a> {
    pub load: &'a LoadSummary,
    /// Empty if the clients know only a URL.
    pub name: &'a str,
    /// The link on which the requests come, if calls were seen.
    pub link: Option<&'a LinkSummary>,
    /// The limit for latency that was missed, in seconds; 0 without one.
    pub objective: f64,
}

pub(super) fn follow_queue(load: &LoadSummary, objective: f64) -> Suspect<'_> {
    let link = largest(load.links_from(CLIENTS), |link| link.in_flight());
    let server = largest(&load.clients.servers, |server| server.in_flight).map(|server| &server.node);
    let name = link.map(|link| &link.to).or(server).map_or("", String::as_str);
    Suspect { load, name, link, objective }.follow(has_queue)
}

fn has_queue(caller: &Suspect<'_>, link: &LinkSummary) -> bool {
    let in_flight = caller.in_calls_to_service(link);
    if in_flight < MIN_SHARE_OF_CALLS * caller.in_calls() || caller.share_of(link) < MIN_SHARE_OF_LATENCY {
        return false;
    }
    let server = caller.load.node(&link.to);
    let is_full = server.is_some_and(is_saturated);
    if let Some(node) = caller.node().filter(|node| cpu::is_saturated(node)) {
        // A caller that takes the processors slows its servers too.
        let has_most_requests = in_flight >= caller.in_service() / 2.0;
        let is_victim = !is_full || server.is_some_and(|it| it.cpu < node.cpu);
        if is_victim && !has_most_requests {
            return false;
        }
    }
    // Each replica of the caller brings only a part of the server's queue.
    let in_flight = in_flight.max(caller.other(&link.to).in_flight());
    if is_full {
        return in_flight >= MIN_IN_FLIGHT_IF_FULL;
    }
    in_flight >= MIN_IN_FLIGHT && link.slowdown() >= QUEUEING_FACTOR
}

pub(super) fn is_saturated(node: &NodeSummary) -> bool {
    cpu::is_saturated(node) || disk::is_saturated(node) || memory::is_saturated(node)
}

impl<'a> Suspect<'a> {
    /// Goes downstream for as long as a link meets the condition.
    pub fn follow(mut self, leads_on: fn(&Suspect<'_>, &LinkSummary) -> bool) -> Suspect<'a> {
        let mut visited = vec![self.name];
        loop {
            let links = self.outgoing().filter(|link| !visited.contains(&&*link.to) && leads_on(&self, link));
            // Of the service with most time, the replica with most.
            let weight = |link: &&LinkSummary| self.in_calls_to_service(link) + link.in_flight() / 1000.0;
            let Some(link) = largest(links, weight) else { return self };
            visited.push(&link.to);
            self = Suspect { name: &link.to, link: Some(link), ..self };
        }
    }

    /// Another node of the same load.
    pub fn other(&self, name: &'a str) -> Suspect<'a> {
        Suspect { name, link: largest(self.load.links_to(name), |link| link.in_flight()), ..*self }
    }

    pub fn node(&self) -> Option<&'a NodeSummary> {
        self.load.node(self.name)
    }

    pub fn outgoing(&self) -> impl Iterator<Item = &'a LinkSummary> + use<'a> {
        self.load.links_from(self.name)
    }

    /// The decoded calls that it serves.
    pub fn incoming(&self) -> impl Iterator<Item = &'a CallSummary> + use<'a> {
        self.load.links_to(self.name).filter(|link| link.protocol.is_some()).flat_map(|link| &link.calls)
    }

    /// The calls whose answers it awaits.
    pub fn in_calls(&self) -> f64 {
        self.outgoing().map(LinkSummary::in_flight).sum()
    }

    /// Those on a link, and on the links to the replicas of its server.
    pub fn in_calls_to_service(&self, link: &LinkSummary) -> f64 {
        replicas::links_like(self.load, link).map(LinkSummary::in_flight).sum()
    }

    /// The share of its requests' time that goes to a link's service. A queue before a pool is no part of
    /// that time, so the share without any queue counts too.
    fn share_of(&self, link: &LinkSummary) -> f64 {
        let demand = |link: &LinkSummary| link.sum(CallSummary::demand);
        let of_service = replicas::links_like(self.load, link).map(demand).sum();
        let without_queue = ratio(of_service, self.load.links_to(self.name).map(demand).sum());
        without_queue.max(self.in_calls_to_service(link) / self.in_service().max(1e-9))
    }

    /// Whether its requests hardly queue, and would spend their time elsewhere even if all its work were theirs.
    pub fn is_busy_with_other_work(&self) -> bool {
        const MAX_SLOWDOWN: f64 = 1.5;
        let has_no_queue = self.link.is_some_and(|link| link.protocol.is_some() && link.slowdown() < MAX_SLOWDOWN);
        let work = self.node().map_or(0.0, |node| node.active_threads().max(node.throttled));
        has_no_queue && work < MIN_SHARE_OF_LATENCY * self.in_flight()
    }

    /// The requests that await its answer. In an unknown protocol a connection may carry many, so
    /// the clients may know more.
    pub fn in_flight(&self) -> f64 {
        let on_links: f64 = self.load.links_to(self.name).map(LinkSummary::in_flight).sum();
        if self.incoming().next().is_some() {
            return on_links;
        }
        let server = self.load.clients.servers.iter().find(|server| server.node == self.name);
        server.map_or(on_links, |server| server.in_flight.max(on_links))
    }

    /// Those of them that it has read.
    pub fn in_service(&self) -> f64 {
        match self.node() {
            Some(node) if self.leaves_requests_unread() => {
                node.in_service.map_or(self.in_flight() - node.unread, |(lower, _)| lower)
            }
            _ => self.in_flight(),
        }
    }

    pub fn leaves_requests_unread(&self) -> bool {
        const MIN_SHARE: f64 = 0.2;
        self.node().is_some_and(|node| node.unread >= 1.0_f64.max(MIN_SHARE * self.in_flight()))
    }

    /// Its name in a sentence.
    pub fn label(&self) -> String {
        if self.name.is_empty() { "the server".into() } else { quoted(self.name) }
    }

    pub fn bottleneck(&self, kind: BottleneckKind, limit: String, cause: Cause) -> Bottleneck {
        Bottleneck {
            kind,
            node: (!self.name.is_empty()).then(|| self.name.into()),
            call: cause.call,
            limit,
            cause: cause.sentence,
            remedy: cause.remedy.unwrap_or(remedies::usual(kind)).into(),
            ..Bottleneck::default()
        }
    }
}
