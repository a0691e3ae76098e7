//! The traits of a replicated state machine, and the translation between client operations and its
//! commands.

use std::time::Duration;

use base::{Bytes, Time};
use history::{Answer, Completion, ErrorKind, Invocation, Request};

/// The state that a consensus protocol replicates: a deterministic function from commands to
/// replies.
pub trait StateMachine: Clone + Default + Send + 'static {
    /// Executes a command that changes the state, and replies.
    ///
    /// It must copy whatever it keeps of the command, because shared bytes would keep their whole
    /// batch alive.
    fn apply(&mut self, command: &[u8]) -> Bytes;

    /// Answers a read-only query.
    fn query(&self, query: &Bytes) -> Bytes;

    /// The whole state as bytes.
    fn snapshot(&self) -> Bytes;

    /// Decodes the output of [`snapshot`](Self::snapshot).
    fn restore(snapshot: &Bytes) -> Result<Self, crate::DecodeError>;

    /// A hash of the state: equal states have equal digests, on every machine.
    fn digest(&self) -> u64;

    /// For a planted bug: a digest of the values that a transaction would overwrite, and its reply
    /// if it ran now. It changes nothing, and returns `None` for other commands.
    fn foresee(&self, _command: &[u8]) -> Option<(u64, Bytes)> {
        None
    }

    /// For a planted bug: drops the queue elements that a former leader had prefetched.
    fn lose_prefetched(&mut self) {}

    /// The time resolution that it needs for leases and timeouts, or `None` if it needs no time.
    ///
    /// The leader proposes the time as a command ([`tell_time`](Self::tell_time)). It does so
    /// before any command that would otherwise see a [`time`](Self::time) older than this step, and
    /// while the state machine [awaits](Self::awaits_time) a deadline. This is not wall-clock time:
    /// it continues from the last leader's value at the rate of the current leader's clock, and
    /// stands still without a leader. Between two commands it thus advances by at most the time on
    /// the fastest server clock, plus this step.
    fn clock_step() -> Option<Duration> {
        None
    }

    /// The command that sets the time. The state machine keeps the maximum, so no leader can turn
    /// it back.
    fn tell_time(_now: Time) -> Bytes {
        Bytes::new()
    }

    /// The latest time that has been set.
    fn time(&self) -> Time {
        Time::ZERO
    }

    /// Whether a deadline is pending, so that the time must advance even without client commands.
    fn awaits_time(&self) -> bool {
        false
    }

    /// The listener to whose events the sender of this command subscribes.
    fn listener(_command: &[u8]) -> Option<u64> {
        None
    }

    /// The events since the last call. The leader pushes each once, as an extra reply to the
    /// command that last named its listener. Delivery is best effort, so a client that must know
    /// has to poll too.
    fn take_events(&mut self) -> Vec<Event> {
        Vec::new()
    }
}

/// A notification that a client receives without a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Event {
    /// The recipient. See [`StateMachine::listener`].
    pub listener: u64,
    /// The payload.
    pub body: Bytes,
}

/// How an operation reaches a state machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Access {
    /// As a command, through the log.
    Command(Bytes),
    /// As a query, against a sufficiently recent state.
    Query(Bytes),
}

/// A state machine that serves a workload's object. It translates operations to commands, and
/// replies to completions.
pub trait Service: StateMachine {
    /// The command or query for `request`.
    fn access(request: &Request) -> Access;

    /// Interprets the reply to `request`.
    fn completion(request: &Request, reply: &Bytes) -> Completion;

    /// Like `completion`, with the bytes of a value that is corrupt.
    fn register_answer(request: &Request, reply: &Bytes) -> Answer {
        match Self::completion(request, reply) {
            Completion { error: ErrorKind::CorruptValue, .. } => Self::answer(&(*request).into(), reply),
            completion => completion.into(),
        }
    }

    /// Like `access`, for an operation on any object. `None` if the service does not support it.
    fn access_to(invocation: &Invocation) -> Option<Access> {
        invocation.is_plain().then(|| Self::access(&invocation.request))
    }

    /// Interprets the reply to `invocation`.
    fn answer(invocation: &Invocation, reply: &Bytes) -> Answer {
        Self::completion(&invocation.request, reply).into()
    }
}
