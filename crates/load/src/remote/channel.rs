//! Messages over a pair of byte streams. A frame is a kind (one byte), a length (four bytes, little
//! endian) and the payload. Kind 0 is the heartbeat.

use std::io::{self, BufReader, Read, Write};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};
use std::{fmt, thread};

/// The limit of one payload. Send files in pieces.
pub const MAX_MESSAGE_BYTES: usize = 16 << 20;

/// A worker prints this line before its first frame.
pub(crate) const READY_LINE: &str = "assize-worker-ready";

const HEARTBEAT: u8 = 0;
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// Bounds the memory of a receiver that is slower than its sender.
const MAX_QUEUED_MESSAGES: usize = 1024;

/// One message. The two ends agree on the kinds, from 1 to 255.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// What the payload is.
    pub kind: u8,
    /// The payload.
    pub payload: Vec<u8>,
    /// When it was read from the stream.
    pub received: Instant,
}

/// Why no more messages will come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disconnect {
    /// The stream ended, or contained an invalid frame.
    Closed,
    /// Not even a heartbeat came for this long.
    Silent(Duration),
}

impl fmt::Display for Disconnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Disconnect::Closed => f.write_str("the connection closed"),
            Disconnect::Silent(time) => write!(f, "it was silent for {time:?}"),
        }
    }
}

type SharedWriter = Mutex<Box<dyn Write + Send>>;

/// The sending half. The stream closes when the channel and all its senders are dropped.
#[derive(Clone)]
pub struct MessageSender(Arc<SharedWriter>);

impl MessageSender {
    /// Sends a message. It blocks while the stream is full, which a silent peer can cause.
    ///
    /// # Errors
    /// If the stream is closed, or the payload is above [`MAX_MESSAGE_BYTES`].
    pub fn send(&self, kind: u8, payload: &[u8]) -> io::Result<()> {
        if payload.len() > MAX_MESSAGE_BYTES {
            return Err(io::Error::other(format!("a message of {} bytes is above the limit", payload.len())));
        }
        let frame = [&[kind], &(payload.len() as u32).to_le_bytes()[..], payload].concat();
        let mut writer = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        writer.write_all(&frame)?;
        writer.flush()
    }
}

/// One end of a connection between the controller and a worker.
pub struct Channel {
    sender: MessageSender,
    messages: Receiver<Message>,
    last_received: Arc<Mutex<Instant>>,
    max_silence: Duration,
}

impl Channel {
    /// Starts reading and sending heartbeats. The peer counts as lost after `max_silence`.
    pub fn new(input: impl Read + Send + 'static, output: impl Write + Send + 'static, max_silence: Duration) -> Self {
        let writer: Arc<SharedWriter> = Arc::new(Mutex::new(Box::new(output)));
        let last_received = Arc::new(Mutex::new(Instant::now()));
        let (queue, messages) = mpsc::sync_channel(MAX_QUEUED_MESSAGES);
        let reader_last_received = Arc::clone(&last_received);
        let weak = Arc::downgrade(&writer);
        thread::spawn(move || read_frames(BufReader::new(input), &queue, &reader_last_received));
        thread::spawn(move || send_heartbeats(&weak));
        Channel { sender: MessageSender(writer), messages, last_received, max_silence }
    }

    /// The worker's end, on its standard streams. Nothing else may use them afterwards.
    ///
    /// # Errors
    /// If the standard output is closed.
    pub fn from_stdio(max_silence: Duration) -> io::Result<Channel> {
        writeln!(io::stdout(), "{READY_LINE}")?;
        Ok(Channel::new(io::stdin(), io::stdout(), max_silence))
    }

    /// The sending half, which other threads may clone.
    pub fn sender(&self) -> &MessageSender {
        &self.sender
    }

    /// The next message, or `None` if none came within `timeout`.
    ///
    /// # Errors
    /// If the peer is lost. The messages that it sent before are returned first.
    pub fn receive_within(&self, timeout: Duration) -> Result<Option<Message>, Disconnect> {
        let began = Instant::now();
        loop {
            match self.messages.recv_timeout(timeout.saturating_sub(began.elapsed()).min(HEARTBEAT_INTERVAL)) {
                Ok(message) => return Ok(Some(message)),
                Err(RecvTimeoutError::Disconnected) => return Err(Disconnect::Closed),
                Err(RecvTimeoutError::Timeout) => {}
            }
            if self.last_received.lock().unwrap_or_else(PoisonError::into_inner).elapsed() > self.max_silence {
                return Err(Disconnect::Silent(self.max_silence));
            }
            if began.elapsed() >= timeout {
                return Ok(None);
            }
        }
    }

    /// Waits for the next message.
    ///
    /// # Errors
    /// If the peer is lost.
    pub fn receive(&self) -> Result<Message, Disconnect> {
        self.receive_within(Duration::MAX)?.ok_or(Disconnect::Closed)
    }
}

fn read_frames(mut input: impl Read, queue: &SyncSender<Message>, last_received: &Mutex<Instant>) -> Option<()> {
    let mark_alive = || *last_received.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    loop {
        let mut head = [0; 5];
        input.read_exact(&mut head).ok()?;
        let [kind, length @ ..] = head;
        let length = Some(u32::from_le_bytes(length) as usize).filter(|length| *length <= MAX_MESSAGE_BYTES)?;
        let mut payload = vec![0; length];
        mark_alive();
        // Count each piece as a sign of life, since a large payload takes long on a slow link.
        for piece in payload.chunks_mut(16 << 10) {
            input.read_exact(piece).ok()?;
            mark_alive();
        }
        if kind != HEARTBEAT {
            queue.send(Message { kind, payload, received: Instant::now() }).ok()?;
            mark_alive();
        }
    }
}

fn send_heartbeats(writer: &Weak<SharedWriter>) {
    while writer.upgrade().is_some_and(|writer| MessageSender(writer).send(HEARTBEAT, &[]).is_ok()) {
        thread::sleep(HEARTBEAT_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_arrive_before_the_disconnect() {
        let (a_in, b_out) = io::pipe().unwrap();
        let (b_in, a_out) = io::pipe().unwrap();
        let a = Channel::new(a_in, a_out, Duration::MAX);
        let b = Channel::new(b_in, b_out, Duration::MAX);
        a.sender().send(7, b"last words").unwrap();
        drop(a);
        assert_eq!(b.receive().unwrap().payload, b"last words");
        assert_eq!(b.receive(), Err(Disconnect::Closed));
    }

    #[test]
    fn a_peer_without_heartbeats_is_silent() {
        let (input, _peer) = io::pipe().unwrap();
        let silence = Duration::from_millis(50);
        assert_eq!(Channel::new(input, io::sink(), silence).receive(), Err(Disconnect::Silent(silence)));
    }
}
