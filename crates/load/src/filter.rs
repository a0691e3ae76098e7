//! Lets the fault scheduler follow the operations of a load, and skip some.

use std::fmt::Debug;

use base::{NodeId, Time};
use history::{Completion, Request};

/// Sees each operation of the load phase. It cannot change one, so clients send only what their plan allows.
pub trait OperationFilter: Debug + Send + Sync + std::panic::RefUnwindSafe {
    /// Whether the operation is sent. One that is not leaves no record.
    fn admits(&self, operation: &DueOperation) -> bool;

    /// The operation of this process has ended, at this node.
    fn completed(&self, process: u32, node: NodeId, completion: &Completion, at: Time);
}

/// An operation that is about to be sent.
#[derive(Clone, Copy, Debug)]
pub struct DueOperation {
    /// The time on the run's clock.
    pub at: Time,
    /// The number of its process.
    pub process: u32,
    /// What it does.
    pub request: Request,
    /// The node that gets it first; `None` if its client chooses.
    pub node: Option<NodeId>,
    /// Whether later operations depend on it, so that it is sent in any case.
    pub is_required: bool,
}

impl DueOperation {
    /// An operation that may be skipped.
    pub fn new(at: Time, process: u32, request: Request, node: Option<NodeId>) -> DueOperation {
        DueOperation { at, process, request, node, is_required: false }
    }
}
