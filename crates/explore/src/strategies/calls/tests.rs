use runner::calls::TlsContent;

use super::*;
use crate::coverage::calls::CallImpact::{Read, Unknown, Write};
use crate::coverage::calls::CallOrigin::{Background, Request};
use crate::reporting::calls::CallSummary;
use crate::search_run::{Outcome, SearchRun};
use crate::testing::{DrySearch, cluster, run_with_http_link, services};

const COMMIT: &str = r#"COMMIT (INSERT "orders")"#;
const SHOP: [(&str, CallImpact, CallOrigin); 3] =
    [("SELECT ?", Read, Request), ("SELECT jobs", Read, Background), (COMMIT, Write, Request)];

fn run_with(calls: &[(&str, CallImpact, CallOrigin)], wait_ms: u64) -> SearchRun {
    let profiles = calls.iter().map(|&(name, impact, origin)| {
        let call = LinkCall { from: "n1".into(), to: "n2".into(), name: name.into() };
        CallProfile { call, impact, origin, wait_ms, tls: None }
    });
    let mut run = run_with_http_link();
    run.reach.call_profiles = profiles.collect();
    run
}

fn cases(settings: &str, wait_ms: u64) -> Vec<Case> {
    DrySearch::new(services(settings)).after(run_with(&SHOP, wait_ms)).cases(&CALLS)
}

fn names(case: &Case) -> Vec<String> {
    case.faults.iter().map(|fault| LinkCall::from_fault(fault).unwrap().name).collect()
}

/// The run of the first case, in which only these faults have hit.
fn run_with_hits(indices: &[usize]) -> SearchRun {
    let mut case = cases("", 200).remove(0);
    indices.iter().for_each(|index| case.faults[*index].began_ms = Some(1));
    SearchRun::new(case, Outcome::Passed)
}

#[test]
fn commits_come_first_and_pollers_last() {
    let first = cases("", 200).remove(0);
    assert_eq!(names(&first), [COMMIT, COMMIT, COMMIT, COMMIT, "SELECT ?", "SELECT ?", "SELECT jobs", "SELECT jobs"]);
    assert!(first.faults.windows(2).all(|pair| pair[0].end_ms() < pair[1].at_ms));
    assert_eq!(first.faults[3].class(), format!("kill at the call `{COMMIT}`"));
}

#[test]
fn the_failure_model_decides_the_kinds_and_who_is_killed() {
    let kinds = |settings| {
        let faults = cases(settings, 200).into_iter().flat_map(|case| case.faults);
        Vec::from_iter(BTreeSet::from_iter(faults.map(|fault| fault.kind.name()))).join(" ")
    };
    assert_eq!(kinds("phases.load = '1s'"), "delay kill lost-reply reset");
    assert_eq!(kinds("explore.nodes = ['db']"), "delay lost-reply reset");
    assert_eq!(kinds("explore.faults = ['kill', 'pause']"), "kill");
    assert_eq!(kinds("explore.faults = []"), "");
}

#[test]
fn faults_keep_the_least_gap() {
    for case in [200, u64::MAX].into_iter().flat_map(|wait_ms| cases("explore.min_gap = '3s'", wait_ms)) {
        let is_apart = |pair: &[DrawnFault]| pair[0].trigger.is_none() && pair[0].end_ms() + 3_000 <= pair[1].at_ms;
        assert!(case.faults.windows(2).all(is_apart));
    }
}

#[test]
fn rare_calls_get_one_fault_each_from_the_start() {
    let first = cases("", u64::MAX).remove(0);
    assert_eq!(names(&first), [COMMIT, "SELECT ?", "SELECT jobs"]);
    assert!(first.faults.iter().all(|fault| fault.at_ms == 0));
}

#[test]
fn one_rare_write_waits_for_the_frequent_ones() {
    let rare = run_with(&[("SET once", Write, Request)], u64::MAX);
    let cases = DrySearch::new(services("")).after(run_with(&SHOP, 200)).after(rare).cases(&CALLS);
    assert_eq!([0, 1].map(|index| names(&cases[index]).remove(0)), [COMMIT, "SET once"]);
}

