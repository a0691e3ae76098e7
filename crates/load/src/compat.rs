//! Released names, kept so that existing programs compile.

pub use crate::{
    AdminClient as Solo, DialResult as Dialled, NextOperation as Ask, OperationOrigin as What, OutcomeCounts as Counts,
    Readiness as Ready, Requester as Asker, SchedulerStats as Machine, Transport as Wires,
};
