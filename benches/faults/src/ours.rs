//! The assize side of the benchmark: its Raft in the simulator. Unlike the raft-rs side, it also
//! has disks with latency and loss of unsynced writes, and a snapshot every 300 entries.

use std::time::Duration;

use base::{Bytes, NodeId, Seed, StableMap, Time};
use history::{Completion, Request};
use ours::{Message, Raft, Replica, Settings};
use proto::{
    Access, Actor, Address, Context, DecodeError, Input, Observation, Oracle, Protocol, RecoveredState, Service,
    StateMachine, TimerId,
};
use sim::{FaultMix, Network, Options, World};

use crate::RunCounts;

/// How long a leader waits before it proposes again.
const PROPOSE_INTERVAL: Duration = Duration::from_millis(5);

/// Runs a cluster for `seconds` of simulated time. It checks the two invariants of the baseline, or
/// `all` of Raft's.
pub fn run(nodes: usize, seed: u64, seconds: u64, all: bool) -> RunCounts {
    let settings = Settings {
        heartbeat: Duration::from_millis(30),
        election_timeout: Duration::from_millis(100)..=Duration::from_millis(200),
        snapshot_entries: 300,
        snapshot_keep: 50,
        ..Settings::new(nodes)
    };
    let options = Options { seed: Seed(seed), network: Network::lossy(), ..Options::default() };
    let mut world = World::new(Cluster { raft: Raft::new(settings), all }, nodes, options);
    world.start_faults(FaultMix { crash_after_write: 0.0, pause: FaultMix::none().pause, ..FaultMix::rough() });
    world.run_for(Duration::from_secs(seconds)).unwrap_or_else(|violation| panic!("{violation}"));
    let commit = |node| world.server::<Cluster>(node).map_or(0, |server| server.replica.commit());
    let committed = NodeId::all(nodes).map(commit).max().unwrap_or(0);
    RunCounts { events: world.events(), messages: world.messages(), committed, hash: world.trace_hash() }
}

/// A cluster whose leaders propose by themselves.
struct Cluster {
    raft: Raft<Sum>,
    all: bool,
}

/// A server that proposes every 5 ms while it believes that it is the leader.
struct Proposer {
    replica: Replica<Sum>,
    timer_set: bool,
    number: u64,
}

/// A timer id that Raft does not use.
const PROPOSE: TimerId = TimerId(9);

/// The recipient of replies. No such client exists.
const ABSENT_CLIENT: Address = Address::Client(0);

impl Actor for Proposer {
    type Message = Message;

    #[inline(always)]
    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Timer(PROPOSE) => self.propose(ctx),
            Input::BatchEnd => {
                self.replica.step(ctx, Input::BatchEnd);
                if self.replica.is_leader() && !self.timer_set {
                    self.timer_set = true;
                    ctx.out.set_timer(PROPOSE, PROPOSE_INTERVAL);
                }
            }
            input => self.replica.step(ctx, input),
        }
    }

    fn observe(&self) -> Observation {
        self.replica.observe()
    }

    fn heeds_disk(&self) -> bool {
        self.replica.heeds_disk()
    }
}

impl Proposer {
    fn propose(&mut self, ctx: &mut Context<'_, Message>) {
        self.timer_set = false;
        if self.replica.is_leader() {
            self.number += 1;
            let value = Bytes::copy_from_slice([self.number.to_le_bytes(); 2].as_flattened());
            let message = Message::Request { id: self.number, here: false, access: Access::Command(value) };
            self.replica.step(ctx, Input::Message { from: ABSENT_CLIENT, message });
        }
    }
}

impl Protocol for Cluster {
    type Message = Message;
    type Server = Proposer;
    type Client = <Raft<Sum> as Protocol>::Client;

    fn boot(&self, me: NodeId, disk: RecoveredState, ctx: &mut Context<'_, Message>) -> Proposer {
        Proposer { replica: self.raft.boot(me, disk, ctx), timer_set: false, number: ctx.now.wall.0 }
    }

    fn client(&self, ctx: &mut Context<'_, Message>) -> Self::Client {
        self.raft.client(ctx)
    }

