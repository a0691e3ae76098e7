//! Chord's lookup: finds the successor of a ring position by following fingers, each of which
//! halves the remaining distance.

use base::{NodeId, Time};
use proto::Address;

use crate::chord::Chord;
use crate::circle::in_interval;
use crate::marks::Mark;
use crate::message::Message;
use crate::server::Ctx;

/// A pending lookup.
#[derive(Clone, Copy, Debug)]
pub struct Lookup {
    pub(crate) purpose: LookupPurpose,
    sent_at: Time,
}

/// What the result of a lookup is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupPurpose {
    /// The member's own successor.
    Successor,
    /// The finger with this index.
    Finger(usize),
    /// A coordinator for the operation with this id.
    Coordinator(u64),
}

/// The next step of a lookup.
enum Hop {
    Found(NodeId),
    Forward(NodeId),
}

impl Chord {
    /// Registers a lookup, and returns its id.
    pub(crate) fn begin_lookup(&mut self, ctx: Ctx, purpose: LookupPurpose) -> u64 {
        self.next_id += 1;
        self.lookups.insert(self.next_id, Lookup { purpose, sent_at: ctx.now.monotonic });
        self.next_id
    }

    /// Looks up a position. The result arrives as [`Message::Found`], or immediately if this member
    /// knows it.
    pub(crate) fn find(&mut self, ctx: Ctx, position: u64, purpose: LookupPurpose, careful: bool) -> Option<NodeId> {
        match self.hop(position, careful, None) {
            Hop::Found(node) => Some(node),
            Hop::Forward(next) => {
                let id = self.begin_lookup(ctx, purpose);
                let find = Message::Find { id, origin: self.me, place: position, hops: 1, careful };
                ctx.out.send_now(Address::Node(next), find);
                None
            }
        }
    }

    /// The next hop, ignoring one node. A member that looks up the position after its own wants to
    /// find another node.
    fn hop(&self, position: u64, successors_only: bool, excluded: Option<NodeId>) -> Hop {
        let own_position = self.circle.position(self.me);
        let mut successors = self.successors.iter().copied().filter(|node| Some(*node) != excluded);
        let Some(first) = successors.next() else { return Hop::Found(self.me) };
        if self.owns(position) {
            return Hop::Found(self.me);
        }
        if in_interval(own_position, position, self.circle.position(first)) {
            return Hop::Found(first);
        }
        if successors_only {
            return Hop::Forward(first);
        }
        // The closest preceding node.
        let candidates = self.fingers.iter().flatten().chain(&self.successors).copied();
        let is_before =
            |node: &NodeId| in_interval(own_position, self.circle.position(*node), position.wrapping_sub(1));
        let nearest = candidates
            .filter(|node| Some(*node) != excluded)
            .filter(is_before)
            .max_by_key(|node| self.circle.position(*node).wrapping_sub(own_position));
        Hop::Forward(nearest.filter(|node| *node != self.me).unwrap_or(first))
    }

    pub(crate) fn on_find(&self, ctx: Ctx, id: u64, origin: NodeId, position: u64, hops: u32, careful: bool) {
        // Twice the expected hops. A looping lookup must end soon, because a network that
        // duplicates messages multiplies it at each hop.
        let max_hops = if careful { self.circle.nodes() } else { 2 * self.finger_count() };
        let excluded = Some(origin).filter(|origin| self.circle.position(*origin).wrapping_add(1) == position);
        match self.hop(position, careful, excluded) {
            Hop::Found(node) => ctx.out.send_now(Address::Node(origin), Message::Found { id, node, hops }),
            Hop::Forward(next) if hops as usize <= max_hops => {
                let find = Message::Find { id, origin, place: position, hops: hops + 1, careful };
                ctx.out.send_now(Address::Node(next), find);
            }
            Hop::Forward(_) => {} // a loop; the origin will retry
        }
    }

    /// The number of fingers: log2 of the number of nodes, and two more.
    fn finger_count(&self) -> usize {
        (usize::BITS - self.circle.nodes().leading_zeros()) as usize + 2
    }

    /// Handles the result of a lookup. Coordinator lookups are left to the store.
    pub(crate) fn on_found(&mut self, ctx: Ctx, id: u64, node: NodeId, hops: u32) -> Option<u64> {
        let lookup = self.lookups.remove(&id)?;
        match lookup.purpose {
            LookupPurpose::Successor => self.consider(ctx, node),
            LookupPurpose::Finger(finger) => self.set_finger(finger, node),
            LookupPurpose::Coordinator(operation) => {
                self.found += 1;
                self.hops += u64::from(hops);
                return Some(operation);
            }
        }
        None
    }

    fn set_finger(&mut self, finger: usize, node: NodeId) {
        if self.fingers.len() <= finger {
            self.fingers.resize(finger + 1, None);
        }
        self.fingers[finger] = Some(node).filter(|node| *node != self.me);
    }

    /// Refreshes one finger per round, and drops unanswered lookups. An unanswered finger lookup
    /// means that its route is broken.
    pub(crate) fn refresh_fingers(&mut self, ctx: Ctx) {
        let timeout = self.settings.period * self.settings.tries;
        let now = ctx.now.monotonic;
        let is_old = |lookup: &Lookup| now.since(lookup.sent_at) > timeout;
        let lost: Vec<_> = self.lookups.values().filter(|lookup| is_old(lookup)).map(|lookup| lookup.purpose).collect();
        self.lookups.retain(|_, lookup| !is_old(lookup));
        for purpose in lost {
            if let LookupPurpose::Finger(finger) = purpose
                && let Some(finger) = self.fingers.get_mut(finger)
            {
                *finger = None;
            }
        }
        // Fingers shorter than the distance to the last successor lead to a known node.
        let finger_count = self.finger_count();
        if self.circle.nodes() <= self.settings.successors + 1 {
            return;
        }
        let finger = self.rounds() as usize % finger_count;
        let position = self.circle.position(self.me).wrapping_add(1 << (63 - finger));
        if let Some(node) = self.find(ctx, position, LookupPurpose::Finger(finger), false) {
            self.set_finger(finger, node);
        }
    }

    /// Looks up a coordinator for an operation. The second attempt follows successors only.
    pub(crate) fn coordinator(&mut self, ctx: Ctx, operation: u64, position: u64, is_retry: bool) -> Option<NodeId> {
        if is_retry {
            ctx.out.mark(Mark::LookupRetried);
            self.lookups.retain(|_, lookup| lookup.purpose != LookupPurpose::Coordinator(operation));
        }
        self.find(ctx, position, LookupPurpose::Coordinator(operation), is_retry)
    }
}
