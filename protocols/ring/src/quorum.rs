//! Coordinates Dynamo-style quorum reads and writes.
//!
//! A read queries R replicas, and ensures that enough replicas have the version that it returns. A
//! write queries R replicas for the context of its new version, and waits until W replicas have
//! stored it.

use std::collections::{BTreeMap, BTreeSet};

use base::{Bytes, NodeId, Time};
use history::{Function, Request};
use proto::Address;

use crate::bugs::PlantedBug;
use crate::circle::Circle;
use crate::marks::Mark;
use crate::message::{Answer, Message};
use crate::server::{Ctx, Server};
use crate::settings::Repair;
use crate::version_vector::{Version, VersionVector, Versions};

/// A pending operation.
#[derive(Clone, Debug)]
pub struct QuorumOperation {
    /// The client and the attempt to reply to. It is `None` after the reply.
    asker: Option<(u32, u64)>,
    request: Request,
    began: Time,
    asked: Time,
    phase: QuorumPhase,
}

#[derive(Clone, Debug)]
enum QuorumPhase {
    /// The key's replicas are being looked up.
    Find,
    /// The replicas are being queried for their versions.
    Look { seen: BTreeMap<NodeId, Versions> },
    /// Replicas are to have this.
    Keep { versions: Versions, kept: BTreeSet<NodeId>, needed: usize, answer: Answer },
}

impl Server {
    /// A client requests an operation.
    pub(crate) fn on_request(&mut self, ctx: Ctx<'_, '_>, client: u32, attempt: u64, request: Request, here: bool) {
        let refuse = |answer| Message::Reply { id: attempt, answer };
        if !self.serving {
            return ctx.out.send_now(Address::Client(client), refuse(Answer::Unavailable));
        }
        if !matches!(request.function, Function::Read | Function::Write) {
            return ctx.out.send_now(Address::Client(client), refuse(Answer::Strange));
        }
        self.chord.questions += 1;
        let (id, now) = (self.chord.questions, ctx.now.monotonic);
        let task = QuorumOperation {
            asker: Some((client, attempt)),
            request,
            began: now,
            asked: now,
            phase: QuorumPhase::Find,
        };
        self.tasks.insert(id, task);
        self.tick(ctx);
        if here || self.homes(request.key).contains(&self.chord.me) {
            return self.look(ctx, id);
        }
        if let Some(node) = self.chord.coordinator(ctx, id, Circle::place_of_key(request.key), false) {
            self.refer(ctx, id, node);
        }
    }

    /// The lookup has found the key's coordinator.
    pub(crate) fn refer(&mut self, ctx: Ctx<'_, '_>, id: u64, node: NodeId) {
        if !self.tasks.get(&id).is_some_and(|task| matches!(task.phase, QuorumPhase::Find)) {
            return; // it was named before
        }
        if node == self.chord.me {
            return self.look(ctx, id);
        }
        ctx.out.mark(Mark::Forwarded);
        self.answer(ctx, id, Answer::Elsewhere(node));
        self.tasks.remove(&id);
    }

    /// The replicas of a key.
    pub(crate) fn homes(&self, key: u32) -> &[NodeId] {
        self.chord.circle.from(Circle::place_of_key(key), self.chord.settings.n)
    }

    fn look(&mut self, ctx: Ctx<'_, '_>, id: u64) {
        let Some(task) = self.tasks.get_mut(&id) else { return };
        task.phase = QuorumPhase::Look { seen: BTreeMap::new() };
        let request = task.request;
        if request.function == Function::Write && self.chord.settings.has(PlantedBug::WallClock) {
            let clock = VersionVector::of(NodeId(0), ctx.now.wall.0);
            return self.write(ctx, id, request, clock);
        }
        if request.function == Function::Write && self.chord.settings.has(PlantedBug::StaleContext) {
            let context = self.store.versions(request.key).clock();
            return self.write(ctx, id, request, context);
        }
        self.query_replicas(ctx, id, false);
    }

