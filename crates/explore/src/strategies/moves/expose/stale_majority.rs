//! A minority misses writes. Then the node, which has them, forms the only majority with that minority.
//! Whatever it has lost unawares is now lost for good.

use super::Exposure;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, LAGGING, MoveBuilder, REST};

pub(super) const STALE_MAJORITY: Exposure = Exposure { name: "stale-majority", interval: 4, prepare, add };

fn prepare(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.cut_off(LAGGING)?;
    builder.await_writes(FEW_WRITES);
    Some(())
}

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.set_clients("reads");
    builder.cut_off(REST)?;
    builder.bring_back(&[HURT, LAGGING]);
    builder.await_reads(None);
    builder.await_writes(FEW_WRITES);
    Some(())
}
