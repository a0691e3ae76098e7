//! The basic types of a history: functions, outcomes, error kinds, phases, and the operation that
//! combines them.

use std::fmt;

use base::{NodeId, ProcessId, Time};

/// No value: a nil read, or a missing argument.
pub const NIL: u64 = u64::MAX;

macro_rules! functions {
    ($($(#[doc = $doc:literal])+ $variant:ident = $code:literal, $name:literal, $effect:ident;)+) => {
        /// The function that an operation calls, Jepsen's `:f`. The codes are part of the record
        /// format: never reuse one.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        #[non_exhaustive]
        pub enum Function { $($(#[doc = $doc])+ $variant = $code,)+ }

        impl Function {
            /// Every function, in order of its code.
            pub const ALL: &[Function] = &[$(Function::$variant,)+];

            /// The name in plans, histories and reports.
            pub fn name(self) -> &'static str {
                match self { $(Function::$variant => $name,)+ }
            }

            /// Whether the function can change its object.
            pub fn is_mutation(self) -> bool {
                match self { $(Function::$variant => functions!(@mutates $effect),)+ }
            }
        }
    };
    (@mutates reads) => { false };
    (@mutates mutates) => { true };
}

functions! {
    /// Returns the value of a key, or the whole object.
    Read = 0, "read", reads;
    /// Sets a key to `argument`.
    Write = 1, "write", mutates;
    /// Sets a key to `argument` if it holds `expected`; `fail` with [`ErrorKind::Precondition`] if
    /// it does not.
    Cas = 2, "cas", mutates;
    /// A transaction. The body lists its micro-operations: `["append", "x", 1]`,
    /// `["r", "x", null]`, `["w", "x", 2]`.
    Txn = 3, "txn", mutates;
    /// Puts an element into a set, or adds to a counter.
    Add = 4, "add", mutates;
    /// Takes an element out of a set.
    Remove = 5, "remove", mutates;
    /// Tests whether an element is in a set.
    Contains = 6, "contains", reads;
    /// Puts a value at the end of a queue.
    Enqueue = 7, "enqueue", mutates;
    /// Takes the first value of a queue.
    Dequeue = 8, "dequeue", mutates;
    /// Dequeues every value of a queue.
    Drain = 9, "drain", mutates;
    /// Puts a value on a stack.
    Push = 10, "push", mutates;
    /// Takes the top of a stack.
    Pop = 11, "pop", mutates;
    /// Acquires a lock, and returns its fencing token, if it has one.
    Acquire = 12, "acquire", mutates;
    /// Releases a lock.
    Release = 13, "release", mutates;
    /// Moves money. The body has `from`, `to` and `amount`.
    Transfer = 14, "transfer", mutates;
    /// Requests a unique id.
    Generate = 15, "generate", mutates;
    /// Appends to logs, and returns the offsets.
    Send = 16, "send", mutates;
    /// Reads logs from an offset on.
    Poll = 17, "poll", reads;
    /// Commits a consumer's position in its logs.
    Commit = 18, "commit", mutates;
    /// A read-only step of a scenario. The body holds the request, the expected response and its
    /// meaning.
    Visit = 19, "visit", reads;
    /// A step of a scenario that may change something.
    Submit = 20, "submit", mutates;
    /// Assigns logs to a consumer, and returns their committed offsets.
    Assign = 21, "assign", reads;
    /// Makes a consumer a member of a group, which shares these logs.
    Subscribe = 22, "subscribe", reads;
    /// Replaces a client by a new one, without a clean shutdown.
    Crash = 23, "crash", reads;
}

impl Function {
    /// The functions of registers.
    pub const OF_REGISTERS: &[Function] = &[Function::Read, Function::Write, Function::Cas];

    /// The function with this code.
    pub fn from_code(code: u8) -> Option<Function> {
        Self::ALL.get(usize::from(code)).copied()
    }

    /// The function of this name.
    pub fn find(name: &str) -> Option<Function> {
        Self::ALL.iter().copied().find(|function| function.name() == name)
    }
}

impl fmt::Display for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

base::named_enum! {
    /// The outcome of an operation, as in Jepsen.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Outcome {
        /// It happened.
        Ok => "ok",
        /// It certainly did not happen.
        Fail => "fail",
        /// Unknown: it may have happened at any later time, or never (timeout, lost connection,
        /// crash).
        Info => "info",
    }
    with all, display
}

base::named_enum! {
    /// Why an operation did not end `ok`. The codes are part of the record format: never reuse
    /// one.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
    #[repr(u16)]
    #[non_exhaustive]
    pub enum ErrorKind {
        /// No error.
        #[default]
        None = 0 => "none",
        /// No response before the deadline.
        Timeout = 1 => "timeout",
        /// The connection could not be made, so nothing was sent.
        Unreachable = 2 => "unreachable",
        /// The connection broke while the operation was in flight.
        Disconnected = 3 => "disconnected",
        /// The node is not the leader, and no leader was found in time.
        NoLeader = 4 => "no-leader",
        /// The node rejected the request because it is overloaded.
        Overloaded = 5 => "overloaded",
        /// A compare-and-set found another value.
        Precondition = 6 => "precondition-failed",
        /// The response could not be parsed.
        Malformed = 7 => "malformed",
        /// The node replied that it cannot serve now (no quorum, shutting down).
        Unavailable = 8 => "unavailable",
        /// The leader was deposed after it accepted the operation. The entry may still be
        /// committed.
        LeaderChanged = 9 => "leader-changed",
        /// Assize was killed or interrupted while the operation was in flight.
        Abandoned = 10 => "abandoned",
        /// Still queued in the client at its deadline: never sent.
        NeverSent = 11 => "never-sent",
        /// The system answered with an error of its own.
        Other = 12 => "other",
        /// The system aborted the operation because it conflicted with another.
        Conflict = 13 => "conflict",
        /// It took effect, but the response is not what the plan expects. The outcome is `ok`.
        Unexpected = 14 => "unexpected-answer",
        /// A read returned a written value that is cut off or torn.
        CorruptValue = 15 => "corrupt-value",
        /// The response has something else where a value belongs. Either the system has damaged
        /// the value, or the plan looks in the wrong place.
        ForeignValue = 16 => "foreign-value",
    }
    with all, find, display
}

impl ErrorKind {
    /// Whether a response came, and had no usable result.
    pub fn is_bad_response(self) -> bool {
        matches!(self, ErrorKind::Malformed | ErrorKind::CorruptValue | ErrorKind::ForeignValue)
    }

    /// The kind with this code.
    pub fn from_code(code: u16) -> Option<ErrorKind> {
        Self::ALL.get(usize::from(code)).copied()
    }
}

/// The fixed-size part of an invocation. It is the same for every system that serves the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Request {
    /// The function.
    pub function: Function,
    /// The key, numbered densely from 0.
    pub key: u32,
    /// The new value of a write or cas; [`NIL`] for a read. Unique in a run of ours.
    pub argument: u64,
    /// The value that a cas expects; [`NIL`] otherwise.
    pub expected: u64,
    /// How many bytes the value takes on the wire (the number, padded).
    pub size: u32,
}

impl Request {
    /// A read of `key`.
    pub fn read(key: u32) -> Self {
        Request { function: Function::Read, key, argument: NIL, expected: NIL, size: 0 }
    }

    /// A write of `value` to `key`, in the smallest size.
    pub fn write(key: u32, value: u64) -> Self {
        Request { function: Function::Write, key, argument: value, expected: NIL, size: 8 }
    }

    /// A compare-and-set of `key` from `expected` to `value`, in the smallest size.
    pub fn cas(key: u32, expected: u64, value: u64) -> Self {
        Request { function: Function::Cas, key, argument: value, expected, size: 8 }
    }
}

/// The outcome and result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Completion {
    /// Whether it happened.
    pub outcome: Outcome,
    /// The value read; [`NIL`] if the key is missing or nothing was read.
    pub result: u64,
    /// Why it is not `ok`.
    pub error: ErrorKind,
}

impl Completion {
    /// Whether the system served the request: it is `ok`, a failed precondition or a conflict.
    pub fn is_answer(&self) -> bool {
        self.outcome == Outcome::Ok || matches!(self.error, ErrorKind::Precondition | ErrorKind::Conflict)
    }

    /// It happened and returned `result` ([`NIL`] for a mutation).
    pub fn ok(result: u64) -> Self {
        Completion { outcome: Outcome::Ok, result, error: ErrorKind::None }
    }

    /// It certainly did not happen.
    pub fn fail(error: ErrorKind) -> Self {
        Completion { outcome: Outcome::Fail, result: NIL, error }
    }

    /// It may have happened, or may yet happen.
    pub fn info(error: ErrorKind) -> Self {
        Completion { outcome: Outcome::Info, result: NIL, error }
    }
}

base::named_enum! {
    /// The part of a run that an operation belongs to. The codes are part of the record format:
    /// never reuse one.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
    #[repr(u8)]
    pub enum Phase {
        /// Before the measured part.
        Warmup = 0 => "warmup",
        /// The measured part, with its faults. Imported operations belong here.
        #[default]
        Load = 1 => "load",
        /// After the last fault has been healed.
        Settle = 2 => "settle",
        /// The reads at the end, on every node.
        Final = 3 => "final",
    }
    with all, display
}

impl Phase {
    /// The phase with this code.
    pub fn from_code(code: u8) -> Option<Phase> {
        Self::ALL.get(usize::from(code)).copied()
    }
}

/// The fields of an operation that are recorded when it is invoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The invoking process.
    pub process: ProcessId,
    /// The node that the operation is sent to first.
    pub node: NodeId,
    /// The requested action.
    pub request: Request,
    /// The send time that the load profile scheduled.
    pub due: Time,
    /// The invocation time, taken before the request is sent.
    pub sent: Time,
    /// The phase of the run.
    pub phase: Phase,
}

