//! The reference protocols: frames, messages, and the commands and snapshots inside them.

use std::collections::{BTreeMap, VecDeque};

use base::{Bytes, NodeId, Seed, Time};
use proto::client::Effects;
use proto::wire::{self, Frame, FrameKind};
use proto::{Actor, Address, Context, Input, Now, Out, Output, Parameters, StateMachine, TimerId, Token};
use reference_system::built_in::PROTOCOLS;

use crate::clients::{run_client, with_plan};
use crate::input::{Target, choose, numbered, site};

/// Frames as a protocol's client receives them.
pub const WIRE: Target = (frames, || {
    let framed = |message: Vec<u8>| {
        let mut seed = vec![message[0], 0];
        wire::put_frame(&mut seed, FrameKind::Message, &message[1..]);
        seed
    };
    valid_messages().into_iter().map(framed).collect()
});

/// A message of any kind, which a client sends to every server of a running cluster.
pub const MESSAGE: Target = (message, valid_messages);

/// Log entries, commands and snapshots.
pub const STATE: Target = (state, || {
    let tails = valid_messages().into_iter().filter(|seed| seed.len() < 64);
    let tails = tails.flat_map(|seed| (1..seed.len()).step_by(3).map(move |start| seed[start..].to_vec()));
    tails.chain([proto::kv::Kv::default().snapshot().into(), locks::LockService::default().snapshot().into()]).collect()
});

/// The smallest cluster that PBFT accepts.
const NODES: usize = 4;

fn plan_of(index: usize) -> String {
    format!(
        "system = {{ kind = '{}', nodes = {NODES} }}\nworkload.kind = '{}'",
        PROTOCOLS[index].name, PROTOCOLS[index].workload
    )
}

fn frames(bytes: &[u8]) {
    let _ = (wire::open_any(&Bytes::copy_from_slice(bytes)), wire::Hello::decode(bytes));
    let plans: Vec<String> = (0..PROTOCOLS.len()).map(plan_of).collect();
    run_client(&Vec::from_iter(plans.iter().map(String::as_str)), "", bytes);
}

fn message(bytes: &[u8]) {
    let Some((protocol, message)) = choose(PROTOCOLS, bytes) else { return };
    run_cluster(protocol.name, &[Bytes::copy_from_slice(message)]);
}

fn state(bytes: &[u8]) {
    fn machine<M: StateMachine>(bytes: &Bytes) {
        let mut machine = M::restore(bytes).unwrap_or_default();
        let _ = (machine.apply(bytes), machine.query(bytes));
    }
    let bytes = &Bytes::copy_from_slice(bytes);
    machine::<proto::kv::Kv>(bytes);
    machine::<locks::LockService>(bytes);
    let _ = (raft::Entry::decode(bytes).map(|entry| entry.members()), raft::Members::decode(bytes));
    let _ = (raft::Snapshot::decode(bytes.clone()), locks::Reply::decode(bytes));
}

/// Requests of each protocol's client, and a message of each size that its servers then send.
fn valid_messages() -> Vec<Vec<u8>> {
    let mut seeds = BTreeMap::new();
    for (index, protocol) in PROTOCOLS.iter().enumerate() {
        let mut effects = Effects::default();
        with_plan(&plan_of(index), |plan, invocations| {
            let mut client = plan.system.client(0, &site(plan));
            for (token, invocation) in (1..).zip(invocations) {
                client.ask(Time::ZERO, Token(token), invocation, proto::Target::Leader, &mut effects);
            }
        });
        let mut stream = Bytes::from(effects.bytes);
        let mut requests = Vec::new();
        while let Ok(Some(size)) = wire::frame_size(&stream) {
            if let Ok(Frame::Usual(FrameKind::Message, request)) = wire::open_any(&stream.split_to(size)) {
                requests.push(request);
            }
        }
        for message in run_cluster(protocol.name, &requests).iter().chain(&requests) {
            seeds.insert((index, message.first().copied(), message.len()), numbered(index, message));
        }
    }
    seeds.into_values().collect()
}

/// Boots servers, fires their first timers to elect a leader, and sends them the requests. Returns
/// all messages that the servers send.
fn run_cluster(protocol: &str, requests: &[Bytes]) -> Vec<Bytes> {
    let protocol = reference_system::built_in::find_protocol(protocol).unwrap();
    let mut rng = Seed(1).rng();
    let mut outs = Vec::from_iter((0..NODES).map(|_| Out::new()));
    let boot = |(node, out)| {
        let context = &mut Context { now: Now::default(), rng: &mut rng, out };
        protocol.boot(&Parameters::new(), NODES).unwrap()(node, Default::default(), context)
    };
    let servers = NodeId::all(NODES).zip(&mut outs).map(boot).collect();
    let mut cluster = FuzzCluster { servers, outs, rng, now: Time::ZERO, timers: BTreeMap::new(), sent: Vec::new() };
    cluster.deliver(VecDeque::new());
    (0..6).for_each(|_| cluster.fire_timer());
    for message in requests {
        let input = |node| (node, Input::Message { from: Address::Client(0), message: message.clone() });
        cluster.deliver((0..NODES).map(input).collect());
    }
    cluster.fire_timer();
    cluster.sent
}

/// Servers with zero-latency network and disks. Unlike the simulator, it passes encoded messages.
struct FuzzCluster {
    servers: Vec<Box<dyn Actor<Message = Bytes>>>,
    outs: Vec<Out<Bytes>>,
    rng: base::Rng,
    now: Time,
    timers: BTreeMap<(usize, u32), Time>,
    sent: Vec<Bytes>,
}

impl FuzzCluster {
    fn fire_timer(&mut self) {
        let Some((&(node, timer), &due)) = self.timers.iter().min_by_key(|(_, due)| **due) else { return };
        self.timers.remove(&(node, timer));
        self.now = due;
        self.deliver([(node, Input::Timer(TimerId(timer)))].into());
    }

    /// Delivers the inputs, and all inputs that they cause.
    fn deliver(&mut self, mut inputs: VecDeque<(usize, Input<Bytes>)>) {
        (0..NODES).for_each(|node| self.collect(node, &mut inputs));
        while let Some((node, input)) = inputs.pop_front() {
            let now = Now { monotonic: self.now, wall: self.now };
            let context = &mut Context { now, rng: &mut self.rng, out: &mut self.outs[node] };
            self.servers[node].step(context, input);
            self.servers[node].step(context, Input::BatchEnd);
            self.collect(node, &mut inputs);
        }
    }

    fn collect(&mut self, node: usize, inputs: &mut VecDeque<(usize, Input<Bytes>)>) {
        for output in self.outs[node].drain() {
            match output {
                Output::Send { to, message, .. } => {
                    self.sent.push(message.clone());
                    if let Address::Node(to) = to {
                        inputs.push_back((
                            to.index(),
                            Input::Message { from: Address::Node(NodeId(node as u16)), message },
                        ));
                    }
                }
                Output::Write { barrier, .. } | Output::Append { barrier, .. } => {
                    inputs.push_back((node, Input::Durable(barrier)))
                }
                Output::SetTimer { timer, after } => drop(self.timers.insert((node, timer.0), self.now + after)),
                Output::CancelTimer(timer) => drop(self.timers.remove(&(node, timer.0))),
                _ => {}
            }
        }
    }
}
