//! Runs of one plan with different overrides and consecutive seeds.

use std::path::Path;

use report::RunResults;

use run::{PlanSource, RunError, RunPlan, RunRequest, Stop};

/// The text of a plan with its overrides, which is read again for each run.
#[derive(Clone, Debug)]
pub struct PlanText {
    /// The name of the plan's file.
    pub name: String,
    text: String,
    set: Vec<(String, String)>,
}

impl PlanText {
    /// A plan without overrides.
    pub fn new(name: String, text: String) -> PlanText {
        PlanText { name, text, set: Vec::new() }
    }

    /// The same plan with more overrides.
    pub fn with<S: Into<String>>(&self, overrides: impl IntoIterator<Item = (S, S)>) -> PlanText {
        let mut plan = self.clone();
        plan.set.extend(overrides.into_iter().map(|(key, value)| (key.into(), value.into())));
        plan
    }

    pub(crate) fn overrides(&self, key: &str) -> bool {
        self.set.iter().any(|(known, _)| known == key)
    }

    /// Reads it with this seed.
    pub fn read(&self, seed: u64) -> Result<RunPlan, RunError> {
        let source = PlanSource { name: &self.name, text: &self.text, set: &self.set, seed: Some(seed) };
        run::read_plan(&source).map_err(RunError::Plan)
    }
}

/// The settings that the runs of a series share.
#[derive(Clone, Copy)]
pub struct RunSeries<'a> {
    first_seed: u64,
    runs: &'a Path,
    stop: &'a Stop,
}

impl<'a> RunSeries<'a> {
    /// `runs` is where the run folders go.
    pub fn new(first_seed: u64, runs: &'a Path, stop: &'a Stop) -> RunSeries<'a> {
        RunSeries { first_seed, runs, stop }
    }

    /// Runs a plan with the seed of the run at this index.
    pub fn run(self, plan: &PlanText, nth: u64) -> Result<RunResults, RunError> {
        let plan = plan.read(self.first_seed.wrapping_add(nth))?;
        run::execute(RunRequest::new(plan, self.runs, self.stop), &mut |_| {})
    }
}
