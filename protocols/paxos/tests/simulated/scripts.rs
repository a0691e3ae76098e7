//! Runs the Paxos scenario scripts in `testdata/*.txt` and compares their transcripts.

use paxos::PaxosRegister;
use sim::World;

#[test]
fn scenarios() {
    testkit::script::check(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata"), |script| {
        sim::script::run(script, |cluster| {
            let paxos = PaxosRegister::parse(&cluster.parameters, cluster.nodes)?;
            Ok(World::new(paxos, cluster.nodes, cluster.options.clone()))
        })
    });
}
