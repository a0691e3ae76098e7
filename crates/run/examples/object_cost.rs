//! Benchmarks each workload's CPU time per operation: recording during the load, and reading and
//! checking the history afterwards.
//!
//! `cargo run --release -p assize-run --example object_cost [OPERATIONS]`

use std::time::Duration;

use base::{NodeId, ProcessId, Time};
use check::CheckRequest;
use history::{Answer, Claim, ClockDomain, Invocation, Phase, Recorder, Slot};
use proto::kv::Kv;
use proto::{Access, Service, StateMachine};
use run::{PlanSource, RunPlan, read_plan};
use runner::HistoryChecker;
use testkit::cpu_seconds;

const PROCESSES: usize = 20;

fn main() {
    let operations = std::env::args().nth(1).and_then(|count| count.parse().ok()).unwrap_or(20_000);
    let folder = std::env::current_dir().expect("a folder").join("target/object_cost");
    println!("| workload | recorded | bytes | checked | |\n| --- | ---: | ---: | ---: | --- |");
    for workload in workload::WORKLOADS.iter().filter(|workload| workload.stands_alone()) {
        let _ = std::fs::remove_dir_all(&folder);
        let plan = plan(workload.name);
        let checker = HistoryChecker::from_plan(&plan);
        let done = run_workload(plan, operations);
        let recorded = record(&folder.join("history"), &done) / operations as u32;
        let length = |entry: std::fs::DirEntry| entry.metadata().map_or(0, |data| data.len());
        let bytes: u64 = std::fs::read_dir(folder.join("history")).expect("written").flatten().map(length).sum();
        let began = cpu_seconds();
        let report = match checker.workload {
            Some(_) => {
                let events = history::recorded::events(&folder).expect("readable");
                checker.check_events(&events, &CheckRequest::default()).expect("a question that it knows")
            }
            None => {
                let history = history::History::open(&folder).expect("readable");
                checker.check(&history, &check::LINEARIZABLE, &check::Options::default())
            }
        };
        let checked = Duration::from_secs_f64(cpu_seconds() - began) / operations as u32;
        let bytes = bytes / operations as u64;
        println!("| `{}` | {recorded:?} | {bytes} | {checked:?} | {} |", workload.name, report.verdict);
    }
    let _ = std::fs::remove_dir_all(&folder);
}

fn plan(workload: &str) -> RunPlan {
    let text = format!("system.kind = 'raft-kv'\nworkload.kind = '{workload}'\nload.rate = '1k/s'");
    read_plan(&PlanSource { name: "cost.toml", text: &text, seed: Some(1), ..PlanSource::default() })
        .unwrap_or_else(|error| panic!("{error}"))
}

/// Runs the workload sequentially against an in-memory store, followed by its final reads.
fn run_workload(mut plan: RunPlan, operations: usize) -> Vec<(Invocation, Answer)> {
    let mut store = Kv::default();
    let mut answer = |invoked: &Invocation| {
        let reply = match Kv::access_to(invoked).expect("the store serves it") {
            Access::Command(command) => store.apply(&command),
            Access::Query(query) => store.query(&query),
        };
        Kv::answer(invoked, &reply)
    };
    let mut done = Vec::with_capacity(operations);
    for index in 0..operations as u64 {
        let process = (index % PROCESSES as u64) as u32;
        let invoked = plan.generator.invocation(index, process);
        let response = answer(&invoked);
        plan.generator.heard(process, &invoked, &response);
        done.push((invoked, response));
    }
    done.extend(plan.generator.last().into_iter().map(|invoked| (invoked.clone(), answer(&invoked))));
    done
}

/// Claims and completes a record for each operation, and returns the CPU time that this took.
fn record(folder: &std::path::Path, done: &[(Invocation, Answer)]) -> Duration {
    let mut recorder = Recorder::create(folder, 0, &ClockDomain::default()).expect("a folder");
    let began = cpu_seconds();
    for (index, (invoked, response)) in done.iter().enumerate() {
        let at = Time(index as u64 * 1000);
        let claim = Claim {
            process: ProcessId((index % PROCESSES) as u32),
            node: NodeId(0),
            request: invoked.request,
            due: at,
            sent: at,
            phase: Phase::Load,
        };
        let slot: Slot = recorder.claim_with(&claim, &invoked.body);
        recorder.complete_with(slot, Time(at.0 + 500), response);
    }
    let took = Duration::from_secs_f64(cpu_seconds() - began);
    recorder.finish().expect("nothing is lost");
    took
}
