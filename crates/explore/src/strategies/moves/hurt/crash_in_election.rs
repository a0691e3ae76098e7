//! The leader is cut off, and another node crashes while it votes or takes over.

use super::Hurt;
use crate::coverage::occasions::Occasion;
use crate::strategies::moves::builder::{FEW_WRITES, LAGGING, MoveBuilder, REST};

pub(super) const CRASH_IN_ELECTION: Hurt =
    Hurt { name: "crash-in-election", interval: 6, best_exposures: &["read"], add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.set_leader(REST);
    builder.prepare_exposure()?;
    builder.await_writes(FEW_WRITES);
    builder.cut_off(REST)?;
    builder.bring_back(&[LAGGING]);
    // The last writes must not be taken for the election.
    builder.sleep(100);
    builder.arm_crash(&Occasion::Election)?;
    builder.wait_with("event", builder.scope.coverage.failovers.longest_outage_ms(builder.scope.plan), &[]);
    Some(())
}
