//! A priority queue that pops the highest rank first.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Items by rank; among equals, the older comes first.
pub struct BestFirstQueue<K, T> {
    heap: BinaryHeap<HeapEntry<K, T>>,
    pushed: u64,
}

struct HeapEntry<K, T> {
    rank: (K, Reverse<u64>),
    item: T,
}

impl<K: Ord, T> BestFirstQueue<K, T> {
    /// Adds an item.
    pub fn push(&mut self, rank: K, item: T) {
        self.pushed += 1;
        self.heap.push(HeapEntry { rank: (rank, Reverse(self.pushed)), item });
    }

    /// Removes the item with the highest rank.
    pub fn pop(&mut self) -> Option<T> {
        self.heap.pop().map(|item| item.item)
    }
}

impl<K: Ord, T> Default for BestFirstQueue<K, T> {
    fn default() -> Self {
        BestFirstQueue { heap: BinaryHeap::new(), pushed: 0 }
    }
}

impl<K: Ord, T> PartialEq for HeapEntry<K, T> {
    fn eq(&self, other: &Self) -> bool {
        self.rank == other.rank
    }
}

impl<K: Ord, T> Eq for HeapEntry<K, T> {}

impl<K: Ord, T> PartialOrd for HeapEntry<K, T> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<K: Ord, T> Ord for HeapEntry<K, T> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.rank.cmp(&other.rank)
    }
}
