//! Chord's stabilisation (Stoica et al. 2001, with Zave's corrections), by which a member maintains
//! its successors and its predecessor.
//!
//! Only one exchange is in flight at a time, and only its reply changes the successor list. A
//! member thus learns what its successor knew at one instant, with no other change in between. This
//! makes Zave's proof, which assumes atomic steps, apply to message passing.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::NodeId;
use proto::Address;

use crate::bugs::PlantedBug;
use crate::circle::{Circle, in_interval};
use crate::lookup::{Lookup, LookupPurpose};
use crate::marks::Mark;
use crate::message::Message;
use crate::server::Ctx;
use crate::settings::Settings;

/// The number of rounds between two checks for another ring.
const MERGE_CHECK_ROUNDS: u64 = 4;

/// One member's view of the ring.
#[derive(Clone, Debug)]
pub struct Chord {
    pub(crate) me: NodeId,
    pub(crate) settings: Arc<Settings>,
    pub(crate) circle: Arc<Circle>,
    /// The predecessor, if known.
    pub(crate) predecessor: Option<NodeId>,
    /// Rounds since the predecessor's last notification.
    silent_rounds: u32,
    /// The successor list: up to `settings.successors` other members, in clockwise order.
    pub(crate) successors: Vec<NodeId>,
    /// The finger table: the members at 1/2, 1/4, 1/8, ... of the ring from here.
    pub(crate) fingers: Vec<Option<NodeId>>,
    /// The exchange in flight.
    request: Option<StabilizeRequest>,
    /// The id of the latest exchange.
    exchange: u64,
    /// The pending lookups, by id.
    pub(crate) lookups: BTreeMap<u64, Lookup>,
    /// Numbers the requests. It starts at a random value, so that a reply from before a restart is
    /// not mistaken for a current one.
    pub(crate) next_id: u64,
    rounds: u64,
    /// The number of coordinator lookups, and their total hops.
    pub(crate) found: u64,
    pub(crate) hops: u64,
    /// The node that this member declared dead in the last step.
    pub(crate) suspected: Option<NodeId>,
}

#[derive(Clone, Copy, Debug)]
struct StabilizeRequest {
    id: u64,
    target: NodeId,
    tries: u32,
    /// The target may be a better successor, and must prove that it is alive.
    is_candidate: bool,
}

impl Chord {
    /// A member that knows no others yet.
    pub fn new(me: NodeId, settings: Arc<Settings>, circle: Arc<Circle>, next_id: u64) -> Self {
        Chord {
            me,
            settings,
            circle,
            predecessor: None,
            silent_rounds: 0,
            successors: Vec::new(),
            fingers: Vec::new(),
            request: None,
            exchange: 0,
            lookups: BTreeMap::new(),
            next_id,
            rounds: 0,
            found: 0,
            hops: 0,
            suspected: None,
        }
    }

    /// Starts as a member of the complete ring. A correct ring must start with more members than a
    /// successor list is long (Zave).
    pub fn start_in_full_ring(&mut self) {
        let others = self.circle.clockwise_from(self.circle.position(self.me), self.settings.successors + 1);
        self.successors = others.iter().copied().filter(|node| *node != self.me).collect();
        let nodes = self.circle.nodes();
        let last = self.circle.clockwise_from(self.circle.position(self.me), nodes).last();
        self.predecessor = last.copied().filter(|node| *node != self.me);
    }

    /// The next member clockwise; itself if it is alone.
    pub fn successor(&self) -> NodeId {
        self.successors.first().copied().unwrap_or(self.me)
    }

    /// The successor list.
    pub fn successors(&self) -> &[NodeId] {
        &self.successors
    }

    /// The predecessor, if known.
    pub fn predecessor(&self) -> Option<NodeId> {
        self.predecessor
    }

    /// The number of stabilisation rounds so far.
    pub fn rounds(&self) -> u64 {
        self.rounds
    }

    /// Identifies the latest exchange with a successor or a candidate for one.
    pub fn exchange(&self) -> u64 {
        self.exchange
    }

    /// The node that it declared dead in the last step.
    pub fn suspected(&self) -> Option<NodeId> {
        self.suspected
    }

    /// Runs one round of stabilisation.
    pub(crate) fn round(&mut self, ctx: Ctx) {
        self.rounds += 1;
        self.silent_rounds += 1;
        if self.silent_rounds > 2 * self.settings.tries {
            self.predecessor = None; // a live predecessor notifies in every round
        }
        match self.request.take() {
            Some(request) if request.tries < self.settings.tries => {
                let request = StabilizeRequest { tries: request.tries + 1, ..request };
                self.request = Some(request);
                self.send_request(ctx, request);
            }
            Some(request) => {
                self.on_timeout(ctx, request);
                self.stabilize(ctx);
            }
            None => self.stabilize(ctx),
        }
        self.look_up_successor(ctx);
    }

    /// Queries the successor, or the predecessor if there is none.
    fn stabilize(&mut self, ctx: Ctx) {
        if let Some(target) = self.successors.first().copied() {
            self.start_exchange(ctx, target, false);
        } else if let Some(target) = self.predecessor {
            self.start_exchange(ctx, target, true);
        }
    }

