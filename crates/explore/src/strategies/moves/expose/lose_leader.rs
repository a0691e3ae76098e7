//! The others go on without the node, and one of them is lost just as it returns. It must not take over without
//! their writes, nor keep what never committed.

use super::Exposure;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder, REST};

pub(super) const LOSE_LEADER: Exposure = Exposure { name: "lose-leader", interval: 6, prepare: |_| Some(()), add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.bring_back(&[REST]);
    if builder.scope.plan.nodes.has_leader && builder.rng.chance(0.3) {
        builder.wait("leader");
    } else {
        builder.await_writes(FEW_WRITES);
    }
    builder.set_clients("reads");
    builder.bring_back(&[HURT]);
    // Its catch-up may have begun.
    if builder.rng.chance(0.3) {
        builder.sleep_within(10..=100);
    }
    builder.cut_off(REST)?;
    builder.await_reads(None);
    builder.await_writes(FEW_WRITES);
    Some(())
}
