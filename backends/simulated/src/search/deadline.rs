//! A specimen whose runs end early when the time of the hunt is over.

use std::sync::Arc;

use base::Rng;
use history::{Action, Operation};
use proto::{Parameters, Target};
use sim::explore::{Case, Judgement, Specimen};
use sim::{Dialogue, Exchange, World};

/// A specimen, and who says whether its runs are late.
pub(crate) struct WithDeadline<'a> {
    pub specimen: &'a (dyn Specimen + Sync),
    pub is_late: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Specimen for WithDeadline<'_> {
    fn world(&self, case: &Case, options: sim::Options) -> Result<World, String> {
        let mut world = self.specimen.world(case, options)?;
        world.end_when(self.is_late.clone());
        Ok(world)
    }

    fn knobs(&self, rng: &mut Rng, nodes: usize) -> Parameters {
        self.specimen.knobs(rng, nodes)
    }

    fn actions(&self, rng: &mut Rng, nodes: usize, most: usize) -> Vec<(Action, Target)> {
        self.specimen.actions(rng, nodes, most)
    }

    fn marks(&self) -> &'static [&'static str] {
        self.specimen.marks()
    }

    fn lags(&self) -> bool {
        self.specimen.lags()
    }

    fn dialogue(&self, case: &Case) -> Option<Box<dyn Dialogue>> {
        self.specimen.dialogue(case)
    }

    fn judge(&self, history: &[Operation]) -> Judgement {
        self.specimen.judge(history)
    }

    fn judge_patiently(&self, history: &[Operation]) -> Judgement {
        self.specimen.judge_patiently(history)
    }

    fn judge_exchanges(&self, exchanges: &[Exchange]) -> Judgement {
        self.specimen.judge_exchanges(exchanges)
    }
}
