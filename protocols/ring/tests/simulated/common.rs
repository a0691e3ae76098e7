//! Helpers that build simulated clusters for the tests of the ring store.

#![allow(dead_code)] // each protocol uses a part

#[path = "../../../../crates/testkit/worlds.rs"]
mod worlds;

use base::{NodeId, Rng, Seed};
use history::Request;
use proto::Target;
use ring_kv::{RingKv, Settings};
use sim::{Options, World};

pub use worlds::*;

pub fn world(settings: Settings, options: Options) -> World {
    let nodes = settings.nodes;
    World::new(RingKv::new(settings), nodes, options)
}

/// Reads and writes of `keys` keys, sent to all servers.
pub fn reads_and_writes(seed: u64, nodes: usize, keys: u64) -> impl Fn(u64) -> Option<(Request, Target)> {
    move |index| {
        let mut rng = Rng::new(Seed(seed).nth(index));
        let key = rng.below(keys) as u32;
        let request = if rng.chance(0.5) { Request::read(key) } else { Request::write(key, index + 1) };
        let node = NodeId(rng.below(nodes as u64) as u16);
        Some((request, [Target::Leader, Target::Node(node), Target::Only(node)][rng.below(3) as usize]))
    }
}
