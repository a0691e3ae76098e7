//! The node catches up. Then it is the only one of a majority that has the latest writes, so it must lead, and
//! clients see what it has recovered.

use super::Exposure;
use crate::strategies::moves::builder::{FEW_WRITES, HURT, LAGGING, MoveBuilder, REST};

pub(super) const LEAD: Exposure = Exposure { name: "lead", interval: 6, prepare: |_| Some(()), add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.set_clients("reads");
    builder.bring_back(&[HURT, REST]);
    builder.await_catch_up();
    if builder.has_role(LAGGING) {
        builder.cut_off(LAGGING)?;
        builder.await_writes(1);
        builder.bring_back(&[LAGGING]);
    }
    builder.cut_off(REST)?;
    builder.await_reads(None);
    builder.await_writes(FEW_WRITES);
    Some(())
}
