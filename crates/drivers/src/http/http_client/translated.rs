//! Reports to an [`HttpClient`] the result of a request that was translated to another protocol.

use base::Time;
use history::{Answer, Completion, Datum, ErrorKind};
use proto::client::{Client, Effects, fail_or_info};

use super::{Exchange, HttpClient};
use crate::http::http1::Response;

impl<E: Exchange> HttpClient<E> {
    /// The [`Exchange::body_limit`] of the pending request.
    pub(crate) fn body_limit(&self) -> Option<usize> {
        self.exchange.body_limit(&self.pending.as_ref()?.invocation)
    }

    /// Handles the response. `length` is the full length of its body.
    pub(crate) fn on_translated(
        &mut self,
        now: Time,
        head: &[u8],
        response: &Response,
        length: u64,
        out: &mut Effects,
    ) {
        if self.is_streaming() {
            self.exchange.count_body(length);
            // Only gRPC has a status at the end.
            if matches!(response.status, 0 | 200..) {
                return self.end_stream(now, &response.body, out);
            }
            let reason = format!("the stream ended with {}", response.excerpt());
            return self.fail_stream(response.error_kind(), &reason, out);
        }
        let Some(pending) = self.pending.take() else { return };
        self.exchange.heed(&pending.invocation, head);
        self.exchange.count_body(length);
        self.on_response(now, pending, response, out);
    }

    /// The node has not processed the request.
    pub(crate) fn on_unreachable(&mut self, now: Time, effects: &mut Effects) {
        if let Some(node) = self.pending.as_ref().map(|pending| pending.node) {
            self.lost(now, node, true, effects);
        }
    }

    /// Ends the request with an error. `in_doubt` is set if the request may have taken effect.
    pub(crate) fn on_error(&mut self, error: ErrorKind, in_doubt: bool, body: Datum, effects: &mut Effects) {
        if self.is_streaming() {
            return self.fail_stream(error, body.error_message().unwrap_or_default(), effects);
        }
        let Some(pending) = self.pending.take() else { return };
        let completion =
            if in_doubt { fail_or_info(&pending.invocation.request, error) } else { Completion::fail(error) };
        self.finish(&pending, Answer { completion, body }, effects);
    }
}
