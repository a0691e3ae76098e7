//! The messages of the commit protocols, between servers and with clients.

use std::fmt;
use std::sync::Arc;

use base::{NodeId, NodeSet};

use crate::id::{Age, Decision, TxnId};
use crate::step::{Step, Steps, Value};

/// A message.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client requests a transaction.
    Request {
        /// Names the attempt; the reply carries it. Never used for two attempts.
        id: u64,
        /// All of it.
        steps: Steps,
    },
    /// The answer to a request.
    Reply {
        /// The attempt that is answered.
        id: u64,
        /// The answer.
        answer: Answer,
    },
    /// Phase 1: asks a participant to execute its part and vote.
    Prepare {
        /// The transaction.
        id: TxnId,
        /// The part.
        work: Work,
    },
    /// "It can, and whatever happens, I will be able to."
    Yes {
        /// The transaction.
        id: TxnId,
        /// The logical time of the vote.
        at: u64,
        /// What was read, by the place of the step.
        reads: Arc<[(u16, Value)]>,
    },
    /// "It cannot."
    No {
        /// The transaction.
        id: TxnId,
        /// Whether what it wants is not so (a compare-and-set). If not, it may be tried again.
        precondition: bool,
    },
    /// "An older transaction waits for this one."
    Wound {
        /// The younger one.
        id: TxnId,
    },
    /// Three-phase commit: "all voted yes".
    PreCommit {
        /// The transaction.
        id: TxnId,
        /// When it will have been committed.
        at: u64,
    },
    /// "I know that now."
    PreCommitted {
        /// The transaction.
        id: TxnId,
    },
    /// Phase 2: the decision.
    Decided {
        /// The transaction.
        id: TxnId,
        /// The decision.
        decision: Decision,
    },
    /// "It is done here, and will not be forgotten."
    Done {
        /// The transaction.
        id: TxnId,
    },
    /// Asks for the decision.
    Inquire {
        /// The transaction.
        id: TxnId,
    },
    /// The coordinator is up and has not decided yet, or a participant is up and waits for locks.
    Wait {
        /// The transaction.
        id: TxnId,
    },
    /// Three-phase commit: a participant that considers the coordinator dead collects the others'
    /// states.
    Collect {
        /// The transaction.
        id: TxnId,
    },
    /// The answer.
    Stage {
        /// The transaction.
        id: TxnId,
        /// When it will have been committed, if the participant knows that all voted yes.
        pre_committed: Option<u64>,
    },
    /// Replicated coordinator, phase 1: "promise to accept nothing below `ballot`".
    Recover {
        /// The transaction.
        id: TxnId,
        /// The ballot.
        ballot: Ballot,
    },
    /// "I do, and this I have accepted."
    Promise {
        /// The transaction.
        id: TxnId,
        /// The requested ballot.
        ballot: Ballot,
        /// What was accepted last, and at which ballot.
        accepted: Option<(Ballot, Decision)>,
    },
    /// "A higher ballot was promised."
    Refused {
        /// The transaction.
        id: TxnId,
        /// The promise that stands against it.
        promised: Ballot,
    },
    /// Replicated coordinator, phase 2: "accept this decision".
    Accept {
        /// The transaction.
        id: TxnId,
        /// The ballot.
        ballot: Ballot,
        /// The decision.
        decision: Decision,
        /// As in [`Work`], if the coordinator says it; else 0.
        oldest: u64,
    },
    /// "I have."
    Accepted {
        /// The transaction.
        id: TxnId,
        /// The ballot.
        ballot: Ballot,
    },
}

/// One attempt to have a decision accepted. The lowest ballot belongs to the coordinator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// 0 for the coordinator.
    pub round: u64,
    /// Whose it is.
    pub node: NodeId,
    /// That server's boot count.
    pub life: u64,
}

/// A participant's part of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Work {
    /// Its priority in conflicts.
    pub age: Age,
    /// All earlier transactions of the coordinator have finished, and can be forgotten.
    pub oldest: u64,
    /// All participants.
    pub participants: NodeSet,
    /// This participant's steps.
    pub steps: Steps,
}

/// A server's reply to a client.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Answer {
    /// It committed, with these values read, by step index.
    Done(Arc<[(u16, Value)]>),
    /// A compare-and-set found another value, or an account holds too little: nothing happened.
    Precondition,
    /// Nothing happened, because a participant did not respond in time.
    Unavailable,
    /// It may have happened, or may yet.
    Unknown,
    /// Nothing happened, because too many transactions are in flight.
    Overloaded,
}

impl Work {
    /// Whether there is no other participant, and so nothing to agree on.
    pub(crate) fn is_alone(&self) -> bool {
        self.participants.count() == 1
    }
}

impl Message {
    /// The transaction that it is about, if it is between servers.
    pub fn transaction(&self) -> Option<TxnId> {
        match self {
            Message::Request { .. } | Message::Reply { .. } => None,
            Message::Prepare { id, .. }
            | Message::Yes { id, .. }
            | Message::No { id, .. }
            | Message::Wound { id }
            | Message::PreCommit { id, .. }
            | Message::PreCommitted { id }
            | Message::Decided { id, .. }
            | Message::Done { id }
            | Message::Inquire { id }
            | Message::Wait { id }
            | Message::Collect { id }
            | Message::Stage { id, .. }
            | Message::Recover { id, .. }
            | Message::Promise { id, .. }
            | Message::Refused { id, .. }
            | Message::Accept { id, .. }
            | Message::Accepted { id, .. } => Some(*id),
        }
    }
}

impl fmt::Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Answer::Done(_) => "done",
            Answer::Precondition => "precondition failed",
            Answer::Unavailable => "unavailable",
            Answer::Unknown => "unknown",
            Answer::Overloaded => "overloaded",
        })
    }
}

/// One short line for transcripts: `prepare n1.1.7 [append 3 17, read 4]`.
impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(proto::Message::kind(self))?;
        self.transaction().map_or(Ok(()), |id| write!(f, " {id}"))?;
        let told =
            |steps: &[(u16, Step)]| steps.iter().map(|(_, step)| format!("{step:?}")).collect::<Vec<_>>().join(", ");
        match self {
            Message::Request { steps, .. } => write!(f, " [{}]", told(steps)),
            Message::Reply { answer, .. } => write!(f, " {answer:?}"),
            Message::Prepare { work, .. } => write!(f, " [{}]", told(&work.steps)),
            Message::No { precondition: true, .. } => f.write_str(", precondition failed"),
            Message::Stage { pre_committed, .. } => {
                f.write_str(if pre_committed.is_some() { ": all voted yes" } else { ": voted yes" })
            }
            Message::Recover { ballot, .. } | Message::Accepted { ballot, .. } => write!(f, " at {ballot}"),
            Message::Refused { promised, .. } => write!(f, ", promised {promised}"),
            Message::Promise { ballot, accepted, .. } => {
                write!(f, " at {ballot}")?;
                accepted.map_or(Ok(()), |(at, decision)| write!(f, ", accepted {decision:?} at {at}"))
            }
            Message::Accept { ballot, decision, .. } => write!(f, " {decision:?} at {ballot}"),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.node)
    }
}
