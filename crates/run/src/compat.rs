//! The released paths and types, as re-exports and adapters over the crates that replaced them.

#![allow(missing_docs)]

use std::path::Path;

use check::{CheckError, CheckRequest, Model, Options, Report};
use history::History;
use history::event::Events;
use report::Results;

use self::plan::Plan;
use crate::{Event, REGISTRY, RunError, RunRequest, Stop};

pub mod plan;
mod search;

pub use registry::plans;
pub use runner::tick_event as tick_of;

pub struct Order<'a> {
    pub plan: Plan,
    pub runs: &'a Path,
    pub stop: &'a Stop,
    pub command: Vec<String>,
}

pub fn conduct(order: Order<'_>, emit: &mut dyn FnMut(&Event)) -> Result<Results, RunError> {
    let (plan, backend) = order.plan.into_current()?;
    let mut request = RunRequest::new(plan, order.runs, order.stop);
    (request.command, request.backend) = (order.command, Some(backend));
    crate::execute(request, emit).map(Results::from)
}

#[derive(Clone, Default)]
pub struct Terms {
    pub initial: Option<String>,
    pub described: bool,
    pub workload: Option<&'static check::Workload>,
    pub model: Option<String>,
}

impl Terms {
    pub fn of_plan(plan: &Plan) -> Terms {
        let described = matches!(plan.system.name(), "command" | "endpoints");
        Terms::from_current(runner::HistoryChecker::new(plan.workload, &plan.objectives, plan.initial, described))
    }

    pub fn of_folder(folder: &Path) -> Terms {
        Terms::from_current(runner::HistoryChecker::from_folder(&REGISTRY, folder))
    }

    pub fn check_events(&self, events: &Events, question: &CheckRequest) -> Result<Report, CheckError> {
        self.current().check_events(events, question)
    }

    pub fn check(&self, history: &History, model: &Model, options: &Options) -> Report {
        self.current().check(history, model, options)
    }

    pub fn hides_values(&self, history: &History) -> bool {
        self.current().hides_values(history)
    }

    fn from_current(
        runner::HistoryChecker { initial, described, workload, model, .. }: runner::HistoryChecker,
    ) -> Terms {
        Terms { initial, described, workload, model }
    }

    fn current(&self) -> runner::HistoryChecker {
        let (mut current, Terms { initial, described, workload, model }) =
            (runner::HistoryChecker::default(), self.clone());
        (current.initial, current.described, current.workload, current.model) = (initial, described, workload, model);
        current
    }
}

pub(crate) mod compare_aliases {
    pub use report::compare::{Comparison, PairedMetric as Figure, PlanSummary as Side, RatioEstimate as Found};

    use super::{Path, Plan, Results, RunError};

    #[derive(Clone, Debug, Default)]
    pub struct KeptRuns {
        pub runs: Vec<Results>,
        pub notes: Vec<String>,
        pub elsewhere: bool,
    }

    impl KeptRuns {
        pub fn open(folder: &Path, plan: &Plan) -> Result<KeptRuns, RunError> {
            let crate::compare::BaselineRuns { runs, notes, elsewhere } =
                crate::compare::BaselineRuns::read(folder, &plan.effective)?;
            Ok(KeptRuns { runs: runs.into_iter().map(Results::from).collect(), notes, elsewhere })
        }
    }
}

pub(crate) mod capacity_aliases {
    use measure::{Objective, capacity::RateAttempt};

    pub fn attempt(rate: f64, objectives: &[Objective], results: &report::Results) -> RateAttempt {
        crate::capacity::evaluate(rate, objectives, &results.clone().into())
    }
}

pub mod judge {
    use report::Results;
    use runner::analysis;

    use crate::{Folder, REGISTRY, RunError};

    pub fn judge(folder: &Folder) -> Result<Results, RunError> {
        analysis::write_reports(&REGISTRY, folder).map(Results::from)
    }

    pub fn results_of(folder: &Folder) -> Result<Results, RunError> {
        analysis::results(&REGISTRY, folder).map(Results::from)
    }

    pub fn measurement_of(folder: &Folder) -> Result<measure::Measurement, RunError> {
        analysis::measurement(&REGISTRY, folder)
    }
}

pub mod hunt {
    pub use reference_system::ObjectWorkload as Asking;
    pub use runner::machine::{process_cpu, thread_cpu};
    pub use simulated_backend::search::{SearchResult as Bag, SimulationSearch as Hunt};
}

pub mod proxy {
    pub use ::proxy::{MAX_CONNECTIONS as MOST_CONNECTIONS, Proxy, ServerStats as Served};
}

pub mod url {
    pub use url_load::{LoadConfig as Order, LoadOutcome as Outcome, LoadTarget as Target, run_load as rush};
}

pub mod trail {
    pub use virtual_backend::checkpoints::{Checkpoints as Trail, FILE, RunDifference as Likeness};
}

pub mod threads {
    pub use runner::threads::{generator, too_many};

    use super::plan::TestbedKind;

    pub fn check(
        client: &::plan::Table<'_>,
        settings: &mut load::Settings,
        _generator: &dyn workload::Generator,
        testbed: TestbedKind,
    ) {
        let virtual_time = matches!(testbed, TestbedKind::Simulated | TestbedKind::Virtual);
        runner::threads::check(client, settings, virtual_time);
    }
}

/// The released `carry_out` took a journal that nobody outside this crate could name or obtain.
mod journal {
    pub struct Journal<'a>(pub(super) std::convert::Infallible, std::marker::PhantomData<&'a ()>);

    pub fn carry_out(_: &mut super::Plan, _: &crate::Stop, journal: &mut Journal<'_>) -> Result<(), crate::RunError> {
        match journal.0 {}
    }
}

pub mod simulated {
    pub use simulated_backend::{NAME, SimulatedBackend as Surroundings};

    pub use super::journal::carry_out;
}

pub mod traced {
    pub use virtual_backend::{NAME, VirtualBackend as Surroundings, check_support as try_here};

    pub use super::journal::carry_out;

    pub mod hunt {
        pub use super::super::search::{Hunt, Ran};
        pub use crate::search::ShrinkStep as Step;
    }
}