    /// Starts an exchange. Ring messages promise nothing, so they never wait for the disk.
    fn start_exchange(&mut self, ctx: Ctx, target: NodeId, is_candidate: bool) {
        self.next_id += 1;
        let id = self.next_id;
        self.exchange = id;
        let request = StabilizeRequest { id, target, tries: 1, is_candidate };
        self.request = Some(request);
        self.send_request(ctx, request);
    }

    fn send_request(&self, ctx: Ctx, request: StabilizeRequest) {
        let message = Message::Ask { id: request.id, alone: self.successors.is_empty() };
        ctx.out.send_now(Address::Node(request.target), message);
    }

    fn on_timeout(&mut self, ctx: Ctx, request: StabilizeRequest) {
        let dead = request.target;
        self.fingers.iter_mut().filter(|finger| **finger == Some(dead)).for_each(|finger| *finger = None);
        if request.is_candidate {
            return ctx.out.mark(Mark::CandidateSilent);
        }
        if self.settings.has(PlantedBug::KeepsTheDead) {
            return;
        }
        self.suspected = Some(dead);
        self.successors.retain(|node| *node != dead);
        if self.successors.is_empty() {
            ctx.out.mark(Mark::Alone);
        }
    }

    /// A node that has just booted is not a member yet. A member that adopted it would lose its
    /// known successors.
    pub(crate) fn on_stabilize(&mut self, ctx: Ctx, from: NodeId, id: u64, alone: bool) {
        if self.successors.is_empty() && !alone {
            return;
        }
        let before = self.predecessor;
        let after = self.successors.clone();
        ctx.out.send_now(Address::Node(from), Message::Tell { id, before, after });
    }

    /// The successor or a candidate has replied. Its successors become this member's too.
    pub(crate) fn on_neighbours(&mut self, ctx: Ctx, from: NodeId, id: u64, before: Option<NodeId>, after: &[NodeId]) {
        if self.request.take_if(|request| request.id == id && request.target == from).is_none() {
            return;
        }
        let between = before.filter(|other| self.circle.is_between(self.me, *other, from) && *other != self.me);
        if self.successors.is_empty() {
            // A joining node must not skip a member, so it continues until no node lies before its
            // successor.
            if let Some(better) = between {
                return self.start_exchange(ctx, better, true);
            }
            ctx.out.mark(Mark::Rejoined);
        }
        self.set_successors(from, after);
        ctx.out.send_now(Address::Node(from), Message::Notify);
        let Some(better) = between else { return };
        ctx.out.mark(Mark::BetterSuccessor);
        if self.settings.has(PlantedBug::AdoptsUnasked) {
            self.successors.insert(0, better);
            return self.successors.truncate(self.settings.successors);
        }
        self.start_exchange(ctx, better, true);
    }

    /// Sets the successor list to `first`, followed by its successors.
    fn set_successors(&mut self, first: NodeId, rest: &[NodeId]) {
        self.successors.clear();
        self.successors.push(first);
        let mut last = first;
        for node in rest.iter().copied().take(self.settings.successors - 1) {
            // In a small ring, the list wraps around to this member.
            if !self.circle.is_between(last, node, self.me) {
                break;
            }
            self.successors.push(node);
            last = node;
        }
    }

    pub(crate) fn on_notify(&mut self, from: NodeId) {
        let is_better = self.predecessor.is_none_or(|current| self.circle.is_between(current, from, self.me));
        if is_better || self.predecessor == Some(from) {
            self.predecessor = Some(from);
            self.silent_rounds = 0;
        }
    }

    /// Asks the other nodes in turn for this member's successor. This joins the ring, and also
    /// merges the rings that a partition left. The 2001 protocol does only the former.
    fn look_up_successor(&mut self, ctx: Ctx) {
        let peers = self.circle.nodes() as u64 - 1;
        let is_due = self.rounds.is_multiple_of(MERGE_CHECK_ROUNDS) && !self.settings.has(PlantedBug::NeverMerges);
        if peers == 0 || !(is_due || self.successors.is_empty()) {
            return;
        }
        let turn = if self.successors.is_empty() { self.rounds } else { self.rounds / MERGE_CHECK_ROUNDS };
        let target = NodeId(((self.me.index() as u64 + 1 + turn % peers) % (peers + 1)) as u16);
        let position = self.circle.position(self.me).wrapping_add(1);
        let id = self.begin_lookup(ctx, LookupPurpose::Successor);
        let find = Message::Find { id, origin: self.me, place: position, hops: 1, careful: false };
        ctx.out.send_now(Address::Node(target), find);
    }

    /// Considers a report that `node` follows this member.
    pub(crate) fn consider(&mut self, ctx: Ctx, node: NodeId) {
        let is_better = node != self.me
            && self.successors.first().is_none_or(|first| self.circle.is_between(self.me, node, *first));
        // Do not interrupt an exchange that is about to detect a dead successor.
        if is_better && self.request.is_none_or(|request| !request.is_candidate && request.tries == 1) {
            self.start_exchange(ctx, node, true);
        }
    }

    /// Whether this member owns a position, as far as it knows.
    pub(crate) fn owns(&self, position: u64) -> bool {
        self.predecessor
            .is_some_and(|before| in_interval(self.circle.position(before), position, self.circle.position(self.me)))
    }
}
