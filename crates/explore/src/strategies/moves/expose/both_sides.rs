//! The others go on without the node. Then it runs again, still cut off, and clients use both sides.

use super::Exposure;
use crate::kinds::PARTITION;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder, REST};

pub(super) const BOTH_SIDES: Exposure = Exposure { name: "both-sides", interval: 6, prepare: |_| Some(()), add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.bring_back(&[REST]);
    if !builder.is_under(HURT, |kind| *kind == PARTITION) {
        builder.begin(&PARTITION, HURT)?;
    }
    builder.await_writes(FEW_WRITES);
    builder.set_clients("all");
    // Requests queue up at a paused node, which sees them before it notices how late it is.
    builder.await_writes(2 * FEW_WRITES);
    builder.heal(HURT, |fault| *fault.kind != PARTITION);
    builder.await_writes(2 * FEW_WRITES);
    Some(())
}
