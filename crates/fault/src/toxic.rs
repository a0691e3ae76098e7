//! Toxics: faults of the stream of bytes in one direction of a TCP connection, after Toxiproxy's.
//!
//! A backend takes the data from its sender, passes it through the stream's [`ToxicChain`], and
//! delivers what comes out.

mod stage;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base::{Rng, Seed, Time};
use serde::{Deserialize, Serialize};

use self::stage::ToxicStage;

/// What a toxic does to a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToxicKind {
    /// Data arrives later.
    Latency {
        /// By how much on average.
        delay: Duration,
        /// The largest deviation from that.
        jitter: Duration,
    },
    /// This many bytes pass per second.
    Bandwidth(u64),
    /// Data arrives in small pieces.
    Slicer {
        /// Data is halved until it is no longer than the sum of this and `variation`.
        size: u32,
        /// How far from the middle it may be cut.
        variation: u32,
        /// The time between two pieces.
        delay: Duration,
    },
    /// The connection is closed after this many bytes.
    LimitData(u64),
    /// The end of the stream arrives this much later.
    SlowClose(Duration),
    /// Data is dropped. The connection is reset after this time without any, unless that is zero.
    Timeout(Duration),
    /// Data is dropped, and the connection is reset this long after the first.
    ResetPeer(Duration),
}

/// A toxic of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct StreamToxic {
    /// What it does.
    pub kind: ToxicKind,
    /// See [`Flow::direction`](crate::Flow::direction).
    pub direction: usize,
    /// The probability that it applies to a connection.
    pub toxicity: f64,
}

impl StreamToxic {
    /// A toxic with these fields.
    pub fn new(kind: ToxicKind, direction: usize, toxicity: f64) -> StreamToxic {
        StreamToxic { kind, direction, toxicity }
    }
}

/// A toxic in force, which the chains of its streams share.
#[derive(Debug)]
pub struct ActiveToxic {
    /// Its options.
    pub toxic: StreamToxic,
    hits: AtomicU64,
}

impl ActiveToxic {
    /// One that has affected nothing yet.
    pub fn new(toxic: StreamToxic) -> Arc<ActiveToxic> {
        Arc::new(ActiveToxic { toxic, hits: AtomicU64::new(0) })
    }

    /// How many streams have met it.
    pub fn hits(&self) -> u64 {
        self.hits.load(Ordering::Relaxed)
    }
}

/// What a stream carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamItem {
    /// At least one byte.
    Data(Vec<u8>),
    /// The sender has ended the stream.
    End,
    /// A toxic ends both streams of the connection in order.
    Close,
    /// A toxic resets the connection.
    Reset,
}

impl StreamItem {
    fn data_bytes(&self) -> usize {
        if let StreamItem::Data(bytes) = self { bytes.len() } else { 0 }
    }
}

/// The toxics of one stream in the order of their start, with the data that they hold.
#[derive(Debug, Default)]
pub struct ToxicChain {
    stages: Vec<ToxicStage>,
    output: VecDeque<StreamItem>,
}

impl ToxicChain {
    /// Appends a toxic, with the probability of its toxicity.
    pub fn add(&mut self, now: Time, active: &Arc<ActiveToxic>, rng: &mut Rng) {
        if rng.chance(active.toxic.toxicity) {
            self.stages.push(ToxicStage::new(now, Arc::clone(active), Seed(rng.next_u64()).rng()));
        }
    }

    /// Removes a toxic, and passes on what it holds.
    pub fn remove(&mut self, now: Time, active: &Arc<ActiveToxic>) {
        let Some(index) = self.stages.iter().position(|stage| Arc::ptr_eq(&stage.active, active)) else { return };
        for item in self.stages.remove(index).into_items() {
            self.push_to(index, now, item);
        }
    }

    /// Takes an item from the sender.
    pub fn push(&mut self, now: Time, item: StreamItem) {
        self.push_to(0, now, item);
    }

    /// The next item for the receiver, if it is due. Call it after each change until there is none.
    pub fn pop(&mut self, now: Time) -> Option<StreamItem> {
        for index in 0..self.stages.len() {
            while let Some(item) = self.stages[index].pop(now) {
                self.push_to(index + 1, now, item);
            }
        }
        self.output.pop_front()
    }

    /// When [`pop`](Self::pop) must be called next.
    pub fn next_due(&self) -> Option<Time> {
        self.stages.iter().filter_map(ToxicStage::next_due).min()
    }

    /// The data that the toxics hold.
    pub fn held_bytes(&self) -> usize {
        self.stages.iter().map(|stage| stage.held_bytes).sum()
    }

    /// Whether the sender must wait.
    pub fn is_full(&self) -> bool {
        self.stages.iter().any(ToxicStage::is_full)
    }

    fn push_to(&mut self, index: usize, now: Time, item: StreamItem) {
        match self.stages.get_mut(index) {
            Some(stage) => stage.push(now, item),
            None => self.output.push_back(item),
        }
    }
}
