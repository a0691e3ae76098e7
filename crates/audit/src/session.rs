//! Runs one of the drivers' sans-IO clients against one node, with blocking sockets. Unlike the load
//! engine, it hands out the bytes and the connection.

use std::io::{self, ErrorKind as IoErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use base::{NodeId, Time};
use history::{Answer, Completion, ErrorKind, Invocation};
use load::{Tls, TlsCodec};
use proto::client::{Client, ConnectionEnd, Effect, Effects};
use proto::{Target, TimerId, Token};

use crate::bytes;

/// How much of a connection's bytes is kept.
const MAX_KEPT_BYTES: usize = 64 << 10;

/// How to reach the client port of one node.
#[derive(Clone)]
pub struct Route {
    pub node: NodeId,
    pub address: SocketAddr,
    pub tls: Option<Tls>,
}

/// A connection to a node, with TLS if its route has that.
pub struct Connection {
    stream: TcpStream,
    codec: Option<TlsCodec>,
    /// The first bytes that were sent, as the network has carried them.
    pub on_wire: Vec<u8>,
}

impl Route {
    /// Connects, and performs the TLS handshake.
    pub fn connect(&self, deadline: Instant) -> io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&self.address, time_left(deadline)?)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(time_left(deadline)?))?;
        let codec = self.tls.as_ref().map(|tls| tls.codec(self.node.index())).transpose()?;
        let mut connection = Connection { stream, codec, on_wire: Vec::new() };
        while connection.codec.as_ref().is_some_and(TlsCodec::is_handshaking) {
            connection.send(&[])?;
            connection.receive(deadline)?.ok_or(IoErrorKind::UnexpectedEof)?;
        }
        Ok(connection)
    }
}

impl Connection {
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let encrypted = self.codec.as_mut().map(|codec| codec.encrypt(bytes)).transpose()?;
        let bytes = encrypted.as_deref().unwrap_or(bytes);
        keep(&mut self.on_wire, bytes);
        self.stream.write_all(bytes)
    }

    /// Waits for bytes; the result may be empty after decryption. `None` if the node closed the
    /// connection.
    fn receive(&mut self, deadline: Instant) -> io::Result<Option<Vec<u8>>> {
        let mut buffer = [0; 16 << 10];
        self.stream.set_read_timeout(Some(time_left(deadline)?))?;
        let length = self.stream.read(&mut buffer)?;
        let Some(codec) = self.codec.as_mut().filter(|_| length > 0) else {
            return Ok((length > 0).then(|| buffer[..length].to_vec()));
        };
        codec.feed(&buffer[..length]);
        let mut plaintext = Vec::new();
        while let Some(length @ 1..) = codec.decrypt(&mut buffer)? {
            plaintext.extend_from_slice(&buffer[..length]);
        }
        Ok(Some(plaintext))
    }

    /// Sends the last bytes, and returns what comes until the node closes or the deadline passes.
    pub fn send_last(mut self, bytes: &[u8], deadline: Instant) -> Vec<u8> {
        // A node may answer and close before it has read everything.
        let _ = self.send(bytes).and_then(|()| self.stream.shutdown(Shutdown::Write));
        let mut reply = Vec::new();
        while let Ok(Some(bytes)) = self.receive(deadline) {
            keep(&mut reply, &bytes);
        }
        reply
    }

    /// Sends a request, and returns the start of the reply. The connection stays open meanwhile,
    /// because servers cancel the requests of a client that has gone.
    pub fn exchange(&mut self, bytes: &[u8], deadline: Instant) -> Vec<u8> {
        let mut reply = Vec::new();
        let _ = self.send(bytes);
        while let Ok(Some(bytes)) = self.receive(deadline) {
            reply = bytes;
            if !reply.is_empty() {
                break;
            }
        }
        reply
    }
}

fn keep(kept: &mut Vec<u8>, bytes: &[u8]) {
    kept.extend_from_slice(&bytes[..bytes.len().min(MAX_KEPT_BYTES.saturating_sub(kept.len()))]);
}

fn time_left(deadline: Instant) -> io::Result<Duration> {
    deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero()).ok_or(IoErrorKind::TimedOut.into())
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), IoErrorKind::TimedOut | IoErrorKind::WouldBlock)
}

