//! The ids of nodes, threads and processes, and the tables that they index.

use std::fmt;
use std::ops::{Index, IndexMut};

macro_rules! id_types {
    ($($(#[$doc:meta])* $name:ident($number:ty);)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) struct $name(pub $number);

        impl From<$name> for $number {
            fn from(id: $name) -> $number {
                id.0
            }
        }
    )*};
}

id_types! {
    /// A node. The last one is that of assize's clients.
    NodeIndex(usize);
    /// A thread's slot in the tracer's tables. It is the same in every run, and is reused once the
    /// thread has been reaped.
    ThreadId(usize);
    /// A thread's id in the tracer's pid namespace. It differs between runs, so nothing may depend
    /// on the order of these.
    Tid(i32);
    /// A process's id in the tracer's pid namespace. It differs between runs too.
    Pid(i32);
    /// The id of a thread or a process as its program sees it.
    OwnTid(i32);
}

impl From<Pid> for Tid {
    /// The main thread.
    fn from(process: Pid) -> Tid {
        Tid(process.0)
    }
}

macro_rules! display_as_number {
    ($($name:ident),*) => {$(
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    )*};
}

display_as_number!(Tid, Pid, OwnTid);

impl fmt::Display for NodeIndex {
    /// Its name in the log, such as `n1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        base::NodeId(self.0 as u16).fmt(f)
    }
}

/// A value for each node.
#[derive(Clone, Debug)]
pub(crate) struct PerNode<T>(Vec<T>);

impl<T> PerNode<T> {
    pub fn from_fn(count: usize, value: impl FnMut(NodeIndex) -> T) -> PerNode<T> {
        (0..count).map(NodeIndex).map(value).collect()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn nodes(&self) -> impl Iterator<Item = NodeIndex> + use<T> {
        (0..self.len()).map(NodeIndex)
    }

    pub fn get(&self, node: NodeIndex) -> Option<&T> {
        self.0.get(usize::from(node))
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut()
    }
}

impl<T> FromIterator<T> for PerNode<T> {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> PerNode<T> {
        PerNode(Vec::from_iter(values))
    }
}

/// A value for each slot of a thread.
pub(crate) struct PerThread<T>(Vec<T>);

impl<T> PerThread<T> {
    /// The first slot that has never been used.
    pub fn next_slot(&self) -> ThreadId {
        ThreadId(self.0.len())
    }

    /// Sets the value of a new thread. Slots come into use in order.
    pub fn insert(&mut self, thread: ThreadId, value: T) {
        if thread == self.next_slot() {
            self.0.push(value);
        } else {
            self[thread] = value;
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter()
    }

    pub fn slots(&self) -> impl Iterator<Item = ThreadId> + use<T> {
        (0..self.0.len()).map(ThreadId)
    }
}

impl<T> Default for PerThread<T> {
    fn default() -> PerThread<T> {
        PerThread(Vec::new())
    }
}

macro_rules! index_by {
    ($table:ident, $id:ty) => {
        impl<T> Index<$id> for $table<T> {
            type Output = T;

            fn index(&self, id: $id) -> &T {
                &self.0[usize::from(id)]
            }
        }

        impl<T> IndexMut<$id> for $table<T> {
            fn index_mut(&mut self, id: $id) -> &mut T {
                &mut self.0[usize::from(id)]
            }
        }
    };
}

index_by!(PerNode, NodeIndex);
index_by!(PerThread, ThreadId);
