//! Holds the messages that are in flight. Events refer to them by slot, and slots are reused, so
//! sending stops allocating once the slab has grown.

use slab::Slab;

use crate::event::MAX_28_BITS;

/// A slot stays valid until its message is removed.
#[derive(Clone, Debug)]
pub(crate) struct InFlight<T> {
    /// Each message with its id.
    slots: Slab<(u64, T)>,
    pub(crate) next_id: u64,
}

impl<T> InFlight<T> {
    pub(crate) fn new() -> Self {
        InFlight { slots: Slab::new(), next_id: 0 }
    }

    #[inline]
    pub(crate) fn insert(&mut self, message: T) -> u32 {
        let id = self.next_id;
        self.next_id += 1;
        self.insert_with_id(id, message)
    }

    /// Copies a message to a new slot, keeping its id.
    pub(crate) fn copy(&mut self, slot: u32) -> Option<u32>
    where
        T: Clone,
    {
        let (id, message) = self.slots.get(slot as usize)?.clone();
        Some(self.insert_with_id(id, message))
    }

    /// The slot must hold a message.
    pub(crate) fn id(&self, slot: u32) -> u64 {
        self.slots[slot as usize].0
    }

    /// The slot must hold a message.
    #[inline]
    pub(crate) fn remove(&mut self, slot: u32) -> T {
        self.slots.remove(slot as usize).1
    }

    pub(crate) fn get(&self, slot: u32) -> Option<&T> {
        self.slots.get(slot as usize).map(|(_, message)| message)
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    #[inline]
    fn insert_with_id(&mut self, id: u64, message: T) -> u32 {
        let slot = self.slots.insert((id, message));
        assert!(slot < MAX_28_BITS as usize, "more messages are under way than events can number");
        slot as u32
    }
}
