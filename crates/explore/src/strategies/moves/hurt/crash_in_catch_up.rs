//! A node falls behind, perhaps past a snapshot or an action, and crashes while it catches up.

use super::Hurt;
use crate::coverage::occasions::Occasion;
use crate::kinds::{ACTION, KindProfile};
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder, REST};

pub(super) const CRASH_IN_CATCH_UP: Hurt =
    Hurt { name: "crash-in-catch-up", interval: 4, best_exposures: &["compare"], add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let kind = if builder.rng.chance(0.5) { builder.kind(KindProfile::is_crash) } else { None };
    let kind = kind.or_else(|| builder.kind(KindProfile::is_isolation))?;
    let missed_writes = *builder.rng.pick(&[FEW_WRITES, 10, 30]);
    builder.set_leader(REST);
    builder.begin(kind, HURT)?;
    builder.await_writes(missed_writes);
    if builder.rng.chance(0.3)
        && let Some(action) = builder.actions(REST).pop()
    {
        builder.begin_action(&action, REST)?;
        builder.heal(REST, |fault| *fault.kind == ACTION);
    }
    builder.prepare_exposure()?;
    builder.arm_crash(if kind.restarts { &Occasion::Restart } else { &Occasion::Return })?;
    builder.heal(HURT, |fault| fault.trigger.is_none());
    builder.wait_with("event", builder.scope.coverage.failovers.catch_up_ms(), &[]);
    Some(())
}
