//! Lets simulated clients operate on any object, and choose each operation based on earlier
//! results.

use std::cell::RefCell;
use std::rc::Rc;

use history::{Answer, Invocation, Operation};
use proto::Target;

/// Generates the operations of simulated clients when they use objects other than registers, or
/// depend on earlier results (a held lock, an offset).
pub trait OperationGenerator {
    /// The operation of this index, for this client.
    fn next(&mut self, index: u64, client: u32) -> Invocation;

    /// Receives the result of a client's operation, before that client's next one.
    fn on_complete(&mut self, _client: u32, _invoked: &Invocation, _answer: &Answer) {}

    /// The final operations, which run after the load.
    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }
}

/// An operation on any object, with its result.
#[derive(Clone, Debug, PartialEq)]
pub struct Exchange {
    /// Its process, times and outcome.
    pub operation: Operation,
    /// The invocation.
    pub asked: Invocation,
    /// The response.
    pub answer: Answer,
}

/// A generator that is in use.
#[derive(Clone)]
pub(crate) struct ActiveGenerator {
    /// Copies of a world would share it, so [`World::copy`](crate::World::copy) refuses them.
    pub(crate) operations: Rc<RefCell<Box<dyn OperationGenerator>>>,
    /// The target of the operation with a given index.
    pub(crate) targets: Rc<dyn Fn(u64) -> Target>,
    /// Whether the load has stopped.
    pub(crate) is_over: bool,
}
