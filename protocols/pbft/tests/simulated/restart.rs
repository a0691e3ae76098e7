//! Tests that a restarted PBFT server remembers enough to reject a Byzantine primary's conflicting
//! proposal.

use std::collections::VecDeque;
use std::sync::Arc;

use base::{NodeId, Rng, Seed, Time};
use pbft::keys::{Keys, Signer, SimulatedKeys};
use pbft::{Message, Replica, Request, Settings};
use proto::kv::Kv;
use proto::{Access, Actor, Address, Context, DiskWrite, Input, Now, Out, Output, RecoveredState, TimerId};

use crate::common::ms;

const SERVERS: usize = 4;
/// The Byzantine primary of view 1.
const BYZANTINE_PRIMARY: NodeId = NodeId(1);

fn settings() -> Settings {
    Settings { keys: Arc::new(SimulatedKeys(Seed(0))), ..Settings::new(SERVERS) }
}

/// Servers without a world: each test decides what arrives.
struct Servers {
    servers: Vec<Replica<Kv>>,
    rng: Rng,
    now: Now,
}

impl Servers {
    fn new() -> Self {
        let mut all = Servers { servers: Vec::new(), rng: Rng::new(Seed(1)), now: Now::default() };
        for node in NodeId::all(SERVERS) {
            let server = all.boot(node, RecoveredState::default());
            all.servers.push(server);
        }
        all
    }

    fn boot(&mut self, node: NodeId, disk: RecoveredState) -> Replica<Kv> {
        let mut out = Out::new();
        Replica::boot(node, settings(), disk, &mut Context { now: self.now, rng: &mut self.rng, out: &mut out })
    }

    /// Steps a server with an input, and makes its writes durable.
    fn step(&mut self, node: NodeId, input: Input<Message>) -> Vec<Output<Message>> {
        let mut out = Out::new();
        let mut done = Vec::new();
        for input in [input, Input::BatchEnd] {
            let mut ctx = Context { now: self.now, rng: &mut self.rng, out: &mut out };
            self.servers[node.index()].step(&mut ctx, input);
            done.extend(out.drain());
        }
        done
    }

    /// Delivers everything that `passes` lets through, and all that follows from it; says what was
    /// sent.
    fn deliver(&mut self, sent: Vec<(NodeId, Output<Message>)>, passes: impl Fn(&Message) -> bool) -> Vec<Message> {
        let mut queue = VecDeque::from(sent);
        let mut said = Vec::new();
        while let Some((from, output)) = queue.pop_front() {
            let Output::Send { to: Address::Node(to), message, .. } = output else { continue };
            said.push(message.clone());
            if passes(&message) {
                let done = self.step(to, Input::Message { from: Address::Node(from), message });
                queue.extend(done.into_iter().map(|output| (to, output)));
            }
        }
        said
    }

    /// The same happens to all of them.
    fn all(&mut self, input: &Input<Message>) -> Vec<(NodeId, Output<Message>)> {
        let mut sent = Vec::new();
        for node in NodeId::all(SERVERS) {
            sent.extend(self.step(node, input.clone()).into_iter().map(|output| (node, output)));
        }
        sent
    }
}

fn request() -> Request {
    let access = Access::Command(vec![1, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0].into());
    let signature = SimulatedKeys(Seed(0)).sign(Signer::Client(9), &Request::signed_bytes(9, 1, &access));
    Request { client: 9, number: 1, access, signature }
}

/// A batch is prepared everywhere and re-proposed in the next view. A server enters that view and
/// crashes before it logs its vote. It must then reject another batch for the same slot, because
/// the first may have been executed elsewhere.
#[test]
fn a_reproposed_slot_stays_assigned_after_a_restart() {
    let mut all = Servers::new();
    let asked = Input::Message { from: Address::Client(0), message: Message::Request(request()) };
    let sent = all.all(&asked);
    all.deliver(sent, |message| !matches!(message, Message::Commit(_)));

    // No server executes it, so all start a view change.
    all.now = Now { monotonic: Time::ZERO + ms(5_000), ..all.now };
    let sent = all.all(&Input::Timer(TimerId(0)));
    let said = all.deliver(sent, |message| matches!(message, Message::ViewChange(_)));
    let begun = said.iter().find_map(|message| match message {
        Message::NewView(new) => Some(Arc::clone(new)),
        _ => None,
    });
    let begun = begun.expect("view 1 begins");
    let [proposal] = &begun.proposals[..] else { panic!("one batch is proposed again: {:?}", begun.proposals) };

    let told = Input::Message { from: Address::Node(BYZANTINE_PRIMARY), message: Message::NewView(Arc::clone(&begun)) };
    let written = all.step(NodeId(0), told);
    let mut disk = RecoveredState::default();
    let first = written.into_iter().find_map(|output| match output {
        Output::Write { write: DiskWrite::Put { name, bytes }, .. } => Some((name.into_owned(), bytes)),
        _ => None,
    });
    disk.blobs.extend(first);
    let server = all.boot(NodeId(0), disk);
    assert_eq!(server.view(), 1);
    all.servers[0] = server;

    let honest = Message::PrePrepare(proposal.clone(), pbft::Batch::from_requests(&[request()]));
    let mut rng = Rng::new(Seed(3));
    let lie = all.servers[BYZANTINE_PRIMARY.index()].lie(&honest, &mut rng).expect("another batch");
    let Message::PrePrepare(other, _) = &lie else { panic!("{lie:?}") };
    assert_ne!(other.digest, proposal.digest);
    let votes = |done: Vec<Output<Message>>| {
        let digest = |output| match output {
            Output::Send { message: Message::Prepare(vote), .. } => Some(vote.digest),
            _ => None,
        };
        done.into_iter().filter_map(digest).next()
    };
    let done = all.step(NodeId(0), Input::Message { from: Address::Node(BYZANTINE_PRIMARY), message: lie });
    assert_eq!(votes(done), None, "it votes for what the liar says");
    // It still accepts the re-proposed batch when that arrives.
    let found = Message::Found { slot: 1, batch: pbft::Batch::from_requests(&[request()]) };
    let done = all.step(NodeId(0), Input::Message { from: Address::Node(NodeId(3)), message: found });
    assert_eq!(votes(done), Some(proposal.digest));
}
