//! A server of the ring store. It is a Chord member, a replica of some keys, and the coordinator of
//! the requests that it receives.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use base::{Fingerprint, NodeId};
use proto::codec::{Reader, put};
use proto::{Actor, Address, Barrier, Context, DecodeError, Input, Observation, RecoveredState, TimerId};

use crate::bugs::PlantedBug;
use crate::chord::Chord;
use crate::circle::Circle;
use crate::marks::Mark;
use crate::message::Message;
use crate::quorum::QuorumOperation;
use crate::settings::Settings;
use crate::store::{Cell, Store};
use crate::version_vector::Versions;

/// The blob that counts the server's boots.
const BOOT_COUNT: &str = "life";
/// The timers for stabilisation, for pending operations, and for anti-entropy.
pub(crate) const ROUND: TimerId = TimerId(0);
pub(crate) const TICK: TimerId = TimerId(1);
pub(crate) const COMPARE: TimerId = TimerId(2);
/// How many keys are compared or handed off at a time.
const KEYS_PER_BATCH: usize = 256;

/// Operations are numbered from 1, so 0 means that no operation waits for the reply.
const NO_OPERATION: u64 = 0;

pub(crate) type Ctx<'a, 'b> = &'a mut Context<'b, Message>;

/// One server of a cluster.
#[derive(Clone, Debug)]
pub struct Server {
    pub(crate) chord: Chord,
    pub(crate) store: Store,
    /// Operations that it coordinates.
    pub(crate) operations: BTreeMap<u64, QuorumOperation>,
    /// The boot count.
    life: u64,
    /// Numbers its versions. The upper half is its boot count, so no number repeats.
    pub(crate) count: u64,
    /// Its boot count is durable, so it may create versions.
    pub(crate) serving: bool,
    /// Messages to itself, each with the barrier that it waits for.
    self_messages: VecDeque<(Barrier, Message)>,
    durable: Barrier,
    pub(crate) ticking: bool,
    /// The next peer and the first key for anti-entropy.
    turn: usize,
    cursor: u32,
    /// The disk failed, and the server ignores all input.
    halted: bool,
}

