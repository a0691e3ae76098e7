use std::collections::BTreeSet;

use super::*;
use crate::case::DrawnFault;
use crate::coverage::failovers::Takeover;
use crate::space::BasePlan;
use crate::testing::{DrySearch, cluster, run_with_outage, run_with_threads, services};

/// The cases after a failover that has taken 20 s.
fn cases(plan: BasePlan) -> Vec<Case> {
    DrySearch::new(plan).after(run_with_outage(Takeover::After(20_000))).cases(&SEQUENCES)
}

fn moves(cases: &[Case]) -> BTreeSet<&str> {
    cases.iter().flat_map(|case| &case.moves).map(String::as_str).collect()
}

fn targets<'a>(faults: impl IntoIterator<Item = &'a DrawnFault>) -> BTreeSet<&'a str> {
    faults.into_iter().filter_map(|fault| fault.name_in("target")).collect()
}

#[test]
fn services_without_replicas_get_none() {
    assert_eq!(cases(services("")), []);
}

#[test]
fn the_first_case_only_takes_the_leader_away() {
    let cases = DrySearch::new(cluster("")).cases(&SEQUENCES);
    assert_eq!(cases[0].moves, ["failover"]);
    assert_eq!(targets(&cases[0].faults), ["leader"].into());
}

#[test]
fn a_stale_majority_gives_each_replica_a_role_and_outlasts_failovers() {
    let case = cases(cluster("")).remove(0);
    let [lagging, _, crash, cut, _] = &case.faults[..] else { panic!("{case:?}") };
    assert_eq!(targets(&case.faults).len(), 5);
    assert!(crash.kind.is_crash() && lagging.lasts_ms > 20_000 && cut.end_ms() > crash.end_ms() + 20_000);
    assert_eq!([crash.at_ms, cut.at_ms], [lagging.end_ms(); 2]);
    assert_eq!(case.waits_ms.len(), 2);
}

#[test]
fn damage_takes_turns_with_crashes_and_no_wipe_meets_a_stale_majority() {
    let cases = cases(cluster("explore.faults = ['kill', 'partition', 'flip-bit', 'wipe']"));
    let harms = |name: &str| {
        let with_move = cases.iter().filter(|case| case.moves[0] == name);
        let harms = with_move.filter_map(|case| case.faults.iter().find(|fault| fault.kind.restarts));
        BTreeSet::from_iter(harms.map(|fault| fault.kind.name))
    };
    assert_eq!(harms("stale-majority"), ["flip-bit", "kill"].into());
    let before_leading = harms("restarted-node-leads");
    assert!(before_leading.contains("kill") && before_leading.len() > 1, "{before_leading:?}");
}

#[test]
fn the_hurt_node_of_a_pair_leads_even_without_partitions() {
    let cases = cases(cluster("explore = { faults = ['kill', 'pause'], nodes = ['n1', 'n2'] }"));
    for name in ["restarted-node-leads", "lagging-node-leads"] {
        let case = cases.iter().find(|case| case.moves[0] == name).unwrap();
        assert_eq!(targets(&case.faults[..2]).len(), 2);
        assert!(case.faults[1].lasts_ms > 20_000);
    }
}

#[test]
fn no_move_needs_a_leader_probe() {
    let mut plan = cluster("faults.beyond_quorum = true");
    plan.has_leader = false;
    let cases = cases(plan);
    assert_eq!(moves(&cases).len(), MOVES.len());
    assert!(cases.iter().all(|case| !targets(&case.faults).contains("leader")));
}

#[test]
fn moves_stay_within_the_failure_model() {
    let limited = cases(cluster("explore = { faults = ['kill', 'partition', 'wipe'], nodes = ['n1', 'n2', 'n4'] }"));
    assert!(!moves(&limited).contains("crash-all"));
    for case in limited {
        assert!(targets(&case.faults).is_subset(&["n1", "n2", "n4"].into()));
        assert!(targets(case.faults.iter().filter(|fault| fault.kind.is_destructive())).len() <= 1);
    }
    for case in cases(cluster("explore.min_gap = '9s'")) {
        assert!(case.faults.windows(2).all(|pair| pair[0].end_ms() + 9_000 <= pair[1].at_ms));
    }
}

#[test]
fn a_node_crashes_while_it_is_held() {
    let cases = DrySearch::new(cluster("")).after(run_with_threads(2)).cases(&HELD_CRASHES);
    assert!(!cases.is_empty());
    for pair in cases.iter().flat_map(|case| case.faults.chunks(2)) {
        assert_eq!(pair[0].functions, ["syscall:write"]);
        assert!(pair[1].kind.is_crash() && pair[1].at_ms < pair[0].end_ms());
        assert_eq!(targets(pair).len(), 1);
    }
}