    /// Contacts the replicas that have not responded, and with `more` also their stand-ins.
    fn query_replicas(&mut self, ctx: Ctx<'_, '_>, id: u64, more: bool) {
        let Some(task) = self.tasks.get(&id) else { return };
        let (key, settings) = (task.request.key, &self.chord.settings);
        let sloppy = settings.sloppy || settings.has(PlantedBug::HintsCount);
        let order = self.chord.circle.from(Circle::place_of_key(key), 2 * settings.n);
        let (homes, others) = order.split_at(settings.n.min(order.len()));
        let has_answered = |node: &NodeId| match &task.phase {
            QuorumPhase::Find => true,
            QuorumPhase::Look { seen } => seen.contains_key(node),
            QuorumPhase::Keep { kept, .. } => kept.contains(node),
        };
        let silent: Vec<NodeId> = homes.iter().copied().filter(|node| !has_answered(node)).collect();
        // Each silent replica has one who stands in for it, the same for everybody.
        let stand_ins = silent.iter().zip(others).filter(|(_, other)| more && sloppy && !has_answered(other));
        let asked = silent.iter().map(|home| (*home, None)).chain(stand_ins.map(|(home, other)| (*other, Some(*home))));
        let message = |(node, home)| match &task.phase {
            QuorumPhase::Find => None,
            QuorumPhase::Look { .. } => Some((node, Message::Look { id, key })),
            QuorumPhase::Keep { versions, .. } => {
                Some((node, Message::Keep { id, key, versions: versions.clone(), home }))
            }
        };
        let messages: Vec<(NodeId, Message)> = asked.filter_map(message).collect();
        // A question promises nothing, so it need not wait for the disk.
        messages.into_iter().for_each(|(node, message)| self.say_now(ctx, node, message));
    }

    /// A replica has reported its versions.
    pub(crate) fn on_seen(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: u64, versions: Versions) {
        let Some(task) = self.tasks.get_mut(&id) else { return };
        let QuorumPhase::Look { seen } = &mut task.phase else { return };
        seen.insert(from, versions);
        if seen.len() < self.chord.settings.r {
            return;
        }
        let mut merged = Versions::default();
        seen.values().for_each(|versions| _ = merged.merge(versions));
        if merged.len() > 1 {
            ctx.out.mark(Mark::Siblings);
        }
        let holders: BTreeSet<NodeId> =
            seen.iter().filter(|(_, versions)| **versions == merged).map(|(node, _)| *node).collect();
        let request = task.request;
        match request.function {
            Function::Write => self.write(ctx, id, request, merged.clock()),
            _ => self.read(ctx, id, merged, holders),
        }
    }

    /// The answer is known. Whether it can be given yet depends on how many have it: a later read
    /// must not find less.
    fn read(&mut self, ctx: Ctx<'_, '_>, id: u64, versions: Versions, holders: BTreeSet<NodeId>) {
        let value = versions.latest().map_or_else(Bytes::new, |version| version.value.clone());
        let settings = &self.chord.settings;
        let repair = if settings.has(PlantedBug::ReadsOnlyRead) { Repair::Never } else { settings.repair };
        let needed = if repair == Repair::First { settings.holders() } else { 0 };
        if repair == Repair::Never || (holders.len() >= needed && holders.len() >= settings.r) {
            self.answer(ctx, id, Answer::Holds(value));
            self.tasks.remove(&id);
            return;
        }
        if holders.len() < needed {
            ctx.out.mark(Mark::ReadRepair);
        }
        self.replicate(ctx, id, versions, holders, needed, Answer::Holds(value));
    }

    /// A new version, which has seen all that `context` has.
    fn write(&mut self, ctx: Ctx<'_, '_>, id: u64, request: Request, context: VersionVector) {
        let (me, mut clock) = (self.chord.me, context);
        if !self.chord.settings.has(PlantedBug::WallClock) {
            let known = if self.chord.settings.has(PlantedBug::CounterRestarts) { 0 } else { clock.get(me) };
            self.count = self.count.max(known) + 1;
            clock.raise(me, self.count);
        }
        let versions = Versions::one(Version { clock, value: value_of(&request) });
        self.replicate(ctx, id, versions, BTreeSet::new(), self.chord.settings.w, Answer::Done);
    }

