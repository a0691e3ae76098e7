//! Messages are slow when the leader is lost, so that several nodes try to take over at once.

use plan::FromValue;

use super::Hurt;
use crate::kinds::DELAY;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, MoveBuilder, PEERS};

pub(super) const SLOW_NETWORK: Hurt = Hurt { name: "slow-network", interval: 6, best_exposures: &["crash-all"], add };

/// With more, requests would time out.
const MAX_DELAY_MS: u64 = 200;

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let failover_ms = builder.scope.coverage.failovers.usual_failover_ms().unwrap_or(MAX_DELAY_MS);
    let delay_ms = (failover_ms / builder.rng.within(4..=16)).clamp(1, MAX_DELAY_MS);
    let kind = builder.kind(|kind| kind.causes_failover)?;
    builder.set_leader(HURT);
    builder.prepare_exposure()?;
    builder.begin_with(&DELAY, PEERS, &[("delay", format!("{delay_ms}ms").literal())])?;
    builder.await_writes(FEW_WRITES);
    builder.begin(kind, HURT)
}
