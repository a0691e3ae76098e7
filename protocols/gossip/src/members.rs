//! Applies membership updates to a member's view, refutes suspicions about itself, and selects the
//! updates to piggyback on messages.

use base::NodeId;

use crate::bugs::PlantedBug;
use crate::detector::Suspicion;
use crate::journal::INCARNATION;
use crate::marks::Mark;
use crate::message::{MemberUpdate, Message};
use crate::server::{Ctx, Event, Server};
use crate::settings::ACCUSERS;
use crate::status::{Condition, MemberStatus};

/// The maximum number of membership updates in one message: about what fits into a datagram with a
/// few accusers each.
const MAX_UPDATES_PER_MESSAGE: usize = 32;

impl Server {
    /// Saves a new incarnation, and announces that this member is alive in it.
    pub(crate) fn start_incarnation(&mut self, ctx: Ctx, incarnation: u32) {
        let status = MemberStatus::new(incarnation, Condition::Alive);
        self.incarnation_saved = ctx.out.put(INCARNATION, status.word().to_le_bytes().to_vec().into());
        let is_new = self.view.get(self.me) != status;
        self.set_status(self.me, status);
        if is_new {
            self.queue_update(ctx, self.me);
        }
    }

    pub(crate) fn apply_updates(&mut self, ctx: Ctx, news: Vec<MemberUpdate>) {
        news.into_iter().for_each(|news| self.apply_update(ctx, news));
    }

    /// Applies a membership update, and gossips it if it is new.
    pub(crate) fn apply_update(&mut self, ctx: Ctx, MemberUpdate { node, standing, accusers }: MemberUpdate) {
        if self.merge_status(ctx, node, standing) {
            self.queue_update(ctx, node);
        }
        if self.view.get(node) == standing && standing.is(Condition::Suspect) {
            self.add_accusers(ctx, node, &accusers);
        }
    }

    /// Adopts a member's status if it overrides the known one. Returns whether it did.
    pub(crate) fn merge_status(&mut self, ctx: Ctx, node: NodeId, reported: MemberStatus) -> bool {
        let current = self.view.get(node);
        if node == self.me {
            if reported > current {
                self.refute(ctx, reported);
            }
            return false;
        }
        let revives = self.has(PlantedBug::SuspicionRevives) && reported.is(Condition::Suspect);
        let overrides = reported > current || revives && current == reported.with_condition(Condition::Dead);
        if !overrides || node.index() >= self.settings.nodes {
            return false;
        }
        if current.is(Condition::Dead) && reported.is(Condition::Alive) {
            ctx.out.mark(Mark::Returned);
        }
        self.set_status(node, reported);
        // A suspicion of an earlier incarnation is over.
        self.suspects.remove(&node);
        if reported.is(Condition::Suspect) {
            self.suspects.insert(node, Suspicion::new(ctx.now.monotonic));
            self.set_suspicion_timer(ctx);
        }
        true
    }

    /// Refutes a report that this member is suspect or dead, with a higher incarnation.
    fn refute(&mut self, ctx: Ctx, reported: MemberStatus) {
        ctx.out.mark(Mark::Refuted);
        // Being suspected suggests that this member is slow.
        self.adjust_health(ctx, 1);
        self.start_incarnation(ctx, reported.incarnation() + 1);
    }

    pub(crate) fn add_accusers(&mut self, ctx: Ctx, node: NodeId, accusers: &[NodeId]) {
        let Some(suspicion) = self.suspects.get_mut(&node) else { return };
        let old_count = suspicion.accusers.len();
        for accuser in accusers {
            if suspicion.accusers.len() <= ACCUSERS && !suspicion.accusers.contains(accuser) {
                suspicion.accusers.push(*accuser);
            }
        }
        if suspicion.accusers.len() > old_count {
            if old_count > 0 {
                ctx.out.mark(Mark::SuspicionConfirmed);
            }
            self.set_suspicion_timer(ctx);
            self.queue_update(ctx, node);
        }
    }

    /// Queues an update about a member for dissemination.
    pub(crate) fn queue_update(&mut self, ctx: Ctx, node: NodeId) {
        self.news.add(node, self.settings.transmissions(self.view.members()));
        self.schedule_round(ctx);
    }

    /// The updates to piggyback on a message. An accusation of the recipient goes first, so that it
    /// can refute in time (Lifeguard's buddy system).
    pub(crate) fn updates_for(&mut self, to: NodeId) -> Vec<MemberUpdate> {
        let is_accused = !self.view.get(to).is(Condition::Alive) && self.view.get(to) != MemberStatus::UNKNOWN;
        let accused = Some(to).filter(|_| is_accused && !self.has(PlantedBug::SuspectNotTold));
        if let Some(suspicion) = accused.and_then(|to| self.suspects.get_mut(&to)) {
            suspicion.is_notified = true;
        }
        let others = self.news.take(MAX_UPDATES_PER_MESSAGE).into_iter().filter(|node| Some(*node) != accused);
        accused.into_iter().chain(others).map(|node| self.update_about(node)).collect()
    }

    /// Notifies a suspect that this member has accused it.
    pub(crate) fn notify_suspect(&mut self, ctx: Ctx, node: NodeId) {
        let notifies = !self.has(PlantedBug::SuspectNotTold);
        if let Some(suspicion) = self.suspects.get_mut(&node) {
            suspicion.is_own = true;
            suspicion.is_notified = suspicion.is_notified || notifies;
        }
        if !notifies {
            return;
        }
        let news = vec![self.update_about(node)];
        self.send_membership(ctx, node, Message::Rumours { news, items: Vec::new(), asks: false });
    }

    fn update_about(&self, node: NodeId) -> MemberUpdate {
        let accusers = self.suspects.get(&node).map_or(Vec::new(), |suspicion| suspicion.accusers.clone());
        MemberUpdate { node, standing: self.view.get(node), accusers }
    }

    pub(crate) fn set_status(&mut self, node: NodeId, after: MemberStatus) {
        let before = self.view.get(node);
        self.view.set(node, after);
        self.events.push(Event::Changed { node, before, after });
    }
}
