//! Wraps the subject of a seed search, so that its runs end early at the search's deadline.

use std::sync::Arc;

use base::Rng;
use history::{AdminAction, Operation};
use proto::{Parameters, Target};
use sim::explore::{Case, HistoryVerdict, SearchSubject};
use sim::{Exchange, OperationGenerator, World};

/// The protocol under test, and a predicate that is true once the deadline has passed.
pub(crate) struct WithDeadline<'a> {
    pub subject: &'a (dyn SearchSubject + Sync),
    pub past_deadline: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl SearchSubject for WithDeadline<'_> {
    fn world(&self, case: &Case, options: sim::Options) -> Result<World, String> {
        let mut world = self.subject.world(case, options)?;
        world.end_when(self.past_deadline.clone());
        Ok(world)
    }

    fn knobs(&self, rng: &mut Rng, nodes: usize) -> Parameters {
        self.subject.knobs(rng, nodes)
    }

    fn actions(&self, rng: &mut Rng, nodes: usize, max_count: usize) -> Vec<(AdminAction, Target)> {
        self.subject.actions(rng, nodes, max_count)
    }

    fn marks(&self) -> &'static [&'static str] {
        self.subject.marks()
    }

    fn lags(&self) -> bool {
        self.subject.lags()
    }

    fn dialogue(&self, case: &Case) -> Option<Box<dyn OperationGenerator>> {
        self.subject.dialogue(case)
    }

    fn judge(&self, history: &[Operation]) -> HistoryVerdict {
        self.subject.judge(history)
    }

    fn judge_patiently(&self, history: &[Operation]) -> HistoryVerdict {
        self.subject.judge_patiently(history)
    }

    fn judge_exchanges(&self, exchanges: &[Exchange]) -> HistoryVerdict {
        self.subject.judge_exchanges(exchanges)
    }
}
