//! A sans-IO HTTP client that runs one operation at a time and decides its outcome.
//!
//! An [`Exchange`] turns an operation into a request and interprets the response. The client
//! handles connections: it decides whether a refused or lost connection or a malformed response is
//! `fail` or `info`, and when a request can safely be sent again.

use base::{NodeId, Time};
use history::{Answer, Completion, Datum, ErrorKind, Function, Incident, Invocation, Outcome, Request};
use proto::client::{Client, ConnectionEnd, Effect, Effects, fail_or_info};
use proto::{Target, TimerId, Token};

use self::keep_alive::ConnectionState;
use crate::http::events::{self, EventRules, EventStream, Events};
use crate::http::http1::{self, Download, Response, ResponseContext, ResponseHead};

mod keep_alive;
mod streams;
mod translated;

/// Maps a system's operations to HTTP requests, and its responses to results.
pub trait Exchange: Send {
    /// Appends the whole request for an operation on `node`.
    fn put_request(&mut self, node: NodeId, request: &Request, buffer: &mut Vec<u8>);

    /// Converts a response into a completion.
    fn completion(&self, request: &Request, response: &Response) -> Completion;

    /// Whether the request's method is `HEAD`, so that the response has no body.
    fn is_head(&self, _request: &Request) -> bool {
        false
    }

    /// Whether it supports this operation. By default: only those that a [`Request`] holds
    /// completely.
    fn serves(&self, invocation: &Invocation) -> bool {
        invocation.is_plain()
    }

    /// As [`put_request`](Exchange::put_request), for operations of any object.
    fn put_invocation(&mut self, node: NodeId, invocation: &Invocation, buffer: &mut Vec<u8>) {
        self.put_request(node, &invocation.request, buffer);
    }

    /// Raw-response hook: called with the bytes of a response before [`answer`](Exchange::answer),
    /// for implementations that need its headers.
    fn heed(&mut self, _invocation: &Invocation, _response: &[u8]) {}

    /// As [`completion`](Exchange::completion), for operations of any object. `None` if the
    /// operation needs another request; `before` collects the results so far.
    fn answer(&mut self, invocation: &Invocation, _before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        Some(self.completion(&invocation.request, response).into())
    }

    /// The response as one line for the explanation of a counterexample, if it is to be kept.
    fn quote(&mut self, _invocation: &Invocation, _response: &Response) -> Option<String> {
        None
    }

    /// The node to which the response redirects the same request, if any.
    fn moved(&self, _invocation: &Invocation, _response: &Response) -> Option<NodeId> {
        None
    }

    /// Whether a successful response to this function carries a value.
    fn has_value(&self, function: Function) -> bool {
        function == Function::Read
    }

    /// Called when an operation begins. The previous one may have been abandoned halfway.
    fn begin(&mut self, _invocation: &Invocation) {}

    /// How many servers beside the nodes it may contact. They are numbered after the nodes.
    fn extra_endpoints(&self) -> usize {
        0
    }

    /// The server that gets the first request of an operation that is meant for `node`.
    ///
    /// # Errors
    /// Why the operation cannot be sent.
    fn first_node(&self, _invocation: &Invocation, node: NodeId) -> Result<NodeId, String> {
        Ok(node)
    }

    /// Receives the run's current time, before each request is written and each response is read.
    fn set_time(&mut self, _now: Time) {}

    /// The node that gets the next request of an operation, if it is another than the last one.
    fn next_node(&self, _invocation: &Invocation) -> Option<NodeId> {
        None
    }

    /// How many bytes of the next response's body are needed, if not all. The body may then have any
    /// length, and [`heed`](Exchange::heed) gets the head alone.
    fn body_limit(&self, _invocation: &Invocation) -> Option<usize> {
        None
    }

    /// Receives the full length of a body that was cut to [`body_limit`](Exchange::body_limit).
    fn count_body(&mut self, _length: u64) {}

    /// How to read the response, if it is a stream of events.
    fn event_rules(&self, _invocation: &Invocation) -> Option<EventRules> {
        None
    }

    /// Receives the events of a stream before [`answer`](Exchange::answer).
    fn heed_events(&mut self, _invocation: &Invocation, _events: Events) {}

