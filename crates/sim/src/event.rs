//! The events in the simulator's queue. They are small, flat and independent of the protocol's
//! types.

use proto::{Address, Barrier, TimerId};

/// The index of a participant: servers first, then clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ParticipantId(pub(crate) u16);

impl ParticipantId {
    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }

    /// Its address, given the number of servers.
    #[inline]
    pub(crate) fn address(self, servers: usize) -> Address {
        match self.index().checked_sub(servers) {
            None => Address::Node(base::NodeId(self.0)),
            Some(client) => Address::Client(client as u32),
        }
    }

    /// The participant at an address, given the number of servers.
    #[inline]
    pub(crate) fn at(address: Address, servers: usize) -> ParticipantId {
        match address {
            Address::Node(node) => ParticipantId(node.0),
            Address::Client(client) => ParticipantId((servers + client as usize) as u16),
        }
    }
}

/// A scheduled event. `slot` locates a message in [`Actors`](crate::actors::Actors).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// A message arrives.
    Deliver { from: ParticipantId, to: ParticipantId, slot: u32 },
    /// A timer may be due.
    Timer { who: ParticipantId, timer: TimerId },
    /// A sync has finished. `incarnation` identifies the boot in which it began.
    Synced { who: ParticipantId, incarnation: u32 },
    /// Notifies a participant that its writes are durable. It is held back while the participant is
    /// paused.
    Durable { who: ParticipantId, barrier: Barrier, incarnation: u32 },
    /// Notifies a participant that a write has failed.
    DiskFailed { who: ParticipantId, incarnation: u32 },
    /// The channel from `who` to `peer` broke.
    Lost { who: ParticipantId, peer: ParticipantId, unsent: bool },
    /// A busy participant becomes ready.
    Wake { who: ParticipantId },
    /// An operation times out.
    Deadline { operation: u32 },
    /// A driven client invokes its next operation.
    Think { client: u32 },
    /// The fault scheduler injects a random fault, unless the fault phase `round` is over.
    RandomFault { kind: u8, round: u32 },
    /// A fired trigger injects its fault, unless the fault phase `round` is over.
    Triggered { who: ParticipantId, trigger: u8, round: u32 },
    /// The fault scheduler heals a fault, unless the fault phase `round` is over.
    Scheduled { fault: u32, round: u32 },
    /// A fault of a fault script.
    Act { index: u32 },
}

impl Event {
    /// The recipient, if this is an input that waits while the recipient is paused or busy.
    pub(crate) fn recipient(&self) -> Option<ParticipantId> {
        match *self {
            Event::Deliver { to, .. } => Some(to),
            Event::Timer { who, .. }
            | Event::Durable { who, .. }
            | Event::DiskFailed { who, .. }
            | Event::Lost { who, .. } => Some(who),
            _ => None,
        }
    }

    /// Packs the event for the queue. The `round` of a heal is truncated to 28 bits.
    #[inline(always)]
    pub(crate) fn pack(self) -> PackedEvent {
        let word = |tag: u64, low: u32, high: u32| PackedEvent(tag | u64::from(low) << 4 | u64::from(high) << 32);
        let pair = |a: ParticipantId, b: ParticipantId| u32::from(a.0) | u32::from(b.0) << 16;
        match self {
            Event::Deliver { from, to, slot } => PackedEvent::delivery(from, to, slot),
            Event::Timer { who, timer } => word(1, u32::from(who.0), timer.0),
            Event::Synced { who, incarnation } => word(2, u32::from(who.0), incarnation),
            Event::Lost { who, peer, unsent } => word(3, u32::from(unsent), pair(who, peer)),
            Event::Wake { who } => word(4, u32::from(who.0), 0),
            Event::Deadline { operation } => word(5, 0, operation),
            Event::Think { client } => word(6, 0, client),
            Event::RandomFault { kind, round } => word(7, u32::from(kind), round),
            Event::Triggered { who, trigger, round } => word(8, u32::from(who.0) << 8 | u32::from(trigger), round),
            Event::Scheduled { fault, round } => word(9, round & MAX_28_BITS, fault),
            Event::Act { index } => word(10, 0, index),
            Event::Durable { .. } | Event::DiskFailed { .. } => {
                unreachable!("disk notifications are delivered or held, never queued")
            }
        }
    }

