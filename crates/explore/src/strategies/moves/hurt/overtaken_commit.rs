//! One thread stops in the middle of a request, while later requests pass it and clients read everywhere.

use plan::FromValue;

use super::Hurt;
use crate::drawing::holds;
use crate::kinds::HOLD;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder};

pub(super) const OVERTAKEN_COMMIT: Hurt =
    Hurt { name: "overtaken-commit", interval: 4, best_exposures: &["read", "compare"], add };

/// Only the first function that is reached holds a thread, so each hold has few.
const MOVES_PER_PASS: usize = 100;
/// Enough for a dozen requests.
const MAX_SPAN_MS: u64 = 400;
/// A round is cheap beside an exposure, so several share one.
const ROUNDS: usize = 3;

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let coverage = builder.scope.coverage;
    // The node must not be replaced.
    let span_ms = (coverage.failovers.longest_outage_ms(builder.scope.plan) / 4).min(MAX_SPAN_MS);
    if builder.rng.chance(0.75) {
        builder.set_leader(HURT);
    }
    builder.prepare_exposure()?;
    for _ in 0..ROUNDS {
        let earlier = builder.earlier_faults().to_vec();
        let mut hold = holds::once_each(&coverage.functions, &earlier, MOVES_PER_PASS, span_ms, builder.rng)?;
        hold.options.insert("total".into(), format!("{span_ms}ms").literal());
        builder.add_fault(hold, HURT)?;
        builder.sleep(span_ms + span_ms / 2);
        builder.heal(HURT, |fault| *fault.kind == HOLD);
    }
    builder.await_writes(FEW_WRITES);
    Some(())
}
