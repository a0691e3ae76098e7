//! One WebSocket (RFC 6455), used as requests and responses.
//!
//! | method | what it does, after it has opened the socket if need be |
//! | --- | --- |
//! | `WS` | sends the body, if there is one, and waits for a message |
//! | `WS-SEND` | sends the body |
//! | `WS-OPEN` | nothing more |
//! | `WS-CLOSE` | closes the socket, if it is open, and waits for the server's close |
//!
//! If the server closes a socket between two requests, the next one fails, unless it is `WS-OPEN`.
//!
//! `tungstenite` reads and writes the frames. Masks and the handshake's key follow from a counter,
//! because the same seed must give the same bytes.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::time::Duration;

use base::NodeId;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use history::{Datum, ErrorKind, Incident};
use proto::TimerId;
use proto::client::Effects;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use tungstenite::Message;
use tungstenite::protocol::frame::Frame;
use tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tungstenite::protocol::{CloseFrame, Role, WebSocketConfig, WebSocketContext};

use super::Reply;
use super::request::RequestText;
use crate::http::http1::{self, MAX_HEAD, Response};

/// A request's header that is not sent: `WS` skips messages that do not contain its value.
pub const REPLY_HEADER: &str = "Assize-Reply";

/// The limit of a frame, of a message, and of all unread messages together.
const MAX_MESSAGE_BYTES: usize = 16 << 20;
/// Beyond this, the oldest unread message is dropped.
const MAX_UNREAD_MESSAGES: usize = 1000;
/// RFC 6455 §1.3.
const ACCEPT_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// The socket of one client to one node.
pub(super) struct WebSocketLink {
    node: NodeId,
    path: String,
    state: SocketState,
    /// The headers of the handshake's response, until a response has carried them.
    head: Vec<u8>,
    unread: VecDeque<Bytes>,
    unread_bytes: usize,
    call: Option<SocketCall>,
    counter: u64,
    /// How the server has closed the socket since the last request, and whether that was in order.
    closed: Option<(String, bool)>,
    heartbeat: Option<Heartbeat>,
}

/// The messages of an application that keep its socket open.
pub(super) struct Heartbeat {
    send: String,
    /// Sent in answer to this message. A `*` at its end stands for any text.
    on: Option<String>,
    every: Option<Duration>,
}

impl Heartbeat {
    pub fn of_step(step: &Datum) -> Option<Heartbeat> {
        let heartbeat = step.get("heartbeat")?;
        let text = |name| heartbeat.get(name)?.text().map(String::from);
        let every = heartbeat.get("every_ns").and_then(Datum::integer).map(|nanos| Duration::from_nanos(nanos as u64));
        Some(Heartbeat { send: text("send")?, on: text("on"), every })
    }

    fn answers(&self, message: &[u8]) -> bool {
        let matches = |on: &String| {
            on.strip_suffix('*').map_or(message == on.as_bytes(), |it| message.starts_with(it.as_bytes()))
        };
        self.on.as_ref().is_some_and(matches)
    }
}

/// What a request is part of.
#[derive(Default)]
pub(super) struct SocketUse {
    /// The requests of a scenario build on each other, so even an orderly close breaks it.
    pub is_step: bool,
    pub expects_events: bool,
    pub heartbeat: Option<Heartbeat>,
}

/// The timer of the heartbeat on connection `n` is this plus `n`.
pub(super) const FIRST_HEARTBEAT_TIMER: u32 = 1 << 24;

enum SocketState {
    Closed,
    /// With the expected `Sec-WebSocket-Accept`.
    Handshake(String),
    Open(Box<WebSocketContext>),
}

struct SocketCall {
    /// The frame that is still to be sent.
    frame: Option<Frame>,
    waits_for: Awaited,
}

enum Awaited {
    Nothing,
    /// A message that contains this text.
    Message(String),
    /// All such messages, until the client stops.
    Events(String),
    Close,
}

impl WebSocketLink {
    pub fn new(node: NodeId) -> WebSocketLink {
        let (path, head, unread, unread_bytes, call, counter, closed, heartbeat) = Default::default();
        WebSocketLink {
            node,
            path,
            state: SocketState::Closed,
            head,
            unread,
            unread_bytes,
            call,
            counter,
            closed,
            heartbeat,
        }
    }

    /// Whether it is open, or has messages or an error left.
    pub fn is_in_use(&self) -> bool {
        matches!(self.state, SocketState::Open(_)) || !self.unread.is_empty() || self.closed.is_some()
    }

