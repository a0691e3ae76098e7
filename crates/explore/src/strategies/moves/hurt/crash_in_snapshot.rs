//! A node crashes in work that it does now and then by itself: a snapshot, a flush, a new segment of its log.

use super::Hurt;
use crate::coverage::occasions::Occasion;
use crate::strategies::moves::builder::MoveBuilder;

pub(super) const CRASH_IN_SNAPSHOT: Hurt =
    Hurt { name: "crash-in-snapshot", interval: 8, best_exposures: &["compare"], add };

/// The whole load runs meanwhile. Rarer points are left to the runs that repeat an earlier one.
const LIMIT_MS: u64 = 3_000;

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.prepare_exposure()?;
    builder.arm_crash(&Occasion::Background)?;
    builder.wait_with("event", LIMIT_MS, &[]);
    Some(())
}
