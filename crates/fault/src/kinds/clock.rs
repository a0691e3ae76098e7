//! The `clock` fault: a node's clock jumps or drifts, as when it is set by hand or stepped by NTP.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::machine::MachineRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use base::Rng;
use plan::reference::field;
use plan::{Share, Table};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Skews the targets' clocks until the fault ends.
pub static CLOCK: FaultKind = FaultKind {
    name: "clock",
    about: "the node's wall clock steps ahead or back, or its clocks run fast or slow, until the fault ends",
    effect: "time-outs fire early or late, leases end before or after their holders think, timestamps go back; when \
             the fault ends, the wall clock steps back to true time",
    reveals: "leases and locks that trust a clock, last-writer-wins that loses the later write, tokens that expire \
              early",
    evidence: "the node's clock was read and was off by that amount",
    phrase: None,
    impact: FaultImpact::Other,
    needs: &[Requirement::Clock],
    options: &[
        field(
            "ahead",
            "duration",
            "`2s` if no other option is set; up to 10 s in a random schedule",
            "how far the wall clock steps ahead",
        ),
        field("behind", "duration", "`0s`", "how far it steps back instead"),
        field("fast", "share", "`0%`; up to 5 % in a random schedule", "how much faster its clocks run"),
        field("slow", "share", "`0%`", "how much slower they run instead"),
    ],
    read: |table| {
        let has_other_option = ["behind", "fast", "slow"].iter().any(|key| table.keys().contains(key));
        Clock::read(table, if has_other_option { Duration::ZERO } else { Duration::from_secs(2) }, 0.0)
    },
    draw: |table, rng| {
        let (ahead, fast) = random_options(rng);
        Clock::read(table, ahead, fast)
    },
};

/// Draws a clock step, a drift rate, or both.
fn random_options(rng: &mut Rng) -> (Duration, f64) {
    let ahead = Duration::from_millis(rng.within(1..=10_000));
    let fast = rng.within(1..=50) as f64 / 1e3;
    match rng.below(3) {
        0 => (ahead, 0.0),
        1 => (Duration::ZERO, fast),
        _ => (ahead, fast),
    }
}

/// Offsets the targets' clocks or makes them drift.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// How far the wall clock steps ahead, ns; back if negative.
    pub ahead_ns: i64,
    /// How much faster the clocks run, in millionths; slower if negative.
    pub drift_ppm: i32,
}

impl Clock {
    fn read(table: &Table<'_>, ahead: Duration, fast: f64) -> Option<Arc<dyn FaultEffect>> {
        let ahead = table.or("ahead", ahead);
        let behind = table.or_declared::<Duration>(CLOCK.options, "behind");
        let Share(fast) = table.or("fast", Share(fast));
        let Share(slow) = table.or_declared(CLOCK.options, "slow");
        if slow > 0.9 {
            table.error(
                "slow",
                format!("`{}.slow` is more than 90 %: the clock would stand still", table.path()),
                "write it like `5%`",
            );
            return None;
        }
        let nanos = |span: Duration| i64::try_from(span.as_nanos()).unwrap_or(i64::MAX);
        let clock = Clock {
            ahead_ns: nanos(ahead).saturating_sub(nanos(behind)),
            drift_ppm: ((fast - slow) * 1e6).round() as i32,
        };
        Some(Arc::new(clock))
    }
}

impl FaultEffect for Clock {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        let Clock { ahead_ns, drift_ppm } = *self;
        context.machine_actions(MachineRule { ahead_ns, drift_ppm, ..MachineRule::CLEAR })
    }
}

impl fmt::Display for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Clock { ahead_ns, drift_ppm } = *self;
        write!(f, "{}", MachineRule { ahead_ns, drift_ppm, ..MachineRule::CLEAR })
    }
}