    /// If a redirect has kept the last answer from being the page that was asked for: how, and where it led.
    fn take_redirect_incident(&mut self) -> Option<(Incident, String)> {
        None
    }
}

/// A client with one operation in flight, and one connection to each node.
///
/// It follows redirects ([`Exchange::moved`]). A node that refuses the connection has not seen the
/// request, so the next node is tried. Beyond that a request is retried in one case only, see
/// [`HttpClient::ended`]. Every other error of a write ends as `info`, because it may have had an
/// effect; errors of a read end as `fail`.
pub struct HttpClient<E> {
    exchange: E,
    nodes: usize,
    leader: NodeId,
    pending: Option<PendingRequest>,
    /// The response to the pending request, if its head was read and its body is not kept.
    download: Option<Download>,
    /// The same if the request expects events.
    stream: Option<Box<EventStream>>,
    /// By node.
    connections: Vec<ConnectionState>,
    /// The id of the trace that its requests are part of.
    trace: Option<u128>,
}

struct PendingRequest {
    token: Token,
    invocation: Invocation,
    node: NodeId,
    /// How many more nodes may be tried if this one is unreachable.
    nodes_left: usize,
    /// The request is held back, because the connection may be about to close.
    held: bool,
    /// It is a read with a safe method (RFC 9110 §9.2.1), so it may be sent again.
    is_repeatable: bool,
    /// Whether a part of the response has arrived, and whether that is a stream of server-sent events.
    has_begun: bool,
    is_endless: bool,
    /// The partial results of an operation that takes several requests.
    before: Vec<Datum>,
}

impl<E: Exchange> HttpClient<E> {
    /// A client of a system of `nodes` servers.
    pub fn new(nodes: usize, exchange: E) -> Self {
        let connections = vec![ConnectionState::default(); nodes + exchange.extra_endpoints()];
        HttpClient {
            exchange,
            nodes,
            leader: NodeId(0),
            pending: None,
            download: None,
            stream: None,
            connections,
            trace: None,
        }
    }

    fn node_after(&self, node: NodeId) -> NodeId {
        NodeId(((node.index() + 1) % self.nodes) as u16)
    }

    /// Sends the request. The first one that reuses a connection and cannot be repeated waits a
    /// moment, because the server may be about to close it.
    fn send(&mut self, now: Time, mut pending: PendingRequest, effects: &mut Effects) {
        let start = effects.bytes.len();
        let node = pending.node;
        self.download = None;
        self.exchange.set_time(now);
        effects.write(node, |buffer| {
            self.exchange.put_invocation(node, &pending.invocation, buffer);
            if let Some(id) = self.trace {
                set_traceparent(buffer, start, id);
            }
        });
        let is_safe = [&b"GET "[..], b"HEAD ", b"OPTIONS "].iter().any(|it| effects.bytes[start..].starts_with(it));
        pending.is_repeatable = is_safe && !pending.invocation.request.function.is_mutation();
        let connection = &mut self.connections[node.index()];
        connection.on_request(&effects.bytes[start..]);
        if connection.is_in_doubt() && !pending.is_repeatable {
            let wait = connection.wait(now);
            pending.held = !wait.is_zero();
            if pending.held {
                effects.effects.pop();
                effects.bytes.truncate(start);
                effects.set_timer(HELD_WRITE_TIMER, wait);
            }
        }
        self.pending = Some(PendingRequest { has_begun: false, ..pending });
    }

    /// Reports the first bytes of a response that is not complete, unless another one follows it.
    pub(crate) fn on_first_bytes(&mut self, head: &[u8], effects: &mut Effects) {
        let Some(pending) = self.pending.as_mut().filter(|pending| !pending.has_begun) else { return };
        if !matches!(head.get(b"HTTP/1.1 ".len()), Some(b'1' | b'3')) {
            pending.has_begun = true;
            pending.is_endless = events::is_server_sent(&head[..head.len().min(2048)]);
            effects.effects.push(Effect::FirstByte(pending.token));
        }
    }

    /// The operation under way, if it was written to this node.
    fn pending_on(&self, node: NodeId) -> Option<&PendingRequest> {
        self.pending.as_ref().filter(|pending| pending.node == node && !pending.held)
    }

