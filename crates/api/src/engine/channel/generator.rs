//! The load engine's end of the channel: hands the script's requests to the processes, and their
//! responses back. The history gets each request with its status, but no headers and no response body.

use std::pin::Pin;
use std::task::{Context, Waker};

use base::Time;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use history::{Answer, Datum, ErrorKind, Function, Invocation, Outcome};
use runner::{ScriptOutcome, ScriptStage, WorkloadScript};
use sut::RunError;
use workload::{Continuation, Generator};

use super::NAME;
use super::{IDLE_POLL, OutgoingRequest, PendingRequest, RequestChannel};
use crate::engine::judging::answers::ApiResponse;

pub(crate) struct ApiGenerator {
    channel: RequestChannel,
    /// `None` once it has returned.
    script: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl ApiGenerator {
    pub fn new(channel: RequestChannel, script: impl Future<Output = ()> + Send + 'static) -> ApiGenerator {
        ApiGenerator { channel, script: Some(Box::pin(script)) }
    }

    /// Runs the script until it waits again.
    fn advance(&mut self, now: Time) {
        let now = now.max(self.channel.now());
        self.channel.state().now = now;
        self.script.take_if(|script| script.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready());
    }

    /// The result of a request for the history, with the script's results since the last one.
    fn recorded_result(&self, status: u16) -> Datum {
        let mut state = self.channel.state();
        let mut fields = vec![("status", u32::from(status).into())];
        if state.compared > 0 {
            fields.push(("compared", std::mem::take(&mut state.compared).into()));
        }
        if !state.found.is_empty() {
            fields.push(("found", Datum::list(state.found.drain(..))));
        }
        Datum::map(fields)
    }
}

impl Generator for ApiGenerator {
    fn listens(&self) -> bool {
        true
    }

    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    fn prepare(&mut self, _index: u64, process: u32, now: Time) -> Option<Continuation> {
        self.advance(now);
        let state = &mut *self.channel.state();
        if open_request(&mut state.pending, Some(process)).is_none()
            && let Some(free) = open_request(&mut state.pending, None)
        {
            free.process = Some(process);
        }
        let pause = match open_request(&mut state.pending, Some(process)) {
            Some(request) if request.due <= state.now => return None,
            Some(request) => request.due.since(state.now),
            None => state.sleeps_until.since(state.now).max(IDLE_POLL),
        };
        Some(Continuation { pause, then: None })
    }

    fn invocation(&mut self, _index: u64, process: u32) -> Invocation {
        let mut state = self.channel.state();
        state.requests += 1;
        let number = state.requests as i64;
        let pending = open_request(&mut state.pending, Some(process)).expect("`prepare` has given it a request");
        invocation(&pending.outgoing, number)
    }

    fn on_complete(&mut self, process: u32, invoked: &Invocation, answer: &mut Answer, now: Option<Time>) {
        // Only the load engine sends the requests of a script, and it knows the time.
        let Some(now) = now else { return };
        let mut response = response(invoked, answer);
        let status = response.status;
        if status != 0 {
            answer.body = response.describe().as_str().into();
        }
        if let Some(pending) = open_request(&mut self.channel.state().pending, Some(process)) {
            response.sent = pending.due;
            response.took = now.since(pending.due);
            pending.response = Some(response);
        }
        self.advance(now);
        if answer.is_ok() {
            answer.body = self.recorded_result(status);
        }
    }

    fn is_finished(&self) -> bool {
        let state = self.channel.state();
        self.script.is_none() || state.script_stage > state.run_stage
    }
}

impl WorkloadScript for ApiGenerator {
    fn begin(&mut self, stage: ScriptStage) {
        let mut state = self.channel.state();
        state.run_stage = stage;
        if !state.is_stage_over() {
            return;
        }
        for request in &mut state.pending {
            request
                .response
                .get_or_insert_with(|| ApiResponse { error: "it was not sent".into(), ..ApiResponse::default() });
        }
    }

    fn outcome(&mut self) -> Result<ScriptOutcome, RunError> {
        let mut state = self.channel.state();
        match state.error.take() {
            Some(why) => Err(RunError::Unavailable(why)),
            None => Ok(std::mem::take(&mut state.outcome)),
        }
    }
}

fn open_request(pending: &mut [PendingRequest], process: Option<u32>) -> Option<&mut PendingRequest> {
    pending.iter_mut().find(|request| request.process == process && request.response.is_none())
}

fn invocation(OutgoingRequest { name, request, raw_body, recorded, .. }: &OutgoingRequest, number: i64) -> Invocation {
    let text = |text: &str| Datum::from(text);
    let headers: String = request.headers.iter().map(|line| line.replace(char::is_control, " ") + "\r\n").collect();
    let mut for_history = vec![("n", number.into()), ("name", text(name)), ("request", text(&recorded.line()))];
    if !recorded.body.is_empty() {
        for_history.push(("body", text(&plan::secret::redact(&recorded.body))));
    }
    let body = match raw_body {
        Some(bytes) => ("base64", text(&BASE64.encode(bytes))),
        None => ("body", text(&request.body)),
    };
    let body = Datum::map([("request", text(&request.line())), ("headers", text(&headers)), body]);
    let function = if request.method == "GET" { Function::Visit } else { Function::Submit };
    Invocation::new(NAME, function, 0, body.recorded_as(Datum::map(for_history)))
}

fn response(invoked: &Invocation, answer: &Answer) -> ApiResponse {
    let text = |name| answer.body.get(name).and_then(Datum::text).unwrap_or_default();
    let status = answer.body.get("status").and_then(Datum::integer);
    ApiResponse {
        number: invoked.body.recorded().get("n").and_then(Datum::integer).unwrap_or(0),
        error: if status.is_some() { text("error").into() } else { answer.completion.error.to_string() },
        is_uncertain: answer.completion.outcome == Outcome::Info,
        is_malformed: answer.completion.error == ErrorKind::Malformed,
        ..ApiResponse::from_parts(status.unwrap_or(0) as u16, text("head").into(), text("body").into())
    }
}
