//! The messages between the controller and an agent. Both are the same binary, so nothing here has
//! a version. A message is JSON, with attachments of raw bytes.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant, SystemTime};

use crate::remote::{Channel, Disconnect, MAX_MESSAGE_BYTES, MessageSender};
use crate::{StageReport, Tick};
use measure::Histogram;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::agents::clock::ClockSample;

const PIECE: u8 = 1;
const ATTACHMENT_END: u8 = 2;
const JSON_END: u8 = 3;

/// Totals that an agent's clients keep, such as responses by status. Those of all agents add up.
pub type Counters = BTreeMap<String, u64>;

/// The first message to an agent. The job's files are attached.
#[derive(Serialize, Deserialize)]
pub(crate) struct Assignment {
    pub agent: u32,
    pub agents: u32,
    pub threads: u32,
    /// Whether the agent reports each operation.
    pub recorded: bool,
    pub max_drift: f64,
    pub job: serde_json::Value,
}

/// The reply to an [`Assignment`]: the Unix time of the agent's epoch, or why it cannot send load.
pub(crate) type Readiness = Result<u64, String>;

/// Every later message to an agent. Each gets one [`PollReply`].
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Poll {
    pub sent_ns: u64,
    /// The agent's last reply.
    pub last_reply: Option<ClockSample>,
    pub stage: Option<StageOrder>,
    /// For each thread, the first index that it may not use.
    pub grants: Vec<u64>,
    /// See [`Control::set_overtime`](crate::Control::set_overtime).
    pub overtime: Duration,
    pub stop: bool,
    pub abort: bool,
}

/// Begins a stage of load.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct StageOrder {
    pub is_warmup: bool,
    pub start_ns: u64,
    pub length: Duration,
    pub drain: Duration,
    pub first_index: u64,
}

/// An agent's progress since its last reply. The events of each thread are attached.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct PollReply {
    /// By the agent's clock.
    pub sent_ns: u64,
    /// Every operation that was sent before this time is reported.
    pub horizon_ns: u64,
    pub clock: ClockState,
    /// The thread of each tick, and the latencies of its window.
    pub ticks: Vec<(usize, Tick, Histogram)>,
    /// The counters since the stage began. Sent with ticks and at the end of the stage.
    pub counters: Option<Counters>,
    /// The secrets that responses have brought. The controller quotes logs that may have them.
    pub tokens: Vec<String>,
    /// Set once the stage is over.
    pub end: Option<StageEnd>,
}

/// The report of a stage, that of each server, the clients' measurements, and the next unused index.
pub(crate) type StageEnd = Result<(StageReport, Vec<crate::ServerReport>, measure::ClientStats, u64), String>;

/// An agent's estimate of the controller's clock.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct ClockState {
    /// The controller's time minus the agent's.
    pub offset_ns: i64,
    pub uncertainty: Duration,
    pub jumped: bool,
}

/// The time of day at which a clock began, in nanoseconds since 1970.
pub(crate) fn unix_ns(epoch: Instant) -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    now.saturating_sub(epoch.elapsed()).as_nanos() as u64
}

pub(crate) fn send(sender: &MessageSender, value: &impl Serialize, attachments: &[Vec<u8>]) -> io::Result<()> {
    let json = serde_json::to_vec(value)?;
    for (bytes, end) in attachments.iter().map(|bytes| (bytes, ATTACHMENT_END)).chain([(&json, JSON_END)]) {
        let mut pieces = bytes.chunks(MAX_MESSAGE_BYTES);
        let last = pieces.next_back().unwrap_or_default();
        pieces.try_for_each(|piece| sender.send(PIECE, piece))?;
        sender.send(end, last)?;
    }
    Ok(())
}

/// A whole message.
pub(crate) struct Received<T> {
    pub value: T,
    pub attachments: Vec<Vec<u8>>,
    pub at: Instant,
    pub bytes: usize,
}

/// Reassembles messages from frames.
#[derive(Default)]
pub(crate) struct Inbox {
    pieces: Vec<u8>,
    attachments: Vec<Vec<u8>>,
}

impl Inbox {
    /// The next message, or `None` if it is not complete in time.
    pub(crate) fn receive<T: DeserializeOwned>(
        &mut self,
        channel: &Channel,
        timeout: Duration,
    ) -> Result<Option<Received<T>>, Disconnect> {
        while let Some(mut frame) = channel.receive_within(timeout)? {
            self.pieces.append(&mut frame.payload);
            if frame.kind == ATTACHMENT_END {
                self.attachments.push(std::mem::take(&mut self.pieces));
            } else if frame.kind == JSON_END {
                let Inbox { pieces: json, attachments } = std::mem::take(self);
                let value = serde_json::from_slice(&json).map_err(|_| Disconnect::Closed)?;
                let bytes = json.len() + attachments.iter().map(Vec::len).sum::<usize>();
                return Ok(Some(Received { value, attachments, at: frame.received, bytes }));
            }
        }
        Ok(None)
    }

    /// Waits for the next message.
    pub(crate) fn wait<T: DeserializeOwned>(&mut self, channel: &Channel) -> Result<Received<T>, Disconnect> {
        self.receive(channel, Duration::MAX)?.ok_or(Disconnect::Closed)
    }
}
