//! The outputs of an actor's step (messages, disk writes, timers and completions) and the buffer
//! that collects them.

use std::borrow::Cow;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use base::Bytes;
use history::{Answer, Completion};

use crate::actor::{Address, TimerId, Token};
use crate::records::Records;

/// A position in an actor's sequence of durable writes: all writes up to the n-th since its last
/// restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Barrier(pub u64);

/// The only type that hashes as a `u128`, so that the model checker can recognize barriers and make
/// them relative.
impl Hash for Barrier {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u128(u128::from(self.0));
    }
}

impl Barrier {
    /// Before the first write: nothing to wait for.
    pub const NONE: Barrier = Barrier(0);
}

/// One durable write. The runtime performs them in order; a crash keeps what was synced and an
/// arbitrary part of the rest.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum DiskWrite {
    /// Adds a record at the end of the log.
    Append(Bytes),
    /// Removes the records from this index on.
    Truncate {
        /// The index of the first record to remove.
        from: u64,
    },
    /// Removes the records before this index (they are in a snapshot).
    Discard {
        /// The index of the first record to keep.
        before: u64,
    },
    /// Sets a named blob, atomically: a crash leaves the old or the new one.
    Put {
        /// The blob's name.
        name: Cow<'static, str>,
        /// Its new content.
        bytes: Bytes,
    },
}

/// One effect that an actor requests from its runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output<M> {
    /// Deliver a message, not before `after` is durable.
    Send {
        /// The recipient.
        to: Address,
        /// The message.
        message: M,
        /// The barrier that must be durable first.
        after: Barrier,
    },
    /// Like `Send`, for a message that a [`ByzantineNode`](crate::ByzantineNode) tampered with.
    /// Runtimes count whether its recipient acts on it.
    Lie {
        /// The recipient.
        to: Address,
        /// The tampered message.
        message: M,
        /// The barrier that must be durable first.
        after: Barrier,
    },
    /// Like `Lie`, for bytes that do not decode.
    Noise {
        /// The recipient.
        to: Address,
        /// The bytes.
        bytes: Bytes,
        /// The barrier that must be durable first.
        after: Barrier,
    },
    /// Complete an operation (clients), not before `after` is durable.
    Complete {
        /// Which operation.
        token: Token,
        /// The resulting value.
        completion: Completion,
        /// The barrier that must be durable first.
        after: Barrier,
    },
    /// Like `Complete`, with a non-numeric result.
    Answer {
        /// Which operation.
        token: Token,
        /// The resulting value.
        answer: Box<Answer>,
        /// The barrier that must be durable first.
        after: Barrier,
    },
    /// Write to the disk.
    Write {
        /// The write.
        write: DiskWrite,
        /// The barrier that this write completes.
        barrier: Barrier,
    },
    /// Append several records. Each counts as one write, so a crash may lose some.
    Append {
        /// The records.
        records: Records,
        /// The barrier that the last of them completes.
        barrier: Barrier,
    },
    /// Set or reschedule a timer.
    SetTimer {
        /// The timer.
        timer: TimerId,
        /// How long from now, by the node's monotonic clock.
        after: Duration,
    },
    /// Do not fire the timer.
    CancelTimer(TimerId),
    /// The step took this long (service time), so that queueing can be simulated. Ignored by the
    /// real runtime.
    Busy(Duration),
    /// A line for the run's transcript, such as `became leader at term 3`.
    Label(Cow<'static, str>),
    /// The actor takes a rare path: its number in the protocol's registry of marks.
    Mark(u8),
    /// The actor cannot continue, because its disk failed or its state is corrupt. The runtime
    /// stops the node and reports the reason.
    Halt(String),
}

/// The reusable buffer that collects a step's outputs, in order.
///
/// Invariant: `written` counts the actor's writes since its last boot, so barriers only grow.
#[derive(Clone, Debug)]
pub struct Out<M> {
    outputs: Vec<Output<M>>,
    written: u64,
}

impl<M> Out<M> {
    /// An empty buffer for an actor that has just booted.
    pub fn new() -> Self {
        Out { outputs: Vec::new(), written: 0 }
    }

    /// Continues for an actor whose last write was `last`. This lets actors share one buffer, which
    /// stays in the cache.
    #[inline]
    pub fn resume(&mut self, last: Barrier) {
        self.written = last.0;
    }

    /// Sends a message once every write so far is durable.
    #[inline]
    pub fn send(&mut self, to: Address, message: M) {
        let after = self.barrier();
        self.push(|| Output::Send { to, message, after });
    }

    /// Sends a message without waiting for the disk, such as a heartbeat or a leader's new entries.
    /// This is the exception, so each use should explain why it is safe.
    #[inline]
    pub fn send_now(&mut self, to: Address, message: M) {
        self.push(|| Output::Send { to, message, after: Barrier::NONE });
    }

    /// Sends a message once this write and all earlier ones are durable. Use it if the message does
    /// not depend on later writes. The barrier must be one that a write returned since the last
    /// boot.
    pub fn send_after(&mut self, barrier: Barrier, to: Address, message: M) {
        self.push(|| Output::Send { to, message, after: barrier });
    }

