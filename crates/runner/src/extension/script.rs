//! A [`WorkloadScript`] replaces the generator of a workload whose requests depend on the responses
//! before them. The load engine sends and records its operations like any others.

use std::time::Duration;

use base::Seed;
use sut::{RunError, System};
use workload::Generator;

use crate::run_folder::folder::Folder;

/// A generator that takes part in every phase. A stage ends when [`Generator::is_finished`].
pub trait WorkloadScript: Generator {
    /// Gives up what is left of earlier stages.
    fn begin(&mut self, stage: ScriptStage);

    /// How the current stage has ended.
    ///
    /// # Errors
    /// If the run cannot go on.
    fn outcome(&mut self) -> Result<ScriptOutcome, RunError>;
}

/// The stages of a script, in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScriptStage {
    /// In place of the warm-up.
    #[default]
    Prepare,
    /// The load, with the faults. It lasts at most `phases.load`.
    Load,
    /// In place of the final reads and the probes.
    Check,
    /// Only on a system that the run has not started, and also after an interrupt.
    CleanUp,
}

/// What [`ScriptStage::Check`] has seen, or in a trial [`ScriptStage::Prepare`].
#[derive(Clone, Debug, Default)]
pub struct ScriptOutcome {
    /// For each acknowledged write, whether it could be looked for.
    pub reads: Vec<Result<(), String>>,
    /// Each attempt to repeat a write that has worked before, up to the first success.
    pub probes: Vec<Result<(), String>>,
    /// In a trial: what was tried and what was not, a line each.
    pub tried: Vec<String>,
}

/// The run for which a script is made.
pub struct ScriptInput<'a> {
    /// The run's seed.
    pub seed: Seed,
    /// The system under test.
    pub system: &'a System,
    /// The run folder.
    pub folder: &'a Folder,
    /// `recovery.timeout`.
    pub recovery_timeout: Duration,
    /// Whether this is `assize try`. [`ScriptStage::Prepare`] must then try each kind of request, and
    /// fail if the plan is not ready for a run. Only the clean-up follows.
    pub is_trial: bool,
}
