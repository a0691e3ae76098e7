//! A node is paused or cut off, and misses writes. A leader is left with some that never commit.

use super::Hurt;
use crate::kinds::KindProfile;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder};

pub(super) const ISOLATION: Hurt =
    Hurt { name: "isolation", interval: 3, best_exposures: &["both-sides", "lose-leader"], add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let kind = builder.kind(KindProfile::is_isolation)?;
    if builder.rng.chance(0.5) {
        builder.set_leader(HURT);
    }
    builder.prepare_exposure()?;
    builder.await_writes(FEW_WRITES);
    builder.begin(kind, HURT)?;
    builder.set_clients("all");
    builder.sleep_within(50..=200);
    builder.set_clients("connected");
    // A paused node then wakes up to old messages, and to none that tells it what it has missed.
    if builder.scope.plan.faults.min_gap_ms.is_none() && builder.rng.chance(0.7) {
        builder.cut_off(HURT)?;
    }
    builder.await_writes(FEW_WRITES);
    Some(())
}