    /// Handles a response: completes the operation, or sends its next request.
    fn on_response(&mut self, now: Time, mut pending: PendingRequest, response: &Response, effects: &mut Effects) {
        self.exchange.set_time(now);
        if pending.nodes_left > 0
            && let Some(node) = self.exchange.moved(&pending.invocation, response)
        {
            let next = PendingRequest { node, nodes_left: pending.nodes_left - 1, ..pending };
            return self.send(now, next, effects);
        }
        match self.exchange.answer(&pending.invocation, &mut pending.before, response) {
            Some(answer) => {
                if let Some((incident, description)) = self.exchange.take_redirect_incident() {
                    effects.incident(incident, &description);
                }
                self.finish(&pending, answer, effects);
                effects
                    .effects
                    .extend(self.exchange.quote(&pending.invocation, response).map(|it| Effect::Quote(it.into())));
            }
            None => {
                let node = self.exchange.next_node(&pending.invocation).unwrap_or(pending.node);
                self.send(now, PendingRequest { node, ..pending }, effects);
            }
        }
    }

    fn finish(&mut self, pending: &PendingRequest, mut answer: Answer, effects: &mut Effects) {
        self.take_stream(effects);
        let completion = &mut answer.completion;
        if completion.outcome == Outcome::Fail && !pending.before.is_empty() {
            // An earlier request of this operation has taken effect.
            completion.outcome = Outcome::Info;
        }
        // After a failure, the next operation without a fixed target goes to another node.
        if pending.node.index() < self.nodes {
            self.leader = if completion.is_answer() { pending.node } else { self.node_after(pending.node) };
        }
        effects.answer(pending.token, answer);
    }

    /// Closes the connection, so that a late response cannot be taken for the next one.
    pub(crate) fn close(&mut self, node: NodeId, effects: &mut Effects) {
        self.connections[node.index()].on_close();
        effects.close(node);
    }

    /// Continues parsing the pending response. Returns the number of bytes consumed, and the
    /// response once it is complete. `ended`: the server has closed the connection cleanly.
    fn read(&mut self, bytes: &[u8], ended: bool) -> Result<(usize, Option<Response>), String> {
        let Some(PendingRequest { invocation, .. }) = &self.pending else { return Ok((0, None)) };
        let is_head = self.exchange.is_head(&invocation.request);
        let (mut download, start) = match (self.download.take(), self.exchange.body_limit(invocation)) {
            (Some(download), _) => (download, 0),
            (None, Some(limit)) => {
                let Some(head) = ResponseHead::read_final(bytes, is_head)? else { return Ok((0, None)) };
                let length = head.length;
                self.exchange.heed(invocation, &bytes[..length]);
                (Download::new(head, limit), length)
            }
            (None, None) => {
                let whole = http1::read_final_response(bytes, ResponseContext { head: is_head, ended })?;
                let Some((response, length)) = whole else { return Ok((0, None)) };
                self.exchange.heed(invocation, &bytes[..length]);
                return Ok((length, Some(response)));
            }
        };
        let used = start + download.read(&bytes[start..])?;
        if !download.is_complete(ended) {
            self.download = Some(download);
            return Ok((used, None));
        }
        let (response, length) = download.finish();
        self.exchange.count_body(length);
        Ok((used, Some(response)))
    }

    /// Whether an expected body is missing. A server killed between head and body also closes
    /// cleanly, so an empty body does not prove that the key is unset or the queue is empty.
    fn lacks_body(&self, pending: &PendingRequest, response: &Response) -> bool {
        self.exchange.has_value(pending.invocation.request.function)
            && response.body.is_empty()
            && response.status < 300
    }
}

/// Gives the request at `start` a sampled `traceparent` (W3C Trace Context §3.2), in place of any that it has.
fn set_traceparent(buffer: &mut Vec<u8>, start: usize, id: u128) {
    const NAME: &str = "traceparent:";
    let request = buffer.split_off(start);
    let mut used = 0;
    for line in request.split_inclusive(|byte| *byte == b'\n').take_while(|line| *line != b"\r\n") {
        used += line.len();
        if !line.get(..NAME.len()).is_some_and(|name| name.eq_ignore_ascii_case(NAME.as_bytes())) {
            buffer.extend_from_slice(line);
        }
    }
    // The id of the parent span must not be zero.
    let parent = id as u64 | 1;
    buffer.extend_from_slice(format!("{NAME} 00-{id:032x}-{parent:016x}-01\r\n").as_bytes());
    buffer.extend_from_slice(&request[used..]);
}

