//! All other nodes crash too, so only the disks have the data. They start together, or the hurt one first.

use super::Exposure;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder, PEERS, REST};

pub(super) const CRASH_ALL: Exposure = Exposure { name: "crash-all", interval: 5, prepare: |_| Some(()), add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    if !builder.scope.plan.faults.beyond_quorum {
        return None;
    }
    builder.set_clients("reads");
    builder.crash(PEERS)?;
    builder.bring_back(&[HURT, REST]);
    if builder.rng.chance(0.3) {
        builder.sleep(builder.scope.coverage.failovers.catch_up_ms());
    }
    builder.bring_back(&[PEERS]);
    builder.await_reads(None);
    builder.await_writes(FEW_WRITES);
    Some(())
}
