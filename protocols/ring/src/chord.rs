//! Chord's stabilisation, by which a member maintains its successors and its predecessor.
//!
//! Only one exchange is in flight at a time, and only its reply changes the successor list. A
//! member thus learns what its successor knew at one instant, with no other change in between. This
//! makes Zave's proof, which assumes atomic steps, apply to message passing.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::NodeId;
use proto::Address;

use crate::bugs::PlantedBug;
use crate::circle::{Circle, reaches};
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
    /// This member's predecessor, as far as it knows.
    pub(crate) before: Option<NodeId>,
    /// Rounds since `before` last said so.
    silent: u32,
    /// Invariant: in clockwise order, without this member; the first `settings.successors` that it
    /// knows of.
    pub(crate) after: Vec<NodeId>,
    /// Short cuts: who is at 1/2, 1/4, 1/8, ... of the circle from here.
    pub(crate) fingers: Vec<Option<NodeId>>,
    /// The exchange in flight.
    question: Option<StabilizeRequest>,
    exchange: u64,
    /// The pending lookups, by id.
    pub(crate) lookups: BTreeMap<u64, Lookup>,
    /// Numbers the requests. It starts at a random value, so that a reply from before a restart is
    /// not mistaken for a current one.
    pub(crate) questions: u64,
    rounds: u64,
    /// The number of coordinator lookups, and their total hops.
    pub(crate) found: u64,
    pub(crate) hops: u64,
    /// Whom this member has just taken for dead.
    pub(crate) suspected: Option<NodeId>,
}

#[derive(Clone, Copy, Debug)]
struct StabilizeRequest {
    id: u64,
    whom: NodeId,
    tries: u32,
    /// The target may be a better successor, and must prove that it is alive.
    newcomer: bool,
}

impl Chord {
    /// A member that knows no others yet.
    pub fn new(me: NodeId, settings: Arc<Settings>, circle: Arc<Circle>, questions: u64) -> Self {
        Chord {
            me,
            settings,
            circle,
            before: None,
            silent: 0,
            after: Vec::new(),
            fingers: Vec::new(),
            question: None,
            exchange: 0,
            lookups: BTreeMap::new(),
            questions,
            rounds: 0,
            found: 0,
            hops: 0,
            suspected: None,
        }
    }

    /// Begins as a member of a ring in which everybody is there: a correct ring must begin with
    /// more members than successors are known (Zave).
    pub fn begin_whole(&mut self) {
        let others = self.circle.from(self.circle.place(self.me), self.settings.successors + 1);
        self.after = others.iter().copied().filter(|node| *node != self.me).collect();
        let nodes = self.circle.nodes();
        let last = self.circle.from(self.circle.place(self.me), nodes).last();
        self.before = last.copied().filter(|node| *node != self.me);
    }

    /// The next member clockwise; itself if it is alone.
    pub fn successor(&self) -> NodeId {
        self.after.first().copied().unwrap_or(self.me)
    }

    /// The successors that it knows.
    pub fn successors(&self) -> &[NodeId] {
        &self.after
    }

    /// The member before it, if it knows one.
    pub fn predecessor(&self) -> Option<NodeId> {
        self.before
    }

    /// How many rounds it has done.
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
    pub(crate) fn round(&mut self, ctx: Ctx<'_, '_>) {
        self.rounds += 1;
        self.silent += 1;
        if self.silent > 2 * self.settings.tries {
            self.before = None; // whoever is before this member says so in every round
        }
        match self.question.take() {
            Some(question) if question.tries < self.settings.tries => {
                let question = StabilizeRequest { tries: question.tries + 1, ..question };
                self.question = Some(question);
                self.repeat(ctx, question);
            }
            Some(question) => {
                self.give_up(ctx, question);
                self.look_after(ctx);
            }
            None => self.look_after(ctx),
        }
        self.search(ctx);
    }

    /// Asks the successor. A member without one asks its predecessor.
    fn look_after(&mut self, ctx: Ctx<'_, '_>) {
        if let Some(whom) = self.after.first().copied() {
            self.ask(ctx, whom, false);
        } else if let Some(whom) = self.before {
            self.ask(ctx, whom, true);
        }
    }

    /// Nothing of what members say of the ring promises anything: none of it waits for a disk.
    fn ask(&mut self, ctx: Ctx<'_, '_>, whom: NodeId, newcomer: bool) {
        self.questions += 1;
        let id = self.questions;
        self.exchange = id;
        let question = StabilizeRequest { id, whom, tries: 1, newcomer };
        self.question = Some(question);
        self.repeat(ctx, question);
    }