/// When a write that was held is sent.
const HELD_WRITE_TIMER: TimerId = TimerId(0);
/// When a stream has lasted long enough.
const STREAM_TIMER: TimerId = TimerId(1);

impl<E: Exchange> Client for HttpClient<E> {
    fn invoke(&mut self, now: Time, token: Token, request: &Request, target: Target, effects: &mut Effects) {
        self.ask(now, token, &(*request).into(), target, effects);
    }

    fn ask(&mut self, now: Time, token: Token, invocation: &Invocation, target: Target, effects: &mut Effects) {
        if !self.exchange.serves(invocation) {
            return effects.complete(token, Completion::fail(ErrorKind::Other));
        }
        let node = match self.exchange.first_node(invocation, target.node_or(self.leader)) {
            Ok(node) => node,
            Err(reason) => {
                let completion = Completion::fail(ErrorKind::Other);
                return effects.answer(token, Answer { completion, body: Datum::from(&*reason) });
            }
        };
        let nodes_left = if matches!(target, Target::Only(_)) { 0 } else { self.nodes - 1 };
        self.exchange.begin(invocation);
        if let Some(rules) = self.exchange.event_rules(invocation) {
            rules.lasts.into_iter().for_each(|lasts| effects.set_timer(STREAM_TIMER, lasts));
            self.stream = Some(Box::new(EventStream::new(rules, now)));
        }
        let invocation = invocation.clone();
        let [held, is_repeatable, has_begun, is_endless] = [false; 4];
        let pending = PendingRequest {
            token,
            invocation,
            node,
            nodes_left,
            held,
            is_repeatable,
            has_begun,
            is_endless,
            before: Vec::new(),
        };
        self.send(now, pending, effects);
    }

    fn set_trace(&mut self, id: u128) -> bool {
        self.trace = Some(id);
        true
    }

    fn retire(&mut self, _now: Time, node: NodeId, effects: &mut Effects) {
        self.close(node, effects);
    }

    fn abandon(&mut self, token: Token, effects: &mut Effects) {
        if let Some(pending) = self.pending.take_if(|pending| pending.token == token) {
            // A late answer on this connection would be taken for the next one's.
            self.close(pending.node, effects);
            if self.take_stream(effects).is_none() && pending.is_endless {
                effects
                    .incident(Incident::EndlessResponse, "server-sent events need `events` in a step, or `--events`");
            }
        }
    }

    fn receive(&mut self, now: Time, node: NodeId, bytes: &[u8], effects: &mut Effects) -> usize {
        if self.pending_on(node).is_none() {
            // Unsolicited bytes: the rest of a response that was longer than announced, or a 408
            // before the close.
            self.close(node, effects);
            return bytes.len();
        }
        if self.stream.is_some()
            && let Some(used) = self.read_stream(now, bytes, false, effects)
        {
            return used;
        }
        let answer = match self.read(bytes, false) {
            Ok((used, None)) => {
                self.on_first_bytes(bytes, effects);
                return used;
            }
            Ok((used, Some(response))) => Ok((response, used)),
            Err(reason) => Err(reason),
        };
        let Some(pending) = self.pending.take() else { return 0 };
        match answer {
            Ok((response, length)) => {
                let reusable =
                    self.connections[node.index()].on_response(now) && !response.close && length == bytes.len();
                if !reusable {
                    self.close(node, effects);
                }
                self.on_response(now, pending, &response, effects);
            }
            Err(reason) => {
                self.close(node, effects);
                let completion = fail_or_info(&pending.invocation.request, ErrorKind::Malformed);
                self.finish(&pending, Answer { completion, body: Datum::from(&*reason) }, effects);
            }
        }
        bytes.len()
    }

    fn lost(&mut self, now: Time, node: NodeId, unsent: bool, effects: &mut Effects) {
        self.ended(now, node, &ConnectionEnd { unsent, last_unsent: unsent, ..ConnectionEnd::default() }, effects);
    }