    /// Starts a request, and returns its reply if that is known at once.
    pub fn start(&mut self, text: &RequestText<'_>, usage: SocketUse, effects: &mut Effects) -> Option<Reply> {
        let is_binary = text.header("content-type").is_some_and(|kind| kind == "application/octet-stream");
        let data = if is_binary || str::from_utf8(text.body).is_err() { Data::Binary } else { Data::Text };
        let message = || Frame::message(text.body.to_vec(), OpCode::Data(data), true);
        let is_open = matches!(self.state, SocketState::Open(_));
        // A path without a query names the socket that was opened with one.
        let is_same = self.path == text.path || self.path.split('?').next() == Some(text.path);
        let wanted = text.header(REPLY_HEADER).unwrap_or("");
        let only_reads = text.method == "WS" && text.body.is_empty();
        if is_same
            && only_reads
            && !is_open
            && !usage.expects_events
            && let Some(unread) = self.take_message(wanted)
        {
            return Some(unread);
        }
        if let Some((reason, is_orderly)) = self.closed.take().filter(|_| is_same && text.method != "WS-OPEN")
            && (!is_orderly || only_reads || (usage.is_step && text.method != "WS-CLOSE"))
        {
            self.close(effects);
            effects.incident(Incident::DroppedStream, &reason);
            return Some(Reply::Dropped(reason));
        }
        let (frame, waits_for) = match text.method {
            "WS-CLOSE" if !is_open => return Some(self.response(&[])),
            "WS-CLOSE" => {
                let close = Frame::close(Some(CloseFrame { code: CloseCode::Normal, reason: "".into() }));
                self.call = Some(SocketCall { frame: Some(close), waits_for: Awaited::Close });
                return self.advance(effects);
            }
            "WS-OPEN" => (None, Awaited::Nothing),
            "WS-SEND" => (Some(message()), Awaited::Nothing),
            _ if usage.expects_events => ((!only_reads).then(message), Awaited::Events(wanted.into())),
            _ => ((!only_reads).then(message), Awaited::Message(wanted.into())),
        };
        if !is_same || !is_open {
            self.begin_handshake(text, effects);
        }
        if usage.heartbeat.is_some() {
            self.heartbeat = usage.heartbeat;
            self.schedule_heartbeat(effects);
        }
        self.call = Some(SocketCall { frame, waits_for });
        self.advance(effects)
    }

    /// The next message, if the request expects events.
    pub fn next_event(&mut self) -> Option<Vec<u8>> {
        let Some(SocketCall { frame: None, waits_for: Awaited::Events(wanted) }) = &self.call else { return None };
        self.find_message(&wanted.clone()).map(Vec::from)
    }

    /// The client has had enough events. The socket stays open.
    pub fn stop_events(&mut self) {
        self.call = None;
    }

    /// Sends the heartbeat that is due.
    pub fn beat(&mut self, effects: &mut Effects) {
        if !matches!(self.state, SocketState::Closed) {
            self.send_heartbeat(effects);
            self.schedule_heartbeat(effects);
        }
    }

    fn schedule_heartbeat(&self, effects: &mut Effects) {
        if let Some(every) = self.heartbeat.as_ref().and_then(|heartbeat| heartbeat.every) {
            effects.set_timer(TimerId(FIRST_HEARTBEAT_TIMER + u32::from(self.node.0)), every);
        }
    }

    fn send_heartbeat(&mut self, effects: &mut Effects) {
        if let (Some(heartbeat), SocketState::Open(_)) = (&self.heartbeat, &self.state) {
            self.send(Frame::message(heartbeat.send.clone(), OpCode::Data(Data::Text), true), effects);
        }
    }

    /// Returns how many bytes it has used, and the reply if it is complete.
    pub fn receive(&mut self, bytes: &[u8], effects: &mut Effects) -> (usize, Option<Reply>) {
        let mut frames = bytes;
        if let SocketState::Handshake(accept) = &self.state {
            match read_handshake(bytes, accept) {
                Ok(None) => return (0, None),
                Ok(Some(length)) => frames = self.open(bytes, length),
                Err(reply) => {
                    self.close(effects);
                    return (bytes.len(), Some(reply));
                }
            }
        }
        let close = self.read_frames(frames, effects).err();
        if close.is_some() {
            // Cancel a request that has not been sent yet.
            self.state = SocketState::Closed;
            effects.close(self.node);
        }
        let reply = self.advance(effects);
        let failure = close.and_then(|(kind, reason, is_orderly)| self.fail(kind, reason, is_orderly, effects));
        (bytes.len(), reply.or(failure))
    }

