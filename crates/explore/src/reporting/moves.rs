//! What the summary says about moves.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::reporting::summary::{counted, tally};
use crate::search_run::SearchRun;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct MoveSummary {
    moves_begun: usize,
    moves_completed: usize,
    /// The completed ones.
    moves_by_name: BTreeMap<String, usize>,
}

impl MoveSummary {
    pub(crate) fn from_runs(runs: &[SearchRun]) -> MoveSummary {
        let begun = || runs.iter().flat_map(|run| &run.effects.moves);
        let moves_by_name = tally(begun().filter(|it| it.completed).map(|it| it.name.clone()));
        MoveSummary { moves_begun: begun().count(), moves_completed: moves_by_name.values().sum(), moves_by_name }
    }

    pub(crate) fn line(&self) -> Option<String> {
        let begun = counted(self.moves_begun, "move");
        let kinds = counted(self.moves_by_name.len(), "kind");
        (self.moves_begun > 0)
            .then(|| format!("{} of {begun} (sequences of faults) completed, of {kinds}", self.moves_completed))
    }
}