    fn oracles(&self) -> Vec<Box<dyn Oracle<Proposer>>> {
        if !self.all {
            return vec![Box::new(TwoInvariants::default())];
        }
        self.raft.oracles().into_iter().map(|oracle| Box::new(ReplicaOracle(oracle)) as _).collect()
    }
}

/// One of Raft's oracles, applied to the wrapped replica.
struct ReplicaOracle(Box<dyn Oracle<Replica<Sum>>>);

impl Oracle<Proposer> for ReplicaOracle {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn after_step(&mut self, at: Time, node: NodeId, server: &Proposer) -> Result<(), String> {
        self.0.after_step(at, node, &server.replica)
    }

    fn after_crash(&mut self, at: Time, node: NodeId) {
        self.0.after_crash(at, node);
    }
}

/// Checks two invariants: one leader per term, and one record per committed index.
#[derive(Default)]
struct TwoInvariants {
    /// The leader of each term.
    leaders: StableMap<u64, NodeId>,
    /// For each server, the last term in which it was the leader.
    leader_terms: [u64; 8],
    /// The hash of each committed record, by index.
    committed: Vec<u64>,
    /// For each server, how far its log has been checked.
    checked: [u64; 8],
}

impl TwoInvariants {
    /// Checks the entries that a server has committed since the last call.
    fn check_committed(&mut self, node: NodeId, replica: &Replica<Sum>) -> Result<(), String> {
        let commit = replica.commit();
        let checked = std::mem::replace(&mut self.checked[node.index()], commit);
        let mut index = checked.max(replica.log().base()) + 1;
        while index <= commit
            && let Some(batch) = replica.log().batch(index)
        {
            for record in batch.iter().take((commit + 1 - index) as usize) {
                self.check_record(index, digest(0, record))?;
                index += 1;
            }
        }
        Ok(())
    }

    fn check_record(&mut self, index: u64, record: u64) -> Result<(), String> {
        let slot = index as usize;
        if slot >= self.committed.len() {
            self.committed.resize(slot + 1, 0);
        }
        let known = std::mem::replace(&mut self.committed[slot], record);
        if known == 0 || known == record { Ok(()) } else { Err(format!("entry {index} was committed twice")) }
    }
}

impl Oracle<Proposer> for TwoInvariants {
    fn name(&self) -> &'static str {
        "two-rules"
    }

    #[inline]
    fn after_step(&mut self, _at: Time, node: NodeId, Proposer { replica, .. }: &Proposer) -> Result<(), String> {
        let term = replica.term();
        if replica.is_leader()
            && std::mem::replace(&mut self.leader_terms[node.index()], term) != term
            && *self.leaders.get_or_insert(term, node) != node
        {
            return Err(format!("two leaders in term {term}"));
        }
        if replica.commit() == self.checked[node.index()] { Ok(()) } else { self.check_committed(node, replica) }
    }
}

/// A state machine that hashes all applied values in order.
#[derive(Clone, Default)]
struct Sum(u64);

impl StateMachine for Sum {
    fn apply(&mut self, command: &[u8]) -> Bytes {
        self.0 = digest(self.0, command);
        Bytes::new()
    }

    fn query(&self, _question: &Bytes) -> Bytes {
        self.snapshot()
    }

    fn snapshot(&self) -> Bytes {
        Bytes::copy_from_slice(&self.0.to_le_bytes())
    }

    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        let sum = snapshot[..].try_into().map_err(|_| DecodeError("a sum has 8 bytes".into()))?;
        Ok(Sum(u64::from_le_bytes(sum)))
    }

    fn digest(&self) -> u64 {
        self.0
    }
}

impl Service for Sum {
    fn access(_: &Request) -> Access {
        Access::Query(Bytes::new())
    }

    fn completion(_: &Request, _: &Bytes) -> Completion {
        Completion::ok(0)
    }
}

/// Hashes the 8-byte words of `bytes`, then its last eight bytes to cover a partial word.
#[inline]
fn digest(start: u64, bytes: &[u8]) -> u64 {
    let words = bytes.as_chunks::<8>().0.iter().chain(bytes.last_chunk::<8>());
    words.fold(start, |sum, word| (sum ^ u64::from_le_bytes(*word)).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(29))
}
