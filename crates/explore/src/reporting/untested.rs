//! What a search was asked for and has not tested.
//!
//! Random faults and schedules have no end, so the time that runs out for them is no gap. The tests of a
//! recording or an API are a finite list.

use std::collections::BTreeSet;
use std::time::Duration;

use api::{LearningRecord, TestLedger, TestName};
use base::units::show_duration;
use report::{Untested, UntestedKind, UntestedList};

use crate::coverage::Coverage;
use crate::kinds::ACTION;
use crate::reporting::recording::settled_ledger;
use crate::reporting::summary::{counted, faults_by_kind, reason_signature, tally};
use crate::search_run::SearchRun;
use crate::space::BasePlan;
use crate::strategies::{pairs, request_calls};

/// A reason for no verdict keeps recurring if so many runs have it, and at least one in [`RECURRING_ONE_IN`].
const MIN_RECURRING_RUNS: usize = 3;
const RECURRING_ONE_IN: usize = 5;
const MAX_NAME_CHARACTERS: usize = 100;
const MAX_LISTED: usize = 8;

/// The list of a search that has ended. `jobs` is how many of its runs go on at once.
pub(crate) fn collect(plan: &BasePlan, runs: &[SearchRun], coverage: &Coverage, jobs: usize) -> UntestedList {
    let mut list = UntestedList::default();
    let ledger = settled_ledger(runs, coverage);
    list.extend(ledger.untested());
    // A search that is aimed at some pairs does not ask for the other writes.
    let learning = plan.api.aimed_pairs.is_empty().then_some(&plan.api.learning);
    list.extend(learning.into_iter().flat_map(LearningRecord::untested));
    if plan.api.has_recording {
        list.extend(ledger.never_raced(&plan.api.pairs));
    }
    // A search that has found a bug may have ended there, and one without a run says so itself.
    if !runs.is_empty() && runs.iter().all(|run| run.symptoms().next().is_none()) {
        list.extend(unused_faults(plan, runs, coverage));
        list.extend(plan.faults.restarts.untested_upgrade(&plan.faults.kinds));
        list.extend(recurring_reasons(runs));
        list.extend(learning.into_iter().flat_map(untried_writes));
        list.extend(untested_actions(plan, runs));
        let left = tests_without_turn(plan, coverage, &ledger);
        let reason = out_of_time_reason(left.len(), ledger.ends().count(), runs, jobs);
        list.extend(left.iter().map(|test| out_of_time(test, &reason, plan)));
    }
    list.accept(&plan.accepted_untested);
    list
}

/// A line for each open entry, but only one for all tests that have had no turn, and then how to accept them.
pub(super) fn lines(list: &UntestedList) -> Vec<String> {
    let mut groups: Vec<Vec<&Untested>> = Vec::new();
    for entry in list.open() {
        match groups.iter_mut().find(|group| entry.kind == UntestedKind::OutOfTime && group[0].reason == entry.reason) {
            Some(group) => group.push(entry),
            None => groups.push(vec![entry]),
        }
    }
    let line = |group: &Vec<&Untested>| {
        let more = if group.len() > 1 { format!(" and {} more", group.len() - 1) } else { String::new() };
        format!("not tested: `{}`{more}: {}", group[0].name, group[0].reason)
    };
    let mut lines = Vec::from_iter(groups.iter().take(MAX_LISTED).map(line));
    if groups.len() > MAX_LISTED {
        lines.push(format!("{} more are in `untested` of `summary.json`", groups.len() - MAX_LISTED));
    }
    lines.extend(list.closing_lines());
    lines
}

/// The listed kinds that more time would not bring.
fn unused_faults(plan: &BasePlan, runs: &[SearchRun], coverage: &Coverage) -> Vec<Untested> {
    let counts = faults_by_kind(&plan.faults, runs);
    let possible = coverage.possible_kinds(plan);
    let has_no_calls = plan.api.has_recording && request_calls::planned_writes(plan, coverage).is_empty();
    let obstacle = |name: &str| match plan.faults.all_kinds().find(|kind| kind.name() == name) {
        None => Some("a recording gets only `lost-reply`, `reset` and `kill`"),
        Some(_) if counts.get(name).is_some_and(|count| *count > 0) => None,
        Some(_) if has_no_calls => Some("no service was seen to call another"),
        Some(kind) if plan.faults.on_client_links.contains(&kind) && coverage.services.has_clients() => None,
        Some(kind) if !possible.contains(&kind) => Some("the runs have shown nothing that it could hit"),
        Some(kind) => coverage.tried_kinds.has_given_up(kind).then_some("it has had no effect in any of its runs"),
    };
    let entry = |(name, known): &(&str, Option<&'static str>)| {
        let reason = format!("`explore.faults` lists it, but {}", known.or_else(|| obstacle(name))?);
        Some(Untested::new(UntestedKind::UnusedFault, *name, reason))
    };
    plan.faults.listed.iter().filter_map(entry).collect()
}

fn recurring_reasons(runs: &[SearchRun]) -> Vec<Untested> {
    let counted_runs = runs.iter().filter(|run| run.failure.dropped_size.is_none() && run.excused.is_empty());
    let mut reasons = tally(counted_runs.filter_map(|run| reason_signature(&run.outcome)));
    reasons.retain(|_, count| *count >= MIN_RECURRING_RUNS && *count * RECURRING_ONE_IN >= runs.len());
    let entry = |(signature, count): (String, usize)| {
        let name =
            format!("runs that end with: {}", base::draw::shorten(&signature.replace('`', ""), MAX_NAME_CHARACTERS));
        let reason = format!("{count} of {} runs have had no verdict for this reason; remove its cause", runs.len());
        Untested::new(UntestedKind::UndecidedRuns, name, reason)
    };
    reasons.into_iter().map(entry).collect()
}

