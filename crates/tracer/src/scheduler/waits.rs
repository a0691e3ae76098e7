//! What a blocked thread can wait for.

use std::os::fd::OwnedFd;

use rustix::event::PollFlags;

use crate::ids::{NodeIndex, PerNode};

/// The events, besides its deadline and signals, on which a blocked call is dispatched again.
pub(crate) enum WakeOn {
    /// No other event.
    Timeout,
    /// A signal that the thread's usual mask blocks, or a change in a child's state.
    AnySignal,
    /// One of these copies of descriptors becomes ready.
    Descriptors(Vec<(OwnedFd, PollFlags)>),
    /// Any [`Activity`] on its node.
    Activity,
    /// A wake-up on a futex.
    Futex(FutexWait),
}

/// The futex on which a thread waits.
#[derive(Clone, Copy)]
pub(crate) struct FutexWait {
    pub address: u64,
    /// The word when the wait began.
    pub value: u32,
    pub bits: u32,
    /// The call lacks `FUTEX_PRIVATE_FLAG`, so other processes may wake it.
    pub is_shared: bool,
    /// It waits to own a priority-inheritance lock.
    pub locks: bool,
}

/// Counts the events on each node after which a blocked call may be able to proceed. The
/// descriptors of a node without activity are not polled.
pub(crate) struct Activity(PerNode<u64>);

impl Activity {
    pub fn new(nodes: usize) -> Activity {
        Activity(PerNode::from_fn(nodes, |_| 0))
    }

    pub fn note(&mut self, node: NodeIndex) {
        self.0[node] += 1;
    }

    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    pub(super) fn of(&self, node: NodeIndex) -> u64 {
        self.0[node]
    }
}
