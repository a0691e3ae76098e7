//! Completes and records operations that got a response, timed out, or were never sent.

use std::io;
use std::time::Duration;

use base::{NodeId, ProcessId, Time};
use history::{Claim, Completion, Datum, ErrorKind, Outcome, Slot};
use proto::Token;
use workload::Continuation;

use super::{ActiveStage, HeldProcess};
use crate::network::ClientCompletion;
use crate::processes::process_of;
use crate::report::is_answered;
use crate::transport::Transport;

impl<W: Transport> ActiveStage<'_, '_, W> {
    /// Collects the operations that the clients have completed.
    pub(super) fn collect(&mut self) {
        for (token, progress, at) in self.engine.network.progress.drain(..) {
            self.engine.processes.progress(token, progress, at, self.engine.timeout);
        }
        let mut completed = std::mem::take(&mut self.engine.network.completed);
        for operation in completed.drain(..) {
            self.end(operation);
        }
        self.engine.network.completed = completed;
    }

    fn end(&mut self, completed: ClientCompletion) {
        let ClientCompletion { token, mut answer, done, is_timestamped, node, quote, connected } = completed;
        let completion = answer.completion;
        let answered = is_answered(&completion);
        let is_info = completion.outcome == Outcome::Info;
        let Some((process, operation)) = self.engine.processes.end(token, done, is_info, !answered) else { return };
        self.engine.network.transport.completed(operation.function, answered);
        // The kernel's timestamp may be slightly before `sent`, which is on another clock.
        let done = done.max(operation.sent);
        let is_recorded = operation.slot.is_some() || self.engine.log.is_some();
        if is_recorded && !answer.is_ok() {
            answer.body = redact_error(answer.body);
        }
        let number = self.engine.processes.get(process).number;
        let mut rest = Continuation::default();
        if let (Some(generator), Some(invocation)) = (&mut self.generator, &operation.invocation) {
            if let Some(sessions) = generator.sessions_mut() {
                sessions.set_due(number, operation.due);
            }
            generator.on_complete(number, invocation, &mut answer, Some(done));
            rest = generator.think_time(number);
        }
        let moved_to = node.filter(|node| *node != operation.node && node.index() < self.engine.nodes);
        if let Some(node) = moved_to {
            self.record_move(number, operation.slot, node);
        }
        if let Some(filter) = &self.filter {
            filter.completed(number, moved_to.unwrap_or(operation.node), &completion, done);
        }
        if let (Some(recorder), Some(slot)) = (&mut self.engine.recorder, operation.slot) {
            recorder.complete_with(slot, done, &answer);
            quote.iter().for_each(|text| recorder.quote(number, operation.sent, text));
        }
        let held_until = self.engine.log.as_mut().and_then(|log| log.completed(number, operation.sent, done, &answer));
        if let (Some(balancer), Some(node)) = (&mut self.engine.balancer, operation.balanced) {
            balancer.done(node, done, answered.then(|| done.since(operation.sent)));
            self.engine.servers[moved_to.unwrap_or(operation.node).index()].add(&completion, done.since(operation.due));
        }
        self.count(&completion, Some(done.since(operation.due)));
        if let Some(traces) = self.engine.traces {
            let error = (!answered || completion.error == ErrorKind::Unexpected).then_some(completion.error);
            let id = traces.id(token, operation.sent);
            self.engine.network.stats.traces.add(id, operation.sent, done.since(operation.due), error);
        }
        if answered {
            self.report.service.record(done.since(operation.sent).as_nanos() as u64);
            let stats = &mut self.engine.network.stats;
            let first_byte = operation.first_byte.unwrap_or(done);
            stats.first_byte.record(first_byte.since(operation.sent.max(connected)).as_nanos() as u64);
            stats.transfer.record(done.since(first_byte).as_nanos() as u64);
            self.report.answered_in_time += u64::from(done <= self.source.end());
            let lag = if is_timestamped { Duration::ZERO } else { done.since(self.readable_since) };
            self.report.read_lag.record(lag.as_nanos() as u64);
        }
        if let Some(list_index) = operation.list_index {
            self.report.answers[list_index as usize] = Some(completion);
            self.engine.answers[list_index as usize] = Some(answer.clone());
        }
        if rest.then.is_some() {
            self.engine.network.read_eagerly();
        }
        match held_until {
            Some(until) => self.held.push_back(HeldProcess { until, process, done, rest }),
            None => self.source.on_response(process, done, rest),
        }
    }

