//! The HTTP/2 requests and gRPC calls to one node, over one connection at a time.
//!
//! A request waits while the server's limit of streams is reached, while the connection finishes
//! its streams after a `GOAWAY`, or for reflection. It is sent again only if the server has said
//! that it did not process it. Any other request without a response is in doubt.

use std::collections::VecDeque;
use std::task::Poll;

use ::http::Request;
use base::NodeId;
use bytes::Bytes;
use history::{ErrorKind, Incident};
use prost_reflect::MethodDescriptor;
use proto::client::Effects;

use super::pipe::{PipedConnection, context};
use super::reflection::Reflection;
use super::request::RequestText;
use super::stream::{Stream, StreamError, StreamResponse, request_head};
use super::{Protocol, ProtocolSettings, Replies, Reply, grpc, schema};
use crate::http::http1::COMPRESSED_STREAM;

/// A request is given up after this many refusals, or connections that answered nothing.
const MAX_ATTEMPTS: u8 = 3;

/// The requests to one node.
pub(super) struct Http2Link {
    node: NodeId,
    settings: ProtocolSettings,
    connection: Option<PipedConnection>,
    /// Whether the connection has received any byte, and any response.
    has_received: bool,
    has_answered: bool,
    /// The server has refused a stream. No other is opened until one has ended.
    is_full: bool,
    waiting: VecDeque<Call>,
    open: Vec<OpenCall>,
    reflection: Reflection,
    /// The stream that asks for a schema.
    reflecting: Option<Stream>,
    /// The last request and its translation: a load often repeats it.
    last: Option<(Bytes, Translation)>,
}

struct Call {
    exchange: usize,
    text: Bytes,
    body_limit: Option<usize>,
    expects_events: bool,
    attempts: u8,
}

struct OpenCall {
    call: Call,
    stream: Stream,
    method: Option<MethodDescriptor>,
    /// Whether the head was passed on.
    has_begun: bool,
}

#[derive(Clone)]
struct Translation {
    head: Request<()>,
    body: Bytes,
    /// The method, if this is a gRPC call.
    method: Option<MethodDescriptor>,
}

impl Http2Link {
    pub fn new(node: NodeId, settings: ProtocolSettings) -> Http2Link {
        Http2Link {
            node,
            reflection: Reflection::new(settings.reflected.clone()),
            settings,
            connection: None,
            has_received: false,
            has_answered: false,
            is_full: false,
            waiting: VecDeque::new(),
            open: Vec::new(),
            reflecting: None,
            last: None,
        }
    }

    /// Queues a request. [`advance`](Self::advance) sends it.
    pub fn push(&mut self, exchange: usize, text: &[u8], body_limit: Option<usize>, expects_events: bool) {
        let cached = self.last.as_ref().map(|(last, _)| last).filter(|last| **last == text);
        let text = cached.cloned().unwrap_or_else(|| Bytes::copy_from_slice(text));
        let body_limit = body_limit.filter(|_| !expects_events);
        self.waiting.push_back(Call { exchange, text, body_limit, expects_events, attempts: 0 });
    }

    /// Gives up the request of an exchange. If it was the only one and has timed out, the
    /// connection is closed, because it may be stuck behind a partition.
    pub fn cancel(&mut self, exchange: usize, timed_out: bool, effects: &mut Effects, replies: &mut Replies) {
        self.waiting.retain(|call| call.exchange != exchange);
        self.open.retain(|open| open.call.exchange != exchange);
        if timed_out && self.open.is_empty() && self.waiting.is_empty() {
            effects.close(self.node);
            return self.forget_connection(replies);
        }
        self.connection.iter_mut().for_each(|connection| connection.poll(self.node, effects));
        self.advance(effects, replies);
    }

    pub fn receive(&mut self, bytes: &[u8], effects: &mut Effects, replies: &mut Replies) {
        const SETTINGS: u8 = 4;
        const GOAWAY: u8 = 7;
        let is_first = !std::mem::replace(&mut self.has_received, true);
        if is_first && bytes.get(3).is_some_and(|frame| ![SETTINGS, GOAWAY].contains(frame)) {
            let start = bytes[..bytes.len().min(15)].escape_ascii();
            let reason = format!("the server does not speak HTTP/2 here: its answer begins with `{start}`");
            effects.close(self.node);
            return self.fail_all(&|| Reply::NotSent(reason.clone()), replies);
        }
        let Some(connection) = &mut self.connection else { return };
        connection.feed(bytes);
        connection.poll(self.node, effects);
        self.collect(effects, replies);
        // The window that reading has freed must be announced, or a long response would stall.
        if let Some(connection) = self.connection.as_mut().filter(|_| self.open.iter().any(|open| open.has_begun)) {
            connection.poll(self.node, effects);
        }
        self.advance(effects, replies);
    }

