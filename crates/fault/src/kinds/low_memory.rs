//! The `low-memory` fault: a node loses a share of its memory, as when a neighbour grows or a
//! container's limit is lowered.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect, FaultSpec};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use plan::reference::field;
use plan::{Share, Table};
use std::any::Any;
use std::fmt;
use std::sync::Arc;

/// The memory limit of each target is set below what it uses.
pub static LOW_MEMORY: FaultKind = FaultKind {
    name: "low-memory",
    about: "the node loses a share of the memory that it uses, which includes its cached files",
    effect: "the kernel evicts the node's cached files and swaps out its memory, so that it waits for the disk; if \
             that is not enough, the kernel kills it, and it is started again when the fault ends",
    reveals: "leases and liveness timeouts that count on data being in memory, data that is lost when a process is \
              killed in the middle of its work",
    evidence: "the kernel has taken memory from the node, has held it at its limit, or has killed it for lack of memory",
    phrase: Some("{nodes} {was} short of memory for {duration}{options}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::ResourceLimits],
    options: &[field("loss", "share", "`30%`", "the share of its memory that the node loses")],
    read,
    draw: |table, _| read(table),
};

/// Limits the memory of the targets.
#[derive(Clone, Copy, Debug)]
pub struct LowMemory {
    /// The share of its memory that each target loses, between 0 and 1.
    pub loss: f64,
}

fn read(table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
    let Share(loss) = table.or_declared(LOW_MEMORY.options, "loss");
    if loss <= 0.0 || loss >= 1.0 {
        table.error("loss", "a node must lose more than 0 % and less than 100 % of its memory", "write it like `30%`");
        return None;
    }
    Some(Arc::new(LowMemory { loss }))
}

impl LowMemory {
    /// The options of a fault, if it is of this kind.
    pub fn from_fault(spec: &FaultSpec) -> Option<LowMemory> {
        spec.effect.mechanism()?.downcast_ref().copied()
    }
}

impl FaultEffect for LowMemory {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn options(&self) -> String {
        format!("{:.0} % less", self.loss * 100.0)
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl fmt::Display for LowMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "low-memory {:.0} %", self.loss * 100.0)
    }
}