    /// Two words for the trace hash.
    #[inline]
    pub(crate) fn words(&self) -> (u64, u64) {
        let pair = |tag: u64, a: ParticipantId, b: ParticipantId| tag << 48 | u64::from(a.0) << 16 | u64::from(b.0);
        match *self {
            Event::Deliver { from, to, slot } => (pair(1, from, to), u64::from(slot)),
            Event::Timer { who, timer } => (pair(3, who, who), u64::from(timer.0)),
            Event::Synced { who, incarnation } => (pair(4, who, who), u64::from(incarnation)),
            Event::Durable { who, barrier, .. } => (pair(5, who, who), barrier.0),
            Event::Lost { who, peer, unsent } => (pair(6, who, peer), u64::from(unsent)),
            Event::Wake { who } => (pair(7, who, who), 0),
            Event::Deadline { operation } => (8 << 48, u64::from(operation)),
            Event::Think { client } => (9 << 48, u64::from(client)),
            Event::RandomFault { kind, round } => (10 << 48 | u64::from(kind), u64::from(round)),
            Event::Triggered { who, trigger, round } => {
                (pair(2, who, who), u64::from(trigger) << 32 | u64::from(round))
            }
            Event::Scheduled { fault, round } => (11 << 48 | u64::from(fault), u64::from(round)),
            Event::Act { index } => (12 << 48, u64::from(index)),
            Event::DiskFailed { who, incarnation } => (pair(13, who, who), u64::from(incarnation)),
        }
    }
}

/// An event in one word: 4 bits for the kind, then fields of 28 and 32 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackedEvent(pub(crate) u64);

const DELIVER: u64 = 0;
/// The largest value of the 28-bit field.
pub(crate) const MAX_28_BITS: u32 = (1 << 28) - 1;

impl PackedEvent {
    /// The arrival of a message.
    #[inline]
    pub(crate) fn delivery(from: ParticipantId, to: ParticipantId, slot: u32) -> PackedEvent {
        PackedEvent(DELIVER | u64::from(slot) << 4 | u64::from(from.0) << 32 | u64::from(to.0) << 48)
    }

    /// The sender, recipient and slot, if this is a delivery. Nine in ten events are.
    #[inline]
    pub(crate) fn as_delivery(self) -> Option<(ParticipantId, ParticipantId, u32)> {
        let from = ParticipantId((self.0 >> 32) as u16);
        let to = ParticipantId((self.0 >> 48) as u16);
        (self.0 & 15 == DELIVER).then_some((from, to, (self.0 >> 4) as u32 & MAX_28_BITS))
    }

    pub(crate) fn unpack(self) -> Event {
        let low = (self.0 >> 4) as u32 & MAX_28_BITS;
        let high = (self.0 >> 32) as u32;
        let first = ParticipantId(high as u16);
        let second = ParticipantId((high >> 16) as u16);
        let who = ParticipantId(low as u16);
        match self.0 & 15 {
            DELIVER => Event::Deliver { from: first, to: second, slot: low },
            1 => Event::Timer { who, timer: TimerId(high) },
            2 => Event::Synced { who, incarnation: high },
            3 => Event::Lost { who: first, peer: second, unsent: low != 0 },
            4 => Event::Wake { who },
            5 => Event::Deadline { operation: high },
            6 => Event::Think { client: high },
            7 => Event::RandomFault { kind: low as u8, round: high },
            8 => Event::Triggered { who: ParticipantId((low >> 8) as u16), trigger: low as u8, round: high },
            9 => Event::Scheduled { fault: high, round: low },
            _ => Event::Act { index: high },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_comes_out_of_its_word_as_it_went_in() {
        let who = ParticipantId(u16::MAX);
        let peer = ParticipantId(258);
        let most = u32::MAX;
        for event in [
            Event::Deliver { from: who, to: peer, slot: MAX_28_BITS },
            Event::Deliver { from: peer, to: who, slot: 0 },
            Event::Timer { who, timer: TimerId(most) },
            Event::Synced { who, incarnation: most },
            Event::Lost { who, peer, unsent: true },
            Event::Lost { who: peer, peer: who, unsent: false },
            Event::Wake { who },
            Event::Deadline { operation: most },
            Event::Think { client: most },
            Event::RandomFault { kind: u8::MAX, round: most },
            Event::Triggered { who, trigger: u8::MAX, round: most },
            Event::Scheduled { fault: most, round: MAX_28_BITS },
            Event::Act { index: most },
        ] {
            assert_eq!(event.pack().unpack(), event);
        }
    }
}