/// The result of one operation.
pub struct Reply {
    pub node: NodeId,
    pub answer: Answer,
    /// Each write of the client, before TLS.
    pub sent: Vec<Vec<u8>>,
    /// The node's bytes since the last write.
    pub received: Vec<u8>,
    /// Why the node ended a connection that it had accepted, such as a TLS alert.
    pub hangup: Option<String>,
}

impl Reply {
    pub fn http_status(&self) -> Option<u16> {
        std::str::from_utf8(self.received.strip_prefix(b"HTTP/1.")?.get(2..5)?).ok()?.parse().ok()
    }

    /// Whether the node served the operation. A 404 does not count: it may hide a forbidden key.
    pub fn is_served(&self) -> bool {
        self.answer.is_ok() && self.http_status().is_none_or(|status| status < 400)
    }

    /// Whether the node refused the client. A timeout or an unavailable node is not a refusal.
    pub fn is_refused(&self) -> bool {
        let error = self.answer.completion.error;
        match self.http_status() {
            _ if self.is_served() || self.answer.completion.is_answer() && !self.answer.is_ok() => false,
            Some(status) => {
                (300..500).contains(&status) && !matches!(status, 408 | 429) && error != ErrorKind::NoLeader
            }
            None => error == ErrorKind::Other,
        }
    }

    /// Whether the node has sent a page in the place of data, such as a login form.
    pub fn is_other_page(&self) -> bool {
        self.http_status().is_some_and(|status| status < 300) && self.answer.completion.error.is_bad_response()
    }

    /// The reply as one line.
    pub fn describe(&self) -> String {
        let value = self.answer.value().recorded().to_string();
        let text = match (self.http_status(), &self.hangup) {
            _ if self.answer.is_ok() && self.answer.value().is_nil() => "ok".into(),
            _ if self.is_served() => format!("ok, {value}"),
            (Some(status), _) => {
                let body = bytes::split_http(&self.received).map_or(&[][..], |(_, body)| body);
                format!("status {status} {}", bytes::show(body))
            }
            (None, Some(hangup)) => hangup.clone(),
            _ => self
                .answer
                .body
                .recorded()
                .text()
                .map_or_else(|| self.answer.completion.error.to_string(), String::from),
        };
        base::draw::shorten(plan::secret::redact_response(&text).trim(), 160)
    }
}

/// A client that keeps its connection between operations.
pub struct Session {
    client: Box<dyn Client>,
    route: Route,
    pub connection: Option<Connection>,
    /// Received, and not yet consumed by the client.
    input: Vec<u8>,
    timers: Vec<(TimerId, Instant)>,
    epoch: Instant,
    operations: u32,
}

/// The operation in flight.
struct Call {
    reply: Reply,
    deadline: Instant,
    /// The number of writes after which the client is stopped.
    max_writes: usize,
    is_over: bool,
}

impl Session {
    pub fn new(client: Box<dyn Client>, route: Route) -> Session {
        let epoch = Instant::now();
        Session { client, route, connection: None, input: Vec::new(), timers: Vec::new(), epoch, operations: 0 }
    }

    pub fn call(&mut self, invocation: &Invocation, timeout: Duration) -> Reply {
        self.run(invocation, timeout, usize::MAX)
    }

    /// Lets the client send this many writes, such as its login. Returns its next write unsent, and
    /// the connection if one was made.
    pub fn interrupt(
        mut self,
        invocation: &Invocation,
        timeout: Duration,
        writes: usize,
    ) -> Option<(Vec<u8>, Option<Connection>)> {
        let unsent = self.run(invocation, timeout, writes).sent.into_iter().nth(writes)?;
        Some((unsent, self.connection))
    }

