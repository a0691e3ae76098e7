//! The node comes back and is read at once, before any write can hide what it has lost.

use super::Exposure;
use crate::strategies::moves::builder::{HURT, MoveBuilder};

pub(super) const READ: Exposure = Exposure { name: "read", interval: 3, prepare: |_| Some(()), add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    builder.set_clients("reads");
    builder.bring_back(&[HURT]);
    builder.await_reads(Some(HURT));
    Some(())
}