impl Actor for Server {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        if self.halted || matches!(input, Input::BatchEnd) {
            return; // nothing is batched
        }
        self.chord.suspected = None;
        match input {
            Input::Message { from: Address::Client(client), message: Message::Request { id, request, here } } => {
                self.on_request(ctx, client, id, request, here);
            }
            Input::Message { from: Address::Node(from), message }
                if from.index() < self.chord.circle.nodes() && message.is_well_formed(self.chord.circle.nodes()) =>
            {
                self.on_peer(ctx, from, message);
            }
            Input::Timer(ROUND) => self.on_round(ctx),
            Input::Timer(TICK) => self.on_tick(ctx),
            Input::Timer(COMPARE) => self.on_compare_timer(ctx),
            Input::Durable(barrier) => {
                self.durable = self.durable.max(barrier);
                self.serving = true; // the first write after a boot is the boot count
                self.store.on_durable(ctx, barrier);
            }
            Input::DiskFailed { error } => {
                ctx.out.mark(Mark::DiskFailed);
                self.halt(ctx, format!("disk failed: {error}"));
            }
            _ => {}
        }
        self.deliver_self_messages(ctx);
    }

    fn standing(&self) -> (&'static str, u64) {
        let is_member = self.serving && (self.chord.circle.nodes() == 1 || !self.chord.successors().is_empty());
        ("member", if is_member { self.life } else { 0 })
    }

    fn observe(&self) -> Observation {
        let (role, epoch) = self.standing();
        let mut keys = 0;
        let mut owed = 0;
        for (_, cell) in self.store.cells(0) {
            keys += 1;
            owed += cell.owed.len() as u64;
        }
        let lookups = self.chord.found;
        let hops = self.chord.hops;
        let gauges = vec![
            ("keys", keys),
            ("kept_for_others", owed),
            ("under_way", self.operations.len() as u64),
            ("lookups", lookups),
            ("hops", hops),
        ];
        Observation { role, epoch, gauges }
    }

    fn features(&self) -> u64 {
        let chord = &self.chord;
        let successors = chord.successors().len().min(3) as u64;
        successors << 3 | u64::from(chord.predecessor().is_some()) << 2 | (self.operations.len().min(3)) as u64
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl Server {
    /// Starts or restarts from the contents of the disk.
    pub fn boot(
        me: NodeId,
        settings: Arc<Settings>,
        circle: Arc<Circle>,
        disk: RecoveredState,
        ctx: &mut Context<'_, Message>,
    ) -> Self {
        let is_first = disk.is_empty() && !disk.replaced;
        let recovered = Store::recover(&disk).and_then(|store| Ok((store, boot_count(&disk)?)));
        let (store, life, error) = match recovered {
            Ok((store, life)) => (store, life, None),
            Err(malformed) => (Store::default(), 0, Some(malformed)),
        };
        // A wiped server has lost its boot count, so pick a random one far beyond any earlier
        // value.
        let life = if disk.replaced { 1 << 30 | ctx.rng.below(1 << 30) } else { life + 1 };
        let compare = settings.compare;
        let mut server = Server {
            chord: Chord::new(me, settings, circle, ctx.rng.next_u64() >> 16),
            store,
            operations: BTreeMap::new(),
            life,
            count: life << 32,
            serving: false,
            self_messages: VecDeque::new(),
            durable: Barrier::NONE,
            ticking: false,
            turn: me.index(),
            cursor: 0,
            halted: false,
        };
        if server.chord.settings.has(PlantedBug::CounterRestarts) {
            server.count = 0;
        }
        if let Some(malformed) = error {
            server.halt(ctx, format!("the disk holds malformed data: {malformed}"));
            return server;
        }
        let mut bytes = Vec::new();
        put(&mut bytes, &[life]);
        ctx.out.put(BOOT_COUNT, bytes.into());
        if is_first {
            server.chord.start_in_full_ring();
        }
        server.on_round(ctx);
        ctx.out.set_timer(COMPARE, compare);
        server
    }

    /// Its view of the ring.
    pub fn chord(&self) -> &Chord {
        &self.chord
    }

    /// Its stored data.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Whether it is a replica of this key.
    pub fn is_replica(&self, key: u32) -> bool {
        self.replicas(key).contains(&self.chord.me)
    }

    fn on_peer(&mut self, ctx: Ctx, from: NodeId, message: Message) {
        match message {
            Message::Ask { id, alone } => self.chord.on_stabilize(ctx, from, id, alone),
            Message::Tell { id, before, after } => self.chord.on_neighbours(ctx, from, id, before, &after),
            Message::Notify => self.chord.on_notify(from),
            Message::Find { id, origin, place, hops, careful } => {
                self.chord.on_find(ctx, id, origin, place, hops, careful);
            }
            Message::Found { id, node, hops } => {
                let operation = self.chord.on_found(ctx, id, node, hops);
                operation.into_iter().for_each(|operation| self.on_coordinator_found(ctx, operation, node));
            }
            Message::Look { id, key } => {
                let versions = self.store.versions(key);
                self.send_durable(ctx, from, Message::Seen { id, versions });
            }
            Message::Seen { id, versions } => self.on_read_reply(ctx, from, id, versions),
            Message::Keep { id, key, versions, home } => {
                self.store.merge(ctx, key, &versions, home, false);
                if self.chord.settings.has(PlantedBug::KeptBeforeDisk) {
                    self.send_now(ctx, from, Message::Kept { id })
                } else {
                    self.send_durable(ctx, from, Message::Kept { id })
                }
            }
            Message::Kept { id } => self.on_write_ack(ctx, from, id),
            Message::Compare { first, last, sums } => self.on_compare(ctx, from, first, last, &sums),
            Message::Hand { key, versions } => self.on_handoff(ctx, from, key, &versions),
            Message::Took { key, clock } => {
                if clock.descends(&self.store.versions(key).clock()) {
                    self.store.remove_hint(key, from);
                }
            }
            Message::Request { .. } | Message::Reply { .. } => {}
        }
    }

    fn on_round(&mut self, ctx: Ctx) {
        self.chord.round(ctx);
        self.chord.refresh_fingers(ctx);
        ctx.out.set_timer(ROUND, self.chord.settings.period);
    }

    /// Checks pending operations periodically, as long as there are any.
    pub(crate) fn tick(&mut self, ctx: Ctx) {
        if !self.ticking && !self.operations.is_empty() {
            self.ticking = true;
            ctx.out.set_timer(TICK, self.chord.settings.repeat);
        }
    }

    /// Runs hinted handoff, and anti-entropy with the next peer.
    fn on_compare_timer(&mut self, ctx: Ctx) {
        ctx.out.set_timer(COMPARE, self.chord.settings.compare);
        let hints = self.store.cells(0).flat_map(|(key, cell)| cell.owed.iter().map(move |home| (key, *home, cell)));
        let to_handoff =
            |(key, home, cell): (u32, NodeId, &Cell)| (home, Message::Hand { key, versions: cell.versions.clone() });
        let handoffs: Vec<(NodeId, Message)> = hints.take(KEYS_PER_BATCH).map(to_handoff).collect();
        handoffs.into_iter().for_each(|(home, message)| self.send_durable(ctx, home, message));

        let chord = &self.chord;
        let n = self.chord.settings.n;
        let next = chord.circle.position(chord.me).wrapping_add(1);
        let peers: Vec<NodeId> =
            chord.circle.clockwise_from(next, n - 1).iter().copied().filter(|node| *node != chord.me).collect();
        let Some(peer) = peers.get(self.turn % peers.len().max(1)).copied() else { return };
        let batch = self.store.cells(self.cursor).take(KEYS_PER_BATCH);
        let cells: Vec<(u32, u64)> = batch.map(|(key, cell)| (key, Fingerprint::of(&cell.versions))).collect();
        let first = self.cursor;
        let last = cells.get(KEYS_PER_BATCH - 1).map_or(u32::MAX, |(key, _)| *key);
        let sums = cells.into_iter().filter(|(key, _)| self.shares(*key, peer)).collect();
        self.turn += 1;
        if self.turn.is_multiple_of(peers.len()) {
            self.cursor = last.wrapping_add(1);
        }
        self.send_durable(ctx, peer, Message::Compare { first, last, sums });
    }

    fn shares(&self, key: u32, peer: NodeId) -> bool {
        let replicas = self.replicas(key);
        replicas.contains(&self.chord.me) && replicas.contains(&peer)
    }

    /// Another replica has sent its hashes. It gets the versions that differ here, and replies with
    /// its own.
    fn on_compare(&mut self, ctx: Ctx, from: NodeId, first: u32, last: u32, sums: &[(u32, u64)]) {
        let theirs: BTreeMap<u32, u64> = sums.iter().copied().collect();
        let mut differing: Vec<(u32, Versions)> = Vec::new();
        for (key, cell) in self.store.cells(first).take_while(|(key, _)| *key <= last) {
            if theirs.get(&key) != Some(&Fingerprint::of(&cell.versions)) && self.shares(key, from) {
                differing.push((key, cell.versions.clone()));
            }
        }
        let missing = theirs.keys().filter(|key| self.store.versions(**key).is_empty() && self.shares(**key, from));
        differing.extend(missing.map(|key| (*key, Versions::default())));
        for (key, versions) in differing {
            ctx.out.mark(Mark::Differs);
            self.send_durable(ctx, from, Message::Hand { key, versions });
        }
    }

    fn on_handoff(&mut self, ctx: Ctx, from: NodeId, key: u32, versions: &Versions) {
        if !self.is_replica(key) {
            return;
        }
        let overwrite = self.chord.settings.has(PlantedBug::HandoffOverwrites) && !versions.is_empty();
        if self.store.merge(ctx, key, versions, None, overwrite) {
            ctx.out.mark(Mark::HintTaken);
        }
        let local = self.store.versions(key);
        self.send_durable(ctx, from, Message::Took { key, clock: local.clock() });
        if local != *versions && self.shares(key, from) {
            // Sent as `Keep`, which gets no versions back. Under concurrent writes, an exchange of
            // `Hand` messages would never end.
            self.send_durable(ctx, from, Message::Keep { id: NO_OPERATION, key, versions: local, home: None });
        }
    }

    /// Sends a message once all writes so far are durable.
    fn send_durable(&mut self, ctx: Ctx, to: NodeId, message: Message) {
        if to == self.chord.me {
            self.self_messages.push_back((ctx.out.barrier(), message))
        } else {
            ctx.out.send(Address::Node(to), message)
        }
    }

    /// Sends a message that promises nothing, without waiting for the disk.
    pub(crate) fn send_now(&mut self, ctx: Ctx, to: NodeId, message: Message) {
        if to == self.chord.me {
            self.self_messages.push_back((Barrier::NONE, message))
        } else {
            ctx.out.send_now(Address::Node(to), message)
        }
    }

    /// Delivers its messages to itself that are durable.
    fn deliver_self_messages(&mut self, ctx: Ctx) {
        while let Some(index) = self.self_messages.iter().position(|(after, _)| *after <= self.durable)
            && let Some((_, message)) = self.self_messages.remove(index)
        {
            self.on_peer(ctx, self.chord.me, message);
        }
    }

    fn halt(&mut self, ctx: Ctx, reason: String) {
        self.halted = true;
        ctx.out.halt(reason);
    }
}

fn boot_count(disk: &RecoveredState) -> Result<u64, DecodeError> {
    disk.blobs.get(BOOT_COUNT).map_or(Ok(0), |bytes| Reader::new(bytes).number())
}
