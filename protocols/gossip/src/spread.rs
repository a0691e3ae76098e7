//! Rumour mongering (Demers et al. 1987): in each round, a member exchanges recent updates with a
//! few random members.

use base::NodeId;
use proto::Address;

use crate::message::Message;
use crate::permutation::pick;
use crate::server::{Ctx, ROUND, Server};
use crate::store::{Item, ItemId};

/// The maximum number of items in one message.
const MAX_ITEMS_PER_MESSAGE: usize = 64;

impl Server {
    /// Schedules a gossip round, because there is something to push or pull.
    pub(crate) fn schedule_round(&mut self, ctx: Ctx) {
        if !std::mem::replace(&mut self.is_gossiping, true) {
            ctx.out.set_timer(ROUND, self.settings.round);
        }
    }

    pub(crate) fn on_round(&mut self, ctx: Ctx) {
        self.is_gossiping = false;
        let spread = self.settings.spread;
        let is_peer = |node: NodeId| node != self.me && self.view.get(node).is_member();
        let peers = pick(ctx.rng, self.settings.nodes, self.settings.fanout, is_peer);
        for to in &peers {
            let news = self.updates_for(*to);
            let items = if spread.pushes() { self.new_items() } else { Vec::new() };
            if spread.pulls() || !news.is_empty() || !items.is_empty() {
                ctx.out.send(Address::Node(*to), Message::Rumours { news, items, asks: spread.pulls() });
            }
        }
        let has_more = !self.news.is_empty() || spread.pushes() && !self.rumours.is_empty();
        // A member that knows no others keeps its updates until it meets one.
        if spread.pulls() || has_more && !peers.is_empty() {
            self.schedule_round(ctx);
        }
    }

    /// Responds to a pull.
    pub(crate) fn push_updates(&mut self, ctx: Ctx, to: NodeId) {
        let news = self.updates_for(to);
        let items = self.new_items();
        if !news.is_empty() || !items.is_empty() {
            ctx.out.send(Address::Node(to), Message::Rumours { news, items, asks: false });
        }
    }

    /// Queues a new value for dissemination.
    pub(crate) fn spread(&mut self, ctx: Ctx, id: ItemId) {
        self.rumours.add(id, self.settings.transmissions(self.view.members()));
        self.schedule_round(ctx);
    }

    fn new_items(&mut self) -> Vec<Item> {
        self.rumours.take(MAX_ITEMS_PER_MESSAGE).into_iter().map(|id| (id, self.store.get(id))).collect()
    }
}