    /// The connection has ended. `unsent`: no byte has left.
    pub fn ended(&mut self, unsent: bool, effects: &mut Effects, replies: &mut Replies) {
        if unsent {
            return self.fail_all(&|| Reply::Unreachable, replies);
        }
        self.forget_connection(replies);
        self.advance(effects, replies);
    }

    /// Sends as many waiting requests as allowed, on a new connection if the old one is finished.
    pub fn advance(&mut self, effects: &mut Effects, replies: &mut Replies) {
        if let Some(connection) = &mut self.connection {
            let is_idle = self.open.is_empty() && self.reflecting.is_none();
            let is_draining = matches!(connection.requests.poll_ready(&mut context()), Poll::Ready(Err(_)));
            if connection.is_closed() || (is_draining && is_idle) {
                effects.close(self.node);
                self.forget_connection(replies);
            }
        }
        if self.waiting.is_empty() {
            return;
        }
        let mut connection = self.connection.take().unwrap_or_else(PipedConnection::new);
        self.is_full &= !self.open.is_empty();
        while self.reflecting.is_none()
            && !self.is_full
            && self.open.len() < connection.requests.current_max_send_streams()
            && matches!(connection.requests.poll_ready(&mut context()), Poll::Ready(Ok(())))
            && let Some(call) = self.waiting.pop_front()
        {
            let exchange = call.exchange;
            if let Err(reason) = self.open_stream(&mut connection, call) {
                replies.push_back((exchange, Reply::NotSent(reason)));
            }
        }
        connection.poll(self.node, effects);
        self.connection = Some(connection);
    }

    fn open_stream(&mut self, connection: &mut PipedConnection, call: Call) -> Result<(), String> {
        let Some(Translation { head, body, method }) = self.translate(&call.text)? else {
            let (head, body) = self.reflection.request(&RequestText::parse(&call.text)?, self.settings.tls)?;
            self.reflecting = Some(Stream::open(&mut connection.requests, head, body, None)?);
            self.waiting.push_front(call);
            return Ok(());
        };
        // A part of a message cannot be decoded.
        let limit = call.body_limit.filter(|limit| method.is_none() || *limit == 0);
        let stream = Stream::open(&mut connection.requests, head, body, limit)?;
        self.open.push(OpenCall { call: Call { body_limit: limit, ..call }, stream, method, has_begun: false });
        Ok(())
    }

    /// `None` if the server must be asked for the schema first.
    fn translate(&mut self, bytes: &Bytes) -> Result<Option<Translation>, String> {
        if let Some((_, translation)) = self.last.as_ref().filter(|(last, _)| last == bytes) {
            return Ok(Some(translation.clone()));
        }
        let text = RequestText::parse(bytes)?;
        let (body, method) = if Protocol::from_method(bytes) == Protocol::Grpc {
            let loaded_schema = self.settings.schema.as_ref().or_else(|| self.reflection.schema_for(text.path));
            let Some(method) = loaded_schema.map(|schema| schema.method(text.path)).transpose()? else {
                return Ok(None);
            };
            (grpc::frame(schema::encode(&method, text.body, self.settings.text_bytes)?), Some(method))
        } else {
            (bytes.slice_ref(text.body), None)
        };
        let translation = Translation { head: request_head(&text, self.settings.tls)?, body, method };
        self.last = Some((bytes.clone(), translation.clone()));
        Ok(Some(translation))
    }

