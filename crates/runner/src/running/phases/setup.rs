//! Runs `workload.setup`: scenario steps that are sent once, before the load. The values that they
//! extract are shared with all virtual users.

use history::{Answer, Datum, Phase};
use proto::Target;
use sut::RunError;
use workload::Continuation;
use workload::scenario::Sessions;

use super::PhaseRunner;
use crate::backend::interface::Stages;
use crate::reading::sessions;
use crate::running::final_reads::describe_error;

/// Bounds the setup, which may contain an endless loop.
const MAX_SETUP_STEPS: usize = 100_000;

impl PhaseRunner<'_> {
    pub(super) fn run_workload_setup(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        let Some(index) = self.generator.sessions_mut().and_then(Sessions::begin_setup) else { return Ok(()) };
        stages.enter("setup")?;
        for _ in 0..MAX_SETUP_STEPS {
            let continuation = match self.generator.prepare(index, 0, stages.now()) {
                Some(continuation) => continuation,
                None => self.send_setup_step(index, stages)?,
            };
            stages.idle(continuation.pause)?;
            if continuation.then.is_none() || stages.is_stopped() {
                let values = self.generator.sessions_mut().map(Sessions::end_setup).unwrap_or_default();
                sessions::share(self.generator, &values);
                stages.share_setup(&values);
                return Ok(());
            }
        }
        Err(RunError::Unavailable(format!("`workload.setup` has not ended after {MAX_SETUP_STEPS} steps")))
    }

    fn send_setup_step(&mut self, index: u64, stages: &mut dyn Stages) -> Result<Continuation, RunError> {
        let invocation = self.generator.invocation(index, 0);
        let answer = self.send(&[(invocation.clone(), Target::Leader)], Phase::Warmup, stages)?.pop().flatten();
        let Some(mut answer) = answer.filter(|_| !stages.is_stopped()) else { return Ok(Continuation::default()) };
        let step = invocation.request.key as usize;
        let may_fail = self.generator.sessions().is_some_and(|sessions| sessions.continues_on_error(step));
        if let Some(cause) = failure_reason(&answer).filter(|_| !may_fail) {
            let name = &self.generator.steps()[step].step;
            return Err(RunError::Unavailable(format!("`{name}` failed: {cause}; `assize try` shows the response")));
        }
        self.generator.on_complete(0, &invocation, &mut answer, None);
        Ok(self.generator.think_time(0))
    }
}

/// Why a step failed: its error, or the failed check stored under `wrong`. `None` on success.
pub(super) fn failure_reason(answer: &Answer) -> Option<String> {
    if answer.is_ok() {
        answer.body.get("wrong").and_then(Datum::text).map(str::to_string)
    } else {
        Some(describe_error(answer))
    }
}
