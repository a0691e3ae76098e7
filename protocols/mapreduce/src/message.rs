//! The messages. Heartbeats and orders each carry the sender's whole view, so the next one repairs
//! the loss of any other. A stamp identifies stale ones.

use std::fmt;

use base::{Bytes, NodeId};
use history::Request;

/// Identifies a job. The client chooses it, so that a request can be sent again.
pub type JobId = u64;

/// A logical timestamp: the sender's boot count, and a counter since that boot.
pub type Stamp = (u64, u64);

/// Identifies an attempt, also across restarts of the master.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AttemptId(pub(crate) Stamp);

impl fmt::Display for AttemptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0.0, self.0.1)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Task {
    Map(u32),
    Reduce(u32),
}

impl Task {
    /// A worker runs one map and one reduce attempt at a time. With shared slots, reduce attempts
    /// could take them all and wait for ever for a lost map output.
    pub fn slot(self) -> usize {
        usize::from(matches!(self, Task::Reduce(_)))
    }
}

/// One execution of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Attempt {
    pub id: AttemptId,
    pub job: JobId,
    /// The job's number, from which its input is generated.
    pub number: u64,
    pub task: Task,
}

/// How a reduce attempt has ended, or how any attempt has failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Report {
    /// Its temporary file is complete at this length.
    Complete(u64),
    Failed(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Heartbeat {
    pub stamp: Stamp,
    pub reports: Vec<(Attempt, Report)>,
    /// The map outputs that the worker holds.
    pub outputs: Vec<(JobId, u32)>,
}

/// A worker's assignment. It kills every other attempt, and drops the outputs of other jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Orders {
    pub attempts: Vec<Attempt>,
    /// For its reduce attempt, the worker that holds each map output.
    pub sources: Vec<Option<NodeId>>,
    pub jobs: Vec<JobId>,
}

/// A position in one partition of a map output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Position {
    pub job: JobId,
    pub map: u32,
    pub partition: u32,
    pub offset: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Chunk {
    pub at: Position,
    /// The map attempt that made it. Chunks of different attempts must not be mixed.
    pub origin: AttemptId,
    pub bytes: Bytes,
    pub last: bool,
}

/// The master's answer to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// The number of the job whose output is in the folder.
    Holds(u64),
    /// The folder did not hold the job that a `cas` expected.
    Refused,
    /// A task failed too often.
    Failed,
    /// Too many jobs are running; this one was not started.
    Busy,
}

/// A message between a client and the master, the master and a worker, or two workers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs)] // the variants describe their fields
pub enum Message {
    /// A client submits a job, or reads a folder.
    Request { id: JobId, request: Request },
    /// The job has ended, or the folder was read.
    Reply { id: JobId, reply: Reply },
    /// A worker's state.
    Heartbeat(Heartbeat),
    /// The master's orders for a worker that has booted `boots` times.
    Orders { stamp: Stamp, boots: u64, orders: Orders },
    /// A reduce attempt requests map output.
    Fetch(Position),
    /// The answer to a fetch.
    Chunk(Chunk),
    /// A reduce attempt appends to its temporary file.
    Write { attempt: Attempt, offset: u64, bytes: Bytes },
    /// Acknowledges a write, with the length of the file.
    Written { attempt: AttemptId, length: u64 },
}

impl proto::codec::Codec for AttemptId {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        self.0.write_to(buffer);
    }

    fn read_from(reader: &mut proto::codec::Reader<'_>) -> Result<Self, proto::DecodeError> {
        reader.read().map(AttemptId)
    }
}

proto::impl_codec!(enum Task by byte { 0 => Map(index), 1 => Reduce(index) });
proto::impl_codec!(struct Attempt { id, job, number, task });
proto::impl_codec!(enum Report by byte { 0 => Complete(length), 1 => Failed(reason) });
proto::impl_codec!(struct Heartbeat { stamp, reports, outputs });
proto::impl_codec!(struct Orders { attempts, sources, jobs });
proto::impl_codec!(struct Position { job, map, partition, offset });
proto::impl_codec!(struct Chunk { at, origin, bytes, last });
proto::impl_codec!(enum Reply by byte { 0 => Holds(number), 1 => Refused, 2 => Failed, 3 => Busy });
proto::impl_message!(Message {
    0 => Request { id, request } = "request",
    1 => Reply { id, reply } = "reply",
    2 => Heartbeat(heartbeat) = "heartbeat",
    3 => Orders { stamp, boots, orders } = "orders",
    4 => Fetch(at) = "fetch",
    5 => Chunk(chunk) = "chunk",
    6 => Write { attempt, offset, bytes } = "write",
    7 => Written { attempt, length } = "written",
});
