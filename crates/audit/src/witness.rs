//! [`Witness`]: data written or read by the plan's client, used to prove what another client read
//! or wrote. A reply alone is no proof: servers may send a login page or an empty page.

use std::time::{Duration, Instant};

use base::NodeId;
use history::{Datum, Function, Invocation};

use crate::operations::Keys;
use crate::session::Reply;
use crate::settings::Action;
use crate::target::{Login, Target};

/// How many writes are tried until a read shows one.
const MAX_WRITE_TRIES: u32 = 10;
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// A write, and a read that observed it.
pub struct Witness {
    /// `None` if the data was there before.
    pub write: Option<Invocation>,
    pub read: Invocation,
    /// The read's results before and after the write.
    pub before: Datum,
    after: Datum,
    /// An upper bound on the delay until a write is visible.
    pub delay: Duration,
}

/// The result of an access attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The client read the data, or its write was read back.
    Proven,
    /// The node reported success, but no data confirms or refutes it.
    Claimed,
    /// The node reported success, but the data shows that it did not serve the request.
    Feigned,
    Refused,
    Unknown,
}

impl Access {
    /// Classifies by the reply alone.
    pub fn from_reply(reply: &Reply) -> Access {
        match reply.is_served() {
            true => Access::Claimed,
            false if reply.is_refused() || reply.is_other_page() || reply.hangup.is_some() => Access::Refused,
            false => Access::Unknown,
        }
    }
}

impl Witness {
    /// `None` if no read of the workload returns data.
    pub fn new(target: &Target<'_>, own: &Login, keys: &Keys, may_write: bool) -> Result<Option<Witness>, String> {
        let send = |node, it: &Invocation| target.call_any(node, |node| target.call(own, keys, node, it));
        let began = Instant::now();
        let mut existing = None;
        for try_index in 0..MAX_WRITE_TRIES {
            let write = target.operations.next(Action::Write, keys).filter(|_| may_write);
            let reads = target.operations.reads_after(write.as_ref(), keys);
            let before = reads.iter().map(|read| Ok(send(NodeId(0), read)?.answer.value()));
            let before = before.collect::<Result<Vec<_>, String>>()?;
            let node = write.as_ref().map(|write| send(NodeId(0), write)).transpose()?.map(|reply| reply.node);
            std::thread::sleep(try_index * RETRY_PAUSE);
            for (read, before) in reads.iter().cloned().zip(before) {
                let after = send(node.unwrap_or(NodeId(0)), &read)?.answer.value();
                let write = write.clone().filter(|_| after != before);
                let witness = Witness { write, read, before, after, delay: began.elapsed() };
                match &witness.write {
                    _ if !has_content(&witness.after) => {}
                    // The read has emptied a queue.
                    Some(write)
                        if matches!(
                            witness.read.request.function,
                            Function::Dequeue | Function::Drain | Function::Pop
                        ) =>
                    {
                        return send(NodeId(0), write).map(|_| Some(witness));
                    }
                    Some(_) => return Ok(Some(witness)),
                    None => existing = Some(witness),
                }
            }
            if node.is_none() || reads.is_empty() {
                break;
            }
        }
        Ok(existing)
    }

    /// Whether the answer of a read is data that the plan's own client has seen.
    pub fn is_shown_by(&self, value: &Datum) -> bool {
        has_content(value) && [&self.before, &self.after].contains(&value)
    }

    /// Classifies a reply to the witness's read. `control` is the same node's reply to the plan's
    /// client.
    pub fn access(&self, reply: &Reply, control: &Reply) -> Access {
        let value = reply.answer.value();
        let own = control.answer.value();
        let is_control_served = control.is_served() && has_content(&own);
        match Access::from_reply(reply) {
            Access::Claimed if self.is_shown_by(&value) || is_control_served && value == own => Access::Proven,
            Access::Claimed if is_control_served && !has_content(&value) => Access::Feigned,
            access => access,
        }
    }
}

/// Whether a value differs from the values that an empty reply parses to.
pub fn has_content(value: &Datum) -> bool {
    !["null", "0", "[]", "{}", "\"\""].contains(&value.to_string().as_str())
}
