//! An implementation of single-decree Paxos and a register built on it, used as a reference
//! protocol with planted bugs.
//!
//! # Purpose
//!
//! Servers that may crash or be partitioned must agree on *one* proposed value and never change
//! their decision. That is consensus, and single-decree Paxos (Lamport, "The Part-Time Parliament",
//! 1998; "Paxos Made Simple", 2001, called "the paper" in this crate) is its classic solution. It
//! is safe under any delay, loss, duplication or restart, and live once a single proposer is
//! undisturbed for a while. Safety needs no clock, leader or failure detector.
//!
//! # How it works
//!
//! **Three roles**, all played by every server here. A *proposer* wants a value chosen, *acceptors*
//! choose it, and *learners* find out.
//!
//! **Ballots.** A proposer numbers its attempts with unique, totally ordered ballots ([`Ballot`]).
//!
//! **Phase 1, prepare.** The proposer asks all acceptors to *promise* to accept nothing below its
//! ballot. Each promise reports the acceptor's last accepted value and its ballot. See
//! `acceptor.rs`.
//!
//! **Phase 2, accept.** With promises from a quorum, the proposer proposes the reported value with
//! the *highest* ballot, or its own if none was reported. An acceptor accepts unless it has
//! promised a higher ballot. A value that a quorum accepted at one ballot is *chosen*. See
//! `proposer.rs`.
//!
//! **Why it is safe.** Suppose a value is chosen at ballot b. Every phase-1 quorum shares an
//! acceptor with the quorum that accepted it. Take the lowest ballot above b that reaches phase 2.
//! The shared acceptor cannot have promised it before accepting at b, so it reports the value, with
//! b as the highest ballot. That proposal therefore has the same value, and by induction so do all
//! later ones. Only *prepare* quorums need to overlap *accept* quorums; two of the same kind need
//! not. This allows flexible quorums (Howard, Malkhi & Spiegelman 2016): of five servers, four may
//! prepare and two accept. See [`Settings::prepare_quorum`].
//!
//! **Why it may not terminate.** Two proposers can preempt each other for ever, and some such
//! execution is unavoidable (Fischer, Lynch & Paterson 1985). A rejected proposer uses randomized
//! exponential backoff.
//!
//! **The register.** A key is a chain of decisions. Each version is chosen by its own instance, and
//! instance n + 1 opens once n is decided. A write or compare-and-set reads the decided value and
//! proposes the next one; if another value is chosen, it retries on that. A [`Value`] carries the
//! ballot at which it was first proposed (its *author*) and the authors of the preceding versions,
//! so a late proposer can tell whether its value was chosen or never will be. Without that, a
//! retried write could be applied twice, or a chosen one reported as failed.
//!
//! **Reads** write nothing unless there are concurrent writes: a quorum reports its latest decided
//! version. If one of them has accepted a value for the next version, that value may already be
//! chosen. The read then waits briefly, and finally completes that instance itself. Omitting this
//! is a well-known bug (CASSANDRA-12126).
//!
//! **Durability.** Promises and accepted values survive a crash, and replies wait for the disk
//! (`Out::send`). A prepare is sent immediately. Its ballot is never reused after a crash, because
//! it includes a boot counter that is durable before the first proposal. Decisions need not be
//! written, since they can be learned again. See `server.rs`.
//!
//! # Invariants
//!
//! [`oracle`] checks the properties of consensus for every instance: *agreement* (no two servers
//! learn different values), *validity* (the value was proposed), *integrity* (a server learns once)
//! and *termination* (after the faults end). It also checks that promises never decrease and that a
//! ballot has one value. [`BUGS`] lists mistakes from real implementations; each is one `if` that
//! can be switched on.
//!
//! # Not implemented
//!
//! - A distinguished proposer, which would run phase 1 once for many instances (Multi-Paxos).
//! - Membership changes. A server with a wiped disk ([`proto::RecoveredState::replaced`]) still
//!   proposes and serves clients, but never votes again, because it has forgotten its promises.
//!   "Paxos Made Live" (Chandra, Griesemer & Redstone 2007, §5.1) lets it vote once it has seen an
//!   instance that began after its return. That assumes that no message of an older ballot is still
//!   in flight, a timing assumption that single-decree Paxos avoids.
//! - Separate learners that all acceptors notify directly, which saves one message delay and costs
//!   n² messages.
//!
//! # Main types
//!
//! [`PaxosRegister`] is the cluster, and [`Settings`] configures it. [`Server`] and [`Client`] are
//! the actors and exchange [`Message`]s. [`Register`] is an acceptor's state for one key, made of
//! [`Value`]s and [`Ballot`]s.

#![forbid(unsafe_code)]

mod acceptor;
mod ballot;
mod bugs;
mod client;
mod marks;
mod message;
pub mod oracle;
mod proposer;
mod protocol;
mod reference_protocol;
mod server;
mod settings;

pub use acceptor::{AcceptorResponse, Register};
pub use ballot::{Ballot, Value};
pub use bugs::{BUGS, PlantedBug};
pub use client::Client;
pub use marks::MARKS;
pub use message::{Answer, Message};
pub use protocol::PaxosRegister;
pub use server::{Event, Server};
pub use settings::{MAX_NODES, Settings};
