//! Prints the average number of hops per lookup for several ring sizes: `cargo run --release -p
//! assize-ring --example hops`.

use std::time::Duration;

use base::{NodeId, Rng, Seed};
use history::Request;
use proto::Target;
use ring_kv::{RingKv, Settings};
use sim::{Network, Options, World};

fn main() {
    println!("| members | lookups | hops, on average | half of log2 |\n| ---: | ---: | ---: | ---: |");
    for nodes in [8, 16, 32, 64, 128, 256, 512, 1024] {
        let options = Options { seed: Seed(1), network: Network::reliable(), ..Options::default() };
        let mut world = World::new(RingKv::new(Settings::new(nodes)), nodes, options);
        // Let every finger be refreshed once.
        world.run_for(Duration::from_secs(4)).expect("nothing is broken");
        world.drive(20, (Duration::ZERO, Duration::from_millis(5)), move |index| {
            let mut rng = Rng::new(Seed(1).nth(index));
            let key = rng.next_u64() as u32;
            let node = NodeId(rng.below(nodes as u64) as u16);
            Some((Request::read(key), Target::Node(node)))
        });
        world.run_for(Duration::from_secs(3)).expect("nothing is broken");
        let gauge = |name: &str| -> u64 {
            let seen = NodeId::all(nodes).filter_map(|node| world.observe(node));
            seen.flat_map(|seen| seen.gauges).filter(|(gauge, _)| *gauge == name).map(|(_, value)| value).sum()
        };
        let lookups = gauge("lookups");
        let hops = gauge("hops");
        let average = hops as f64 / lookups.max(1) as f64;
        println!("| {nodes} | {lookups} | {average:.1} | {:.1} |", (nodes as f64).log2() / 2.0);
    }
}