    /// A server may close a kept-alive connection while a request is in transit. If no response
    /// byte arrived, the request is retried on a new connection where that is safe: a read with
    /// `GET`, `HEAD` or `OPTIONS` always, any other only if none of it was sent.
    fn ended(&mut self, now: Time, node: NodeId, end: &ConnectionEnd<'_>, effects: &mut Effects) {
        let was_reused = self.connections[node.index()].on_end(now);
        if self.is_streaming() && self.pending_on(node).is_some() {
            self.read_stream(now, end.rest, end.orderly, effects);
            return self.fail_stream(ErrorKind::Disconnected, "the connection of the stream broke", effects);
        }
        let received_nothing = end.rest.is_empty() && self.download.is_none();
        // A response may be complete only because the connection ended.
        let last_response =
            (end.orderly && self.pending_on(node).is_some()).then(|| self.read(end.rest, true).ok()?.1).flatten();
        let Some(pending) = self.pending.take_if(|pending| pending.node == node) else { return };
        if pending.held {
            return self.send(now, PendingRequest { held: false, ..pending }, effects);
        }
        let completion = match last_response {
            Some(response) if !self.lacks_body(&pending, &response) => {
                return self.on_response(now, pending, &response, effects);
            }
            Some(_) => fail_or_info(&pending.invocation.request, ErrorKind::Disconnected),
            None if end.unsent && pending.nodes_left > 0 && node.index() < self.nodes => {
                let next =
                    PendingRequest { node: self.node_after(node), nodes_left: pending.nodes_left - 1, ..pending };
                return self.send(now, next, effects);
            }
            None if end.unsent => Completion::fail(ErrorKind::Unreachable),
            None if was_reused && received_nothing && (end.last_unsent || pending.is_repeatable) => {
                if !end.last_unsent {
                    effects
                        .incident(Incident::Repeat, "the server closed a kept connection instead of answering a read");
                }
                return self.send(now, pending, effects);
            }
            None => fail_or_info(&pending.invocation.request, ErrorKind::Disconnected),
        };
        self.finish(&pending, completion.into(), effects);
    }

    fn extra_endpoints(&self) -> usize {
        self.exchange.extra_endpoints()
    }

