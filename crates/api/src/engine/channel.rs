//! The script's end of its link to the load engine: it leaves requests here, and waits.
//!
//! - `generator` is the other end, at the load engine, and `driver` writes and parses HTTP.
//! - `hook`: does for the script what only a hook can.
//! - `calls`: sees what a request sends on to other services, and injects faults there.
//! - `sandbox`: reaches the stores of a system in virtual time, and starts it anew.

pub(crate) mod calls;
pub(crate) mod driver;
pub(crate) mod generator;
pub(crate) mod hook;
pub(crate) mod sandbox;

use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use base::Time;
use history::Datum;
use runner::{ScriptOutcome, ScriptStage};

use crate::engine::abort::{Abort, ApiResult};
use crate::engine::file::template::RequestTemplate;
use crate::engine::judging::answers::ApiResponse;

/// The name of the section, the workload and the driver.
pub(crate) const NAME: &str = "api";
/// How often a process without a request looks for one.
const IDLE_POLL: Duration = Duration::from_millis(10);
/// A pair is due this much later, so that both processes have seen it.
const PAIR_LEAD: Duration = Duration::from_millis(12);

pub(crate) struct OutgoingRequest {
    /// The operation's name, for the history.
    pub name: String,
    /// Without placeholders.
    pub request: RequestTemplate,
    /// Replaces its body, and need not be text.
    pub raw_body: Option<Vec<u8>>,
    /// The same for the history: without credentials.
    pub recorded: RequestTemplate,
    pub delay: Duration,
}

impl ApiResponse {
    /// Itself, if it is a success.
    pub fn success(self, request: &RequestTemplate) -> ApiResult<ApiResponse> {
        if self.is_success() { Ok(self) } else { Err(self.failure(request)) }
    }

    pub fn failure(&self, request: &RequestTemplate) -> Abort {
        Abort::Failed(format!("`{}` got {}", request.endpoint(), self.describe()))
    }
}

/// A request between the script and its response.
struct PendingRequest {
    pub outgoing: OutgoingRequest,
    pub due: Time,
    /// The process that is going to send it.
    pub process: Option<u32>,
    pub response: Option<ApiResponse>,
}

#[derive(Default)]
struct ChannelState {
    pub now: Time,
    /// The stage of the run, and the one that the script is in or waits for.
    pub run_stage: ScriptStage,
    pub script_stage: ScriptStage,
    /// While set, the script goes on although the run has left its stage.
    pub must_finish: bool,
    pub pending: Vec<PendingRequest>,
    pub requests: u64,
    pub sleeps_until: Time,
    /// The results that the history does not have yet.
    pub compared: u32,
    pub found: Vec<Datum>,
    pub outcome: ScriptOutcome,
    pub error: Option<String>,
}

impl ChannelState {
    pub fn is_stage_over(&self) -> bool {
        self.run_stage > self.script_stage && !self.must_finish
    }
}

#[derive(Clone, Default)]
pub(crate) struct RequestChannel(Arc<Mutex<ChannelState>>);

impl RequestChannel {
    fn state(&self) -> MutexGuard<'_, ChannelState> {
        base::thread::lock(&self.0)
    }

    pub fn now(&self) -> Time {
        self.state().now
    }

    /// How many requests have been sent.
    pub fn requests(&self) -> u64 {
        self.state().requests
    }

    /// Sends one request or two at once, no earlier than `start`.
    pub async fn exchange(&self, requests: Vec<OutgoingRequest>, start: Time) -> ApiResult<Vec<ApiResponse>> {
        self.check_stage()?;
        let start = start.max(self.now() + if requests.len() > 1 { PAIR_LEAD } else { Duration::ZERO });
        let pending = |outgoing: OutgoingRequest| PendingRequest {
            due: start + outgoing.delay,
            outgoing,
            process: None,
            response: None,
        };
        self.state().pending = requests.into_iter().map(pending).collect();
        self.wait_until(|state| state.pending.iter().all(|request| request.response.is_some())).await;
        Ok(self.state().pending.drain(..).filter_map(|request| request.response).collect())
    }

    pub async fn sleep(&self, span: Duration) -> ApiResult<()> {
        let end = self.now() + span;
        self.state().sleeps_until = end;
        self.wait_until(|state| state.now >= end || state.is_stage_over()).await;
        self.state().sleeps_until = Time::ZERO;
        self.check_stage()
    }

    /// Once `work` has begun, an interrupt does not end it.
    pub async fn uninterrupted<T>(self, work: impl Future<Output = ApiResult<T>>) -> ApiResult<T> {
        self.check_stage()?;
        self.state().must_finish = true;
        let result = work.await;
        self.state().must_finish = false;
        result
    }

    /// Ends the earlier stages, and waits for this one.
    pub async fn enter(&self, stage: ScriptStage) {
        self.state().script_stage = stage;
        self.wait_until(|state| state.run_stage >= stage).await;
    }

    /// Ends the run with an error, unless it has left the stage already.
    pub fn fail(&self, why: String) {
        if self.check_stage().is_ok() {
            self.state().error = Some(why);
        }
    }

    pub fn count_comparisons(&self, count: usize) {
        self.state().compared += count as u32;
    }

    pub fn add_violation(&self, violation: Datum) {
        self.state().found.push(violation);
    }

    pub fn has_unrecorded_results(&self) -> bool {
        let state = self.state();
        state.compared > 0 || !state.found.is_empty()
    }

    pub fn set_outcome(&self, outcome: ScriptOutcome) {
        self.state().outcome = outcome;
    }

    pub fn check_stage(&self) -> ApiResult<()> {
        if self.state().is_stage_over() { Err(Abort::StageOver) } else { Ok(()) }
    }

    /// Needs no waker: the generator polls the script whenever the state changes.
    async fn wait_until(&self, is_ready: impl Fn(&ChannelState) -> bool) {
        poll_fn(move |_| if is_ready(&self.state()) { Poll::Ready(()) } else { Poll::Pending }).await;
    }
}
