//! One member of a cluster that holds the others up.

use super::causes::{Cause, MAIN_SHARE};
use super::{QUEUEING_FACTOR, Suspect, cpu, disk};
use crate::clients::ServerShare;
use crate::summary::{LinkSummary, largest, ratio};
use crate::wording::{percent, show_amount, time};
use crate::{Bottleneck, BottleneckKind, CLIENTS};

/// A member with this many times the requests of another is a hot spot.
const HOT_SPOT_FACTOR: f64 = 2.0;
const MIN_CALLS: f64 = 5.0;
/// Members have at least this share of their mix of calls in common. Different services may share a path.
const MIN_COMMON_SHARE: f64 = 0.75;

/// A full node to which no calls lead, as with replication or on loopback.
pub(super) fn full_elsewhere(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let load = suspect.load;
    let in_decoded_calls: f64 = suspect.outgoing().filter(|it| it.protocol.is_some()).map(LinkSummary::in_flight).sum();
    if in_decoded_calls > MAIN_SHARE * suspect.in_service().max(0.0) {
        return None;
    }
    let full = load.nodes.iter().filter(|node| cpu::is_saturated(node) || disk::is_saturated(node));
    let other = suspect.other(&largest(full, |node| node.active_threads())?.name);
    let mut found = cpu::is_full(&other).or_else(|| disk::is_full(&other))?;
    found.figures.push(format!(
        "requests wait at {}, which was not seen to wait for {}",
        suspect.label(),
        other.label()
    ));
    Some(Bottleneck { is_weak: true, ..found })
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
            suspect.load.links_from(&link.from).filter(|other| has_same_calls(link, other)).filter_map(share).collect()
        }
    };
    let own = servers.swap_remove(servers.iter().position(|server| server.node == suspect.name)?);
    let program = |node: &str| suspect.load.node(node).map(|node| &node.program);
    servers.retain(|it| program(&it.node) == program(suspect.name) && it.rate * suspect.load.seconds >= MIN_CALLS);
    let mean = |figure: fn(&ServerShare) -> f64| servers.iter().map(figure).sum::<f64>() / servers.len() as f64;
    let peer = ServerShare { node: String::new(), rate: mean(|it| it.rate), in_flight: mean(|it| it.in_flight) };
    (!servers.is_empty()).then_some((own, peer))
}

fn has_same_calls(one: &LinkSummary, other: &LinkSummary) -> bool {
    let common = one.calls.iter().filter_map(|call| {
        let same = other.calls.iter().find(|it| it.name == call.name)?;
        Some(ratio(call.rate, one.rate()).min(ratio(same.rate, other.rate())))
    });
    common.sum::<f64>() >= MIN_COMMON_SHARE
}
