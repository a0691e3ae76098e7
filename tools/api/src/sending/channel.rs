//! The script's end of its link to the load engine: it leaves requests here, and waits.

use std::fmt;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use base::Time;
use history::Datum;
use runner::{ScriptOutcome, ScriptStage};

use crate::file::template::RequestTemplate;
use crate::judging::answers::ApiResponse;

/// How often a process without a request looks for one.
pub(super) const IDLE_POLL: Duration = Duration::from_millis(10);
/// A pair is due this much later, so that both processes have seen it.
const PAIR_LEAD: Duration = Duration::from_millis(12);

pub(crate) type Sent<T> = Result<T, Abort>;

/// Why a sequence of requests was given up.
#[derive(Clone, Debug)]
pub(crate) enum Abort {
    /// The run has gone on to a later stage.
    StageOver,
    Failed(String),
}

impl From<String> for Abort {
    fn from(why: String) -> Abort {
        Abort::Failed(why)
    }
}

impl From<&str> for Abort {
    fn from(why: &str) -> Abort {
        Abort::Failed(why.into())
    }
}

impl fmt::Display for Abort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Abort::StageOver => f.write_str("the run was stopped"),
            Abort::Failed(why) => f.write_str(why),
        }
    }
}

/// Keeps a failure as a value, so that `?` passes on only the end of the stage.
pub(crate) fn attempt<T>(result: Sent<T>) -> Sent<Result<T, String>> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(Abort::Failed(why)) => Ok(Err(why)),
        Err(Abort::StageOver) => Err(Abort::StageOver),
    }
}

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
    pub fn success(self, request: &RequestTemplate) -> Sent<ApiResponse> {
        if self.is_success() { Ok(self) } else { Err(self.failure(request)) }
    }

    pub fn failure(&self, request: &RequestTemplate) -> Abort {
        Abort::Failed(format!("`{}` got {}", request.endpoint(), self.describe()))
    }
}

/// A request between the script and its response.
pub(super) struct PendingRequest {
    pub outgoing: OutgoingRequest,
    pub due: Time,
    /// The process that is going to send it.
    pub process: Option<u32>,
    pub response: Option<ApiResponse>,
}

#[derive(Default)]
pub(super) struct ChannelState {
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
    pub(super) fn state(&self) -> MutexGuard<'_, ChannelState> {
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
    pub async fn exchange(&self, requests: Vec<OutgoingRequest>, start: Time) -> Sent<Vec<ApiResponse>> {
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

    pub async fn sleep(&self, span: Duration) -> Sent<()> {
        let end = self.now() + span;
        self.state().sleeps_until = end;
        self.wait_until(|state| state.now >= end || state.is_stage_over()).await;
        self.state().sleeps_until = Time::ZERO;
        self.check_stage()
    }

    /// Once `work` has begun, an interrupt does not end it.
    pub async fn uninterrupted<T>(self, work: impl Future<Output = Sent<T>>) -> Sent<T> {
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

    pub fn count_comparison(&self) {
        self.state().compared += 1;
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

    pub fn check_stage(&self) -> Sent<()> {
        if self.state().is_stage_over() { Err(Abort::StageOver) } else { Ok(()) }
    }

    /// Needs no waker: the generator polls the script whenever the state changes.
    async fn wait_until(&self, is_ready: impl Fn(&ChannelState) -> bool) {
        poll_fn(move |_| if is_ready(&self.state()) { Poll::Ready(()) } else { Poll::Pending }).await;
    }
}
