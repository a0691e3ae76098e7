//! Sees the calls between the services, and injects faults.

use std::time::Duration;

use base::Time;
use runner::calls::{CLIENTS, CallRecord};
use runner::{FaultState, FaultStatus, HookContext};
use serde_json::Value;

use super::RequestChannel;
use super::hook::ScriptHook;
use crate::engine::abort::{ApiResult, attempt};

/// No test command has this number.
const OWNER: u64 = u64::MAX;

#[derive(Clone)]
pub(crate) struct ServiceCalls {
    hook: ScriptHook,
    channel: RequestChannel,
    /// False once the testbed has turned out not to see any.
    are_seen: bool,
}

impl ServiceCalls {
    pub fn new(hook: ScriptHook, channel: RequestChannel) -> ServiceCalls {
        ServiceCalls { hook, channel, are_seen: true }
    }

    /// The calls from this time until now; `None` in real time.
    pub async fn since(&mut self, start: Time) -> ApiResult<Option<Vec<CallRecord>>> {
        if !self.are_seen || !self.hook.is_running() {
            return Ok(None);
        }
        let end = self.channel.now();
        let mut records = self.hook.run(&self.channel, move |context| context.calls_since(start)).await?;
        self.are_seen = records.is_some();
        records.iter_mut().for_each(|records| records.retain(|call| call.sent <= end && call.from != CLIENTS));
        Ok(records)
    }

    /// Does some work with a fault, which is given as in `[[faults.at]]` and ends `linger` later. Waits until
    /// the services are ready again. Also returns whether the fault has had an effect.
    pub async fn with_fault<T>(
        &self,
        settings: Value,
        linger: Duration,
        work: impl Future<Output = ApiResult<T>>,
    ) -> ApiResult<(T, bool)> {
        let id = self.inject(settings).await?;
        let result = attempt(work.await)?;
        self.channel.sleep(linger).await?;
        self.hook.run(&self.channel, move |context| context.faults.heal(id)).await?;
        let status = self.wait_for(id, FaultState::is_over).await?;
        if !status.not_ready.is_empty() {
            return Err(status.not_ready.join("; ").into());
        }
        Ok((result?, status.record.proven))
    }

    /// Returns the id of the fault once it is in force, or waits for its call.
    async fn inject(&self, settings: Value) -> ApiResult<u32> {
        let submit = move |context: &mut HookContext<'_>| {
            let request = context.faults.read(&settings)?;
            context.faults.submit(request, &[OWNER])
        };
        let id = self.hook.run(&self.channel, submit).await??;
        let status = self.wait_for(id, |state| !state.is_changing()).await?;
        if status.state == FaultState::Refused { Err(status.record.evidence.join("; ").into()) } else { Ok(id) }
    }

    async fn wait_for(&self, id: u32, is_done: fn(FaultState) -> bool) -> ApiResult<FaultStatus> {
        loop {
            let status = self.hook.run(&self.channel, move |context| context.faults.status(id).cloned()).await?;
            let status = status.expect("the fault was submitted");
            if is_done(status.state) {
                return Ok(status);
            }
        }
    }
}
