//! The rules that name a bottleneck.
//!
//! A queue forms at the front, whatever its cause. So `path` first follows the waiting requests
//! downstream. At the node where they stay, the first rule that matches says what is full,
//! `causes` what fills it, and `remedies` what helps. A new rule is one function, a line in a list here, and a row in `tests`.

mod causes;
mod concurrency;
mod cpu;
mod disk;
mod failures;
mod generator;
mod lock;
mod member;
mod memory;
mod path;
mod remedies;
mod replicas;
mod slow;
#[cfg(test)]
mod tests;

use self::path::Suspect;
use crate::summary::LoadSummary;
use crate::wording::{show_amount, time};
use crate::{Bottleneck, BottleneckKind, Symptom};

type Rule = fn(&Suspect<'_>) -> Option<Bottleneck>;

/// Each finds something that is full.
const LIMITS: &[Rule] = &[
    generator::is_late,
    lock::held_by_transaction,
    resource_of_node,
    concurrency::pool,
    member::full_elsewhere,
    concurrency::workers,
    failures::refusals_reach_clients,
    generator::is_busy,
];

/// These say where the time goes if nothing was seen to be full.
const DELAYS: &[Rule] = &[
    generator::has_too_few_clients,
    cpu::crowded_machine,
    lock::without_holder,
    member::is_slower,
    concurrency::inside,
    failures::refusals_are_repeated,
    slow::without_queue,
];

/// A time that has grown by this factor is mostly waiting.
const QUEUEING_FACTOR: f64 = 3.0;
/// A system falls behind if it answers less than this share of the offered requests.
const KEEPS_UP_SHARE: f64 = 0.9;
/// What explains less of the latency is never the bottleneck.
const MIN_SHARE_OF_LATENCY: f64 = 0.1;
/// A shorter queue may be chance.
const MIN_QUEUE: f64 = 5.0;
/// Less heavy load is a hiccup.
const MIN_SECONDS: f64 = 1.0;
/// With less, the evidence is weak.
const ENOUGH_SECONDS: f64 = 2.0;

pub(crate) fn bottleneck(load: &LoadSummary, symptom: Symptom) -> Option<Bottleneck> {
    let delays = match symptom {
        Symptom::Unmeasurable => return None,
        _ if load.seconds < MIN_SECONDS || load.clients.unloaded == 0.0 => return None,
        _ if falls_behind(load) => DELAYS,
        Symptom::Latency(limit) if load.clients.slowest > limit.as_secs_f64() => DELAYS,
        // Errors miss such an objective too.
        Symptom::Latency(_) | Symptom::LimitedRate => &[],
        Symptom::None => return None,
    };
    let objective = if let Symptom::Latency(limit) = symptom { limit.as_secs_f64() } else { 0.0 };
    let suspect = path::follow_queue(load, objective);
    let mut found = LIMITS.iter().chain(delays).find_map(|rule| rule(&suspect))?;
    if let Some(node) = found.node.clone() {
        let place = if node == suspect.name { suspect } else { suspect.other(&node) };
        failures::add_timeouts(&place, &mut found);
        replicas::add_others(&place, &mut found);
    }
    if !matches!(found.kind, BottleneckKind::Generator | BottleneckKind::Machine) {
        load.pattern.into_iter().for_each(|pattern| remedies::add_pattern(pattern, &mut found));
    }
    found.is_weak |= load.seconds < ENOUGH_SECONDS;
    found.figures.push(format!(
        "in {} of heavy load, {} requests a second were offered and {} answered",
        time(load.seconds),
        show_amount(load.clients.offered),
        show_amount(load.clients.answered)
    ));
    Some(found)
}

/// Lack of memory shows as a busy disk or processor, so it comes first.
fn resource_of_node(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let limits: [Rule; 3] = [memory::is_short, cpu::is_full, disk::is_full];
    limits.iter().find_map(|rule| rule(suspect)).filter(|_| !suspect.is_busy_with_other_work())
}

fn falls_behind(load: &LoadSummary) -> bool {
    let clients = &load.clients;
    let has_queue =
        clients.latency >= QUEUEING_FACTOR * clients.unloaded && clients.latency * clients.offered >= MIN_QUEUE;
    has_queue && clients.answered < KEEPS_UP_SHARE * clients.offered
}
