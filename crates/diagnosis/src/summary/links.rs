//! The means of the links and their calls.

use std::collections::BTreeMap;

use calls::CallProtocol;

use super::{LoadLevels, largest, ratio};
use crate::activity::{CallActivity, LinkActivity, add_times};
use crate::clients::ClientIntervals;
use crate::{CLIENTS, ObservedLoad};

/// A higher number of busy connections may come for this share of the time, as for a health check.
const MAX_SHARE_ABOVE_LIMIT: f64 = 0.03;
/// In a large pool, some connections are always between two users.
const NEARLY_ALL: f64 = 0.85;
/// Fewer do not show how many calls a request causes.
const MIN_LIGHT_REQUESTS: f64 = 4.0;

/// The calls from one host to another that serve requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkSummary {
    pub from: String,
    pub to: String,
    pub protocol: Option<CallProtocol>,
    /// `None` if connections were sampled.
    pub ceiling: Option<ConnectionCeiling>,
    /// The call during which most transactions are open, and how many.
    pub held_during: Option<(String, f64)>,
    pub calls: Vec<CallSummary>,
}

/// The most connections that are busy at once, and for which share of the time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionCeiling {
    pub connections: f64,
    pub share: f64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct CallSummary {
    pub name: String,
    /// Answers a second.
    pub rate: f64,
    /// Calls a second: all, those that the server refuses, and those that the caller gives up.
    pub sent: f64,
    pub refused: f64,
    pub abandoned: f64,
    /// How it refuses them, like `503`.
    pub refusal: String,
    /// After how long the caller gives up.
    pub timeout: f64,
    /// How many times as often a request causes it as at light load; 0 without one.
    pub growth: f64,
    pub in_flight: f64,
    /// The time of an answered one.
    pub answered_seconds: f64,
    /// The part of that after the first line of its reply.
    pub body_seconds: f64,
    /// Its time without a queue.
    pub unloaded: f64,
    /// The part of that in which its server waits for no other, if that was seen.
    pub own: Option<f64>,
    /// How many transactions are between its reply and their end.
    pub holders: f64,
    /// The call in which most of them are, and how many.
    pub held_during: Option<(String, f64)>,
}

impl CallSummary {
    /// By Little's law, so that calls without an answer count.
    pub fn seconds(&self) -> f64 {
        self.in_flight / self.rate
    }

    /// How many would be in flight without a queue.
    pub fn demand(&self) -> f64 {
        (self.rate * self.unloaded).min(self.in_flight)
    }

    pub fn slowdown(&self) -> f64 {
        self.in_flight / self.demand().max(1e-9)
    }
}

impl LinkSummary {
    pub fn in_flight(&self) -> f64 {
        self.sum(|call| call.in_flight)
    }

    pub fn rate(&self) -> f64 {
        self.sum(|call| call.rate)
    }

    pub fn sum(&self, figure: impl Fn(&CallSummary) -> f64) -> f64 {
        self.calls.iter().map(figure).sum()
    }

    pub fn slowdown(&self) -> f64 {
        self.in_flight() / self.sum(CallSummary::demand).max(1e-9)
    }

    pub fn is_sql(&self) -> bool {
        matches!(self.protocol, Some(CallProtocol::Postgres | CallProtocol::Mysql))
    }

    pub fn longest_call(&self) -> Option<&CallSummary> {
        largest(&self.calls, |call| call.in_flight)
    }
}

/// The caller, the server and its port.
type LinkKey<'a> = (&'a str, &'a str, u16);

/// The links of these intervals, with each count and time per second.
pub(crate) fn sum_links<'a>(load: &'a ObservedLoad<'_>, indices: &[usize]) -> BTreeMap<LinkKey<'a>, LinkActivity> {
    let factor = ratio(1.0, load.seconds_of(indices));
    let mut sums = BTreeMap::<LinkKey<'_>, LinkActivity>::new();
    for link in indices.iter().flat_map(|index| &load.activity[*index].links) {
        let sum = sums.entry((&link.from, &link.to, link.port)).or_default();
        sum.protocol = link.protocol.or(sum.protocol);
        sum.tls = link.tls.or(sum.tls);
        sum.sampled = link.sampled.or(sum.sampled);
        add_times(&mut sum.busy_connections, &link.busy_connections, factor);
        add_times(&mut sum.held_during, &link.held_during, factor);
        link.calls.iter().for_each(|(name, call)| sum.calls.entry(name.clone()).or_default().add(call, factor));
    }
    sums
}

