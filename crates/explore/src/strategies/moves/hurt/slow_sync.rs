//! Syncs are slow, so a node that does not wait for them loses acknowledged writes when it crashes. They stay
//! slow while the system recovers, which widens each window in that.

use super::Hurt;
use crate::kinds::SLOW_DISK;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder, PEERS};

pub(super) const SLOW_SYNC: Hurt =
    Hurt { name: "slow-sync", interval: 3, best_exposures: &["stale-majority", "crash-all"], add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let options = [("times", builder.rng.pick(&[30, 100, 100]).to_string())];
    builder.prepare_exposure()?;
    builder.begin_with(&SLOW_DISK, HURT, &options)?;
    if builder.rng.chance(0.5) {
        builder.begin_with(&SLOW_DISK, PEERS, &options)?;
    }
    builder.await_writes(FEW_WRITES);
    builder.crash(HURT)
}
