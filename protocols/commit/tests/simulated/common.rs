//! Helpers that build simulated clusters for the tests of the commit protocols.

#![allow(dead_code)] // each protocol uses a part

#[path = "../../../../crates/testkit/worlds.rs"]
mod worlds;

use base::{NodeId, Rng, Seed};
use commit::{CommitKv, Settings};
use history::import::{self, Format};
use history::{Datum, Function, Invocation, Outcome};
use proto::Target;
use sim::{Exchange, OperationGenerator, Options, World};

pub use worlds::*;

/// Every key on two nodes, so that every write needs agreement; and checkpoints all the time.
pub fn settings(nodes: usize) -> Settings {
    Settings { copies: 2.min(nodes), checkpoint: 10, ..Settings::new(nodes) }
}

pub fn world(settings: Settings, options: Options) -> World {
    let nodes = settings.nodes;
    World::new(CommitKv::new(settings), nodes, options)
}

/// Transactions that append to lists and read others.
pub struct Appends {
    pub seed: u64,
    pub keys: u64,
}

impl OperationGenerator for Appends {
    fn next(&mut self, index: u64, _client: u32) -> Invocation {
        let mut rng = Rng::new(Seed(self.seed).nth(index));
        let mut step = |part: u64| -> Datum {
            // A key is left behind after a while, so that lists stay short.
            let key = Datum::from((index / 100 * self.keys + rng.below(self.keys)) as i64);
            if rng.chance(0.5) {
                ["r".into(), key, Datum::Nil].into()
            } else {
                ["append".into(), key, Datum::from((index * 4 + part) as i64)].into()
            }
        };
        let steps: Vec<Datum> = (0..1 + index / 7 % 4).map(&mut step).collect();
        Invocation::new("txn", Function::Txn, 0, Datum::list(steps))
    }
}

/// Starts clients that send transactions over `keys` keys to any node.
pub fn start_transactions(world: &mut World, clients: usize, keys: u64, seed: u64) {
    let nodes = world.servers() as u64;
    let target = move |index| Target::Node(NodeId((index % nodes) as u16));
    world.drive_generator(clients, (ms(0), ms(10)), Box::new(Appends { seed, keys }), target);
}

/// Whether the transactions of a world are strictly serializable.
pub fn check_transactions(world: &World) -> check::Report {
    let mut text = String::new();
    for Exchange { operation, asked, answer } in world.exchanges() {
        let process = operation.process.0;
        let sent = operation.sent.nanos();
        let outcome = operation.completion.outcome;
        let value = if answer.is_ok() { answer.value() } else { asked.value() };
        text += &format!(r#"{{"process":{process},"f":"txn","value":{value},"outcome":"{outcome}","sent":{sent}"#);
        text +=
            &if outcome == Outcome::Info { "}\n".into() } else { format!(",\"done\":{}}}\n", operation.done.nanos()) };
    }
    let events = import::read(text.as_bytes(), Format::JsonLines).expect("a history");
    let workload = check::Workload::find("list-append").expect("there is such a workload");
    workload.check(&events, &check::CheckRequest::default()).expect("a history of it")
}
