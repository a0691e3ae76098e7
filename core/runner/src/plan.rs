//! [`RunPlan`]: a plan file after it was read, with everything that a backend needs to run it.

use std::time::Duration;

use base::Seed;
use check::stream::Recorded;
use fault::Injection;
use load::EngineOptions;
use measure::Objective;
use sut::{Site, System};
use workload::{Generator, Profile, Workload};

mod admin;
pub(crate) mod recovery;

pub use admin::AdminStep;
pub use recovery::RecoverySettings;

/// A plan that can be run.
#[non_exhaustive]
pub struct RunPlan {
    /// Its name, in the run folder's name and in reports.
    pub name: String,
    /// The seed from which operations, arrivals and faults are drawn.
    pub seed: Seed,
    /// The system under test.
    pub system: System,
    /// The name of the backend that runs its nodes.
    pub testbed: &'static str,
    /// Whether that backend runs in virtual time, so that a seed repeats exactly.
    pub virtual_time: bool,
    /// Who asks.
    pub client: load::Settings,
    /// What is asked.
    pub generator: Box<dyn Generator>,
    /// What every register holds before the run writes to it; nothing if `None`.
    pub initial: Option<u64>,
    /// Which workload that is.
    pub workload: &'static Workload,
    /// When it is asked.
    pub profile: Profile,
    /// What goes wrong, from the start of the load phase.
    pub faults: Vec<Injection>,
    /// What an operator asks for meanwhile, from the start of the load phase.
    pub admin: Vec<AdminStep>,
    /// How long each phase is.
    pub phases: PhaseSettings,
    /// What the system must do after the faults.
    pub recovery: RecoverySettings,
    /// How it is checked while it goes on.
    pub check: OnlineCheck,
    /// What the run must reach.
    pub objectives: Vec<Objective>,
    /// The plan as it is run, seed and overrides and defaults included; running it again runs the
    /// same.
    pub effective: String,
    /// What can be run and is probably not meant.
    pub warnings: Vec<String>,
    /// Whether a fault that cannot be inflicted where it runs refuses the run. The reader leaves that
    /// to whoever runs it: otherwise such faults are left out.
    pub strict: bool,
}

impl RunPlan {
    /// The options of the load engine for the system at this site.
    pub fn engine_options(&self, site: &Site) -> EngineOptions {
        let (settings, servers) = (&self.client, self.system.servers(site));
        // Made ahead: the engine's factory may not borrow the system. It takes as many as it needs.
        let groups = settings.connections.unwrap_or(settings.processes).min(settings.processes) as u32;
        let mut clients: Vec<_> = (0..groups).map(|group| Some(self.system.driver.client(group, &servers))).collect();
        let make = move |group: usize| clients[group].take().expect("each group's client is made once");
        let mut options = EngineOptions::new(servers.endpoints, make);
        settings.apply(&mut options);
        options.seed = self.seed.derive("targets");
        options
    }

    /// The checker that runs during the load, if the plan wants one.
    pub fn online_checker(&self) -> Option<Recorded> {
        self.check.online.then(|| followed(self.workload, &self.objectives)).flatten()
    }
}

/// How long each phase is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PhaseSettings {
    /// Load before measuring, without faults.
    pub warmup: Duration,
    /// Load with faults: what is measured.
    pub load: Duration,
    /// Quiet time after the heal, before the final reads.
    pub settle: Duration,
    /// Whether every key is read on every node at the end.
    pub final_reads: bool,
}

impl PhaseSettings {
    /// Warm-up, load and settle together.
    pub fn total(&self) -> Duration {
        self.warmup + self.load + self.settle
    }
}

/// How a run is checked while the load runs. The whole history is checked afterwards in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnlineCheck {
    /// Whether it is.
    pub online: bool,
    /// Whether the first violation ends the run.
    pub stop: bool,
}

/// The model that the history is held against.
pub(crate) fn model(objectives: &[Objective]) -> &str {
    let named = objectives.iter().find_map(|objective| match objective {
        Objective::Model(name) => Some(name.as_str()),
        _ => None,
    });
    named.unwrap_or(check::LINEARIZABLE.name)
}

/// What checks the workload's operations while the load runs; `None` if they can only be judged as
/// a whole.
pub(crate) fn followed(workload: &Workload, objectives: &[Objective]) -> Option<Recorded> {
    let name = if workload.is_of_registers() { "register" } else { workload.name };
    Recorded::of(name, model(objectives))
}
