//! Completes the operations of an [`HttpClient`] whose response is a stream of events.

use base::Time;
use history::{Answer, Datum, ErrorKind, Incident};
use proto::client::{Effect, Effects, fail_or_info};

use super::{Exchange, HttpClient, PendingRequest, STREAM_TIMER};
use crate::http::events::EventStream;
use crate::http::http1::{Download, Response, ResponseHead};

impl<E: Exchange> HttpClient<E> {
    /// Whether the pending request expects events.
    pub(crate) fn expects_events(&self) -> bool {
        self.pending.is_some() && self.stream.is_some()
    }

    /// Reads HTTP/1.1 bytes, and returns how many it has consumed. `None` if the response is an
    /// error or a redirect, and so no stream. `ended`: the server has closed the connection cleanly.
    pub(super) fn read_stream(&mut self, now: Time, bytes: &[u8], ended: bool, effects: &mut Effects) -> Option<usize> {
        let mut start = 0;
        if self.stream.as_ref()?.status.is_none() {
            let Some(head) = ResponseHead::read_final(bytes, false).ok().filter(|_| self.download.is_none())? else {
                return Some(0);
            };
            start = (head.status < 300).then_some(head.length)?;
            self.begin_stream(head.status, &bytes[..start], effects);
            self.download = Some(Download::new(head, 0));
        }
        let mut download = self.download.take()?;
        let mut body = Vec::new();
        let used = match download.pass(&bytes[start..], |data| body.extend_from_slice(data)) {
            Ok(used) => start + used,
            Err(reason) => {
                self.on_events(now, effects, |_, _| Err(reason));
                return Some(bytes.len());
            }
        };
        self.exchange.count_body(body.len() as u64);
        if !download.is_complete(ended) {
            self.download = Some(download);
            self.on_events(now, effects, |stream, effects| stream.feed(now, &body, effects));
            return Some(used);
        }
        let node = self.pending.as_ref()?.node;
        if !self.connections[node.index()].on_response(now) || download.finish().0.close || used < bytes.len() {
            self.close(node, effects);
        }
        self.end_stream(now, &body, effects);
        Some(bytes.len())
    }

    /// The head of a stream has arrived.
    pub(crate) fn begin_stream(&mut self, status: u16, head: &[u8], effects: &mut Effects) {
        if let (Some(pending), Some(stream)) = (&self.pending, &mut self.stream) {
            self.exchange.heed(&pending.invocation, head);
            stream.begin(status, head);
            effects.effects.push(Effect::FirstByte(pending.token));
        }
    }

    /// Lets `feed` pass data to the stream. If that reaches a limit, the request is cancelled and completed.
    pub(crate) fn on_events(
        &mut self,
        now: Time,
        effects: &mut Effects,
        feed: impl FnOnce(&mut EventStream, &mut Effects) -> Result<(), String>,
    ) {
        let (Some(PendingRequest { node, token, .. }), Some(stream)) = (&self.pending, &mut self.stream) else {
            return;
        };
        let fed = feed(stream, effects);
        if fed.is_ok() && !stream.is_done {
            return effects.effects.push(Effect::Progress(*token));
        }
        self.close(*node, effects);
        match fed {
            Ok(()) => self.finish_stream(now, effects),
            Err(reason) => self.fail_stream(ErrorKind::Malformed, &reason, effects),
        }
    }

    /// The server has ended the response in order, with these last bytes.
    pub(crate) fn end_stream(&mut self, now: Time, rest: &[u8], effects: &mut Effects) {
        let Some(stream) = &mut self.stream else { return };
        match stream.feed(now, rest, effects).and_then(|()| stream.end(now, effects)) {
            Ok(()) => self.finish_stream(now, effects),
            Err(reason) => self.fail_stream(ErrorKind::Disconnected, &reason, effects),
        }
    }

    /// The time of `lasts` is over. A response that has not begun by then ends with its head.
    pub(super) fn on_stream_timer(&mut self, now: Time, effects: &mut Effects) {
        self.stream.iter_mut().for_each(|stream| stream.is_done = true);
        if self.is_streaming() {
            self.on_events(now, effects, |_, _| Ok(()));
        }
    }

    /// Whether the response to the pending request has begun as a stream.
    pub(crate) fn is_streaming(&self) -> bool {
        self.pending.is_some() && self.stream.as_ref().is_some_and(|stream| stream.status.is_some())
    }

    fn finish_stream(&mut self, now: Time, effects: &mut Effects) {
        let (Some(pending), Some(stream)) = (self.pending.take(), self.take_stream(effects)) else { return };
        let status = stream.status.unwrap_or(200);
        let events = stream.finish(now);
        let response = Response { status, body: events.to_json(), close: false };
        self.exchange.heed_events(&pending.invocation, events);
        self.on_response(now, pending, &response, effects);
    }

    /// Ends a stream that has begun with an error.
    pub(crate) fn fail_stream(&mut self, error: ErrorKind, reason: &str, effects: &mut Effects) {
        let (Some(pending), Some(stream)) = (self.pending.take(), self.take_stream(effects)) else { return };
        if error != ErrorKind::Malformed {
            effects.incident(Incident::DroppedStream, &format!("{reason}, after {} events", stream.count()));
        }
        let completion = fail_or_info(&pending.invocation.request, error);
        self.finish(&pending, Answer { completion, body: Datum::from(reason) }, effects);
    }

    pub(super) fn take_stream(&mut self, effects: &mut Effects) -> Option<Box<EventStream>> {
        self.stream.take().inspect(|_| effects.effects.push(Effect::CancelTimer(STREAM_TIMER)))
    }
}
