//! Applies membership updates to a member's view, refutes suspicions about itself, and selects the
//! updates to piggyback on messages.

use base::NodeId;

use crate::bugs::PlantedBug;
use crate::detector::Suspicion;
use crate::journal::INCARNATION;
use crate::marks::Mark;
use crate::message::{Message, News};
use crate::server::{Ctx, Event, Server};
use crate::settings::ACCUSERS;
use crate::status::{Condition, MemberStatus};

/// The maximum number of membership updates in one message: about what fits into a datagram with a
/// few accusers each.
const MAX_UPDATES_PER_MESSAGE: usize = 32;

impl Server {
    /// Begins to live in this incarnation, and lets others know.
    pub(crate) fn live(&mut self, ctx: Ctx<'_, '_>, incarnation: u32) {
        let own = MemberStatus::new(incarnation, Condition::Alive);
        self.known_from = ctx.out.put(INCARNATION, own.word().to_le_bytes().to_vec().into());
        let is_news = self.view.get(self.me) != own;
        self.change(self.me, own);
        if is_news {
            self.queue_update(ctx, self.me);
        }
    }

    pub(crate) fn hear_all(&mut self, ctx: Ctx<'_, '_>, news: Vec<News>) {
        news.into_iter().for_each(|news| self.hear(ctx, news));
    }

    /// Something is said of a member. It goes on to others if it is new.
    pub(crate) fn hear(&mut self, ctx: Ctx<'_, '_>, News { node, standing, accusers }: News) {
        if self.learn(ctx, node, standing) {
            self.queue_update(ctx, node);
        }
        if self.view.get(node) == standing && standing.is(Condition::Suspect) {
            self.accuse(ctx, node, &accusers);
        }
    }

    /// Takes what is said of a member if it overrides what is known. Says whether it did.
    pub(crate) fn learn(&mut self, ctx: Ctx<'_, '_>, node: NodeId, said: MemberStatus) -> bool {
        let known = self.view.get(node);
        if node == self.me {
            if said > known {
                self.object(ctx, said);
            }
            return false;
        }
        let revives = self.has(PlantedBug::SuspicionRevives) && said.is(Condition::Suspect);
        let overrides = said > known || revives && known == said.held_for(Condition::Dead);
        if !overrides || node.index() >= self.settings.nodes {
            return false;
        }
        if known.is(Condition::Dead) && said.is(Condition::Alive) {
            ctx.out.mark(Mark::Returned);
        }
        self.change(node, said);
        // A suspicion of an earlier incarnation is over.
        self.suspects.remove(&node);
        if said.is(Condition::Suspect) {
            self.suspects.insert(node, Suspicion::new(ctx.now.monotonic));
            self.watch_suspects(ctx);
        }
        true
    }

    /// This member is said to be suspect or dead. Only it can say otherwise, with a higher
    /// incarnation.
    fn object(&mut self, ctx: Ctx<'_, '_>, said: MemberStatus) {
        ctx.out.mark(Mark::Refuted);
        // To be suspected is a sign of being slow.
        self.adjust_health(ctx, 1);
        self.live(ctx, said.incarnation() + 1);
    }

    /// More members have found that a suspect does not answer.
    pub(crate) fn accuse(&mut self, ctx: Ctx<'_, '_>, node: NodeId, by: &[NodeId]) {
        let Some(suspicion) = self.suspects.get_mut(&node) else { return };
        let known = suspicion.accusers.len();
        for accuser in by {
            if suspicion.accusers.len() <= ACCUSERS && !suspicion.accusers.contains(accuser) {
                suspicion.accusers.push(*accuser);
            }
        }
        if suspicion.accusers.len() > known {
            if known > 0 {
                ctx.out.mark(Mark::Seconded);
            }
            self.watch_suspects(ctx);
            self.queue_update(ctx, node);
        }
    }

    /// Queues an update about a member for dissemination.
    pub(crate) fn queue_update(&mut self, ctx: Ctx<'_, '_>, node: NodeId) {
        self.news.add(node, self.settings.times(self.view.members()));
        self.gossip_on(ctx);
    }

    /// What is new of members, to go with a message to one of them: first of all what is said
    /// against that one, so that it can object in time (Lifeguard's buddy system).
    pub(crate) fn news_for(&mut self, to: NodeId) -> Vec<News> {
        let is_accused = !self.view.get(to).is(Condition::Alive) && self.view.get(to) != MemberStatus::UNKNOWN;
        let first = Some(to).filter(|_| is_accused && !self.has(PlantedBug::SuspectNotTold));
        if let Some(suspicion) = first.and_then(|to| self.suspects.get_mut(&to)) {
            suspicion.is_told = true;
        }
        let others = self.news.take(MAX_UPDATES_PER_MESSAGE).into_iter().filter(|node| Some(*node) != first);
        first.into_iter().chain(others).map(|node| self.news_of(node)).collect()
    }

    /// Lets a suspect know that this member has accused it.
    pub(crate) fn warn(&mut self, ctx: Ctx<'_, '_>, node: NodeId) {
        let tells = !self.has(PlantedBug::SuspectNotTold);
        if let Some(suspicion) = self.suspects.get_mut(&node) {
            (suspicion.is_own, suspicion.is_told) = (true, suspicion.is_told || tells);
        }
        if !tells {
            return;
        }
        let news = vec![self.news_of(node)];
        self.say(ctx, node, Message::Rumours { news, items: Vec::new(), asks: false });
    }

    fn news_of(&self, node: NodeId) -> News {
        let accusers = self.suspects.get(&node).map_or(Vec::new(), |suspicion| suspicion.accusers.clone());
        News { node, standing: self.view.get(node), accusers }
    }

    pub(crate) fn change(&mut self, node: NodeId, after: MemberStatus) {
        let before = self.view.get(node);
        self.view.set(node, after);
        self.events.push(Event::Changed { node, before, after });
    }
}