#[test]
fn clusters_get_no_case() {
    assert_eq!(DrySearch::new(cluster("")).after(run_with(&SHOP, 200)).cases(&CALLS), []);
    let run = || run_with(&[(ANY_TURN, Unknown, Request), ("PUT /leader", Write, Background)], 200);
    assert_eq!(DrySearch::new(services("")).after(run()).cases(&CALLS), []);
    let mut application = services("");
    application.nodes.applications.push("n1".into());
    assert_eq!(names(&DrySearch::new(application).after(run()).cases(&CALLS)[0])[0], ANY_TURN);
}

#[test]
fn calls_that_never_come_again_are_given_up() {
    let search = DrySearch::new(services("")).after(run_with(&SHOP, 200));
    let mut search = (0..MAX_MISSES).fold(search, |search, _| search.after(run_with_hits(&[4])));
    assert_eq!(names(&search.cases(&CALLS)[0]), ["SELECT ?"]);
}

#[test]
fn stored_runs_restore_the_coverage() {
    let plan = services("explore.nodes = ['db']");
    let mut first = Coverage::default();
    let mut resumed = Coverage::default();
    for mut run in [run_with(&SHOP, 200), run_with_hits(&[0, 1, 2, 4])] {
        first.add(&mut run, &plan);
        resumed.add(&mut serde_json::from_str(&serde_json::to_string(&run).unwrap()).unwrap(), &plan);
    }
    let expected = [
        "calls of requests tried: 2 of 2, and 1 in every way",
        "background calls tried: 0 of 1, and 0 in every way",
        "not killed after their writes, because `system.services` or `explore.nodes` spares them: web",
    ];
    assert_eq!(CallSummary::new(&plan, &resumed).lines(), expected);
}

#[test]
fn the_summary_says_where_tls_hides_the_calls() {
    let plan = services("");
    let mut run = run_with(&[SHOP[2], (ANY_TURN, Unknown, Request)], 200);
    run.reach.call_profiles[1].tls = Some(TlsContent::Mysql);
    let mut coverage = Coverage::default();
    coverage.add(&mut run, &plan);
    let expected = "TLS hides the statements; to see them, connect with `ssl-mode=DISABLED`; on the links: web → db";
    assert_eq!(CallSummary::new(&plan, &coverage).lines().last().unwrap(), expected);
}

#[test]
fn failures_are_grouped_by_their_call() {
    assert!(run_with_hits(&[3, 6]).has_faults_like(&run_with_hits(&[0])));
    assert!(!run_with_hits(&[4, 5]).has_faults_like(&run_with_hits(&[2])));
}

#[test]
fn a_saved_failure_keeps_its_faults() {
    let case = cases("", 200).remove(0);
    let saved = services(&format!("seed = 1\nvirtual.found_with.assize = '0.2.0'\nfaults.at = {}", case.faults_toml()));
    assert_eq!(saved.saved_case.unwrap().faults, case.faults);
}

#[test]
fn the_commits_of_clients_are_only_delayed_and_up_to_their_timeout() {
    let call = LinkCall { from: CLIENTS.into(), to: "all".into(), name: "EndTxn".into() };
    let profile = CallProfile { call, impact: Write, origin: Request, wait_ms: 500, tls: None };
    let mut first_run = SearchRun::new(Case::default(), Outcome::Passed);
    first_run.reach.call_profiles = vec![profile];
    let case = DrySearch::new(cluster("")).after(first_run).cases(&CALLS).remove(0);
    assert!(case.faults.iter().all(|fault| fault.kind == &DELAY && fault.name_in("from") == Some(CLIENTS)));
    let delays =
        case.faults.iter().map(|fault| fault.name_in("delay").unwrap().trim_end_matches("ms").parse().unwrap());
    let delays: BTreeSet<u64> = delays.collect();
    assert!(delays.first() < Some(&500) && (Some(&1_000)..=Some(&2_000)).contains(&delays.last()), "{delays:?}");
}
