//! Reads what a run has shown from its folder.

use api::{ApiRecord, TestName};
use base::Time;
use history::History;
use report::{RunResults, UntestedKind, Verdict};
use run::Folder;
use run::record::{FaultRecord, RunRecord};
use runner::MoveRecord;
use runner::oracles::OracleFindings;
use virtual_backend::activity::Activity;
use virtual_backend::cost::RunCost;
use virtual_backend::events;
use virtual_backend::test_threads::TestThreads;
use virtual_backend::versions;

use crate::case::Case;
use crate::coverage::crash_points::failpoint;
use crate::kinds::ACTION;
use crate::running::{calls, outages, recovery_objective, symptoms, warnings};
use crate::search_run::{Outcome, SearchRun};
use crate::space::BasePlan;

pub(super) fn read_run(run: &mut SearchRun, plan: &BasePlan, folder: &Folder) {
    let has_outcome = |results: &RunResults| !results.scope.cut_short || results.verdict == Verdict::Invalid;
    let Some(results) = folder.read_json("results.json").filter(has_outcome) else { return };
    let record: RunRecord = folder.read_json("run.json").unwrap_or_default();
    run.work.load_ms = record.load_start_ns.map_or(0, |_| record.load_length_ns / 1_000_000);
    run.work.operations = results.load.operations.answered;
    run.work.latency_us = results.load.service_us.p50.and_then(|median| median.finite()).unwrap_or_default();
    run.work.cost = folder.read_json(RunCost::FILE).unwrap_or_default();
    run.effects.has_compared_replicas = results.checks.iter().any(|check| check.model == report::checks::REPLICAS);
    run.effects.moves = folder.read_lines(MoveRecord::FILE);
    let has_moves = run.case.has_moves();
    // A kill of a node that another fault holds down has no evidence. Without a load, every fault counts as before it.
    let load_start_ns = record.load_start_ns.unwrap_or(u64::MAX);
    for fault in results.scope.faults.iter().filter(|fault| fault.proven && !fault.evidence.is_empty()) {
        if let Some(drawn) = (fault.id as usize).checked_sub(1).and_then(|index| run.case.faults.get_mut(index)) {
            drawn.began_ms = Some(ms_of_load(fault.start, load_start_ns));
            if has_moves {
                drawn.lasts_ms = ((fault.end - fault.start) * 1e3) as u64;
            }
            drawn.nodes.clone_from(&fault.nodes);
            run.effects.has_fault_before_load |= fault.start * 1e9 < load_start_ns as f64 && drawn.from_start;
        }
    }
    outages::read(run, plan, &results, folder);
    run.effects.failed_actions = failed_actions(&run.case, folder);
    run.reach.points = folder.read_json(events::FILE).unwrap_or_default();
    let hits = run.reach.points.iter().flat_map(|point| {
        [(point.fault_before, true), (point.fault_after, false)]
            .map(|(is_hit, before)| is_hit.then(|| failpoint(point, before)))
    });
    run.reach.hits = Some(hits.flatten().collect());
    let activity: Activity = folder.read_json(Activity::FILE).unwrap_or_default();
    run.calls = activity.calls;
    run.threads = activity.threads;
    run.reach.modules = activity.modules;
    run.reach.lookups = activity.lookups;
    run.reach.holdable_calls = activity.holdable_calls;
    run.reach.links = activity.links;
    run.reach.http_links = activity.http_links;
    run.reach.test_threads = folder.read_json(TestThreads::FILE).unwrap_or_default();
    run.reach.call_profiles = calls::read(run, plan, folder, Time(load_start_ns));
    run.reach.assertions = folder.read_json::<OracleFindings>(OracleFindings::FILE).unwrap_or_default().assertions;
    let changes = std::mem::take(&mut run.reach.test_threads.changes);
    if results.exit_code == 1 {
        if let Some(order) = &mut run.case.thread_order {
            order.set_changes(changes);
        }
        read_failures(run, &results, load_start_ns);
        run.failure.versions = versions::to_save(folder);
    }
    run.outcome = match results.exit_code {
        0 => Outcome::Passed,
        1 => Outcome::Failed(symptoms::texts(&run.failure.signatures)),
        // The search decides on those itself.
        _ if has_only_open_tests(&results) => Outcome::Passed,
        _ if plan.api.has_recording && has_no_judged_test(&run.case, &results, folder) => Outcome::Passed,
        _ => Outcome::Undecided(results.reasons.first().cloned().unwrap_or_default()),
    };
    recovery_objective::check(run, plan, &results, &record);
    if run.case.missed_recovery_ms.is_some() {
        run.failure.versions = versions::to_save(folder);
    }
    let end = folder.read_json("end.json").unwrap_or_default();
    let operations = || History::open(folder.path()).unwrap_or_default().iter().collect();
    run.warnings = warnings::collect(run, plan, &results, &record, &end, operations);
}

fn has_only_open_tests(results: &RunResults) -> bool {
    let count = reasons_of_ledger(results);
    count > 0 && results.reasons.len() == count
}

/// How many of its reasons are suspects, or entries that the list of the search has too.
fn reasons_of_ledger(results: &RunResults) -> usize {
    let kinds = [UntestedKind::UnjudgedWrite, UntestedKind::CutRecording];
    let suspects = results.checks.iter().filter(|check| check.model == ApiRecord::SUSPECTS_CHECK).count();
    suspects + results.scope.untested.open().filter(|entry| kinds.contains(&entry.kind)).count()
}

/// Then it has had nothing to compare, and each of its tests has its end all the same.
fn has_no_judged_test(case: &Case, results: &RunResults, folder: &Folder) -> bool {
    let record: ApiRecord = folder.read_json(ApiRecord::FILE).unwrap_or_default();
    let tests = case.tests();
    let is_unjudged =
        |steps: &Vec<String>| record.ledger.end_of(&TestName::from_steps(steps)).is_some_and(|end| !end.is_judged());
    results.reasons.len() == 1 + reasons_of_ledger(results) && !tests.is_empty() && tests.iter().all(is_unjudged)
}

fn read_failures(run: &mut SearchRun, results: &RunResults, load_start_ns: u64) {
    run.failure.evidence = symptoms::evidence(results);
    run.failure.signatures = symptoms::signatures(results);
    run.failure.findings = symptoms::failures(results);
    run.failure.suspect_ms =
        symptoms::suspect_time(&run.failure.findings).map(|seconds| ms_of_load(seconds, load_start_ns));
    for finding in &mut run.failure.findings {
        finding.evidence.clear();
        finding.diagram = None;
        finding.summary = None;
    }
}

fn ms_of_load(seconds_of_run: f64, load_start_ns: u64) -> u64 {
    (seconds_of_run * 1e3 - load_start_ns as f64 / 1e6).ceil() as u64
}

fn failed_actions(case: &Case, folder: &Folder) -> Vec<(String, String)> {
    let records: Vec<FaultRecord> = folder.read_lines("faults.jsonl");
    let failed =
        records.iter().filter(|record| record.kind == ACTION.name() && !record.proven && !record.nodes.is_empty());
    let describe = |record: &FaultRecord| {
        let name = case.faults.get((record.id as usize).checked_sub(1)?)?.name_in("name")?;
        Some((name.into(), record.evidence.first()?.clone()))
    };
    failed.filter_map(describe).collect()
}