    fn repeat(&self, ctx: Ctx<'_, '_>, question: StabilizeRequest) {
        let ask = Message::Ask { id: question.id, alone: self.after.is_empty() };
        ctx.out.send_now(Address::Node(question.whom), ask);
    }

    fn give_up(&mut self, ctx: Ctx<'_, '_>, question: StabilizeRequest) {
        let dead = question.whom;
        self.fingers.iter_mut().filter(|finger| **finger == Some(dead)).for_each(|finger| *finger = None);
        if question.newcomer {
            return ctx.out.mark(Mark::NewcomerSilent);
        }
        if self.settings.has(PlantedBug::KeepsTheDead) {
            return;
        }
        self.suspected = Some(dead);
        self.after.retain(|node| *node != dead);
        if self.after.is_empty() {
            ctx.out.mark(Mark::Alone);
        }
    }

    /// A node that has just booted is not a member yet. A member that adopted it would lose its
    /// known successors.
    pub(crate) fn on_ask(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: u64, alone: bool) {
        if self.after.is_empty() && !alone {
            return;
        }
        let (before, after) = (self.before, self.after.clone());
        ctx.out.send_now(Address::Node(from), Message::Tell { id, before, after });
    }

    /// The successor or a candidate has replied. Its successors become this member's too.
    pub(crate) fn on_tell(
        &mut self,
        ctx: Ctx<'_, '_>,
        from: NodeId,
        id: u64,
        before: Option<NodeId>,
        after: &[NodeId],
    ) {
        if self.question.take_if(|question| question.id == id && question.whom == from).is_none() {
            return;
        }
        let between = before.filter(|other| self.circle.is_between(self.me, *other, from) && *other != self.me);
        if self.after.is_empty() {
            // A joining node must not skip a member, so it continues until no node lies before its
            // successor.
            if let Some(better) = between {
                return self.ask(ctx, better, true);
            }
            ctx.out.mark(Mark::Rejoined);
        }
        self.follow(from, after);
        ctx.out.send_now(Address::Node(from), Message::Notify);
        let Some(better) = between else { return };
        ctx.out.mark(Mark::BetterSuccessor);
        if self.settings.has(PlantedBug::AdoptsUnasked) {
            self.after.insert(0, better);
            return self.after.truncate(self.settings.successors);
        }
        self.ask(ctx, better, true);
    }

    /// `first` is the successor, and these are its own.
    fn follow(&mut self, first: NodeId, after: &[NodeId]) {
        self.after.clear();
        self.after.push(first);
        let mut last = first;
        for node in after.iter().copied().take(self.settings.successors - 1) {
            // In a small ring, its successors come round to this member.
            if !self.circle.is_between(last, node, self.me) {
                break;
            }
            self.after.push(node);
            last = node;
        }
    }

    pub(crate) fn on_notify(&mut self, from: NodeId) {
        let is_better = self.before.is_none_or(|before| self.circle.is_between(before, from, self.me));
        if is_better || self.before == Some(from) {
            (self.before, self.silent) = (Some(from), 0);
        }
    }

    /// Asks the other nodes in turn for this member's successor. This joins the ring, and also
    /// merges the rings that a partition left. The 2001 protocol does only the former.
    fn search(&mut self, ctx: Ctx<'_, '_>) {
        let others = self.circle.nodes() as u64 - 1;
        let is_due = self.rounds.is_multiple_of(MERGE_CHECK_ROUNDS) && !self.settings.has(PlantedBug::NeverMerges);
        if others == 0 || !(is_due || self.after.is_empty()) {
            return;
        }
        let turn = if self.after.is_empty() { self.rounds } else { self.rounds / MERGE_CHECK_ROUNDS };
        let whom = NodeId(((self.me.index() as u64 + 1 + turn % others) % (others + 1)) as u16);
        let place = self.circle.place(self.me).wrapping_add(1);
        let id = self.begin_lookup(ctx, LookupPurpose::Successor);
        let find = Message::Find { id, origin: self.me, place, hops: 1, careful: false };
        ctx.out.send_now(Address::Node(whom), find);
    }

    /// Considers a report that `node` follows this member.
    pub(crate) fn consider(&mut self, ctx: Ctx<'_, '_>, node: NodeId) {
        let is_better = match self.after.first() {
            None => node != self.me,
            Some(first) => node != self.me && self.circle.is_between(self.me, node, *first),
        };
        // A successor that is silent is not to be forgotten over it.
        if is_better && self.question.is_none_or(|question| !question.newcomer && question.tries == 1) {
            self.ask(ctx, node, true);
        }
    }

    /// Whether a place is this member's, as far as it knows.
    pub(crate) fn has(&self, place: u64) -> bool {
        self.before.is_some_and(|before| reaches(self.circle.place(before), place, self.circle.place(self.me)))
    }
}
