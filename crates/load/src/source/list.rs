//! A fixed list of operations, such as the final reads, which free processes take in order.

use std::collections::VecDeque;

use base::Time;
use history::{Invocation, Request};
use proto::Target;

/// A list of operations and the processes that are free to send them.
pub struct ListSource<'a> {
    pub(super) listed: ListEntries<'a>,
    pub(super) issued: usize,
    pub(super) end: Time,
    pub(super) free: VecDeque<(Time, u32)>,
    /// The number of nodes, if each process sends only to its own.
    pub(super) fixed_nodes: Option<usize>,
}

/// The entries of a list.
pub(super) enum ListEntries<'a> {
    Requests(&'a [(Request, Target)]),
    Invocations(&'a [(Invocation, Target)]),
}

impl ListEntries<'_> {
    pub(super) fn len(&self) -> usize {
        match self {
            ListEntries::Requests(all) => all.len(),
            ListEntries::Invocations(all) => all.len(),
        }
    }

    /// The request at this index, and its target.
    pub(super) fn get(&self, index: usize) -> Option<(Request, Target)> {
        match self {
            ListEntries::Requests(all) => all.get(index).copied(),
            ListEntries::Invocations(all) => all.get(index).map(|(invocation, target)| (invocation.request, *target)),
        }
    }
}

impl<'a> ListSource<'a> {
    pub(super) fn new(listed: ListEntries<'a>, start: Time, end: Time, processes: usize) -> Self {
        let free = (0..processes as u32).map(|process| (start, process)).collect();
        ListSource { listed, issued: 0, end, free, fixed_nodes: None }
    }

    /// Takes a free process that may send to this target.
    pub(super) fn take_process(&mut self, target: Target) -> Option<(Time, u32)> {
        let (Some(nodes), Target::Node(node) | Target::Only(node)) = (self.fixed_nodes, target) else {
            return self.free.pop_front();
        };
        let index = self.free.iter().position(|(_, process)| *process as usize % nodes == node.index() % nodes)?;
        self.free.remove(index)
    }
}
