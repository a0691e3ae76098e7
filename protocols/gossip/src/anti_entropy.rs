//! Anti-entropy: two members compare their whole state, and each adopts what is newer.
//!
//! Rumours reach almost every member, but one that was partitioned or unlucky would miss an update
//! for ever. Each member therefore periodically contacts every configured member in turn, including
//! those it considers dead. That is also how a new member finds the cluster, and how the halves of
//! a partition rejoin. They compare a digest of the view, and the store's Merkle tree from the root
//! down to the differences (Dynamo, SOSP 2007, 4.7).

use base::NodeId;
use proto::Address;

use crate::bugs::PlantedBug;
use crate::marks::Mark;
use crate::message::Message;
use crate::server::{Ctx, Event, REPAIR, Server};
use crate::status::MemberStatus;
use crate::store::{Branch, Item, ItemId, ItemValue, Object, children};

const ROOT: Branch = 1;

impl Server {
    pub(crate) fn on_repair(&mut self, ctx: Ctx) {
        ctx.out.set_timer(REPAIR, self.settings.repair);
        let nodes = self.settings.nodes;
        let mut partner = self.partners.next(ctx.rng, nodes);
        if partner == self.me {
            partner = self.partners.next(ctx.rng, nodes);
        }
        if partner == self.me {
            return;
        }
        let branches =
            if self.has(PlantedBug::RumoursOnly) { Vec::new() } else { vec![(ROOT, self.store.digest(ROOT))] };
        self.send_membership(ctx, partner, Message::Compare { view: Some(self.view.digest()), branches });
    }

    pub(crate) fn on_compare(&mut self, ctx: Ctx, from: NodeId, view: Option<u64>, theirs: &[(Branch, u64)]) {
        if view.is_some_and(|view| view != self.view.digest()) {
            self.send_membership(ctx, from, Message::Members { all: self.view.all().into(), asks: true });
        }
        let mut branches = Vec::new();
        let mut wanted = Vec::new();
        for (branch, _) in theirs.iter().filter(|(branch, digest)| self.store.digest(*branch) != *digest) {
            match children(*branch) {
                Some(children) => branches.extend(children.map(|branch| (branch, self.store.digest(branch)))),
                None => wanted.push(*branch),
            }
        }
        if !branches.is_empty() {
            self.send_membership(ctx, from, Message::Compare { view: None, branches });
        }
        if !wanted.is_empty() {
            let items = wanted.iter().flat_map(|leaf| self.store.leaf(*leaf)).collect();
            ctx.out.send(Address::Node(from), Message::Items { items, wanted });
        }
    }

    pub(crate) fn on_members(&mut self, ctx: Ctx, from: NodeId, all: &[MemberStatus], asks: bool) {
        let mut views_differ = all.len() != self.settings.nodes;
        for (node, received) in NodeId::all(all.len().min(self.settings.nodes)).zip(all) {
            let local = self.view.get(node);
            // A member that was only just discovered reports its own status.
            if *received > local && self.merge_status(ctx, node, *received) && local != MemberStatus::UNKNOWN {
                self.queue_update(ctx, node);
            }
            views_differ |= self.view.get(node) != *received;
        }
        if !self.news.is_empty() {
            // There may now be a member to send them to.
            self.schedule_round(ctx);
        }
        if asks && views_differ {
            self.send_membership(ctx, from, Message::Members { all: self.view.all().into(), asks: false });
        }
    }

    pub(crate) fn on_items(&mut self, ctx: Ctx, from: NodeId, items: &[Item], wanted: &[Branch]) {
        ctx.out.mark(Mark::Reconciled);
        self.merge(ctx, from, items);
        let theirs: std::collections::BTreeMap<ItemId, ItemValue> = items.iter().copied().collect();
        let is_newer = |(id, value): &Item| theirs.get(id).is_none_or(|theirs| theirs < value);
        let newer: Vec<Item> = wanted.iter().flat_map(|leaf| self.store.leaf(*leaf)).filter(is_newer).collect();
        if !newer.is_empty() {
            ctx.out.send(Address::Node(from), Message::Items { items: newer, wanted: Vec::new() });
        }
    }

    /// Merges another member's items into the store.
    pub(crate) fn merge(&mut self, ctx: Ctx, by: NodeId, items: &[Item]) {
        let mut changed = Vec::new();
        for &(id, received) in items {
            let before = self.store.get(id);
            if received == before {
                continue;
            }
            let after = self.join(id, before, received);
            self.events.push(Event::Merged { id, by, before, said: received, after });
            if after == before {
                ctx.out.mark(Mark::OlderKept);
            } else {
                changed.push((id, after));
            }
        }
        self.store_items(ctx, &changed);
    }

    /// The least upper bound of two values: idempotent, commutative and associative.
    fn join(&self, id: ItemId, before: ItemValue, received: ItemValue) -> ItemValue {
        if self.has(PlantedBug::AddsWhenMerging) && id.object == Object::Counter {
            return ItemValue { rank: before.rank.saturating_add(received.rank), ..before };
        }
        if self.has(PlantedBug::LastHeardWins) { received } else { before.max(received) }
    }

    /// Stores, logs and gossips new values.
    pub(crate) fn store_items(&mut self, ctx: Ctx, new: &[Item]) {
        if new.is_empty() {
            return;
        }
        for (id, value) in new {
            self.store.set(*id, *value);
            self.spread(ctx, *id);
        }
        self.log_items(ctx, new);
    }
}
