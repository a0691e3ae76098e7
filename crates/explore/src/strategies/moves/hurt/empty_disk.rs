//! A node is replaced, with an empty disk. It cannot know that it has ever voted, so nothing else goes wrong
//! until it has caught up.

use super::Hurt;
use crate::kinds::WIPE;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder};

pub(super) const EMPTY_DISK: Hurt = Hurt { name: "empty-disk", interval: 12, best_exposures: &["lead"], add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.hurt_node(&builder.scope.replicas[0]);
    builder.await_writes(FEW_WRITES);
    builder.begin(&WIPE, HURT)?;
    builder.bring_back(&[HURT]);
    builder.await_catch_up();
    builder.await_writes(FEW_WRITES);
    if builder.scope.coverage.can_compare_replicas {
        builder.wait_with("replicas", builder.scope.plan.times.recovery_timeout_ms, &[]);
    } else {
        // A node may be ready before it has its data.
        builder.sleep(builder.limit_ms);
    }
    builder.prepare_exposure()
}
