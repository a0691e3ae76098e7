//! The tables of a diagnosis, and the notes on what they lack.

use std::collections::{BTreeMap, BTreeSet};

use base::units::show_count;

use crate::activity::CallActivity;
use crate::clients::ClientIntervals;
use crate::summary::{LoadLevels, LoadSummary, NodeSummary, ratio, sum_links, sum_nodes};
use crate::wording::{percent, quoted};
use crate::{CallLoad, Diagnosis, LinkLoad, NodeLoad, ObservedLoad};

const MAX_CALLS: usize = 300;

pub(crate) fn from_summary(
    summary: LoadSummary,
    load: &ObservedLoad<'_>,
    clients: &ClientIntervals,
    levels: &LoadLevels,
) -> Diagnosis {
    if summary.nodes.is_empty() && summary.links.is_empty() {
        return Diagnosis::default();
    }
    let answer_rate = ratio(clients.sum(&levels.all, |it| it.answered), load.seconds_of(&levels.all));
    let over_all = sum_nodes(load, &levels.all);
    let node = |node: &NodeSummary| {
        let sum = &over_all[node.name.as_str()].sum;
        NodeLoad {
            node: node.name.clone(),
            cpu: node.cpu,
            cpu_per_request: ratio(sum.cpu, sum.seconds * answer_rate),
            processor_wait: node.processor_wait,
            disk_wait: node.disk_wait,
            unread: node.unread,
        }
    };
    let light_rate = ratio(clients.sum(&levels.light, |it| it.due), load.seconds_of(&levels.light));
    let mut notes = notes(load, levels);
    let mut calls = calls(load, levels, answer_rate);
    if calls.len() > MAX_CALLS {
        notes.push(format!("the {} calls with the least time are left out", calls.len() - MAX_CALLS));
        calls.truncate(MAX_CALLS);
    }
    Diagnosis {
        bottleneck: None,
        light_rate: (light_rate > 0.0).then_some(light_rate),
        heavy_rate: summary.clients.offered,
        nodes: summary.nodes.iter().map(node).collect(),
        links: links(&summary),
        calls,
        requests: summary.requests,
        notes,
    }
}

fn links(summary: &LoadSummary) -> Vec<LinkLoad> {
    let mut by_hosts = BTreeMap::<(&str, &str), f64>::new();
    for link in &summary.links {
        *by_hosts.entry((&link.from, &link.to)).or_default() += link.in_flight();
    }
    let mut links = Vec::from_iter(by_hosts.into_iter().map(|((from, to), in_flight)| LinkLoad {
        from: from.into(),
        to: to.into(),
        seconds_per_request: ratio(in_flight, summary.clients.answered),
        in_flight,
    }));
    links.sort_by(|a, b| b.in_flight.total_cmp(&a.in_flight));
    links
}

fn calls(load: &ObservedLoad<'_>, levels: &LoadLevels, answer_rate: f64) -> Vec<CallLoad> {
    let seconds = load.seconds_of(&levels.all);
    let light = sum_links(load, &levels.light);
    let heavy = sum_links(load, &levels.heavy);
    let was_answered = |call: &&CallActivity| call.answered > 0.0;
    let mut rows = Vec::new();
    for (key @ (from, to, _), link) in sum_links(load, &levels.all) {
        // An endless response is no call.
        for (name, call) in link.calls.iter().filter(|(_, call)| call.sent + call.answered > 0.0) {
            let [light, heavy] = [&light, &heavy].map(|links| links.get(&key).and_then(|link| link.calls.get(name)));
            rows.push(CallLoad {
                from: from.into(),
                to: to.into(),
                name: name.clone(),
                is_decoded: link.protocol.is_some(),
                count: (call.answered * seconds).round() as u64,
                errors: (call.errors * seconds).round() as u64,
                per_request: ratio(call.answered, answer_rate),
                light_seconds: light.filter(was_answered).map(|it| it.answered_seconds / it.answered),
                heavy_seconds: heavy.filter(was_answered).map(|it| it.open_seconds / it.answered),
                in_flight: heavy.map_or(0.0, |it| it.open_seconds),
            });
        }
    }
    // One-way messages have no time.
    rows.retain(|row| row.is_decoded || row.count > 0);
    rows.sort_by(|a, b| b.in_flight.total_cmp(&a.in_flight));
    rows
}

fn notes(load: &ObservedLoad<'_>, levels: &LoadLevels) -> Vec<String> {
    let mut notes = BTreeSet::new();
    for ((_, to, _), link) in sum_links(load, &levels.all) {
        let to = quoted(to);
        notes.extend(link.tls.map(|tls| format!("to {to}, {}", tls.hint())));
        notes.extend(link.sampled.map(|share| {
            format!(
                "the calls to {to} are estimated from a sample of connections, with {} of the traffic",
                percent(share)
            )
        }));
    }
    let dropped: u64 = levels.all.iter().map(|index| load.activity[*index].dropped_packets).sum();
    if dropped > 0 {
        notes.insert(format!(
            "{} packets were dropped before assize read them, so calls are missing",
            show_count(dropped)
        ));
    }
    let end = load.activity.last().filter(|last| last.end + last.seconds().max(1.0) < load.span.end.seconds());
    notes.extend(end.map(|last| format!("calls and threads are known only until {:.1} s", last.end)));
    notes.into_iter().collect()
}
