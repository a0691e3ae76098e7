//! raft-rs as it is keeps its promises, and one seed is one run.

use std::time::Duration;

use raft_rs_in_the_world::specimen::RaftRsSpecimen;
use sim::Transcript;
use sim::explore::{Case, Scope, search_seeds};

#[test]
fn a_short_hunt_finds_nothing() {
    let hunted = search_seeds(&RaftRsSpecimen, &Scope::default(), 1, &mut |hunted| hunted.runs < 100).expect("right settings");
    assert_eq!((hunted.found, hunted.undecided), (None, 0));
}

/// raft-rs draws its election timeouts from a generator of the thread. They are replaced, or two
/// runs of one seed would differ.
#[test]
fn one_seed_is_one_run() {
    let scope = Scope { storm: Duration::from_secs(5), ..Scope::default() };
    for seed in 0..20 {
        let case = Case::draw(seed, &scope, &RaftRsSpecimen);
        let [first, second] = [0, 1].map(|_| case.run(&RaftRsSpecimen, Transcript::Off).expect("right settings"));
        assert_eq!(first, second, "seed {seed}");
        assert!(first.operations > 0, "clients ask");
    }
}
