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
pub(crate) struct Activity {
    counts: PerNode<u64>,
    /// The node under which each node's events are counted. Nodes that share files have the same.
    groups: PerNode<NodeIndex>,
}

impl Activity {
    pub fn new(nodes: usize) -> Activity {
        Activity { counts: PerNode::from_fn(nodes, |_| 0), groups: PerNode::from_fn(nodes, |node| node) }
    }

    /// From now on, an event on either node counts for both.
    pub fn join(&mut self, a: NodeIndex, b: NodeIndex) {
        let kept = self.groups[a];
        let merged = self.groups[b];
        // No count may return to a value that a waiter has seen.
        self.counts[kept] = self.of(a).max(self.of(b)) + 1;
        for group in self.groups.iter_mut().filter(|group| **group == merged) {
            *group = kept;
        }
    }

    pub fn note(&mut self, node: NodeIndex) {
        self.counts[self.groups[node]] += 1;
    }

    pub fn total(&self) -> u64 {
        self.counts.iter().sum()
    }

    pub(super) fn of(&self, node: NodeIndex) -> u64 {
        self.counts[self.groups[node]]
    }
}