/// One request of one logical process, from invocation to completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The invoking process.
    pub process: ProcessId,
    /// The node that answered. Without an answer, one that the operation was sent to.
    pub node: NodeId,
    /// The invocation.
    pub request: Request,
    /// The send time that the load profile scheduled.
    pub due: Time,
    /// The invocation time, taken before the request was sent.
    pub sent: Time,
    /// The completion time, taken after the response arrived; [`Time::MAX`] for `info`.
    pub done: Time,
    /// The outcome and result.
    pub completion: Completion,
    /// The phase of the run.
    pub phase: Phase,
}

impl Operation {
    /// An operation of the load phase that was sent to the first node when it was due.
    #[inline]
    pub fn new(process: u32, request: Request, (sent, done): (Time, Time), completion: Completion) -> Operation {
        let process = ProcessId(process);
        let node = NodeId(0);
        Operation { process, node, request, due: sent, sent, done, completion, phase: Phase::Load }
    }

    /// Its key and how it has ended.
    pub fn class(&self) -> OperationClass {
        OperationClass { key: self.request.key, outcome: self.completion.outcome, error: self.completion.error }
    }

    /// Whether it was still queued in the client at its deadline, so that the system never saw it.
    pub fn was_never_sent(&self) -> bool {
        self.completion.error == ErrorKind::NeverSent
    }
}

/// The operations on one key, or of one step, that have ended in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationClass {
    /// The key, or the index of the step.
    pub key: u32,
    /// The outcome.
    pub outcome: Outcome,
    /// The kind of error.
    pub error: ErrorKind,
}
