//! Polls the list of finished tasks after the load. The polls are recorded in the phase `settle`, so
//! the history alone shows which tasks were late, and no checker takes a poll for a final read.

use std::time::Duration;

use base::Time;
use check::tasks::Task;
use history::Phase;
use sut::RunError;

use super::PhaseRunner;
use super::late_writes::Backoff;
use crate::backend::interface::Stages;
use crate::plan::tasks::TaskSettings;
use crate::running::final_reads::FinalReads;

/// Most tasks are done soon, so the pause between two polls starts short, and doubles.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The longest pause is `tasks.within` divided by this. A task that is done closer to its deadline
/// may stay undecided.
const MIN_POLLS: u32 = 30;

impl PhaseRunner<'_> {
    /// Polls until each accepted task is done or past its deadline.
    pub(super) fn watch_task_deadlines(&self, stages: &mut dyn Stages) -> Result<(), RunError> {
        let Some(settings) = self.tasks else { return Ok(()) };
        let deadlines = self.read_tasks(settings)?.into_iter().filter_map(|task| task.deadline);
        let Some(last_deadline) = deadlines.max() else { return Ok(()) };
        stages.enter("waiting for tasks")?;
        let mut pause = FIRST_PAUSE;
        while !stages.is_stopped() {
            let is_last = stages.now() >= last_deadline;
            if self.poll_tasks(settings, stages)? == 0 || is_last {
                break;
            }
            pause = pause.min(settings.within / MIN_POLLS);
            stages.idle(pause.min(last_deadline.since(stages.now())))?;
            pause *= 2;
        }
        if settings.is_exactly_once && !stages.is_stopped() {
            // A queue may deliver a task again long after it was done.
            stages.idle(last_deadline.since(stages.now()))?;
        }
        stages.enter("settle")
    }

    /// Tells late tasks from lost ones: polls until all are done, or none has been for
    /// `recovery.timeout`. Returns whether all are done, as they are in a plan without tasks.
    pub(super) fn wait_for_late_tasks(&self, stages: &mut dyn Stages) -> Result<bool, RunError> {
        let Some(settings) = self.tasks else { return Ok(true) };
        let mut pending = self.count_pending_tasks(settings)?;
        let mut backoff = Backoff::until(self.retry_deadline(stages.now()));
        while pending > 0 && backoff.wait(stages)? {
            let still_pending = self.poll_tasks(settings, stages)?;
            if still_pending < pending {
                backoff.extend_to(self.retry_deadline(stages.now()));
            }
            pending = still_pending;
        }
        Ok(pending == 0)
    }

    /// Sends each read once, and returns how many tasks are still pending.
    fn poll_tasks(&self, settings: TaskSettings, stages: &mut dyn Stages) -> Result<usize, RunError> {
        let reads = FinalReads::after_load(&*self.generator, self.system, stages.next_index());
        self.send(&reads.batch(self.recovery.every_node), Phase::Settle, stages)?;
        self.count_pending_tasks(settings)
    }

    fn count_pending_tasks(&self, settings: TaskSettings) -> Result<usize, RunError> {
        Ok(self.read_tasks(settings)?.iter().filter(|task| task.is_pending()).count())
    }

    fn read_tasks(&self, settings: TaskSettings) -> Result<Vec<Task>, RunError> {
        let Some(folder) = &self.folder else { return Ok(Vec::new()) };
        let events = history::recorded::events(folder.path()).map_err(|error| RunError::History(error.to_string()))?;
        let healed = self.fault_period().map_or(Time::ZERO, |faults| faults.healed);
        Ok(Task::all_from_events(&events, healed, settings.within))
    }
}
