//! Benchmarks the simulator's messages per CPU-second, with a trivial echo protocol and three
//! workloads:
//!
//! - *mesh*: each of 5 nodes sends 16 bytes to each other node every 10 simulated ms, and the
//!   receiver echoes them;
//! - *window*: 4 nodes each keep 16 requests of 16 bytes in flight to a fifth, which echoes them;
//! - *big*: mesh with 200 nodes.
//!
//! Latency is uniform from 1 to 10 ms, without loss. Each workload runs again with decisions and
//! coverage recorded. The baseline is a bare loop with a binary heap and one random number per
//! message. It prints the median and the range of five runs of about ten million messages, because
//! the kernel reports thread time in steps of a few milliseconds.
//!
//! ```text
//! cargo run --release -p assize-sim --example messages [NAME]
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use base::{Bytes, NodeId, Rng, Seed};
use proto::{Actor, Address, Context, DecodeError, Input, Message, Protocol, RecoveredState, TimerId};
use sim::{Network, Options, World};
use testkit::cpu_seconds;

const TICK: TimerId = TimerId(0);
const PERIOD: Duration = Duration::from_millis(10);
const WINDOW: usize = 16;

#[derive(Clone, Copy)]
enum Workload {
    Mesh,
    Window,
}

struct Echo {
    workload: Workload,
    nodes: usize,
}

/// A 16-byte message, with a flag that requests an echo.
#[derive(Clone, Debug, Hash)]
struct Ping {
    wants_echo: bool,
    number: u64,
}

impl Message for Ping {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.push(u8::from(self.wants_echo));
        buffer.extend_from_slice(&self.number.to_le_bytes());
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let number = bytes.get(1..9).and_then(|word| word.try_into().ok()).map(u64::from_le_bytes);
        number.map(|number| Ping { wants_echo: bytes[0] == 1, number }).ok_or(DecodeError("a short ping".into()))
    }

    fn kind(&self) -> &'static str {
        "ping"
    }
}

struct Server {
    workload: Workload,
    me: NodeId,
    nodes: usize,
    seen: u64,
}

impl Actor for Server {
    type Message = Ping;

    fn step(&mut self, ctx: &mut Context<'_, Ping>, input: Input<Ping>) {
        match input {
            Input::Message { from, message } if message.wants_echo => {
                ctx.out.send(from, Ping { wants_echo: false, number: message.number });
            }
            Input::Message { from, .. } => {
                self.seen += 1;
                if let Workload::Window = self.workload {
                    ctx.out.send(from, Ping { wants_echo: true, number: self.seen });
                }
            }
            Input::Timer(TICK) => {
                for peer in NodeId::all(self.nodes).filter(|peer| *peer != self.me) {
                    ctx.out.send(Address::Node(peer), Ping { wants_echo: true, number: self.seen });
                }
                ctx.out.set_timer(TICK, PERIOD);
            }
            _ => {}
        }
    }

    fn features(&self) -> u64 {
        self.seen & 1
    }
}

struct Client;

impl Actor for Client {
    type Message = Ping;

    fn step(&mut self, _ctx: &mut Context<'_, Ping>, _input: Input<Ping>) {}
}

impl Protocol for Echo {
    type Message = Ping;
    type Server = Server;
    type Client = Client;

    fn boot(&self, me: NodeId, _disk: RecoveredState, ctx: &mut Context<'_, Ping>) -> Server {
        match self.workload {
            Workload::Mesh => ctx.out.set_timer(TICK, ctx.rng.duration(Duration::ZERO..=PERIOD)),
            Workload::Window if me.0 > 0 => {
                (0..WINDOW).for_each(|_| ctx.out.send(Address::Node(NodeId(0)), Ping { wants_echo: true, number: 0 }));
            }
            Workload::Window => {}
        }
        Server { workload: self.workload, me, nodes: self.nodes, seen: 0 }
    }

    fn client(&self, _ctx: &mut Context<'_, Ping>) -> Client {
        Client
    }
}

fn main() {
    println!("{:<28}{:>14}{:>20}", "messages per CPU-second", "median", "range");
    report("mesh, bare", || run_bare(Workload::Mesh, 5, 2_500_000_000_000));
    report("window, bare", || run_bare(Workload::Window, 5, 900_000_000_000));
    report("big, bare", || run_bare(Workload::Mesh, 200, 1_250_000_000));
    for record in [false, true] {
        let note = if record { ", recorded and covered" } else { "" };
        report(&format!("mesh{note}"), || run(Workload::Mesh, 5, Duration::from_secs(2_500), record));
        report(&format!("window{note}"), || run(Workload::Window, 5, Duration::from_secs(900), record));
        report(&format!("big{note}"), || run(Workload::Mesh, 200, Duration::from_millis(1_250), record));
    }
}

fn report(name: &str, run: impl Fn() -> f64) {
    if std::env::args().nth(1).is_some_and(|only| only != name) {
        return;
    }
    let mut rates: Vec<f64> = (0..5).map(|_| run() / 1e6).collect();
    rates.sort_by(f64::total_cmp);
    println!("{name:<28}{:>12.1} M{:>12.1} – {:.1} M", rates[2], rates[0], rates[4]);
}

/// Messages per CPU-second of one run.
fn run(workload: Workload, nodes: usize, span: Duration, record: bool) -> f64 {
    let options = Options {
        seed: Seed(1),
        network: Network::reliable(),
        connections: false,
        record,
        coverage: record,
        ..Options::default()
    };
    let mut world = World::new(Echo { workload, nodes }, nodes, options);
    let before = cpu_seconds();
    world.run_for(span).expect("there is nothing to violate");
    world.messages() as f64 / (cpu_seconds() - before)
}

/// The same messages for `span` nanoseconds in a bare delivery loop, without a `World`. This is the
/// baseline for the simulator's throughput.
fn run_bare(workload: Workload, nodes: u32, span: u64) -> f64 {
    let (mut rng, mut queue, mut messages) = (Rng::new(Seed(1)), BinaryHeap::new(), 0u64);
    let mut send = |queue: &mut BinaryHeap<_>, now: u64, from: u32, to: u32, wants_echo: bool| {
        messages += 1;
        queue.push(Reverse((now + 1_000_000 + rng.below(9_000_000), messages, from, to, wants_echo)));
    };
    match workload {
        Workload::Mesh => {
            (0..nodes).for_each(|node| queue.push(Reverse((u64::from(node) * 1_000, 0, node, node, true))))
        }
        Workload::Window => (0..WINDOW as u32 * 4).for_each(|index| send(&mut queue, 0, 1 + index % 4, 0, true)),
    }
    let before = cpu_seconds();
    while let Some(Reverse((now, _, from, to, wants_echo))) = queue.pop()
        && now < span
    {
        if from == to {
            (0..nodes).filter(|peer| *peer != from).for_each(|peer| send(&mut queue, now, from, peer, true));
            queue.push(Reverse((now + PERIOD.as_nanos() as u64, 0, from, to, true)));
        } else if wants_echo || matches!(workload, Workload::Window) {
            send(&mut queue, now, to, from, !wants_echo);
        }
    }
    messages as f64 / (cpu_seconds() - before)
}
