//! Threads of the leader stop in the middle of their work. It is replaced meanwhile, and hears of that
//! before they go on with what they had read as the leader.

use super::Hurt;
use crate::drawing::holds;
use crate::kinds::{HOLD, PARTITION};
use crate::strategies::moves::builder::{HURT, MoveBuilder};

pub(super) const HELD_LEADER: Hurt = Hurt { name: "held-leader", interval: 1, best_exposures: &["compare"], add };

/// So many moves try each function once. More functions at once would keep threads from the later ones.
const MOVES_PER_PASS: usize = 10;

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let coverage = builder.scope.coverage;
    // The node must have time to hear of the new leader.
    let span_ms = 3 * coverage.failovers.outage_ms(&PARTITION, &builder.scope.plan.faults) / 2;
    let earlier = builder.earlier_faults().to_vec();
    let hold = holds::once_each(&coverage.functions, &earlier, MOVES_PER_PASS, span_ms, builder.rng)?;
    builder.set_leader(HURT);
    builder.prepare_exposure()?;
    builder.await_writes(1);
    builder.add_fault(hold, HURT)?;
    builder.sleep_within(100..=250);
    // The threads that hear of the new leader are not held.
    builder.heal(HURT, |fault| *fault.kind == HOLD);
    builder.cut_off(HURT)?;
    builder.await_writes(1);
    builder.bring_back(&[HURT]);
    builder.idle(span_ms - coverage.failovers.usual_failover_ms().unwrap_or(0).min(span_ms) / 2);
    builder.await_writes(1);
    Some(())
}