    /// Attributes a process's operation to a node other than its first target.
    #[cold]
    fn record_move(&mut self, process: u32, slot: Option<Slot>, node: NodeId) {
        if let (Some(recorder), Some(slot)) = (&mut self.engine.recorder, slot) {
            recorder.set_node(slot, node);
        }
        if let Some(log) = &mut self.engine.log {
            log.moved(process, node);
        }
    }

    /// Frees the processes that the log has held back until now.
    pub(super) fn release_held(&mut self, now: Time) {
        while let Some(&HeldProcess { until, process, done, rest }) = self.held.front().filter(|held| held.until <= now)
        {
            self.held.pop_front();
            self.engine.processes.set_free_since(process, until);
            self.source.on_response(process, done, rest);
        }
    }

    fn count(&mut self, completion: &Completion, latency: Option<Duration>) {
        self.report.counts.add(completion);
        self.window.answered += u64::from(is_answered(completion));
        match latency.filter(|_| is_answered(completion) && completion.error != ErrorKind::Unexpected) {
            Some(latency) => {
                let nanos = latency.as_nanos() as u64;
                self.report.latency.record(nanos);
                self.window.latency.record(nanos);
            }
            None => {
                self.report.latency.record_infinite();
                self.window.latency.record_infinite();
            }
        }
    }

    pub(super) fn never_sent(&mut self, (index, due, process): (u64, Time, u32), now: Time) {
        let generator = self.generator.as_mut().expect("a load has a generator");
        let first_step = generator.sessions().map(|sessions| sessions.first_request(index, process as usize));
        let request = first_step.unwrap_or_else(|| generator.unsent_request(index));
        // No process sent it, so the record gets an id that no process has.
        let process = ProcessId(u32::MAX);
        let claim = Claim { process, node: NodeId(0), request, due, sent: now, phase: self.phase };
        if let Some(recorder) = &mut self.engine.recorder {
            recorder.never_sent(&claim);
        }
        if let Some(log) = &mut self.engine.log {
            log.never_sent(index, &claim);
        }
        self.count(&Completion::fail(ErrorKind::NeverSent), None);
    }

    pub(super) fn abandon(&mut self, token: Token, now: Time, error: ErrorKind) -> io::Result<()> {
        let group = self.engine.processes.get(process_of(token)).group;
        let node = self.engine.network.awaited_endpoint(group);
        let answer = Completion::info(error).into();
        self.end(ClientCompletion { node, ..ClientCompletion::new(token, answer, now) });
        self.engine.network.abandon(group, now, token)
    }

    /// Abandons every operation that is queued or in flight.
    pub(super) fn abandon_all(&mut self, now: Time) -> io::Result<()> {
        self.source.stop(now);
        while let Some(arrival) = self.source.pop_expired(Time::MAX) {
            self.never_sent(arrival, now);
        }
        for token in self.engine.processes.tokens() {
            self.abandon(token, now, ErrorKind::Abandoned)?;
        }
        self.engine.network.settle()
    }
}

/// An error may quote a secret.
fn redact_error(body: Datum) -> Datum {
    let Some(message) = body.error_message().map(plan::secret::redact_response) else { return body };
    match body.error_response() {
        Some((status, response)) => {
            Datum::from_error_response(&message, status, &plan::secret::redact_response(response))
        }
        None => body.error_code().map_or_else(|| Datum::from(&*message), |code| Datum::from_error_code(&message, code)),
    }
}
