//! Tracks the open operations in order of invocation, and the watermark that they define.

use super::Ticket;

const END: u32 = u32::MAX;

/// A slab with a linked list through it, oldest first. All methods take constant time.
#[derive(Debug)]
pub(super) struct OpenOperations<T> {
    slots: Vec<Slot<T>>,
    free: u32,
    oldest: u32,
    newest: u32,
    count: usize,
}

#[derive(Debug)]
struct Slot<T> {
    /// The operation and the rank of its invocation; `None`: the slot is free.
    entry: Option<(T, u64)>,
    /// The next older one, or the next free slot.
    prev: u32,
    next: u32,
}

impl<T> OpenOperations<T> {
    pub(super) fn new() -> OpenOperations<T> {
        OpenOperations { slots: Vec::new(), free: END, oldest: END, newest: END, count: 0 }
    }

    /// An operation is invoked; `rank` is greater than all before.
    pub(super) fn begin(&mut self, operation: T, rank: u64) -> Ticket {
        let slot = Slot { entry: Some((operation, rank)), prev: self.newest, next: END };
        let index = self.free;
        let index = match self.slots.get_mut(index as usize) {
            Some(free) => {
                self.free = free.prev;
                *free = slot;
                index
            }
            None => {
                self.slots.push(slot);
                self.slots.len() as u32 - 1
            }
        };
        match self.slots.get_mut(self.newest as usize) {
            Some(newest) => newest.next = index,
            None => self.oldest = index,
        }
        self.newest = index;
        self.count += 1;
        Ticket(index)
    }

    /// Removes an operation and returns it with its invocation rank, unless it has ended.
    pub(super) fn end(&mut self, ticket: Ticket) -> Option<(T, u64)> {
        let slot = self.slots.get_mut(ticket.0 as usize)?;
        let entry = slot.entry.take()?;
        let prev = slot.prev;
        let next = slot.next;
        slot.prev = self.free;
        self.free = ticket.0;
        match self.slots.get_mut(prev as usize) {
            Some(slot) => slot.next = next,
            None => self.oldest = next,
        }
        match self.slots.get_mut(next as usize) {
            Some(slot) => slot.prev = prev,
            None => self.newest = prev,
        }
        self.count -= 1;
        Some(entry)
    }

    /// The rank of the oldest open invocation, or `now`. Every future completion belongs to an
    /// operation invoked at or after it.
    pub(super) fn watermark(&self, now: u64) -> u64 {
        self.slots.get(self.oldest as usize).and_then(|slot| slot.entry.as_ref()).map_or(now, |(_, rank)| *rank)
    }

    pub(super) fn len(&self) -> usize {
        self.count
    }
}
