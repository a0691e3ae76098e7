//! Lets the serial runs of a suspect share the start of its trial.
//!
//! The trial comes first, before any undo. An undo leaves the memory of a process as it is, which may
//! change what the serial runs do. So the trial is sent once more after them, as a *control*. Only if it
//! has the same outcome again do they count. Otherwise each gets a start of its own.

use super::confirmation::{Decision, Sighting, Watch};
use super::schedule::Schedule;
use super::{Engine, Subject};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::judging::evidence::Evidence;
use crate::engine::judging::model::Execution;

/// The requests of a control may meet in another way than those of the trial.
const MAX_CONTROLS: usize = 3;

impl<S: Subject> Engine<S> {
    /// `None` if it takes new starts to decide.
    pub(super) async fn decide_in_same_start(
        &mut self,
        watch: &Watch,
        schedule: &Schedule,
    ) -> ApiResult<Option<Decision>> {
        if !self.subject.begin_shared_start() {
            return Ok(None);
        }
        let hits = self.report.hits.len();
        let decision = self.compare_with_control(watch, schedule).await;
        self.report.hits.truncate(hits);
        self.subject.end_shared_start();
        Ok(attempt(decision)?.unwrap_or(None))
    }

    async fn compare_with_control(&mut self, watch: &Watch, schedule: &Schedule) -> ApiResult<Option<Decision>> {
        let mut decision = self.compare_with_care(watch, Sighting::OfSuspect).await?;
        for _ in 0..MAX_CONTROLS {
            let mut control = self.send_trial(&mut schedule.clone()).await?;
            self.look(&mut control, watch.changing.saturating_sub(self.pacing.lag)).await?;
            if !self.has_outcome_of_trial(&control, watch) {
                continue;
            }
            if let Decision::Illegal { evidence, .. } = &mut decision
                && let Evidence::State(evidence) = &mut **evidence
                && let Some(pages) = &mut evidence.trial.pages
            {
                // Its pages are as young as those of the serial runs, and have met the same caches.
                self.subject.read_pages(&mut control).await?;
                pages.unstable.extend(pages.state.unstable_fields(&control.pages.unwrap_or_default().state));
            }
            return Ok(Some(decision));
        }
        Ok(None)
    }

    fn has_outcome_of_trial(&self, control: &Execution, watch: &Watch) -> bool {
        let trial = &watch.trials[0];
        let statuses = |execution: &Execution| {
            let mut all = Vec::from_iter(execution.responses.iter().chain(&execution.retry).map(|it| it.status));
            all.sort_unstable();
            all
        };
        let masks = &self.model.masks | &watch.unsteady;
        statuses(control) == statuses(trial)
            && control.outgoing.len() == trial.outgoing.len()
            && control.state.differences(&trial.state, &masks).is_empty()
    }
}