    fn timer(&mut self, now: Time, timer: TimerId, effects: &mut Effects) {
        if timer == STREAM_TIMER {
            self.on_stream_timer(now, effects);
        } else if let Some(pending) = self.pending.take_if(|pending| pending.held) {
            self.send(now, PendingRequest { held: false, ..pending }, effects);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use history::Outcome;

    use super::*;

    struct StatusExchange;

    /// Its requests ask the server to close the connection.
    const LAST_KEY: u32 = 9;

    impl Exchange for StatusExchange {
        fn put_request(&mut self, _node: NodeId, request: &Request, buffer: &mut Vec<u8>) {
            let headers = if request.key == LAST_KEY { "Connection: Close\r\n" } else { "" };
            http1::put_request(buffer, "GET", &format!("/{}", request.key), "test", headers, b"");
        }

        fn completion(&self, _request: &Request, response: &Response) -> Completion {
            Completion::ok(u64::from(response.status))
        }
    }

    fn completions(effects: &Effects) -> Vec<(Outcome, ErrorKind)> {
        let of = |effect: &Effect| match effect {
            Effect::Complete(_, completion) => Some((completion.outcome, completion.error)),
            _ => None,
        };
        effects.effects.iter().filter_map(of).collect()
    }

    fn after(
        request: Request,
        then: impl FnOnce(&mut HttpClient<StatusExchange>, &mut Effects),
    ) -> Vec<(Outcome, ErrorKind)> {
        let mut client = HttpClient::new(3, StatusExchange);
        let mut effects = Effects::default();
        client.invoke(Time::ZERO, Token(1), &request, Target::Only(NodeId(2)), &mut effects);
        then(&mut client, &mut effects);
        completions(&effects)
    }

    #[test]
    fn a_refused_connection_is_definite_and_a_lost_one_is_not() {
        let refused = after(Request::write(0, 1), |client, out| client.lost(Time::ZERO, NodeId(2), true, out));
        assert_eq!(refused, [(Outcome::Fail, ErrorKind::Unreachable)]);
        let lost = after(Request::write(0, 1), |client, out| client.lost(Time::ZERO, NodeId(2), false, out));
        assert_eq!(lost, [(Outcome::Info, ErrorKind::Disconnected)]);
        let lost_read = after(Request::read(0), |client, out| client.lost(Time::ZERO, NodeId(2), false, out));
        assert_eq!(lost_read, [(Outcome::Fail, ErrorKind::Disconnected)], "a read has no effect");
        let other = after(Request::write(0, 1), |client, out| client.lost(Time::ZERO, NodeId(0), false, out));
        assert_eq!(other, [], "another node's connection");
    }

    #[test]
    fn a_node_that_cannot_be_dialled_is_passed_over() {
        let mut client = HttpClient::new(3, StatusExchange);
        let mut effects = Effects::default();
        client.invoke(Time::ZERO, Token(1), &Request::write(0, 1), Target::Node(NodeId(2)), &mut effects);
        client.lost(Time::ZERO, NodeId(2), true, &mut effects);
        client.lost(Time::ZERO, NodeId(0), true, &mut effects);
        assert_eq!(completions(&effects), []);
        client.lost(Time::ZERO, NodeId(1), true, &mut effects);
        assert_eq!(completions(&effects), [(Outcome::Fail, ErrorKind::Unreachable)], "nobody is left");
    }

    #[test]
    fn a_request_has_one_traceparent() {
        let mut buffer = b"..PUT / HTTP/1.1\r\nTraceParent: old\r\nHost: a\r\n\r\ntraceparent: body".to_vec();
        set_traceparent(&mut buffer, 2, 0xab << 64 | 6);
        let header = "traceparent: 00-00000000000000ab0000000000000006-0000000000000007-01";
        let expected = format!("..PUT / HTTP/1.1\r\nHost: a\r\n{header}\r\n\r\ntraceparent: body");
        assert_eq!(String::from_utf8_lossy(&buffer), expected);
    }

    #[test]
    fn an_abandoned_operation_takes_its_connection_along() {
        let mut client = HttpClient::new(3, StatusExchange);
        let mut effects = Effects::default();
        client.invoke(Time::ZERO, Token(1), &Request::read(0), Target::Node(NodeId(2)), &mut effects);
        client.abandon(Token(1), &mut effects);
        assert!(effects.effects.contains(&Effect::Close(NodeId(2))));
        let late = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
        client.receive(Time::ZERO, NodeId(2), late, &mut effects);
        assert_eq!(completions(&effects), [], "the late answer belongs to nobody");
    }
    const NODE: NodeId = NodeId(0);
    const ANSWER: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    fn writes(effects: &Effects) -> usize {
        effects.effects.iter().filter(|effect| matches!(effect, Effect::Write { .. })).count()
    }

    /// A client of one node on whose connection a read was answered at 0 ms.
    fn kept() -> HttpClient<StatusExchange> {
        let mut client = HttpClient::new(1, StatusExchange);
        let mut effects = Effects::default();
        client.invoke(at(0), Token(1), &Request::read(0), Target::Only(NODE), &mut effects);
        client.receive(at(0), NODE, ANSWER, &mut effects);
        assert_eq!(completions(&effects).len(), 1);
        client
    }

    /// Sends a request on a connection that was idle for a second, then ends the connection.
    /// Returns how often the request was written, and its completion.
    fn when_it_ends(request: Request, end: ConnectionEnd<'_>) -> (usize, Vec<(Outcome, ErrorKind)>) {
        let mut client = kept();
        let mut effects = Effects::default();
        client.invoke(at(1000), Token(2), &request, Target::Only(NODE), &mut effects);
        client.ended(at(1001), NODE, &end, &mut effects);
        (writes(&effects), completions(&effects))
    }

    #[test]
    fn only_what_is_safe_is_sent_again_when_a_kept_connection_ends() {
        let closed = ConnectionEnd { orderly: true, ..ConnectionEnd::default() };
        assert_eq!(when_it_ends(Request::read(0), closed), (2, vec![]));
        let perhaps = vec![(Outcome::Info, ErrorKind::Disconnected)];
        assert_eq!(when_it_ends(Request::write(0, 1), closed), (1, perhaps.clone()), "it may have happened");
        assert_eq!(when_it_ends(Request::write(0, 1), ConnectionEnd { last_unsent: true, ..closed }), (2, vec![]));
        let begun = ConnectionEnd { rest: b"HTTP/1.1 200", ..closed };
        assert_eq!(when_it_ends(Request::write(0, 1), begun), (1, perhaps));
        let broken_off = vec![(Outcome::Fail, ErrorKind::Disconnected)];
        assert_eq!(when_it_ends(Request::read(0), begun), (1, broken_off));
    }

    #[test]
    fn the_end_of_a_connection_completes_an_answer_only_if_it_is_in_order() {
        let rest = b"HTTP/1.1 200 OK\r\n\r\nhello";
        let ended =
            |orderly| when_it_ends(Request::write(0, 1), ConnectionEnd { orderly, rest, ..ConnectionEnd::default() }).1;
        assert_eq!(ended(true), [(Outcome::Ok, ErrorKind::None)]);
        assert_eq!(ended(false), [(Outcome::Info, ErrorKind::Disconnected)], "it was reset");
        let no_body = ConnectionEnd { orderly: true, rest: b"HTTP/1.1 200 OK\r\n\r\n", ..ConnectionEnd::default() };
        let read = when_it_ends(Request::read(0), no_body).1;
        assert_eq!(read, [(Outcome::Fail, ErrorKind::Disconnected)], "the server may have died before the body");
    }

    #[test]
    fn a_write_waits_until_a_new_connection_has_proved_to_stay() {
        let mut client = kept();
        let mut effects = Effects::default();
        client.invoke(at(1), Token(2), &Request::write(0, 1), Target::Only(NODE), &mut effects);
        assert_eq!(effects.effects, [Effect::SetTimer(HELD_WRITE_TIMER, Duration::from_millis(4))]);
        client.ended(at(2), NODE, &ConnectionEnd { orderly: true, ..ConnectionEnd::default() }, &mut effects);
        assert_eq!(writes(&effects), 1, "on a new connection");
        effects.clear();
        client.receive(at(3), NODE, ANSWER, &mut effects);
        assert!(effects.effects.contains(&Effect::Close(NODE)), "this server closes after each answer");

        let mut client = kept();
        let mut effects = Effects::default();
        client.invoke(at(1), Token(2), &Request::write(0, 1), Target::Only(NODE), &mut effects);
        client.timer(at(5), HELD_WRITE_TIMER, &mut effects);
        client.receive(at(6), NODE, ANSWER, &mut effects);
        effects.clear();
        client.invoke(at(6), Token(3), &Request::write(0, 2), Target::Only(NODE), &mut effects);
        assert_eq!(writes(&effects), 1, "this one keeps its connections");
    }

    #[test]
    fn one_early_close_does_not_end_keep_alive() {
        let mut client = kept();
        let mut effects = Effects::default();
        client.ended(at(1), NODE, &ConnectionEnd { orderly: true, ..ConnectionEnd::default() }, &mut effects);
        for token in 2..100 {
            client.invoke(at(2), Token(token), &Request::read(0), Target::Only(NODE), &mut effects);
            client.receive(at(2), NODE, ANSWER, &mut effects);
        }
        assert_eq!(effects.effects.iter().filter(|effect| **effect == Effect::Close(NODE)).count(), 4);
    }

    #[test]
    fn a_request_that_asks_to_close_is_the_last_of_its_connection() {
        let mut client = kept();
        let mut effects = Effects::default();
        for (key, closes) in [(0, false), (LAST_KEY, true), (0, false)] {
            effects.clear();
            client.invoke(at(1), Token(2), &Request::read(key), Target::Only(NODE), &mut effects);
            client.receive(at(1), NODE, ANSWER, &mut effects);
            assert_eq!(effects.effects.contains(&Effect::Close(NODE)), closes);
        }
    }

    #[test]
    fn unsolicited_bytes_are_no_response_to_the_next_request() {
        let mut client = kept();
        let mut effects = Effects::default();
        client.receive(at(1), NODE, b"HTTP/1.1 408 Request Timeout\r\n", &mut effects);
        assert_eq!(effects.effects, [Effect::Close(NODE)]);
    }
}