    /// Turns finished streams into replies.
    fn collect(&mut self, effects: &mut Effects, replies: &mut Replies) {
        if let Some(Poll::Ready(result)) = self.reflecting.as_mut().map(Stream::poll) {
            self.reflecting = None;
            self.on_reflection(result, replies);
        }
        // From the back, so that unprocessed requests keep their order at the front of the queue.
        for index in (0..self.open.len()).rev() {
            let open = &mut self.open[index];
            let text_bytes = self.settings.text_bytes;
            let mut polled = open.stream.poll();
            if let Err(reason) = open.pass_on(&mut polled, text_bytes, replies) {
                polled = Poll::Ready(Err(StreamError::InDoubt(ErrorKind::Malformed, reason)));
            }
            let Poll::Ready(result) = polled else { continue };
            let OpenCall { call, method, .. } = self.open.remove(index);
            self.has_answered |= result.is_ok();
            self.is_full = matches!(result, Err(StreamError::Refused));
            // While other streams are open, a refusal only signals the stream limit.
            let attempts = call.attempts + u8::from(self.is_full && self.open.is_empty());
            let reply = match (result, method) {
                (Ok(response), None) => response.into_http_reply(call.body_limit),
                (Ok(response), Some(_))
                    if call.expects_events && matches!(grpc::status(&response), Ok((grpc::OK, _))) =>
                {
                    let whole = response.body.is_empty().then(|| (grpc::OK, Vec::new()));
                    response.reply(whole.ok_or("the response ends within a gRPC message".into()), None)
                }
                (Ok(response), Some(method)) => {
                    let wanted = call.body_limit.is_none().then_some(&method);
                    response.reply(grpc::to_json(&response, wanted, self.settings.text_bytes), call.body_limit)
                }
                (Err(StreamError::InDoubt(kind, reason)), _) => Reply::InDoubt(kind, reason),
                (Err(StreamError::Refused), _) if attempts >= MAX_ATTEMPTS => Reply::Unreachable,
                (Err(_), _) => {
                    effects
                        .incident(Incident::Repeat, "the server had not processed it (`GOAWAY` or `REFUSED_STREAM`)");
                    self.waiting.push_front(Call { attempts, ..call });
                    continue;
                }
            };
            replies.push_back((call.exchange, reply));
        }
    }

    fn on_reflection(&mut self, result: Result<StreamResponse, StreamError>, replies: &mut Replies) {
        self.has_answered |= result.is_ok();
        let reason = match result.map(|response| self.reflection.on_response(&response)) {
            Ok(Ok(())) | Err(StreamError::GoneAway) => return,
            Ok(Err(reason)) | Err(StreamError::InDoubt(_, reason)) => reason,
            Err(StreamError::Refused) => "the server refuses the stream".into(),
        };
        if let Some(call) = self.waiting.pop_front() {
            replies.push_back((call.exchange, Reply::NotSent(format!("gRPC reflection: {reason}"))));
        }
    }

    fn forget_connection(&mut self, replies: &mut Replies) {
        let lost = || Reply::InDoubt(ErrorKind::Disconnected, "the connection ended before the response".into());
        replies.extend(self.open.drain(..).map(|open| (open.call.exchange, lost())));
        let failed = u8::from(!std::mem::take(&mut self.has_answered));
        self.waiting.retain_mut(|call| {
            call.attempts += failed;
            replies.extend((call.attempts >= MAX_ATTEMPTS).then_some((call.exchange, Reply::Unreachable)));
            call.attempts < MAX_ATTEMPTS
        });
        self.connection = None;
        self.reflecting = None;
        self.has_received = false;
    }

    fn fail_all(&mut self, reply: &dyn Fn() -> Reply, replies: &mut Replies) {
        let calls = self.open.drain(..).map(|open| open.call).chain(self.waiting.drain(..));
        replies.extend(calls.map(|call| (call.exchange, reply())));
        self.forget_connection(replies);
    }
}

impl OpenCall {
    /// Passes on the head of a response that is not complete, and the events of a stream.
    fn pass_on(
        &mut self,
        polled: &mut Poll<Result<StreamResponse, StreamError>>,
        text_bytes: bool,
        replies: &mut Replies,
    ) -> Result<(), String> {
        let response = match polled {
            Poll::Ready(_) if !self.call.expects_events => return Ok(()),
            Poll::Ready(Ok(response)) => Some(response),
            _ => self.stream.partial(),
        };
        let Some(response) = response.filter(|response| response.status < 300) else { return Ok(()) };
        // A gRPC call that fails before its first message is an error like any other.
        let is_refused = response.length == 0 && response.header("grpc-status").is_some_and(|code| code != b"0");
        let mut push = |reply| replies.push_back((self.call.exchange, reply));
        if !is_refused && !std::mem::replace(&mut self.has_begun, true) {
            push(Reply::Head(if self.method.is_some() { grpc::OK } else { response.status }, response.head()));
        }
        match &self.method {
            _ if !self.call.expects_events => {}
            Some(method) => {
                grpc::take_messages(response, method, text_bytes)?.into_iter().map(Reply::Message).for_each(push)
            }
            None if response.codings().is_compressed() => {
                return Err(COMPRESSED_STREAM.into());
            }
            None if response.body.is_empty() => {}
            None => push(Reply::Bytes(std::mem::take(&mut response.body))),
        }
        Ok(())
    }
}
