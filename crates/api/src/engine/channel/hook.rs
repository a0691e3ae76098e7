//! Only a hook can start commands and faults, and see calls. So the script hands such work to one.

use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use base::thread::lock;
use runner::{HookContext, HookStage, HookStatus, RunHook};
use sut::RunError;

use super::NAME;
use super::{IDLE_POLL, RequestChannel};
use crate::engine::abort::ApiResult;

/// Hooks are no longer polled during the clean-up.
const MAX_WAIT: Duration = Duration::from_secs(60);

type HookJob = Box<dyn FnOnce(&mut HookContext<'_>) + Send>;

#[derive(Clone, Default)]
pub(crate) struct ScriptHook(Arc<Mutex<HookJobs>>);

#[derive(Default)]
struct HookJobs {
    next: Option<HookJob>,
    on_cancel: Option<HookJob>,
    is_running: bool,
}

impl ScriptHook {
    /// The run's end of it.
    pub fn start(&self) -> Box<dyn RunHook> {
        *lock(&self.0) = HookJobs { is_running: true, ..HookJobs::default() };
        Box::new(self.clone())
    }

    /// Runs a job in the next poll.
    pub async fn run<T: Send + 'static>(
        &self,
        channel: &RequestChannel,
        job: impl FnOnce(&mut HookContext<'_>) -> T + Send + 'static,
    ) -> ApiResult<T> {
        let (sender, receiver) = mpsc::channel();
        lock(&self.0).next = Some(Box::new(move |context| drop(sender.send(job(context)))));
        let deadline = channel.now() + MAX_WAIT;
        while self.is_running() && channel.now() < deadline {
            channel.sleep(IDLE_POLL).await?;
            if let Ok(result) = receiver.try_recv() {
                return Ok(result);
            }
        }
        Err("the run has ended".into())
    }

    /// Sets what to do if the run ends early.
    pub fn on_cancel(&self, job: impl FnOnce(&mut HookContext<'_>) + Send + 'static) {
        lock(&self.0).on_cancel = Some(Box::new(job));
    }

    pub fn is_running(&self) -> bool {
        lock(&self.0).is_running
    }
}

impl RunHook for ScriptHook {
    fn phase_name(&self, _stage: HookStage) -> &'static str {
        NAME
    }

    fn poll(&mut self, _stage: Option<HookStage>, context: &mut HookContext<'_>) -> Result<HookStatus, RunError> {
        let job = lock(&self.0).next.take();
        if let Some(job) = job {
            job(context);
        }
        Ok(HookStatus::Finished)
    }

    fn cancel(&mut self, context: &mut HookContext<'_>) -> Result<(), RunError> {
        let jobs = std::mem::take(&mut *lock(&self.0));
        if let Some(job) = jobs.on_cancel {
            job(context);
        }
        Ok(())
    }
}
