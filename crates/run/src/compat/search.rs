//! The released `Hunt` and `Ran` of virtual time, which hold the frozen `Results`.

use std::path::{Path, PathBuf};

use crate::search::{FinishedRun, ShrinkStep, VirtualSearch};
use crate::{RunError, Stop};

#[derive(Clone, Debug)]
pub struct Hunt<'a> {
    pub plan: &'a str,
    pub set: Vec<(String, String)>,
    pub runs: &'a Path,
    pub strict: bool,
    pub stop: &'a Stop,
}

#[derive(Clone, Debug)]
pub struct Ran {
    pub seed: u64,
    pub folder: PathBuf,
    pub results: report::Results,
}

impl Hunt<'_> {
    pub fn run(
        &self,
        first: u64,
        times: u64,
        until_invalid: bool,
        told: &mut dyn FnMut(&Ran),
    ) -> Result<Option<Ran>, RunError> {
        Ok(self.current().run(first, times, until_invalid, &mut |run| told(&released(run.clone())))?.map(released))
    }

    pub fn shrink(&self, found: Ran, told: &mut dyn FnMut(&ShrinkStep)) -> Result<Ran, RunError> {
        self.current().shrink(current(found), told).map(released)
    }

    pub fn repeats(&self, ran: &Ran) -> Result<bool, RunError> {
        self.current().repeats(&current(ran.clone()))
    }

    fn current(&self) -> VirtualSearch<'_> {
        let Hunt { plan, set, runs, strict, stop } = self.clone();
        VirtualSearch { plan, set, runs, strict, stop }
    }
}

fn current(Ran { seed, folder, results }: Ran) -> FinishedRun {
    FinishedRun { seed, folder, results: results.into() }
}

fn released(FinishedRun { seed, folder, results }: FinishedRun) -> Ran {
    Ran { seed, folder, results: results.into() }
}
