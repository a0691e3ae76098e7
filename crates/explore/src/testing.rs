//! Tests a strategy without starting a program: plans are only read, and earlier runs are made up.

use std::collections::BTreeSet;

use base::Seed;
use run::PlanSource;

use crate::case::Case;
use crate::coverage::Coverage;
use crate::coverage::failovers::{Outage, Takeover};
use crate::drawing::DrawContext;
use crate::kinds::KILL;
use crate::search_run::{Outcome, SearchRun};
use crate::space::BasePlan;
use crate::strategies::StrategyKind;

/// The seed of the made-up runs.
pub(crate) const WITNESS_SEED: u64 = 777;
const DRAWS: u64 = 60;

/// A search that draws cases and runs none.
pub(crate) struct DrySearch {
    pub plan: BasePlan,
    pub coverage: Coverage,
    is_resumed: bool,
}

impl DrySearch {
    pub(crate) fn new(plan: BasePlan) -> DrySearch {
        DrySearch { plan, coverage: Coverage::default(), is_resumed: false }
    }

    pub(crate) fn after(mut self, mut run: SearchRun) -> DrySearch {
        self.coverage.add(&mut run, &self.plan);
        self
    }

    pub(crate) fn resumed(self) -> DrySearch {
        DrySearch { is_resumed: true, ..self }
    }

    /// The first cases of a strategy, with one to three rounds. Each must be a valid plan.
    pub(crate) fn cases(&mut self, kind: &StrategyKind) -> Vec<Case> {
        let DrySearch { plan, coverage, is_resumed } = self;
        let mut strategy = (kind.new)();
        let mut cases = Vec::new();
        for seed in 0..DRAWS {
            let mut context =
                DrawContext { plan, coverage, seed, rounds: 1 + seed % 3, moves: 4, is_resumed: *is_resumed };
            let Some(case) = strategy.draw(&mut context, &mut Seed(seed).rng()) else { continue };
            plan.render(&case).unwrap();
            strategy.count_draw(&case);
            coverage.count_draws(&case);
            cases.push(case);
        }
        cases
    }
}

/// A plan for five replicas, with more settings.
pub(crate) fn cluster(more: &str) -> BasePlan {
    read("system = { kind = 'raft-kv', nodes = 5 }", more)
}

/// A plan for the services `n1` and `n2`, with more settings.
pub(crate) fn services(more: &str) -> BasePlan {
    let system = "
        system.kind = 'command'
        system.roles.web = { start = 'true {ip} {port}' }
        system.roles.db = { start = 'true {ip} {port}', clients = false }
        client.add.request = 'POST /{key}/{value}'
        client.read.request = 'GET /{key}'
        workload.kind = 'set'";
    read(system, more)
}

pub(crate) fn read(system: &str, more: &str) -> BasePlan {
    let text = format!("{system}\nload.rate = '10/s'\n{more}");
    BasePlan::read(&PlanSource { name: "plan", text: &text, ..PlanSource::default() }, false).unwrap()
}

/// `n2` has made its third rename at this millisecond of the load, or before the load.
pub(crate) fn run_with_rename(at_ms: Option<u64>) -> SearchRun {
    let point = serde_json::json!({
        "event": "rename", "matching": "^snapshot$", "following": "fsync new, unlink log", "count": 3,
        "samples": [{ "node": "n2", "nth": 3, "at_ms": at_ms }],
    });
    let mut run = passed_run();
    run.reach.points = vec![serde_json::from_value(point).unwrap()];
    run
}

pub(crate) fn run_with_threads(threads: usize) -> SearchRun {
    let mut run = SearchRun { threads, ..passed_run() };
    run.reach.holdable_calls = ["syscall:write".into()].into();
    run
}

pub(crate) fn run_with_http_link() -> SearchRun {
    let links = BTreeSet::from([("n1".into(), "n2".into())]);
    let mut run = passed_run();
    run.reach.http_links = links.clone();
    run.reach.links = links;
    run
}

pub(crate) fn run_with_outage(takeover: Takeover) -> SearchRun {
    let outage = Outage { kind: &KILL, takeover, catch_up_ms: None };
    let mut run = passed_run();
    run.effects.failovers = usize::from(outage.has_failover());
    run.effects.outages = vec![outage];
    run
}

pub(crate) fn passed_run() -> SearchRun {
    SearchRun::new(Case { seed: WITNESS_SEED, ..Case::default() }, Outcome::Passed)
}
