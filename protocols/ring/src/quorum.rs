//! Coordinates quorum reads and writes, as in Dynamo (DeCandia et al. 2007).
//!
//! A read queries R replicas, and ensures that enough replicas have the version that it returns. A
//! write queries R replicas for the context of its new version, and waits until W replicas have
//! stored it.

use std::collections::{BTreeMap, BTreeSet};

use base::{Bytes, NodeId, Time};
use history::{Function, Request};
use proto::Address;
use proto::padding::binary;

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
    client: Option<(u32, u64)>,
    request: Request,
    began: Time,
    sent_at: Time,
    phase: QuorumPhase,
}

#[derive(Clone, Debug)]
enum QuorumPhase {
    /// The key's replicas are being looked up.
    Lookup,
    /// The replicas are being queried for their versions.
    Read { seen: BTreeMap<NodeId, Versions> },
    /// The versions are being written to the replicas.
    Write { versions: Versions, acks: BTreeSet<NodeId>, needed: usize, answer: Answer },
}

impl Server {
    pub(crate) fn on_request(&mut self, ctx: Ctx, client: u32, attempt: u64, request: Request, here: bool) {
        let refuse = |answer| Message::Reply { id: attempt, answer };
        if !self.serving {
            return ctx.out.send_now(Address::Client(client), refuse(Answer::Unavailable));
        }
        if !matches!(request.function, Function::Read | Function::Write) {
            return ctx.out.send_now(Address::Client(client), refuse(Answer::Strange));
        }
        self.chord.next_id += 1;
        let id = self.chord.next_id;
        let now = ctx.now.monotonic;
        let client = Some((client, attempt));
        let phase = QuorumPhase::Lookup;
        self.operations.insert(id, QuorumOperation { client, request, began: now, sent_at: now, phase });
        self.tick(ctx);
        if here || self.is_replica(request.key) {
            return self.start_read_phase(ctx, id);
        }
        if let Some(node) = self.chord.coordinator(ctx, id, Circle::key_position(request.key), false) {
            self.on_coordinator_found(ctx, id, node);
        }
    }

    /// The lookup has found the key's coordinator.
    pub(crate) fn on_coordinator_found(&mut self, ctx: Ctx, id: u64, node: NodeId) {
        if !self.operations.get(&id).is_some_and(|operation| matches!(operation.phase, QuorumPhase::Lookup)) {
            return; // a duplicate result
        }
        if node == self.chord.me {
            return self.start_read_phase(ctx, id);
        }
        ctx.out.mark(Mark::Forwarded);
        self.answer(ctx, id, Answer::Elsewhere(node));
        self.operations.remove(&id);
    }

    pub(crate) fn replicas(&self, key: u32) -> &[NodeId] {
        self.chord.circle.clockwise_from(Circle::key_position(key), self.chord.settings.n)
    }

    fn start_read_phase(&mut self, ctx: Ctx, id: u64) {
        let Some(operation) = self.operations.get_mut(&id) else { return };
        operation.phase = QuorumPhase::Read { seen: BTreeMap::new() };
        let request = operation.request;
        if request.function == Function::Write && self.chord.settings.has(PlantedBug::WallClock) {
            let clock = VersionVector::single(NodeId(0), ctx.now.wall.0);
            return self.write(ctx, id, request, clock);
        }
        if request.function == Function::Write && self.chord.settings.has(PlantedBug::StaleContext) {
            let context = self.store.versions(request.key).clock();
            return self.write(ctx, id, request, context);
        }
        self.query_replicas(ctx, id, false);
    }

    /// Contacts the replicas that have not responded, and optionally their stand-ins.
    fn query_replicas(&mut self, ctx: Ctx, id: u64, use_stand_ins: bool) {
        let Some(operation) = self.operations.get(&id) else { return };
        let key = operation.request.key;
        let settings = &self.chord.settings;
        let sloppy = settings.sloppy || settings.has(PlantedBug::HintsCount);
        let order = self.chord.circle.clockwise_from(Circle::key_position(key), 2 * settings.n);
        let (replicas, others) = order.split_at(settings.n.min(order.len()));
        let has_answered = |node: &NodeId| match &operation.phase {
            QuorumPhase::Lookup => true,
            QuorumPhase::Read { seen } => seen.contains_key(node),
            QuorumPhase::Write { acks, .. } => acks.contains(node),
        };
        let silent: Vec<NodeId> = replicas.iter().copied().filter(|node| !has_answered(node)).collect();
        // Each silent replica gets one stand-in, in ring order.
        let stand_ins = silent.iter().zip(others).filter(|(_, other)| use_stand_ins && sloppy && !has_answered(other));
        let recipients =
            silent.iter().map(|home| (*home, None)).chain(stand_ins.map(|(home, other)| (*other, Some(*home))));
        let message = |(node, home)| match &operation.phase {
            QuorumPhase::Lookup => None,
            QuorumPhase::Read { .. } => Some((node, Message::Look { id, key })),
            QuorumPhase::Write { versions, .. } => {
                Some((node, Message::Keep { id, key, versions: versions.clone(), home }))
            }
        };
        let messages: Vec<(NodeId, Message)> = recipients.filter_map(message).collect();
        // A request promises nothing, so it need not wait for the disk.
        messages.into_iter().for_each(|(node, message)| self.send_now(ctx, node, message));
    }

    /// A replica has reported its versions.
    pub(crate) fn on_read_reply(&mut self, ctx: Ctx, from: NodeId, id: u64, versions: Versions) {
        let Some(operation) = self.operations.get_mut(&id) else { return };
        let QuorumPhase::Read { seen } = &mut operation.phase else { return };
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
        let request = operation.request;
        match request.function {
            Function::Write => self.write(ctx, id, request, merged.clock()),
            _ => self.read(ctx, id, merged, holders),
        }
    }

