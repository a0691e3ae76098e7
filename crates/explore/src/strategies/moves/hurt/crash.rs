//! A node crashes right after a write was acknowledged.

use super::Hurt;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder};

pub(super) const CRASH: Hurt = Hurt { name: "crash", interval: 4, best_exposures: &["stale-majority"], add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.prepare_exposure()?;
    builder.await_writes(FEW_WRITES);
    builder.crash(HURT)
}