    fn run(&mut self, invocation: &Invocation, timeout: Duration, max_writes: usize) -> Reply {
        let node = self.route.node;
        let answer = Completion::info(ErrorKind::Timeout).into();
        let reply = Reply { node, answer, sent: Vec::new(), received: Vec::new(), hangup: None };
        let mut call = Call { reply, deadline: Instant::now() + timeout, max_writes, is_over: false };
        let mut effects = Effects::default();
        self.operations += 1;
        let token = Token(self.operations);
        self.client.ask(self.now(), token, invocation, Target::Only(node), &mut effects);
        while !call.is_over {
            if !effects.effects.is_empty() {
                effects = self.apply(effects, &mut call);
            } else if Instant::now() < call.deadline {
                self.wait(&mut call, &mut effects);
            } else {
                self.client.abandon(token, &mut effects);
                self.end_connection(false, &mut effects);
                break;
            }
        }
        call.reply
    }

    fn now(&self) -> Time {
        Time::ZERO + self.epoch.elapsed()
    }

    /// Applies effects, and returns the resulting ones. Writes to other nodes are dropped.
    fn apply(&mut self, effects: Effects, call: &mut Call) -> Effects {
        let mut next = Effects::default();
        for effect in effects.effects {
            match effect {
                Effect::Write { node, start, end } if node == self.route.node && !call.is_over => {
                    self.write(&effects.bytes[start..end], call, &mut next);
                }
                Effect::Close(node) if node == self.route.node => (self.connection, self.input) = (None, Vec::new()),
                Effect::Complete(_, completion) => (call.reply.answer, call.is_over) = (completion.into(), true),
                Effect::Answer(_, answer) => (call.reply.answer, call.is_over) = (*answer, true),
                Effect::SetTimer(timer, after) => {
                    self.timers.retain(|(other, _)| *other != timer);
                    self.timers.push((timer, Instant::now() + after));
                }
                Effect::CancelTimer(timer) => self.timers.retain(|(other, _)| *other != timer),
                _ => {}
            }
        }
        next
    }

    fn write(&mut self, bytes: &[u8], call: &mut Call, effects: &mut Effects) {
        call.reply.sent.push(bytes.to_vec());
        call.reply.received.clear();
        call.is_over = call.reply.sent.len() > call.max_writes;
        if call.is_over {
            return;
        }
        let connection = self.connection.take().map_or_else(|| self.route.connect(call.deadline), Ok);
        if let Err(error) = connection.and_then(|connection| self.connection.insert(connection).send(bytes)) {
            self.fail(&error, call, effects);
        }
    }

    /// Waits for bytes or for the next timer.
    fn wait(&mut self, call: &mut Call, effects: &mut Effects) {
        if let Some(due) = self.timers.iter().position(|(_, at)| *at <= Instant::now()) {
            return self.client.timer(self.now(), self.timers.remove(due).0, effects);
        }
        let until = self.timers.iter().map(|(_, at)| *at).fold(call.deadline, Instant::min);
        let Some(connection) = &mut self.connection else {
            return std::thread::sleep(until.saturating_duration_since(Instant::now()));
        };
        match connection.receive(until) {
            Ok(Some(bytes)) if bytes.is_empty() => {}
            Ok(Some(bytes)) => {
                keep(&mut call.reply.received, &bytes);
                self.input.extend(bytes);
                let consumed = self.client.receive(self.now(), self.route.node, &self.input, effects);
                self.input.drain(..consumed);
            }
            Ok(None) => {
                call.reply.hangup = Some("the node closed the connection".into());
                self.end_connection(true, effects);
            }
            Err(error) if is_timeout(&error) || error.kind() == IoErrorKind::Interrupted => {}
            Err(error) => self.fail(&error, call, effects),
        }
    }

    fn fail(&mut self, error: &io::Error, call: &mut Call, effects: &mut Effects) {
        use IoErrorKind::{BrokenPipe, ConnectionReset, InvalidData, Other, UnexpectedEof};
        let is_hangup = matches!(error.kind(), BrokenPipe | ConnectionReset | InvalidData | Other | UnexpectedEof);
        call.reply.hangup = is_hangup.then(|| error.to_string());
        self.end_connection(false, effects);
    }

    fn end_connection(&mut self, orderly: bool, effects: &mut Effects) {
        let unsent = self.connection.take().is_none();
        let rest = std::mem::take(&mut self.input);
        let end = ConnectionEnd { unsent, last_unsent: unsent, orderly, rest: &rest };
        self.client.ended(self.now(), self.route.node, &end, effects);
    }
}
