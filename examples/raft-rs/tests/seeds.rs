//! Tests that a short seed search finds nothing in unmodified raft-rs, and that a seed determines
//! the run.

use std::time::Duration;

use raft_rs_in_the_world::subject::RaftRsSubject;
use sim::Transcript;
use sim::explore::{Case, Scope, search_seeds};

#[test]
fn a_short_search_finds_nothing() {
    let totals =
        search_seeds(&RaftRsSubject, &Scope::default(), 1, &mut |totals| totals.runs < 100).expect("right settings");
    assert_eq!((totals.found, totals.undecided), (None, 0));
}

/// raft-rs draws election timeouts from a thread-local RNG. The server must replace them, or two
/// runs of one seed would differ.
#[test]
fn one_seed_is_one_run() {
    let scope = Scope { storm: Duration::from_secs(5), ..Scope::default() };
    for seed in 0..20 {
        let case = Case::draw(seed, &scope, &RaftRsSubject);
        let [first, second] = [0, 1].map(|_| case.run(&RaftRsSubject, Transcript::Off).expect("right settings"));
        assert_eq!(first, second, "seed {seed}");
        assert!(first.operations > 0, "clients ask");
    }
}
