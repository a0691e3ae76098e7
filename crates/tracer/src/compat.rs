//! Released names, kept so that existing programs compile.

pub use crate::{
    Checkpoint as Mark, ConnectionId as Line, LinkStats as Counts, LogLine as Said, MachineFaultStats as Struck,
    Nondeterminism as Doubt, PowerCutStats as Undone, ProgramId as Running, TracerStats as Effort,
    setup_hint as way_out,
};