    /// The connection has ended.
    pub fn ended(&mut self, effects: &mut Effects) -> Option<Reply> {
        if matches!(std::mem::replace(&mut self.state, SocketState::Closed), SocketState::Handshake(_)) {
            self.path.clear();
            return self.call.take().map(|_| Reply::Unreachable);
        }
        self.fail(ErrorKind::Disconnected, "the WebSocket's connection ended".into(), false, effects)
    }

    /// If the socket has ended while the request expects events: the reply that follows the last one.
    pub fn end_of_events(&mut self) -> Option<Reply> {
        self.call.as_ref().filter(|call| matches!(call.waits_for, Awaited::Events(_)))?;
        let (reason, is_orderly) = self.closed.take()?;
        self.call = None;
        self.path = String::new();
        Some(if is_orderly { self.response(&[]) } else { Reply::InDoubt(ErrorKind::Disconnected, reason) })
    }

    /// Drops the connection, the request and all messages.
    pub fn close(&mut self, effects: &mut Effects) {
        *self = WebSocketLink { counter: self.counter, ..WebSocketLink::new(self.node) };
        effects.close(self.node);
    }

    /// The server has ended the socket.
    fn fail(&mut self, kind: ErrorKind, reason: String, is_orderly: bool, effects: &mut Effects) -> Option<Reply> {
        let has_events = |call: &SocketCall| matches!(call, SocketCall { frame: None, waits_for: Awaited::Events(_) });
        let Some(call) = self.call.take_if(|call| !has_events(call)) else {
            if self.call.is_none() {
                effects.incident(Incident::ClosedSocket, &reason);
            }
            self.closed = Some((reason, is_orderly));
            return None;
        };
        self.path.clear();
        if matches!(call.waits_for, Awaited::Close) {
            self.unread = VecDeque::new();
            self.unread_bytes = 0;
            return Some(self.response(&[]));
        }
        effects.incident(Incident::DroppedStream, &reason);
        Some(if call.frame.is_some() { Reply::Dropped(reason) } else { Reply::InDoubt(kind, reason) })
    }

