//! Implementations of two-phase and three-phase commit under a sharded transactional store, used as
//! a reference protocol with planted bugs.
//!
//! # Purpose
//!
//! The keys of a store are spread over nodes, and a transaction may touch several of them. Each
//! node can refuse its part, crash or be partitioned. If one applies its part and another does not,
//! money is lost. The nodes must therefore *agree* on the outcome, and may commit only if every
//! participant can. Bernstein, Hadzilacos & Goodman ("Concurrency Control and Recovery in Database
//! Systems", 1987, chapter 7) state the requirements: all decisions are equal; no decision is
//! reversed; a commit needs all votes; without failures, all votes suffice; and once all failures
//! are repaired, every participant decides.
//!
//! # Two-phase commit
//!
//! (Gray, "Notes on Data Base Operating Systems", 1978.) The node that receives a transaction is
//! its *coordinator*, and all nodes with one of its keys are *participants*.
//!
//! **Phase 1.** The coordinator asks every participant to *prepare*. A participant takes its locks,
//! computes its writes, logs them and votes yes; it can then commit or abort even after a crash.
//! Otherwise it votes no. See `participant.rs`.
//!
//! **Phase 2.** With all votes, the coordinator logs "commit". That write is the decision. It then
//! informs the client and the participants, and resends until each has acknowledged. See
//! `coordinator.rs`.
//!
//! **Presumed abort** (Mohan, Lindsay & Obermarck 1986). An abort is neither logged nor
//! acknowledged: a transaction that the coordinator does not know counts as aborted. A commit must
//! therefore be durable before it is announced, and be kept until all participants have
//! acknowledged it.
//!
//! **After a crash** a server replays its log (`journal.rs`). A coordinator resumes phase 2 of its
//! committed transactions. A participant reacquires the locks of its prepared transactions before
//! it serves any request, and asks for their outcomes.
//!
//! **In doubt.** Between its vote and the decision, a participant cannot act alone: another may
//! have voted no, or the coordinator may have committed. It asks the coordinator, and if that is
//! silent, the other participants (*cooperative termination*). One of them may know the outcome, or
//! may not have voted yet, in which case it never will and the transaction aborts. If all have
//! voted yes and the coordinator is down, they **block** and keep their locks until it returns.
//! Every protocol that tolerates partitions without majorities must block (Skeen & Stonebraker
//! 1983).
//!
//! # Three-phase commit
//!
//! (Skeen, "Nonblocking Commit Protocols", 1981.) Participants block because the coordinator may
//! have committed while some do not know that all voted yes. An extra *pre-commit* phase announces
//! that all voted yes, and nothing commits until all participants know it. If the coordinator dies,
//! the participants elect one of themselves, which collects their states. It commits if any has
//! seen the pre-commit. Otherwise none can have committed, and it aborts. See `termination.rs`.
//!
//! **Why it breaks under a partition.** The proof assumes a reliable network and bounded delays, so
//! that silence implies a crash. Suppose a partition leaves the pre-commit on one side only. That
//! side commits, and the other side aborts, although both followed the protocol. A long pause has
//! the same effect. `plans/commit-kv-3pc.toml` shows what clients then see. This is why the
//! protocol is rarely used.
//!
//! # A replicated coordinator
//!
//! The remedy is a majority. The decision is accepted by a majority of several nodes instead of
//! being one disk write, so others can recover it. "Consensus on Transaction Commit" (Gray &
//! Lamport 2006) shows that two-phase commit is the special case of one acceptor. With
//! `coordinators = 3`, each transaction is one Paxos instance among its coordinator and the next
//! two nodes. See `replicated.rs`.
//!
//! | the coordinator dies | participants wait | in a partition |
//! | --- | --- | --- |
//! | two-phase commit | until it comes back | wait |
//! | three-phase commit | a few timeouts | **decide differently** |
//! | three coordinators | a few timeouts | the side with two of them continues, the other waits |
//!
//! # Isolation
//!
//! Atomicity does not imply isolation: a partly applied transaction must not be visible. With
//! *strict two-phase locking*, a participant locks the keys that it reads and writes when it
//! prepares, and releases them when it learns the decision. At the last vote the transaction holds
//! all its locks everywhere, so transactions are serialized at those moments, in real-time order.
//! See `locks.rs`.
//!
//! *Wound-wait* (Rosenkrantz, Stearns & Lewis 1978) resolves deadlocks by aborting the younger
//! transaction. It retries with its original age, so it eventually becomes the oldest.
//!
//! Read locks are held as long as write locks, and a read-only vote is logged too. The usual
//! read-only optimization suits protocols that do all work before the vote. Here work and vote are
//! one message, so another participant may still be waiting for its locks, and the keys that were
//! read could be overwritten meanwhile ([`PlantedBug::ReadLocksEarly`]).
//!
//! # Invariants
//!
//! [`oracle`] checks the requirements above after every step. That locks are released is checked
//! per run: after the faults end, no transaction may stay in doubt. [`BUGS`] lists mistakes from
//! real implementations; each is one `if` that can be switched on.
//!
//! # Not implemented
//!
//! - Replication that survives the loss of a disk. `copies` are written together and read singly,
//!   and a node that loses its disk loses its keys.
//! - Presumed commit, which saves acknowledgements and costs a write before phase 1.
//! - One Paxos instance per participant's vote, which saves a message delay (Gray & Lamport's own
//!   protocol).
//! - Quorum-based three-phase commit, which tolerates partitions (Keidar & Dolev 1995).
//! - Heuristic decisions, where an operator ends the blocking by hand and may be wrong.
//!
//! # Main types
//!
//! [`CommitKv`] is the cluster, and [`Settings`] configures it. [`Server`] and [`Client`] are the
//! actors and exchange [`Message`]s. A transaction is a list of [`Step`]s, each on one [`Key`];
//! `service.rs` builds them from client operations.

#![forbid(unsafe_code)]

mod bugs;
mod client;
mod coordinator;
mod id;
mod journal;
mod locks;
mod marks;
mod message;
pub mod oracle;
mod outcomes;
mod participant;
mod protocol;
mod reachability;
mod reference_protocol;
mod replicated;
mod server;
mod service;
mod settings;
mod step;
mod store;
mod termination;
mod wire;

pub use bugs::{BUGS, PlantedBug};
pub use client::Client;
pub use id::{Age, Decision, TxnId};
pub use marks::MARKS;
pub use message::{Answer, Ballot, Message, Work};
pub use protocol::CommitKv;
pub use server::{Event, Server};
pub use settings::{Commitment, Settings};
pub use step::{Key, KeyOperation, Object, Step, Steps, Value};
