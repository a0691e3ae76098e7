//! A node crashes as soon as an operator's action has returned. What that has stored is often read only by the
//! next start, and other nodes than the one that was asked may still be at work.

use super::Hurt;
use crate::kinds::ACTION;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder, REST};

pub(super) const CRASH_AFTER_ACTION: Hurt =
    Hurt { name: "crash-after-action", interval: 2, best_exposures: &["compare"], add };

/// A round is cheap beside an exposure, so several actions share one.
const MAX_ACTIONS: usize = 3;

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let asked = if builder.rng.chance(0.25) { HURT } else { REST };
    let actions = builder.actions(asked);
    let (last, others) = actions.split_first()?;
    for action in others.iter().take(MAX_ACTIONS - 1) {
        crash_after(builder, action, asked)?;
        builder.bring_back(&[HURT]);
        builder.await_catch_up();
    }
    builder.prepare_exposure()?;
    crash_after(builder, last, asked)
}

fn crash_after(builder: &mut MoveBuilder<'_>, action: &String, asked: &str) -> Option<()> {
    builder.set_clients("connected");
    builder.await_writes(FEW_WRITES);
    if builder.rng.chance(0.8) {
        builder.stop_writes();
    }
    builder.begin_action(action, asked)?;
    builder.heal(asked, |fault| *fault.kind == ACTION);
    // A periodic flush may store only a part of what the action has changed.
    if builder.rng.chance(0.3) {
        builder.sleep_within(150..=600);
    }
    builder.crash(HURT)
}