    fn begin_handshake(&mut self, text: &RequestText<'_>, effects: &mut Effects) {
        self.close(effects);
        let key = BASE64.encode([self.random().to_le_bytes(), self.random().to_le_bytes()].concat());
        let mut lines = format!(
            "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n"
        );
        let reserved = ["host", "content-length", "content-type", "connection", "upgrade", REPLY_HEADER];
        let kept = text.headers().filter(|(name, _)| !reserved.iter().any(|header| name.eq_ignore_ascii_case(header)));
        lines.extend(kept.flat_map(|(name, value)| [name, ": ", value, "\r\n"]));
        let host = text.header("host").unwrap_or_default();
        effects.write(self.node, |buffer| http1::put_request(buffer, "GET", text.path, host, &lines, b""));
        let accept = BASE64.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, (key + ACCEPT_SUFFIX).as_bytes()));
        self.path = text.path.into();
        self.state = SocketState::Handshake(accept);
    }

    /// Completes the handshake whose response has this length, and returns the bytes behind it.
    fn open<'b>(&mut self, bytes: &'b [u8], length: usize) -> &'b [u8] {
        let config = WebSocketConfig::default().read_buffer_size(4096);
        let config = config.max_frame_size(Some(MAX_MESSAGE_BYTES)).max_message_size(Some(MAX_MESSAGE_BYTES));
        self.state = SocketState::Open(Box::new(WebSocketContext::new(Role::Client, Some(config))));
        self.head = [b"HTTP/1.1 200", &bytes[b"HTTP/1.1 101".len()..length]].concat();
        &bytes[length..]
    }

    /// Queues the messages in these bytes, and answers pings. An error ends the socket, in order
    /// or not.
    fn read_frames(&mut self, bytes: &[u8], effects: &mut Effects) -> Result<(), (ErrorKind, String, bool)> {
        let mut input = FrameInput(bytes);
        while let SocketState::Open(context) = &mut self.state {
            match context.read(&mut input) {
                Ok(Message::Ping(data)) => self.send(Frame::pong(data), effects),
                Ok(Message::Close(frame)) => {
                    let code = frame.map_or(CloseCode::Status, |frame| frame.code);
                    let reason = format!("the server closed the WebSocket with code {code}");
                    return Err((
                        ErrorKind::Disconnected,
                        reason,
                        matches!(code, CloseCode::Normal | CloseCode::Status),
                    ));
                }
                Ok(Message::Text(text)) if self.heartbeat.as_ref().is_some_and(|it| it.answers(text.as_bytes())) => {
                    self.send_heartbeat(effects);
                }
                Ok(message @ (Message::Text(_) | Message::Binary(_))) => {
                    self.unread_bytes += message.len();
                    self.unread.push_back(message.into_data());
                    while self.unread.len() > MAX_UNREAD_MESSAGES || self.unread_bytes > MAX_MESSAGE_BYTES {
                        self.pop_unread();
                    }
                }
                Ok(_) => {}
                Err(tungstenite::Error::Io(_)) => break,
                Err(error) => return Err((ErrorKind::Malformed, format!("WebSocket: {error}"), false)),
            }
        }
        Ok(())
    }

    /// Sends the request's frame once the socket is open, and looks for its reply.
    fn advance(&mut self, effects: &mut Effects) -> Option<Reply> {
        let mut call = self.call.take()?;
        let is_open = matches!(self.state, SocketState::Open(_));
        if let Some(frame) = call.frame.take_if(|_| is_open) {
            if matches!(call.waits_for, Awaited::Message(_) | Awaited::Events(_)) {
                // Messages received before the request cannot be its response.
                self.unread = VecDeque::new();
                self.unread_bytes = 0;
            }
            self.send(frame, effects);
        }
        let reply = match &call.waits_for {
            Awaited::Nothing if is_open => Some(self.response(&[])),
            Awaited::Message(wanted) if call.frame.is_none() => self.take_message(wanted),
            Awaited::Events(_) if call.frame.is_none() && !matches!(self.state, SocketState::Handshake(_)) => {
                self.call = Some(call);
                return Some(Reply::Head(200, std::mem::take(&mut self.head)));
            }
            _ => None,
        };
        self.call = reply.is_none().then_some(call);
        reply
    }

    fn take_message(&mut self, wanted: &str) -> Option<Reply> {
        self.find_message(wanted).map(|message| self.response(&message))
    }

    /// The first unread message that contains this text. Those before it are dropped.
    fn find_message(&mut self, wanted: &str) -> Option<Bytes> {
        let is_wanted = |message: &Bytes| wanted.is_empty() || String::from_utf8_lossy(message).contains(wanted);
        std::iter::from_fn(|| self.pop_unread()).find(is_wanted)
    }

    fn pop_unread(&mut self) -> Option<Bytes> {
        self.unread.pop_front().inspect(|message| self.unread_bytes -= message.len())
    }

    fn response(&mut self, message: &[u8]) -> Reply {
        let response = Response { status: 200, body: message.to_vec(), close: false };
        Reply::Response { head: std::mem::take(&mut self.head), response, length: message.len() as u64 }
    }

    fn send(&mut self, mut frame: Frame, effects: &mut Effects) {
        frame.header_mut().mask = Some((self.random() as u32).to_le_bytes());
        effects.write(self.node, |buffer| _ = frame.format(buffer));
    }

    fn random(&mut self) -> u64 {
        self.counter += 1;
        base::mix(u64::from(self.node.0), self.counter)
    }
}

/// The length of the server's handshake; `None` if it is not complete.
fn read_handshake(bytes: &[u8], accept: &str) -> Result<Option<usize>, Reply> {
    let mut headers = [httparse::EMPTY_HEADER; 256];
    let mut response = httparse::Response::new(&mut headers);
    let length = match response.parse(bytes) {
        Ok(httparse::Status::Complete(length)) => length,
        Ok(httparse::Status::Partial) if bytes.len() <= MAX_HEAD => return Ok(None),
        _ => return Err(Reply::NotSent("the answer to the WebSocket handshake is not HTTP/1.1".into())),
    };
    let accept_header = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case("sec-websocket-accept"));
    match response.code.unwrap_or_default() {
        101 if accept_header.is_some_and(|header| header.value == accept.as_bytes()) => Ok(Some(length)),
        101 => Err(Reply::NotSent("the WebSocket handshake has a wrong `Sec-WebSocket-Accept`".into())),
        status => {
            Err(Reply::Refused(status, format!("the WebSocket handshake was answered with status {status}, not 101")))
        }
    }
}

/// Received bytes for `tungstenite`. Its own pongs have random masks, so they are discarded.
struct FrameInput<'a>(&'a [u8]);

impl Read for FrameInput<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.is_empty() { Err(io::ErrorKind::WouldBlock.into()) } else { self.0.read(buffer) }
    }
}

impl Write for FrameInput<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
