//! Equal servers behind one caller. They are one service, and an uneven share among them is a cause.

use super::member::{self, HOT_SPOT_FACTOR};
use super::{Suspect, remedies};
use crate::summary::{LinkSummary, LoadSummary, ratio};
use crate::wording::{first_names, percent};
use crate::{Bottleneck, BottleneckKind, CLIENTS};

/// Replicas have at least this share of their mix of calls in common. Different services may share a path.
const MIN_COMMON_SHARE: f64 = 0.75;
/// Fewer calls may be uneven by chance.
const MIN_CALLS: f64 = 30.0;

/// A link, and those on which its caller sends the same calls to other servers.
pub(super) fn links_like<'a>(load: &'a LoadSummary, link: &'a LinkSummary) -> impl Iterator<Item = &'a LinkSummary> {
    load.links_from(&link.from).filter(move |other| std::ptr::eq(*other, link) || has_same_calls(link, other))
}

fn has_same_calls(one: &LinkSummary, other: &LinkSummary) -> bool {
    let totals = [one, other].map(|link| link.sum(|call| call.sent));
    let common = one.calls.iter().filter_map(|call| {
        let same = other.calls.iter().find(|it| it.name == call.name)?;
        Some(ratio(call.sent, totals[0]).min(ratio(same.sent, totals[1])))
    });
    common.sum::<f64>() >= MIN_COMMON_SHARE
}

/// Compose and a plan's roles number their replicas.
pub(super) fn are_named_alike(one: &str, other: &str) -> bool {
    one.trim_end_matches(char::is_numeric) == other.trim_end_matches(char::is_numeric)
}

/// Says how the node of a bottleneck differs from its replicas, or that it stands for all of them.
pub(super) fn add_others(suspect: &Suspect<'_>, found: &mut Bottleneck) {
    if found.kind != BottleneckKind::Member {
        found.figures.extend(member::comparison(suspect));
    }
    let Some(link) = suspect.link.filter(|link| link.from != CLIENTS && link.protocol.is_some()) else { return };
    let others = others(suspect, link);
    if others.is_empty() {
        return;
    }
    let own = link.sum(|call| call.sent);
    let of_others: f64 = others.iter().map(|(_, rate)| rate).sum();
    let names = first_names(others.iter().map(|(name, _)| *name));
    let is_uneven = own >= HOT_SPOT_FACTOR * of_others / others.len() as f64 && own * suspect.load.seconds >= MIN_CALLS;
    if is_uneven {
        let rest = if of_others == 0.0 { "stay idle" } else { "share the rest" };
        let share = percent(own / (own + of_others));
        found.cause = format!("It gets {share} of the calls, while its replicas ({names}) {rest}.");
        found.remedy = if link.is_sql() { remedies::SPREAD_READS } else { remedies::BALANCE }.into();
    } else if found.kind != BottleneckKind::Member && member::comparison(suspect).is_none() {
        found.limit += &format!(" So it is with its replicas ({names}).");
    }
}

/// Its replicas, each with the calls a second that it gets from the same caller.
fn others<'a>(suspect: &Suspect<'a>, link: &'a LinkSummary) -> Vec<(&'a str, f64)> {
    let load = suspect.load;
    let called = links_like(load, link).filter(|other| other.to != link.to);
    let mut others = Vec::from_iter(called.map(|other| (other.to.as_str(), other.sum(|call| call.sent))));
    // What a replica gets may be only the probes of a balancer.
    let calls_to = |name: &str| load.links_to(name).map(|it| it.sum(|call| call.sent)).sum::<f64>();
    let is_idle = |name: &&str| {
        are_named_alike(name, suspect.name) && calls_to(name) < calls_to(suspect.name) / 5.0 && *name != link.from
    };
    let idle = load.nodes.iter().map(|node| node.name.as_str()).filter(is_idle);
    let idle = Vec::from_iter(idle.filter(|name| others.iter().all(|(known, _)| known != name)));
    others.extend(idle.into_iter().map(|name| (name, 0.0)));
    others
}
