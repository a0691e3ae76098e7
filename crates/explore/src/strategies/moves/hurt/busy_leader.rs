//! The leader is replaced while it has work under way, and comes back alive. What that work has left in its
//! memory, such as a flag or a waiting request, shows when it leads again.

use super::Hurt;
use crate::kinds::{ACTION, PAUSE, SLOW_DISK};
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder, PEERS};

pub(super) const BUSY_LEADER: Hurt = Hurt { name: "busy-leader", interval: 2, best_exposures: &["lead"], add };

const MAX_ACTIONS: u64 = 3;

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.set_leader(HURT);
    builder.prepare_exposure()?;
    builder.await_writes(FEW_WRITES);
    stall(builder)?;
    // Requests queue up, and the peers fall behind.
    builder.set_clients("all");
    builder.sleep_within(30..=150);
    for _ in 0..builder.rng.within(1..=MAX_ACTIONS) {
        if let Some(action) = builder.actions(HURT).pop() {
            builder.begin_action(&action, HURT)?;
            builder.sleep_within(1..=20);
        }
    }
    builder.cut_off(HURT)?;
    builder.bring_back(&[PEERS]);
    builder.set_clients("connected");
    builder.await_writes(FEW_WRITES);
    builder.bring_back(&[HURT]);
    builder.heal(HURT, |fault| *fault.kind == SLOW_DISK || *fault.kind == ACTION);
    Some(())
}

/// Mostly keeps the work from ending, if the failure model allows that.
fn stall(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let plan = builder.scope.plan;
    match builder.rng.below(4) {
        0 | 1 if plan.allows(&PAUSE) && plan.faults.max_down.is_none() => builder.begin(&PAUSE, PEERS),
        2 if plan.allows(&SLOW_DISK) => builder.begin_with(&SLOW_DISK, HURT, &[("times", "100".into())]),
        _ => Some(()),
    }
}
