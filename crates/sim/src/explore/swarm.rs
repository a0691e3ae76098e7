//! Chooses the random set of fault triggers for each case of a seed search.

use std::time::Duration;

use base::Rng;

use crate::explore::case::{Case, Faults, ms, pick};
use crate::faults::FaultMix;
use crate::trigger::Trigger;
use crate::trigger::TriggerEffect::{self as Effect, *};
use crate::trigger::TriggerEvent::{self as Event, *};

/// Which search techniques are enabled. Each level includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Every run has the same mix of randomly timed faults.
    Clock,
    /// Swarm testing: each run has its own conditions, and omits most kinds of faults.
    Swarm,
    /// Faults that are triggered by what actors do.
    Triggers,
    /// Coverage guidance: runs are continued from rare states.
    #[default]
    Guided,
}

impl Level {
    /// Removes the techniques above this level from a case.
    pub(super) fn limit(self, mut case: Case) -> Case {
        let Faults::Drawn(mix) = &mut case.faults else { return case };
        if self < Level::Triggers {
            mix.triggers.clear();
            mix.crash_after_write = 0.0;
        }
        if self == Level::Clock {
            **mix = FaultMix { crash_after_write: 0.0, ..FaultMix::rough() };
            case.tail = (0.01, ms(200));
            case.loss = 0.02;
            case.duplicate = 0.01;
            case.latency = (ms(1), ms(10));
            case.sync = (ms(0), ms(2));
        }
        case
    }
}

/// Trigger events, and the effects that suit each.
const EFFECTS_BY_EVENT: &[(Event, &[Effect])] = &[
    (Wrote, &[Crash, Crash, Pause, Isolate]),
    (WroteMore, &[CrashBetween, CrashBetween, Crash]),
    (Synced, &[CrashBetween, Crash, Pause]),
    (StateChanged, ANY_EFFECTS),
    (Epoch, EPOCH_EFFECTS),
    (Epoch, EPOCH_EFFECTS),
    (Elected, EPOCH_EFFECTS),
    (Elected, EPOCH_EFFECTS),
    (Timer, &[AlignTimers]),
    (Timer, &[AlignTimers]),
    (Step, ANY_EFFECTS),
    (Received, ANY_EFFECTS),
    (Sent, ANY_EFFECTS),
    (Sent, &[Crash, CrashMidSend, CrashMidSend]),
];

const ANY_EFFECTS: &[Effect] = &[
    Crash,
    Crash,
    CrashOther,
    SlowDisk,
    Pause,
    Isolate,
    CutOneLink,
    Repartition,
    MuteAndDelay,
    StaleMessages,
    Hold,
    Release,
    Replay,
    Administer,
];

const EPOCH_EFFECTS: &[Effect] = &[
    Crash,
    Pause,
    Isolate,
    Isolate,
    CutOneLink,
    CutOneLink,
    Repartition,
    SplitBrain,
    MuteAndDelay,
    SpeedUpOthers,
    StaleMessages,
    StaleMessages,
    CrashOther,
    CrashAll,
    Hold,
    Release,
    Replay,
    ReplayBurst,
    ClientRequest,
    Administer,
];

/// Draws up to four triggers, and sometimes none. A case has only a few, because one trigger can
/// prevent the state that another needs.
pub(super) fn draw_triggers(rng: &mut Rng) -> Vec<Trigger> {
    let count = pick(rng, &[0, 0, 1, 1, 2, 2, 3, 4]);
    (0..count).map(|_| draw_trigger(rng)).collect()
}

/// Effects that separate a server from the others, or keep information from it.
const ISOLATING_EFFECTS: &[Effect] =
    &[Isolate, Isolate, CutOneLink, Repartition, SplitBrain, MuteAndDelay, StaleMessages, Pause, Crash, SlowDisk];

/// Effects that are applied while another lasts.
const CONCURRENT_EFFECTS: &[Effect] =
    &[Administer, Administer, ClientRequest, Crash, CrashOther, SpeedUpOthers, Hold, Release, ReplayBurst];

/// Triggers that are drawn together. Each is rare, so independent draws would never combine them.
const TRIGGER_COMBINATIONS: &[&[(Event, Effect)]] = &[
    // A new leader is partitioned off, alone or with a few others, and gets a request before any
    // reply from them.
    &[(Elected, Repartition), (Elected, ClientRequest)],
    // A new leader is partitioned right after it is elected. The next leader gets some of the other
    // servers, and the first gets the rest.
    &[(Elected, SplitBrain), (Elected, Administer)],
    &[(Elected, SplitBrain), (Elected, Administer)],
    // The leader keeps receiving old messages.
    &[(Elected, StaleMessages)],
    // A server sends a rare message, and then receives nothing more.
    &[(Sent, Isolate)],
    // A server crashes right after sending and restarts at once, losing its unsynced writes.
    &[(Sent, Crash)],
    // A crash right after sending, while timers of several servers fire at the same instant.
    &[(Sent, Crash), (Timer, AlignTimers)],
    // The sender crashes partway through a broadcast.
    &[(Sent, CrashMidSend)],
    // Writes are slow, and their server crashes partway through sending.
    &[(Sent, SlowDisk), (Sent, CrashMidSend)],
];

