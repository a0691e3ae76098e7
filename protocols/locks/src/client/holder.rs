//! The client library's state for one process: its session, its locks, and its pending operation.

use std::collections::BTreeMap;

use base::Time;
use proto::Token;

use crate::command::Mode;

/// A process with a session of its own.
#[derive(Clone, Debug, Hash)]
pub(super) struct Holder {
    pub(super) session: u64,
    /// Whether a server has confirmed it.
    pub(super) is_open: bool,
    /// Until when the session is certainly alive, by the client's clock. After that it is in
    /// jeopardy.
    pub(super) sure_until: Time,
    /// By key.
    pub(super) held: BTreeMap<u32, HeldLock>,
    pub(super) doing: Option<PendingOperation>,
    /// Until when the process stands still. It neither speaks nor hears.
    pub(super) still_until: Option<Time>,
}

/// A lock that is held.
#[derive(Clone, Debug, Hash)]
pub(super) struct HeldLock {
    pub(super) token: u64,
    /// The cached content of the file, if the holder has read or written it. No other process can
    /// write it meanwhile.
    pub(super) known: Option<u64>,
}

/// A pending operation.
#[derive(Clone, Debug, Hash)]
pub(super) struct PendingOperation {
    /// Its name at the runtime.
    pub(super) token: Token,
    pub(super) key: u32,
    pub(super) since: Time,
    pub(super) lock_action: LockAction,
    /// The command that it waits for, and when that left.
    pub(super) purpose: Option<(Token, Time)>,
}

/// What a process is doing. Each step waits for the previous one.
#[derive(Clone, Debug, Hash)]
pub(super) enum LockAction {
    /// Takes a lock: begins a session first, if there is none.
    Acquire(Mode),
    /// Waits until others give the lock back. Its token will be greater than this.
    Wait(u64),
    /// Gives up waiting.
    Leave,
    /// It was granted the lock with this token, and possibly the file's content.
    Got(u64, Option<u64>),
    Release,
    Write {
        token: u64,
        value: u64,
        /// The process has checked that it holds the lock, and will not check again.
        is_checked: bool,
    },
    Read {
        /// The process has stood still, or will not.
        is_awake: bool,
    },
}

impl Holder {
    pub(super) fn new(session: u64) -> Holder {
        let (held, doing, still_until) = Default::default();
        Holder { session, is_open: false, sure_until: Time::ZERO, held, doing, still_until }
    }

    /// The session is over: the next one has another number.
    pub(super) fn begin_anew(&mut self, session: u64) {
        *self = Holder { doing: self.doing.take(), ..Holder::new(session) };
    }

    pub(super) fn stands_still(&self) -> bool {
        self.still_until.is_some()
    }
}