fn untried_writes(learning: &LearningRecord) -> impl Iterator<Item = Untested> {
    let reason = "learning has ended before its turn; start a new search with a longer `--for`";
    let untried = if learning.is_unfinished { learning.untried.as_slice() } else { &[] };
    untried.iter().map(move |write| Untested::new(UntestedKind::OutOfTime, write, reason))
}

/// The actions of the system that have worked in no run, if the failure model has actions.
fn untested_actions(plan: &BasePlan, runs: &[SearchRun]) -> Vec<Untested> {
    if !plan.faults.kinds.iter().any(|kind| **kind == ACTION) || plan.api.is_tested {
        return Vec::new();
    }
    let mut names = BTreeSet::from_iter(plan.nodes.actions.values().flatten().map(String::as_str));
    for fault in runs.iter().flat_map(|run| run.case.effective_faults()) {
        names.remove(fault.name_in("name").unwrap_or_default());
    }
    let entry = |name: &str| match runs.iter().flat_map(|run| &run.effects.failed_actions).find(|it| it.0 == name) {
        Some((_, error)) => Untested::new(UntestedKind::FailedAction, name, format!("it has always failed: {error}")),
        None => Untested::new(UntestedKind::OutOfTime, name, "no run has had this action yet; search for longer"),
    };
    names.into_iter().map(entry).collect()
}

/// Those that the strategies would still draw.
fn tests_without_turn(plan: &BasePlan, coverage: &Coverage, ledger: &TestLedger) -> Vec<TestName> {
    let pairs = pairs::open_pairs(plan, coverage).into_iter().map(|(_, pair)| pair);
    let races = pairs.filter(|pair| !plan.api.learning.pairs.contains(&pair.operations)).map(|pair| pair.test());
    let faults = request_calls::planned_writes(plan, coverage).into_iter().cloned().map(TestName::Faults);
    races.chain(faults).filter(|test| ledger.end_of(test).is_none()).collect()
}

/// The time for the tests that are left follows from that for those which have ended.
fn out_of_time_reason(left: usize, ended: usize, runs: &[SearchRun], jobs: usize) -> String {
    let seconds: f64 = runs.iter().map(|run| run.seconds).sum();
    let needed = seconds * left as f64 / ended.max(1) as f64 / jobs.clamp(1, left.max(1)) as f64;
    // No run starts unless it would probably end in time.
    let needed = Duration::from_secs((needed + seconds / runs.len() as f64).ceil() as u64);
    format!(
        "the search has ended with {} left; `--resume` will need about {}",
        counted(left, "test"),
        show_duration(needed)
    )
}

/// Who accepts a write by its name accepts all its tests.
fn out_of_time(test: &TestName, reason: &str, plan: &BasePlan) -> Untested {
    let test = test.without_numbers();
    let mut entry = Untested::new(UntestedKind::OutOfTime, test.to_string(), reason);
    entry.is_accepted = test.operations().iter().any(|name| plan.accepted_untested.contains(name));
    entry
}

#[cfg(test)]
mod tests {
    use api::{RequestPair, TestEnd};

    use super::*;
    use crate::case::Case;
    use crate::search_run::Outcome;
    use crate::testing::{cluster, passed_run, read, services};

    fn open(plan: &BasePlan, runs: &[SearchRun], coverage: &Coverage) -> Vec<String> {
        collect(plan, runs, coverage, 1).open().map(|entry| format!("{}: {}", entry.name, entry.reason)).collect()
    }

    #[test]
    fn a_planned_test_is_open_until_it_has_had_a_turn_or_is_accepted() {
        let mut plan = services("explore.faults = []");
        for name in ["1 POST /join", "2 POST /buy"] {
            let pair = RequestPair { operations: vec![name.into(); 2], ..RequestPair::default() };
            plan.api.pairs.push(pair);
        }
        let mut coverage = Coverage::default();
        coverage.api_ledger.add(&plan.api.pairs[0].test(), TestEnd::Passed);
        let runs = [SearchRun { seconds: 4.0, ..passed_run() }];
        let [entry] = &open(&plan, &runs, &coverage)[..] else { panic!("one pair is left") };
        assert!(entry.starts_with("POST /buy beside POST /buy: ") && entry.contains("will need about 8"), "{entry}");
        for accepted in ["out-of-time", "POST /buy", "POST /buy beside POST /buy"] {
            plan.accepted_untested = vec![accepted.into()];
            assert_eq!(open(&plan, &runs, &coverage), [""; 0], "{accepted}");
        }
    }

    #[test]
    fn only_a_listed_kind_that_more_time_would_not_bring_is_unused() {
        let unused =
            |more| open(&read("system = { kind = 'raft-kv', nodes = 1 }", more), &[passed_run()], &Coverage::default());
        assert_eq!(unused(""), [""; 0]);
        assert_eq!(
            unused("explore.faults = ['kill', 'action']"),
            ["action: `explore.faults` lists it, but the system has no actions"]
        );
    }

    #[test]
    fn a_reason_for_no_verdict_counts_once_it_keeps_recurring() {
        let count = |undecided, passed| {
            let broken = SearchRun::new(Case::default(), Outcome::Undecided("no reads".into()));
            open(&cluster(""), &[vec![broken; undecided], vec![passed_run(); passed]].concat(), &Coverage::default())
                .len()
        };
        assert_eq!([count(2, 3), count(3, 7), count(3, 50)], [0, 1, 0]);
    }
}
