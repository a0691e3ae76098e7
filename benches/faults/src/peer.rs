//! The baseline of the benchmark: raft-rs (`raft` 0.7.0) in a minimal event loop, with an event
//! heap, a clock, a faulty network, and two invariants checked after every event. There is no disk,
//! so a node's log always survives a crash.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use base::{Rng, Seed};
use raft::eraftpb::{Entry, Message};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};

use crate::RunCounts;

const MS: u64 = 1_000_000;
const TICK: u64 = 10 * MS;

enum Event {
    Message(Box<Message>),
    Tick(usize),
    Propose,
    Crash,
    Restart(usize),
    Partition,
    Heal,
}

struct Node {
    raw: RawNode<MemStorage>,
    up: bool,
    applied: u64,
}

struct EventLoop {
    rng: Rng,
    now: u64,
    /// A min-heap of `(time, sequence number, slot in events)`.
    queue: BinaryHeap<Reverse<(u64, u64, usize)>>,
    events: Vec<Option<Event>>,
    free: Vec<usize>,
    nodes: Vec<Node>,
    /// Which nodes are on the far side of a partition: a bit each.
    far: u64,
    /// The leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// Term and hash of each committed entry, by index.
    committed: Vec<(u64, u64)>,
    counts: RunCounts,
    number: u64,
}

/// Runs a cluster for `seconds` of simulated time.
pub fn run(nodes: usize, seed: u64, seconds: u64) -> RunCounts {
    let mut world = EventLoop::new(nodes, seed);
    while world.now < seconds * 1_000 * MS {
        world.step();
    }
    world.counts.committed = world.committed.len() as u64;
    world.counts
}

fn start(id: usize, storage: MemStorage, applied: u64) -> RawNode<MemStorage> {
    let config = Config {
        id: id as u64 + 1,
        election_tick: 10,
        heartbeat_tick: 3,
        check_quorum: true,
        batch_append: true,
        max_inflight_msgs: 256,
        max_size_per_msg: 1 << 20,
        applied,
        ..Config::default()
    };
    RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!())).expect("the configuration is valid")
}

impl EventLoop {
    fn new(nodes: usize, seed: u64) -> EventLoop {
        let voters: Vec<u64> = (1..=nodes as u64).collect();
        let node = |id| {
            let storage = MemStorage::new_with_conf_state((voters.clone(), vec![]));
            Node { raw: start(id, storage, 0), up: true, applied: 0 }
        };
        let mut world = EventLoop {
            rng: Rng::new(Seed(seed)),
            now: 0,
            queue: BinaryHeap::new(),
            events: Vec::new(),
            free: Vec::new(),
            nodes: (0..nodes).map(node).collect(),
            far: 0,
            leaders: BTreeMap::new(),
            committed: Vec::new(),
            counts: RunCounts::default(),
            number: 0,
        };
        (0..nodes).for_each(|node| world.push(node as u64 * MS, Event::Tick(node)));
        world.push(5 * MS, Event::Propose);
        world.push(2_000 * MS, Event::Crash);
        world.push(3_000 * MS, Event::Partition);
        world
    }

    fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.rng.below(high - low)
    }

    fn push(&mut self, after: u64, event: Event) {
        self.number += 1;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });
        self.events[slot] = Some(event);
        self.queue.push(Reverse((self.now + after, self.number, slot)));
    }

    fn step(&mut self) {
        let Reverse((at, _, slot)) = self.queue.pop().expect("ticks go on");
        self.now = at;
        self.counts.events += 1;
        self.free.push(slot);
        match self.events[slot].take().expect("it is queued once") {
            Event::Message(message) => {
                let to = message.to as usize - 1;
                if self.nodes[to].up {
                    _ = self.nodes[to].raw.step(*message);
                    self.process_ready(to);
                }
            }
            Event::Tick(node) => {
                self.push(TICK, Event::Tick(node));
                if self.nodes[node].up {
                    self.nodes[node].raw.tick();
                    self.process_ready(node);
                }
            }
            Event::Propose => {
                self.push(5 * MS, Event::Propose);
                for node in 0..self.nodes.len() {
                    if self.nodes[node].up && self.nodes[node].raw.raft.state == StateRole::Leader {
                        _ = self.nodes[node].raw.propose(vec![], self.number.to_le_bytes().repeat(2));
                        self.process_ready(node);
                    }
                }
            }
            Event::Crash => {
                let (node, down) = (self.rng.below(self.nodes.len() as u64) as usize, self.between(50, 1_000));
                self.nodes[node].up = false;
                self.push(down * MS, Event::Restart(node));
                let next = self.between(down, down + 3_000);
                self.push(next * MS, Event::Crash);
            }
            Event::Restart(node) => {
                let Node { raw, applied, .. } = &self.nodes[node];
                self.nodes[node].raw = start(node, raw.store().clone(), *applied);
                self.nodes[node].up = true;
            }
            Event::Partition => {
                self.far = self.rng.below(1 << self.nodes.len());
                let duration = self.between(100, 2_000);
                self.push(duration * MS, Event::Heal);
                let next = self.between(duration, duration + 4_000);
                self.push(next * MS, Event::Partition);
            }
            Event::Heal => self.far = 0,
        }
    }

    /// Handles a node's output, and checks the invariants.
    fn process_ready(&mut self, node: usize) {
        while self.nodes[node].raw.has_ready() {
            let mut ready = self.nodes[node].raw.ready();
            self.send(ready.take_messages());
            self.apply(node, ready.take_committed_entries());
            let mut store = self.nodes[node].raw.store().wl();
            store.append(ready.entries()).expect("entries follow one another");
            if let Some(state) = ready.hs() {
                store.set_hardstate(state.clone());
            }
            drop(store);
            self.send(ready.take_persisted_messages());
            let mut light = self.nodes[node].raw.advance(ready);
            if let Some(commit) = light.commit_index() {
                self.nodes[node].raw.store().wl().mut_hard_state().set_commit(commit);
            }
            self.send(light.take_messages());
            self.apply(node, light.take_committed_entries());
            self.nodes[node].raw.advance_apply();
        }
        let raft = &self.nodes[node].raw.raft;
        if raft.state == StateRole::Leader {
            let leader = *self.leaders.entry(raft.term).or_insert(raft.id);
            assert_eq!(leader, raft.id, "two leaders in term {}", raft.term);
        }
    }

    /// Applies entries, and checks that a committed index never changes its term or value.
    fn apply(&mut self, node: usize, entries: Vec<Entry>) {
        for entry in entries {
            let value = (entry.term, entry.data.iter().fold(0, |hash, byte| base::mix(hash, u64::from(*byte))));
            match self.committed.get(entry.index as usize - 1) {
                Some(known) => assert_eq!(*known, value, "entry {} was committed twice", entry.index),
                None => self.committed.push(value),
            }
            self.nodes[node].applied = entry.index;
        }
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            self.counts.messages += 1;
            let is_cut = (self.far >> (message.from - 1) ^ self.far >> (message.to - 1)) & 1 == 1;
            if is_cut || self.rng.below(100) < 2 {
                continue;
            }
            if self.rng.below(100) == 0 {
                let latency = self.latency();
                self.push(latency, Event::Message(Box::new(message.clone())));
            }
            let latency = self.latency();
            self.push(latency, Event::Message(Box::new(message)));
        }
    }

    fn latency(&mut self) -> u64 {
        let max_ms = if self.rng.below(100) == 0 { 200 } else { 10 };
        self.between(MS, max_ms * MS)
    }
}