pub(super) fn summarize(load: &ObservedLoad<'_>, clients: &ClientIntervals, levels: &LoadLevels) -> Vec<LinkSummary> {
    let mut over_time = BTreeMap::<(LinkKey<'_>, &str), Vec<&CallActivity>>::new();
    for link in levels.with_warmup.iter().flat_map(|index| &load.activity[*index].links) {
        for (name, call) in &link.calls {
            over_time.entry(((&link.from, &link.to, link.port), name)).or_default().push(call);
        }
    }
    let light = sum_links(load, &levels.light);
    let request_rate = |indices: &[usize]| ratio(clients.sum(indices, |it| it.due), load.seconds_of(indices));
    let has_light_load = clients.sum(&levels.light, |it| it.due) >= MIN_LIGHT_REQUESTS;
    let rise = if has_light_load { ratio(request_rate(&levels.heavy), request_rate(&levels.light)) } else { 0.0 };
    let slowest = clients.slowest(&levels.light);
    let mut links = Vec::new();
    for (key @ (from, to, _), link) in sum_links(load, &levels.heavy) {
        let mut calls = Vec::new();
        for (name, call) in &link.calls {
            let at_light_load = light.get(&key).and_then(|link| link.calls.get(name));
            if from == CLIENTS || !is_background(&link, call, at_light_load, slowest) {
                let growth = ratio(call.sent, rise * at_light_load.map_or(0.0, |it| it.sent));
                calls.push(CallSummary { growth, ..summarize_call(name, call, &over_time[&(key, name.as_str())]) });
            }
        }
        links.push(LinkSummary {
            from: from.into(),
            to: to.into(),
            protocol: link.protocol,
            ceiling: if link.sampled.is_some() { None } else { ceiling(&link.busy_connections) },
            held_during: longest(&link.held_during),
            calls,
        });
    }
    links.retain(|link| !link.calls.is_empty());
    links
}

/// Streams, long polls and one-way messages look like slow calls, but no request waits for them. `slowest` is the
/// longest latency of a request at light load.
fn is_background(link: &LinkActivity, heavy: &CallActivity, light: Option<&CallActivity>, slowest: f64) -> bool {
    let is_endless = heavy.sent == 0.0 && heavy.answered == 0.0;
    let is_one_way = link.protocol.is_none() && heavy.answered < heavy.sent / 2.0;
    let is_always_open = light.is_some_and(|it| it.open_seconds >= heavy.open_seconds.max(1.0) / 2.0);
    let outlasts_requests = light.is_some_and(|it| it.open_seconds > slowest * it.sent.max(it.answered) * 2.0);
    is_endless || is_one_way || (is_always_open && outlasts_requests)
}

fn summarize_call(name: &str, heavy: &CallActivity, over_time: &[&CallActivity]) -> CallSummary {
    let alone = over_time.iter().filter(|it| it.alone > 0.0);
    let when_alone = lower_median(alone.clone().map(|it| it.alone_seconds / it.alone));
    let when_first = lower_median(over_time.iter().filter_map(|it| it.unqueued_seconds));
    let means = over_time.iter().filter(|it| it.answered > 0.0).map(|it| it.answered_seconds / it.answered);
    CallSummary {
        name: name.into(),
        rate: heavy.answered,
        sent: heavy.sent,
        refused: heavy.refused,
        abandoned: heavy.abandoned,
        refusal: heavy.refusal.clone(),
        timeout: ratio(heavy.abandoned_seconds, heavy.abandoned),
        growth: 0.0,
        in_flight: heavy.open_seconds,
        answered_seconds: ratio(heavy.answered_seconds, heavy.answered),
        body_seconds: ratio(heavy.body_seconds, heavy.answered),
        unloaded: when_alone.or(means.chain(when_first).reduce(f64::min)).unwrap_or(0.0),
        own: lower_median(alone.map(|it| it.own_seconds / it.alone)),
        holders: heavy.held_seconds,
        held_during: longest(&heavy.held_during),
    }
}

/// The lower one, because the first calls of a run are cold.
fn lower_median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    values.get(values.len().saturating_sub(1) / 2).copied()
}

pub(super) fn longest(times: &BTreeMap<String, f64>) -> Option<(String, f64)> {
    largest(times, |(_, seconds)| **seconds).map(|(name, seconds)| (name.clone(), *seconds))
}

fn ceiling(shares: &BTreeMap<u32, f64>) -> Option<ConnectionCeiling> {
    let mut above = 0.0;
    let (&connections, _) = shares.iter().rfind(|(_, share)| {
        above += **share;
        above > MAX_SHARE_ABOVE_LIMIT
    })?;
    let nearly_all = (f64::from(connections) * NEARLY_ALL).ceil() as u32;
    let share = shares.range(nearly_all..).map(|(_, share)| share).sum();
    Some(ConnectionCeiling { connections: connections.into(), share })
}
