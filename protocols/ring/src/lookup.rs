//! Chord's lookup: finds the successor of a ring position by following fingers, each of which
//! halves the remaining distance.

use base::{NodeId, Time};
use proto::Address;

use crate::chord::Chord;
use crate::circle::reaches;
use crate::marks::Mark;
use crate::message::Message;
use crate::server::Ctx;

/// A pending lookup.
#[derive(Clone, Copy, Debug)]
pub struct Lookup {
    pub(crate) purpose: LookupPurpose,
    asked: Time,
}

/// What the result of a lookup is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupPurpose {
    /// The member's own successor.
    Successor,
    /// A short cut, by its number.
    Finger(usize),
    /// A coordinator for this task.
    Coordinator(u64),
}

/// Where a question goes.
enum Hop {
    /// This is the answer.
    Here(NodeId),
    /// This one knows more.
    On(NodeId),
}

impl Chord {
    /// Registers a lookup, and returns its id.
    pub(crate) fn begin_lookup(&mut self, ctx: Ctx<'_, '_>, purpose: LookupPurpose) -> u64 {
        self.questions += 1;
        self.lookups.insert(self.questions, Lookup { purpose, asked: ctx.now.monotonic });
        self.questions
    }

    /// Looks up a position. The result arrives as [`Message::Found`], or immediately if this member
    /// knows it.
    pub(crate) fn find(
        &mut self,
        ctx: Ctx<'_, '_>,
        place: u64,
        purpose: LookupPurpose,
        careful: bool,
    ) -> Option<NodeId> {
        match self.hop(place, careful, None) {
            Hop::Here(node) => Some(node),
            Hop::On(next) => {
                let id = self.begin_lookup(ctx, purpose);
                let find = Message::Find { id, origin: self.me, place, hops: 1, careful };
                ctx.out.send_now(Address::Node(next), find);
                None
            }
        }
    }

    /// The next hop, ignoring one node. A member that looks up the position after its own wants to
    /// find another node.
    fn hop(&self, place: u64, careful: bool, without: Option<NodeId>) -> Hop {
        let mine = self.circle.place(self.me);
        let mut after = self.after.iter().copied().filter(|node| Some(*node) != without);
        let Some(first) = after.next() else { return Hop::Here(self.me) };
        if self.has(place) {
            return Hop::Here(self.me);
        }
        if reaches(mine, place, self.circle.place(first)) {
            return Hop::Here(first);
        }
        if careful {
            return Hop::On(first);
        }
        // The last one that is still before the place.
        let known = self.fingers.iter().flatten().chain(&self.after).copied();
        let is_before = |node: &NodeId| reaches(mine, self.circle.place(*node), place.wrapping_sub(1));
        let nearest = known
            .filter(|node| Some(*node) != without)
            .filter(is_before)
            .max_by_key(|node| self.circle.place(*node).wrapping_sub(mine));
        Hop::On(nearest.filter(|node| *node != self.me).unwrap_or(first))
    }

    pub(crate) fn on_find(&self, ctx: Ctx<'_, '_>, id: u64, origin: NodeId, place: u64, hops: u32, careful: bool) {
        // Twice as many as it takes. A question that goes round in circles must end soon: networks
        // that repeat messages multiply it at each hop.
        let most = if careful { self.circle.nodes() } else { 2 * self.levels() };
        let without = Some(origin).filter(|origin| self.circle.place(*origin).wrapping_add(1) == place);
        match self.hop(place, careful, without) {
            Hop::Here(node) => ctx.out.send_now(Address::Node(origin), Message::Found { id, node, hops }),
            Hop::On(next) if hops as usize <= most => {
                let find = Message::Find { id, origin, place, hops: hops + 1, careful };
                ctx.out.send_now(Address::Node(next), find);
            }
            Hop::On(_) => {} // round in circles: whoever asks will ask again
        }
    }

    /// How many short cuts there are: enough to halve the way until two nodes are left, and some
    /// more.
    fn levels(&self) -> usize {
        (usize::BITS - self.circle.nodes().leading_zeros()) as usize + 2
    }

    /// Handles the result of a lookup. Coordinator lookups are left to the store.
    pub(crate) fn on_found(&mut self, ctx: Ctx<'_, '_>, id: u64, node: NodeId, hops: u32) -> Option<u64> {
        let lookup = self.lookups.remove(&id)?;
        match lookup.purpose {
            LookupPurpose::Successor => self.consider(ctx, node),
            LookupPurpose::Finger(finger) => self.point(finger, node),
            LookupPurpose::Coordinator(task) => {
                (self.found, self.hops) = (self.found + 1, self.hops + u64::from(hops));
                return Some(task);
            }
        }
        None
    }

    fn point(&mut self, finger: usize, node: NodeId) {
        if self.fingers.len() <= finger {
            self.fingers.resize(finger + 1, None);
        }
        self.fingers[finger] = Some(node).filter(|node| *node != self.me);
    }

    /// Refreshes one finger per round, and drops unanswered lookups. An unanswered finger lookup
    /// means that its route is broken.
    pub(crate) fn renew(&mut self, ctx: Ctx<'_, '_>) {
        let patience = self.settings.period * self.settings.tries;
        let now = ctx.now.monotonic;
        let old = |lookup: &Lookup| now.since(lookup.asked) > patience;
        let lost: Vec<(u64, LookupPurpose)> =
            self.lookups.iter().filter(|(_, lookup)| old(lookup)).map(|(id, lookup)| (*id, lookup.purpose)).collect();
        for (id, purpose) in lost {
            self.lookups.remove(&id);
            if let LookupPurpose::Finger(finger) = purpose
                && let Some(finger) = self.fingers.get_mut(finger)
            {
                *finger = None;
            }
        }
        // Fingers shorter than the distance to the last successor lead to a known node.
        let levels = self.levels();
        if self.circle.nodes() <= self.settings.successors + 1 {
            return;
        }
        let finger = self.rounds() as usize % levels;
        let place = self.circle.place(self.me).wrapping_add(1 << (63 - finger));
        if let Some(node) = self.find(ctx, place, LookupPurpose::Finger(finger), false) {
            self.point(finger, node);
        }
    }

    /// Looks up a coordinator for an operation. The second attempt follows successors only.
    pub(crate) fn coordinator(&mut self, ctx: Ctx<'_, '_>, task: u64, place: u64, again: bool) -> Option<NodeId> {
        if again {
            ctx.out.mark(Mark::LongWay);
            self.lookups.retain(|_, lookup| lookup.purpose != LookupPurpose::Coordinator(task));
        }
        self.find(ctx, place, LookupPurpose::Coordinator(task), again)
    }
}