    /// Completes an operation once every write so far is durable.
    pub fn complete(&mut self, token: Token, completion: Completion) {
        let after = self.barrier();
        self.outputs.push(Output::Complete { token, completion, after });
    }

    /// Like `complete`, with a result of any shape.
    pub fn answer(&mut self, token: Token, answer: Answer) {
        if answer.body.is_nil() {
            return self.complete(token, answer.completion);
        }
        let after = self.barrier();
        self.outputs.push(Output::Answer { token, answer: Box::new(answer), after });
    }

    /// Adds a record to the durable log.
    pub fn append(&mut self, record: Bytes) -> Barrier {
        self.write(DiskWrite::Append(record))
    }

    /// Adds records to the durable log, one after another.
    pub fn append_all(&mut self, records: Records) -> Barrier {
        self.written += records.len() as u64;
        let barrier = self.barrier();
        self.outputs.push(Output::Append { records, barrier });
        barrier
    }

    /// Removes the log's records from index `from` on.
    pub fn truncate(&mut self, from: u64) -> Barrier {
        self.write(DiskWrite::Truncate { from })
    }

    /// Removes the log's records before index `before`.
    pub fn discard(&mut self, before: u64) -> Barrier {
        self.write(DiskWrite::Discard { before })
    }

    /// Sets a named blob, atomically.
    pub fn put(&mut self, name: impl Into<Cow<'static, str>>, bytes: Bytes) -> Barrier {
        self.write(DiskWrite::Put { name: name.into(), bytes })
    }

    /// The barrier of the last write, which a `send` would now wait for.
    #[inline]
    pub fn barrier(&self) -> Barrier {
        Barrier(self.written)
    }

    /// Fires `timer` after this long. Replaces an earlier setting.
    pub fn set_timer(&mut self, timer: TimerId, after: Duration) {
        self.outputs.push(Output::SetTimer { timer, after });
    }

    /// Unsets `timer`.
    pub fn cancel_timer(&mut self, timer: TimerId) {
        self.outputs.push(Output::CancelTimer(timer));
    }

    /// Reports that the step took this long.
    pub fn busy(&mut self, span: Duration) {
        self.outputs.push(Output::Busy(span));
    }

    /// Adds a line to the transcript.
    pub fn label(&mut self, text: impl Into<Cow<'static, str>>) {
        self.outputs.push(Output::Label(text.into()));
    }

    /// Reports that the actor took a rare path ([`marks!`](crate::marks)).
    pub fn mark(&mut self, mark: impl Into<u8>) {
        self.outputs.push(Output::Mark(mark.into()));
    }

    /// Stops the node with a reason.
    pub fn halt(&mut self, reason: impl Into<String>) {
        self.outputs.push(Output::Halt(reason.into()));
    }

    /// Removes the outputs in order, and keeps the allocation.
    pub fn drain(&mut self) -> impl Iterator<Item = Output<M>> + '_ {
        self.outputs.drain(..)
    }

    /// The outputs so far, in order.
    pub fn outputs(&self) -> &[Output<M>] {
        &self.outputs
    }

    /// Whether there is no output.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }

    /// Moves every output to `other`, mapping each message with `change`. Barriers are unchanged,
    /// so both buffers must belong to the same actor.
    pub fn drain_into<N>(&mut self, other: &mut Out<N>, mut change: impl FnMut(M) -> N) {
        other.written = self.written;
        other.outputs.extend(self.outputs.drain(..).map(|output| match output {
            Output::Send { to, message, after } => Output::Send { to, message: change(message), after },
            Output::Lie { to, message, after } => Output::Lie { to, message: change(message), after },
            Output::Noise { to, bytes, after } => Output::Noise { to, bytes, after },
            Output::Complete { token, completion, after } => Output::Complete { token, completion, after },
            Output::Answer { token, answer, after } => Output::Answer { token, answer, after },
            Output::Write { write, barrier } => Output::Write { write, barrier },
            Output::Append { records, barrier } => Output::Append { records, barrier },
            Output::SetTimer { timer, after } => Output::SetTimer { timer, after },
            Output::CancelTimer(timer) => Output::CancelTimer(timer),
            Output::Busy(span) => Output::Busy(span),
            Output::Label(text) => Output::Label(text),
            Output::Mark(mark) => Output::Mark(mark),
            Output::Halt(reason) => Output::Halt(reason),
        }));
    }

    /// Passes every output to `change`, which pushes its replacements.
    pub(crate) fn replace(&mut self, mut change: impl FnMut(Output<M>, &mut Vec<Output<M>>)) {
        let before = std::mem::take(&mut self.outputs);
        before.into_iter().for_each(|output| change(output, &mut self.outputs));
    }

    /// Reserves space first, so that the output is constructed in place.
    #[inline]
    fn push(&mut self, output: impl FnOnce() -> Output<M>) {
        self.outputs.extend(std::iter::once_with(output));
    }

    fn write(&mut self, write: DiskWrite) -> Barrier {
        self.written += 1;
        let barrier = Barrier(self.written);
        self.outputs.push(Output::Write { write, barrier });
        barrier
    }
}

impl<M> Default for Out<M> {
    fn default() -> Self {
        Out::new()
    }
}
