//! The rules that name a bottleneck.
//!
//! A queue forms at the front, whatever its cause. So `path` first follows the waiting requests
//! downstream. At the node where they stay, the first rule that matches says what is full, and
//! `causes` what fills it. A new rule is one function, a line in a list here, and a row in `tests`.

mod causes;
mod concurrency;
mod cpu;
mod disk;
mod generator;
mod lock;
mod member;
mod path;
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
    cpu::is_full,
    disk::is_full,
    concurrency::pool,
    member::full_elsewhere,
    concurrency::workers,
    generator::is_busy,
];

/// These say where the time goes if nothing was seen to be full.
const DELAYS: &[Rule] = &[
    generator::has_too_few_clients,
    cpu::crowded_machine,
    lock::without_holder,
    member::is_slower,
    concurrency::inside,
    slow::without_queue,
];

/// A time that has grown by this factor is mostly waiting.
const QUEUEING_FACTOR: f64 = 3.0;
/// A system falls behind if it answers less than this share of the offered requests.
const KEEPS_UP_SHARE: f64 = 0.9;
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
    let suspect = path::follow_queue(load);
    let mut found = LIMITS.iter().chain(delays).find_map(|rule| rule(&suspect))?;
    if found.kind != BottleneckKind::Member && found.node.as_deref() == Some(suspect.name) {
        found.figures.extend(member::comparison(&suspect));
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

fn falls_behind(load: &LoadSummary) -> bool {
    let clients = &load.clients;
    let has_queue =
        clients.latency >= QUEUEING_FACTOR * clients.unloaded && clients.latency * clients.offered >= MIN_QUEUE;
    has_queue && clients.answered < KEEPS_UP_SHARE * clients.offered
}