    fn replicate(
        &mut self,
        ctx: Ctx<'_, '_>,
        id: u64,
        versions: Versions,
        kept: BTreeSet<NodeId>,
        needed: usize,
        answer: Answer,
    ) {
        let Some(task) = self.tasks.get_mut(&id) else { return };
        task.asked = ctx.now.monotonic;
        task.phase = QuorumPhase::Keep { versions, kept, needed, answer };
        self.query_replicas(ctx, id, false);
        self.conclude(ctx, id);
    }

    /// A node has stored a version durably.
    pub(crate) fn on_kept(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: u64) {
        let Some(QuorumOperation { phase: QuorumPhase::Keep { kept, .. }, .. }) = self.tasks.get_mut(&id) else {
            return;
        };
        kept.insert(from);
        self.conclude(ctx, id);
    }

    /// Answers when enough have it, and goes on until all have.
    fn conclude(&mut self, ctx: Ctx<'_, '_>, id: u64) {
        let Some(task) = self.tasks.get(&id) else { return };
        let QuorumPhase::Keep { kept, needed, answer, .. } = &task.phase else { return };
        let is_everywhere = self.homes(task.request.key).iter().all(|home| kept.contains(home));
        if kept.len() >= *needed {
            let answer = answer.clone();
            self.answer(ctx, id, answer);
        }
        if is_everywhere {
            self.tasks.remove(&id);
        }
    }

    /// Repeats what was not answered, lets others stand in for slow replicas, and gives up what
    /// took too long.
    pub(crate) fn on_tick(&mut self, ctx: Ctx<'_, '_>) {
        self.ticking = false;
        let (now, settings) = (ctx.now.monotonic, self.chord.settings.clone());
        for id in self.tasks.keys().copied().collect::<Vec<_>>() {
            let Some(task) = self.tasks.get_mut(&id) else { continue };
            let is_slow = now.since(task.began) >= settings.slow;
            if now.since(task.began) >= settings.patience {
                self.give_up(ctx, id);
            } else if now.since(task.asked) >= settings.repeat {
                task.asked = now;
                let place = Circle::place_of_key(task.request.key);
                match task.phase {
                    QuorumPhase::Find => {
                        let found = self.chord.coordinator(ctx, id, place, true);
                        found.into_iter().for_each(|node| self.refer(ctx, id, node));
                    }
                    _ => self.query_replicas(ctx, id, is_slow),
                }
            }
        }
        self.tick(ctx);
    }

    /// Says what is known of an operation that too few have answered; what a replica did not get in
    /// time is kept for it.
    fn give_up(&mut self, ctx: Ctx<'_, '_>, id: u64) {
        let Some(task) = self.tasks.get(&id) else { return };
        let is_written = task.request.function == Function::Write && matches!(task.phase, QuorumPhase::Keep { .. });
        self.answer(ctx, id, if is_written { Answer::Unknown } else { Answer::Unavailable });
        let Some(QuorumOperation { request, phase: QuorumPhase::Keep { versions, kept, .. }, .. }) =
            self.tasks.remove(&id)
        else {
            return;
        };
        let missing: Vec<NodeId> = self
            .homes(request.key)
            .iter()
            .copied()
            .filter(|home| !kept.contains(home) && *home != self.chord.me)
            .collect();
        for home in missing {
            ctx.out.mark(Mark::HintKept);
            self.store.keep(ctx, request.key, &versions, Some(home), false);
        }
    }

    /// Replies to the client, once.
    fn answer(&mut self, ctx: Ctx<'_, '_>, id: u64, answer: Answer) {
        if let Some((client, attempt)) = self.tasks.get_mut(&id).and_then(|task| task.asker.take()) {
            // What it says is on the disks of those that have said so.
            ctx.out.send_now(Address::Client(client), Message::Reply { id: attempt, answer });
        }
    }
}

/// The number that is written, and padding up to its size.
fn value_of(request: &Request) -> Bytes {
    let mut value = request.argument.to_le_bytes().to_vec();
    value.resize((request.size as usize).max(8), b'.');
    value.into()
}