/// A combination that is known to expose bugs, or two effects on one event: one prepares the
/// situation and the other exploits it.
fn draw_combination(rng: &mut Rng) -> Vec<Trigger> {
    let index = rng.below(TRIGGER_COMBINATIONS.len() as u64 + 1) as usize;
    let predefined = TRIGGER_COMBINATIONS.get(index).map(|combination| combination.to_vec());
    let combination = predefined.unwrap_or_else(|| {
        let when = pick(rng, &[Elected, Elected, Epoch, Sent, Received, StateChanged]);
        [ISOLATING_EFFECTS, CONCURRENT_EFFECTS].map(|trigger_effects| (when, pick(rng, trigger_effects))).to_vec()
    });
    let chance = pick(rng, &[0.3, 1.0, 1.0]);
    let role = pick(rng, ROLES);
    // For events other than elections: fire mostly on rare signatures, or sometimes on one
    // signature in eight.
    let rare = rng.chance(0.6);
    let group = rng.within(1..=8) as u8;
    let trigger = |(when, what)| {
        let mut delay = pick(rng, DELAYS);
        let lasts = draw_span(rng, what);
        if what == SplitBrain {
            delay = Duration::ZERO; // before any server learns of the new leader
        }
        let (focus, rare, chance) = match when {
            Elected => (role, false, chance),
            Timer => (0, true, chance),
            _ if rare => (0, true, chance),
            _ => (group, false, chance * 0.1),
        };
        Trigger { when, focus, rare, what, chance, delay, lasts }
    };
    combination.into_iter().map(trigger).collect()
}

/// Replaces the triggers with a combination in half of the cases, and then usually removes all
/// other faults. Returns whether it did.
pub(super) fn maybe_combine_triggers(rng: &mut Rng, mix: &mut FaultMix) -> bool {
    let combines = rng.chance(0.5);
    if combines {
        mix.triggers = draw_combination(rng);
        if rng.chance(0.6) {
            *mix = FaultMix { triggers: std::mem::take(&mut mix.triggers), ..FaultMix::none() };
        }
    }
    combines
}

fn draw_trigger(rng: &mut Rng) -> Trigger {
    let (when, trigger_effects) = pick(rng, EFFECTS_BY_EVENT);
    // The more common the event, the lower the probability.
    let chances: &[f64] = match when {
        Step | Received | Sent => &[0.002, 0.01, 0.03],
        Wrote | Synced | StateChanged => &[0.01, 0.05, 0.2],
        WroteMore | Epoch | Timer => &[0.05, 0.2, 0.6],
        Elected => &[0.2, 0.6, 1.0],
    };
    let what = pick(rng, trigger_effects);
    let lasts = draw_span(rng, what);
    let ignores_focus = matches!(when, Timer | Synced);
    let (focus, rare) = match rng.below(4) {
        _ if ignores_focus => (0, false),
        0 => (0, true),
        1 => (0, false),
        _ if when == Elected => (pick(rng, ROLES), false),
        _ => (rng.within(1..=8) as u8, false),
    };
    let chance = match pick(rng, chances) {
        _ if rare => pick(rng, &[0.3, 1.0]),
        chance if focus > 0 => (chance * 3.0).min(1.0),
        chance => chance,
    };
    Trigger { when, focus, rare, what, chance, delay: pick(rng, DELAYS), lasts }
}

/// The `focus` values for role changes. A server's first role matters least.
const ROLES: &[u8] = &[0, 2, 3, 3, 3];

const DELAYS: &[Duration] = &[ms(0), ms(2), ms(20), ms(100)];

/// How long an effect lasts.
fn draw_span(rng: &mut Rng, what: Effect) -> (Duration, Duration) {
    if what == SplitBrain {
        // Long enough for an election on either side.
        return pick(rng, &[(ms(300), ms(1_000)), (ms(500), ms(2_500))]);
    }
    let mut spans = vec![(ms(1), ms(10)), (ms(20), ms(200)), (ms(100), ms(800)), (ms(500), ms(2_500))];
    if matches!(what, Crash | CrashBetween | CrashAll | CrashMidSend) {
        // The server restarts before it misses a message, so only its unsynced writes are lost.
        spans.extend([(ms(0), Duration::from_micros(10)), (ms(0), ms(1)), (ms(0), ms(1))]);
    }
    pick(rng, &spans)
}
