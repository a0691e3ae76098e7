//! Follows the waiting requests from the clients to the node at which they stay.

use super::causes::Cause;
use super::{QUEUEING_FACTOR, cpu, disk};
use crate::summary::{CallSummary, LinkSummary, LoadSummary, NodeSummary, largest};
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
}

pub(super) fn follow_queue(load: &LoadSummary) -> Suspect<'_> {
    let link = largest(load.links_from(CLIENTS), |link| link.in_flight());
    let server = largest(&load.clients.servers, |server| server.in_flight).map(|server| &server.node);
    let name = link.map(|link| &link.to).or(server).map_or("", String::as_str);
    Suspect { load, name, link }.follow(has_queue)
}

fn has_queue(caller: &Suspect<'_>, link: &LinkSummary) -> bool {
    let in_flight = link.in_flight();
    if in_flight < MIN_SHARE_OF_CALLS * caller.in_calls() {
        return false;
    }
    let server = caller.load.node(&link.to);
    let is_full = server.is_some_and(|node| cpu::is_saturated(node) || disk::is_saturated(node));
    if let Some(node) = caller.node().filter(|node| cpu::is_saturated(node)) {
        // A caller that takes the processors slows its servers too.
        let has_most_requests = in_flight >= caller.in_service() / 2.0;
        let is_victim = !is_full || server.is_some_and(|it| it.cpu < node.cpu);
        if is_victim && !has_most_requests {
            return false;
        }
    }
    if is_full {
        return in_flight >= MIN_IN_FLIGHT_IF_FULL;
    }
    in_flight >= MIN_IN_FLIGHT && link.slowdown() >= QUEUEING_FACTOR
}

impl<'a> Suspect<'a> {
    /// Goes downstream for as long as a link meets the condition.
    pub fn follow(mut self, leads_on: fn(&Suspect<'_>, &LinkSummary) -> bool) -> Suspect<'a> {
        let mut visited = vec![self.name];
        loop {
            let links = self.outgoing().filter(|link| !visited.contains(&&*link.to) && leads_on(&self, link));
            let Some(link) = largest(links, |link| link.in_flight()) else { return self };
            visited.push(&link.to);
            self = Suspect { load: self.load, name: &link.to, link: Some(link) };
        }
    }

    /// Another node of the same load.
    pub fn other(&self, name: &'a str) -> Suspect<'a> {
        Suspect { load: self.load, name, link: largest(self.load.links_to(name), |link| link.in_flight()) }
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
            Some(node) if self.leaves_requests_unread() => node.in_service.unwrap_or(self.in_flight() - node.unread),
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
            ..Bottleneck::default()
        }
    }
}
