//! Atomic commitment: a transaction on several nodes happens on all of them, or on none.
//!
//! # What it is for
//!
//! The keys of a store are spread over nodes, and a transaction needs some here and some there.
//! Each node could refuse its part, crash before it has done it, or be cut off. If one of them does
//! its part and another does not, money is lost. So they have to *agree* on the outcome, and the
//! agreement is a special one: "commit" is allowed only if every participant can do its part. In
//! the words of Bernstein, Hadzilacos & Goodman ("Concurrency Control and Recovery in Database
//! Systems", 1987, chapter 7): all who decide decide alike; nobody changes its mind; commit needs
//! all votes; without failures, all votes suffice; and when all failures are repaired, all decide.
//!
//! # Two-phase commit
//!
//! (Gray, "Notes on Data Base Operating Systems", 1978.) The node that a client asks is the
//! *coordinator* of the transaction; all nodes with a key of it are *participants*.
//!
//! **Phase 1.** The coordinator asks every participant to *prepare*. A participant takes its locks,
//! works out what it would write, puts that on disk, and votes yes: from then on it can commit and
//! it can abort, whatever happens to it. Or it votes no. `participant.rs`.
//!
//! **Phase 2.** With all votes the coordinator writes "commit" on its own disk. That write is the
//! decision. Then it tells the client and the participants, again and again until each has
//! acknowledged. `coordinator.rs`.
//!
//! **Presumed abort** (Mohan, Lindsay & Obermarck 1986). An abort is written down nowhere and
//! acknowledged by nobody: whatever a coordinator does not know, it did not commit. That is why a
//! commit must be on disk before anybody hears of it, and must stay there until all have
//! acknowledged.
//!
//! **After a crash** a server reads its log (`journal.rs`). A coordinator goes on with the second
//! phase of what it had committed. A participant takes back the locks of what it had voted for,
//! before it serves anybody, and asks what became of it.
//!
//! **In doubt.** Between its vote and the decision a participant can do nothing alone: if it
//! commits, another may have refused; if it aborts, the coordinator may have committed. It asks the
//! coordinator. If that is silent it asks the other participants (*cooperative termination*): one
//! may know, or may not have voted, and then it never will, so that the transaction is aborted. If
//! all have voted yes and the coordinator is dead, they **block**: they keep their locks until it
//! comes back. Every protocol that survives a partition without majorities must do so (Skeen &
//! Stonebraker 1983).
//!
//! # Three-phase commit
//!
//! (Skeen, "Nonblocking Commit Protocols", 1981.) Participants block because some may not know
//! whether all voted yes while the coordinator has committed already. So a phase is put in between:
//! *pre-commit* tells everybody that all voted yes, and only when all know that, somebody commits.
//! When the coordinator dies, the participants elect one of them, which asks how far the others
//! are. If anybody has heard of the pre-commit, commit; if nobody has, nobody can have committed,
//! so abort. `termination.rs`.
//!
//! **Why it breaks under a partition.** "Nobody" means "nobody who answers". The proof needs a
//! network that never fails and a bound on how slow anybody is: then silence is death. Cut the
//! participants in two, with the pre-commit on one side only. That side finds somebody who has
//! heard of it and commits; the other finds nobody and aborts. Both are alive and both were
//! careful. `plans/commit-kv-3pc.toml` shows what clients see of it. A long pause does the same. So
//! it is a lesson, and hardly used.
//!
//! # A coordinator that does not die
//!
//! The way out is a majority. The decision is not one disk's write but is accepted by most of
//! several nodes, so that others find it there. "Consensus on Transaction Commit" (Gray & Lamport 2006)
//! shows that two-phase commit is the case of one acceptor. With `coordinators = 3`, each
//! transaction is one decision of Paxos among its coordinator and the two nodes after it.
//! `replicated.rs`.
//!
//! | the coordinator dies | participants wait | in a partition |
//! | --- | --- | --- |
//! | two-phase commit | until it comes back | wait |
//! | three-phase commit | a few timeouts | **decide differently** |
//! | three coordinators | a few timeouts | the side with two of them goes on, the other waits |
//!
//! # Isolation
//!
//! Atomic is not isolated: half of a transaction that will commit must not be read. *Strict
//! two-phase locking*: a participant locks what it reads and writes when it prepares, and gives all
//! back when it knows the decision. At the moment of the last vote the transaction has all its
//! locks everywhere, so transactions are as if done one after another at those moments, in real
//! time. `locks.rs`.
//!
//! Two transactions can each have what the other waits for. *Wound-wait* (Rosenkrantz, Stearns &
//! Lewis 1978) resolves it: the younger one gives way. It tries again and keeps its age, so that it
//! is the oldest one day.
//!
//! Read locks are kept as long as the others, and a vote for reads alone is on disk too. The usual
//! shortcut, that who only reads votes and is out, is for protocols that do all the work before
//! they ask for votes. Here both are one message: another participant may still wait for its locks,
//! and what was read may be written before it gets them ([`PlantedBug::ReadLocksEarly`]).
//!
//! # What must hold
//!
//! [`oracle`] holds every step to the clauses above. That locks are given back is asked of whole
//! runs: when the faults are over, nothing is in doubt. [`BUGS`] lists what people got wrong; each
//! is one `if` that can be switched on.
//!
//! # What is left out
//!
//! - replicas of the data that outlive a disk: a node that loses its disk loses its keys. `copies`
//!   are written together and read one at a time;
//! - presumed commit, which saves acknowledgements and costs a write before the first phase;
//! - an instance of Paxos for each participant's vote, which saves a message delay (Gray &
//!   Lamport's own protocol);
//! - quorums for three-phase commit, with which it survives partitions (Keidar & Dolev 1995);
//! - heuristic decisions: an operator who ends the blocking by hand, and may be wrong.
//!
//! # The map
//!
//! [`CommitKv`] is the cluster, [`Settings`] what can be chosen; [`Server`] and [`Client`] are the
//! actors; [`Message`] what they say. A transaction is a list of [`Step`]s, each of a [`Key`],
//! which `service.rs` makes of what clients ask.

#![forbid(unsafe_code)]

mod bugs;
mod client;
mod compat;
mod coordinator;
mod fates;
mod id;
mod journal;
mod locks;
mod marks;
mod message;
pub mod oracle;
mod participant;
mod protocol;
mod reach;
mod replicated;
mod server;
mod service;
mod settings;
mod specimen;
mod step;
mod store;
mod termination;
mod wire;

pub use bugs::{BUGS, PlantedBug};
pub use client::Client;
#[doc(hidden)]
pub use compat::*;
pub use id::{Age, Decision, TxnId};
pub use marks::MARKS;
pub use message::{Answer, Ballot, Message, Work};
pub use protocol::CommitKv;
pub use server::{Event, Server};
pub use settings::{Commitment, Settings};
pub use step::{Act, Key, Object, Step, Steps, Value};
