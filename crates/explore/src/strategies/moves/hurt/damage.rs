//! A file of a node is damaged, mostly in the clients' data.

use super::Hurt;
use crate::case::DrawnFault;
use crate::kinds::{ROLLING_RESTART, WIPE};
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder};

pub(super) const DAMAGE: Hurt = Hurt { name: "damage", interval: 2, best_exposures: &["lead"], add };

/// Checkpoints mostly come every minute or two.
const IDLE_MS: u64 = 150_000;

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    // Its node may stop, which ends the moves of the run.
    if builder.later_moves() > 1 {
        return None;
    }
    let kind = builder.kind(|kind| kind.is_destructive() && *kind != WIPE)?;
    builder.hurt_node(&builder.scope.replicas[0]);
    builder.await_writes(4 * FEW_WRITES);
    let is_first = builder.earlier_faults().iter().all(|fault| !fault.kind.is_destructive());
    if is_first && builder.rng.chance(0.75) {
        await_checkpoint(builder)?;
    }
    builder.prepare_exposure()?;
    builder.begin(kind, HURT)
}

/// Recovery writes recent data again, from the log. A clean stop or a timer ends that.
fn await_checkpoint(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let plan = builder.scope.plan;
    if plan.allows(&ROLLING_RESTART) {
        let options = (ROLLING_RESTART.options)(plan, builder.rng);
        builder.add_fault(DrawnFault { options, ..DrawnFault::new(&ROLLING_RESTART, 0, 0) }, HURT)?;
        builder.await_catch_up();
        builder.bring_back(&[HURT]);
    } else if plan.load.workload.can_skip && plan.load.is_steady && !plan.load.has_tests {
        builder.idle(IDLE_MS);
    }
    builder.await_writes(FEW_WRITES);
    Some(())
}
