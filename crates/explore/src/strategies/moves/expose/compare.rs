//! The node catches up, and its copy is compared with the others before any write can repair it.

use super::Exposure;
use crate::strategies::moves::builder::{HURT, MoveBuilder, REST};

pub(super) const COMPARE: Exposure = Exposure { name: "compare", interval: 3, prepare: |_| Some(()), add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    if !builder.scope.coverage.can_compare_replicas {
        return None;
    }
    builder.set_clients("reads");
    builder.bring_back(&[HURT, REST]);
    builder.await_catch_up();
    // At this limit the run goes to its end, where they get the whole timeout.
    builder.wait_with("replicas", builder.limit_ms.max(builder.scope.plan.times.recovery_timeout_ms / 4), &[]);
    Some(())
}
