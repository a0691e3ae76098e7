//! One member of a cluster that holds the others up.

use super::causes::{Cause, MAIN_SHARE};
use super::{MIN_SHARE_OF_LATENCY, QUEUEING_FACTOR, Suspect, path, replicas, resource_of_node};
use crate::clients::ServerShare;
use crate::summary::{LinkSummary, NodeSummary, largest, ratio};
use crate::wording::{percent, show_amount, time};
use crate::{Bottleneck, BottleneckKind, CLIENTS};

/// A member with this many times the requests of another is a hot spot.
pub(super) const HOT_SPOT_FACTOR: f64 = 2.0;
const MIN_CALLS: f64 = 5.0;

/// A full node to which no calls lead, as with replication or on loopback.
pub(super) fn full_elsewhere(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let load = suspect.load;
    let in_decoded_calls: f64 = suspect.outgoing().filter(|it| it.protocol.is_some()).map(LinkSummary::in_flight).sum();
    if in_decoded_calls > MAIN_SHARE * suspect.in_service().max(0.0) {
        return None;
    }
    let full = load.nodes.iter().filter(|node| path::is_saturated(node) && may_wait_for(suspect, node));
    let other = suspect.other(&largest(full, |node| node.active_threads())?.name);
    let mut found = resource_of_node(&other)?;
    found.figures.push(format!(
        "requests wait at {}, which was not seen to wait for {}",
        suspect.label(),
        other.label()
    ));
    Some(Bottleneck { is_weak: true, ..found })
}

/// Where all calls are seen, a busy worker or a database with little of their time holds no request up.
fn may_wait_for(suspect: &Suspect<'_>, node: &NodeSummary) -> bool {
    let load = suspect.load;
    let is_peer = suspect.node().is_some_and(|own| own.program == node.program)
        && replicas::are_named_alike(suspect.name, &node.name);
    let has_undecoded =
        load.links.iter().any(|link| link.protocol.is_none() && [&link.from, &link.to].contains(&&node.name));
    let in_calls: f64 = load.links_to(&node.name).map(LinkSummary::in_flight).sum();
    load.links.is_empty() || is_peer || has_undecoded || in_calls >= MIN_SHARE_OF_LATENCY * suspect.in_service()
}

/// It gets the same requests as its peers, and takes much longer.
pub(super) fn is_slower(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let (own, peer) = beside_peers(suspect)?;
    if seconds(&own) < QUEUEING_FACTOR * seconds(&peer) {
        return None;
    }
    let cause = if own.rate >= HOT_SPOT_FACTOR * peer.rate {
        format!("It gets {} times as many requests as another.", show_amount(own.rate / peer.rate))
    } else {
        format!("It answers in {}, and the others in {}.", time(seconds(&own)), time(seconds(&peer)))
    };
    let limit = format!("Requests wait for one member, {}.", suspect.label());
    let mut found = suspect.bottleneck(BottleneckKind::Member, limit, Cause::without_call(cause));
    found.is_weak = suspect.link.is_some_and(|link| link.protocol.is_none() && link.from != CLIENTS);
    found.figures.extend(comparison(suspect));
    found.figures.extend(suspect.node().map(|node| {
        format!(
            "it uses {} processors, and waits for the disk {} of the time",
            show_amount(node.cpu),
            percent(node.blocked_share)
        )
    }));
    Some(found)
}

/// A figure for a member that differs from its peers.
pub(super) fn comparison(suspect: &Suspect<'_>) -> Option<String> {
    let (own, peer) = beside_peers(suspect)?;
    let differs = seconds(&own) >= QUEUEING_FACTOR * seconds(&peer) || own.rate >= HOT_SPOT_FACTOR * peer.rate;
    let [own, peer] =
        [own, peer].map(|it| format!("{} requests a second in {}", show_amount(it.rate), time(seconds(&it))));
    differs.then(|| format!("{} answers {own}, and each other member {peer}", suspect.label()))
}

fn seconds(server: &ServerShare) -> f64 {
    ratio(server.in_flight, server.rate)
}

/// Its share, and the mean share of the other servers of its program that get the same call from its caller.
fn beside_peers(suspect: &Suspect<'_>) -> Option<(ServerShare, ServerShare)> {
    let mut servers = match suspect.link.filter(|link| link.from != CLIENTS || link.protocol.is_some()) {
        None => suspect.load.clients.servers.clone(),
        Some(link) => {
            let name = &link.longest_call()?.name;
            let share = |link: &LinkSummary| {
                let call = link.calls.iter().find(|call| call.name == *name && call.rate > 0.0)?;
                Some(ServerShare { node: link.to.clone(), rate: call.rate, in_flight: call.in_flight })
            };
            replicas::links_like(suspect.load, link).filter_map(share).collect()
        }
    };
    let own = servers.swap_remove(servers.iter().position(|server| server.node == suspect.name)?);
    let program = |node: &str| suspect.load.node(node).map(|node| &node.program);
    servers.retain(|it| program(&it.node) == program(suspect.name) && it.rate * suspect.load.seconds >= MIN_CALLS);
    let mean = |figure: fn(&ServerShare) -> f64| servers.iter().map(figure).sum::<f64>() / servers.len() as f64;
    let peer = ServerShare { node: String::new(), rate: mean(|it| it.rate), in_flight: mean(|it| it.in_flight) };
    (!servers.is_empty()).then_some((own, peer))
}
