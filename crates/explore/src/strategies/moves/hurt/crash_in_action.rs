//! A node crashes while it carries out an operator's action, such as a compaction.

use super::Hurt;
use crate::coverage::occasions::Occasion;
use crate::kinds::ACTION;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder};

pub(super) const CRASH_IN_ACTION: Hurt =
    Hurt { name: "crash-in-action", interval: 3, best_exposures: &["compare"], add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let action = builder.actions(HURT).pop()?;
    builder.prepare_exposure()?;
    builder.await_writes(FEW_WRITES);
    if builder.rng.chance(0.5) {
        builder.stop_writes();
    }
    builder.arm_crash(&Occasion::Action(action.clone()))?;
    builder.begin_action(&action, HURT)?;
    builder.wait_with("event", builder.scope.coverage.failovers.catch_up_ms(), &[]);
    builder.heal(HURT, |fault| *fault.kind == ACTION);
    Some(())
}
