//! A load that its own generator limits.

use super::{QUEUEING_FACTOR, Suspect, cpu};
use crate::wording::{percent, time};
use crate::{Bottleneck, BottleneckKind};

const FULL_CPU: f64 = 0.85;
const LIMIT: &str = "The load generator is the limit, not the system.";

/// Most of the latency passes before a free client sends the request.
pub(super) fn is_late(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let clients = &suspect.load.clients;
    if clients.lateness < clients.latency / 2.0 {
        return None;
    }
    if cpu::is_crowded(suspect.load) {
        return Some(cpu::outside_work(suspect.load));
    }
    let late = time(clients.lateness);
    Some(describe(
        suspect,
        format!("It sends requests {late} late; give it more processors or threads, or use load agents."),
    ))
}

pub(super) fn is_busy(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let cpu = suspect.load.clients.generator_cpu;
    let cause = format!("It is busy for {} of the time; raise `client.threads`, or use load agents.", percent(cpu));
    (cpu >= FULL_CPU).then(|| describe(suspect, cause))
}

/// Requests wait for a free client, and the system answers as quickly as ever.
pub(super) fn has_too_few_clients(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    const MAX_SLOWDOWN: f64 = 1.5;
    let clients = &suspect.load.clients;
    let slowdown = suspect.link.filter(|link| link.protocol.is_some()).map(|link| link.slowdown());
    let is_unhurried = slowdown.unwrap_or(clients.service / clients.unloaded) <= MAX_SLOWDOWN;
    let setting = if suspect.name.is_empty() { "--processes" } else { "client.processes" };
    let cause = format!("All its clients are busy; raise `{setting}`.");
    (is_unhurried && clients.latency >= QUEUEING_FACTOR * clients.service).then(|| describe(suspect, cause))
}

fn describe(suspect: &Suspect<'_>, cause: String) -> Bottleneck {
    let clients = &suspect.load.clients;
    let figure = format!(
        "a request takes {} from when it is due, and {} once it is sent",
        time(clients.latency),
        time(clients.service)
    );
    Bottleneck {
        kind: BottleneckKind::Generator,
        limit: LIMIT.into(),
        cause,
        figures: vec![figure],
        ..Bottleneck::default()
    }
}