    /// Completes a read. With read repair, it first writes the result to enough replicas that every
    /// later read sees it.
    fn read(&mut self, ctx: Ctx, id: u64, versions: Versions, holders: BTreeSet<NodeId>) {
        let value = versions.latest().map_or_else(Bytes::new, |version| version.value.clone());
        let settings = &self.chord.settings;
        let repair = if settings.has(PlantedBug::ReadsOnlyRead) { Repair::Never } else { settings.repair };
        let needed = if repair == Repair::First { settings.holders() } else { 0 };
        if repair == Repair::Never || (holders.len() >= needed && holders.len() >= settings.r) {
            self.answer(ctx, id, Answer::Holds(value));
            self.operations.remove(&id);
            return;
        }
        if holders.len() < needed {
            ctx.out.mark(Mark::ReadRepair);
        }
        self.replicate(ctx, id, versions, holders, needed, Answer::Holds(value));
    }

    /// Writes a new version that descends from `context`.
    fn write(&mut self, ctx: Ctx, id: u64, request: Request, context: VersionVector) {
        let me = self.chord.me;
        let mut clock = context;
        if !self.chord.settings.has(PlantedBug::WallClock) {
            let last_count = if self.chord.settings.has(PlantedBug::CounterRestarts) { 0 } else { clock.get(me) };
            self.count = self.count.max(last_count) + 1;
            clock.raise(me, self.count);
        }
        let versions = Versions::one(Version { clock, value: value_of(&request) });
        self.replicate(ctx, id, versions, BTreeSet::new(), self.chord.settings.w, Answer::Done);
    }

    fn replicate(
        &mut self,
        ctx: Ctx,
        id: u64,
        versions: Versions,
        acks: BTreeSet<NodeId>,
        needed: usize,
        answer: Answer,
    ) {
        let Some(operation) = self.operations.get_mut(&id) else { return };
        operation.sent_at = ctx.now.monotonic;
        operation.phase = QuorumPhase::Write { versions, acks, needed, answer };
        self.query_replicas(ctx, id, false);
        self.check_acks(ctx, id);
    }

    /// A node has stored a version durably.
    pub(crate) fn on_write_ack(&mut self, ctx: Ctx, from: NodeId, id: u64) {
        let Some(operation) = self.operations.get_mut(&id) else { return };
        let QuorumPhase::Write { acks, .. } = &mut operation.phase else { return };
        acks.insert(from);
        self.check_acks(ctx, id);
    }

    /// Replies once enough replicas have acknowledged, and finishes once all have.
    fn check_acks(&mut self, ctx: Ctx, id: u64) {
        let Some(operation) = self.operations.get(&id) else { return };
        let QuorumPhase::Write { acks, needed, answer, .. } = &operation.phase else { return };
        let is_everywhere = self.replicas(operation.request.key).iter().all(|home| acks.contains(home));
        if acks.len() >= *needed {
            let answer = answer.clone();
            self.answer(ctx, id, answer);
        }
        if is_everywhere {
            self.operations.remove(&id);
        }
    }

    /// Resends requests, adds stand-ins for slow replicas, and times out operations.
    pub(crate) fn on_tick(&mut self, ctx: Ctx) {
        self.ticking = false;
        let now = ctx.now.monotonic;
        let settings = self.chord.settings.clone();
        for id in self.operations.keys().copied().collect::<Vec<_>>() {
            let Some(operation) = self.operations.get_mut(&id) else { continue };
            let is_slow = now.since(operation.began) >= settings.slow;
            if now.since(operation.began) >= settings.patience {
                self.time_out(ctx, id);
            } else if now.since(operation.sent_at) >= settings.repeat {
                operation.sent_at = now;
                let position = Circle::key_position(operation.request.key);
                match operation.phase {
                    QuorumPhase::Lookup => {
                        let coordinator = self.chord.coordinator(ctx, id, position, true);
                        coordinator.into_iter().for_each(|node| self.on_coordinator_found(ctx, id, node));
                    }
                    _ => self.query_replicas(ctx, id, is_slow),
                }
            }
        }
        self.tick(ctx);
    }

    /// Times out an operation, and keeps hints for the replicas that missed its write.
    fn time_out(&mut self, ctx: Ctx, id: u64) {
        let Some(operation) = self.operations.get(&id) else { return };
        let is_written =
            operation.request.function == Function::Write && matches!(operation.phase, QuorumPhase::Write { .. });
        self.answer(ctx, id, if is_written { Answer::Unknown } else { Answer::Unavailable });
        let Some(QuorumOperation { request, phase, .. }) = self.operations.remove(&id) else { return };
        let QuorumPhase::Write { versions, acks, .. } = phase else { return };
        let replicas = self.replicas(request.key).iter().copied();
        let missing: Vec<NodeId> = replicas.filter(|home| !acks.contains(home) && *home != self.chord.me).collect();
        for home in missing {
            ctx.out.mark(Mark::HintKept);
            self.store.merge(ctx, request.key, &versions, Some(home), false);
        }
    }

    /// Replies to the client, once.
    fn answer(&mut self, ctx: Ctx, id: u64, answer: Answer) {
        if let Some((client, attempt)) = self.operations.get_mut(&id).and_then(|operation| operation.client.take()) {
            // The result is durable at the replicas, so the reply need not wait for this disk.
            ctx.out.send_now(Address::Client(client), Message::Reply { id: attempt, answer });
        }
    }
}

/// The written number, padded to the request's size.
fn value_of(request: &Request) -> Bytes {
    binary::value(request).into()
}
