//! A Chubby-style lock service replicated by Raft, used as a reference protocol with planted bugs.
//!
//! # Purpose
//!
//! Thousands of processes need to elect leaders, track membership and share configuration. Instead
//! of each running a consensus protocol, they can use one service with a familiar file-system
//! interface: small files, and locks on them. M. Burrows, "The Chubby lock service for
//! loosely-coupled distributed systems" (OSDI 2006, called "the paper" in this crate) describes
//! such a service.
//!
//! On one machine, the kernel notices when a lock holder dies. In a distributed system a holder may
//! crash, be partitioned or pause for a minute, and these cannot be told apart. Waiting for a dead
//! holder blocks everything for ever, and revoking a live holder's lock gives it two holders. This
//! crate is about that problem.
//!
//! # How it works
//!
//! **Sessions.** Each process has a session. The client sends *KeepAlive* messages, and each
//! extends the session by one *lease*. When they stop, the session expires, and with it the
//! process's locks and *ephemeral* files.
//!
//! **The client's lease expires first.** The client counts from when it *sent* the KeepAlive, and
//! the servers from when they *received* it. The client also subtracts a margin for clock drift. It
//! has thus stopped using its locks before another process can get them. Between the end of its
//! lease and the next reply it is in *jeopardy*: it may have lost its session, or only its
//! connection. The process blocks for a *grace period*, and continues normally if a server confirms
//! the session. See `client.rs`.
//!
//! **Time** must be the same on all servers, so the leader proposes it as a log command. It
//! continues from the previous leader's time and stands still while there is no leader, so no
//! session expires because of a failover. See `replicated_clock.rs` in `raft`.
//!
//! **Sequencers.** A client may check its lease, pause, and then write without holding the lock. No
//! lease is short enough to prevent that. Each holder of a lock therefore gets a higher number than
//! all before it and sends it with every write, and a write with an outdated number is rejected.
//! This *fencing* is what makes a distributed lock safe; leases only make it fast.
//!
//! **Lock-delay** protects resources that do not check sequencers. A lock whose holder was lost
//! stays unavailable for a while, so that the holder's delayed requests arrive before the next
//! holder starts.
//!
//! **Events.** The leader notifies a waiting client when it gets a lock. That notification can be
//! lost with the leader, so every KeepAlive reply also lists the process's locks. See `service.rs`.
//!
//! **Caching.** During its lease, no other process writes what an exclusive holder guards, so the
//! holder caches what it has read or written. Chubby's clients also cache without a lock, and the
//! master invalidates those caches before a write.
//!
//! # Invariants
//!
//! After every simulated step, [`oracle`] checks that each sequencer has one exclusive holder, that
//! sequencers increase, that no session expires at the servers before it does at its client, that
//! expired sessions hold no locks, and that lock-delay is respected. The clients' history is
//! checked by the `guarded-file` workload. [`BUGS`] lists mistakes from real implementations.
//!
//! # Not implemented
//!
//! - Caching without a lock, and the invalidations that it needs.
//! - Access control, handles, and ACL generation numbers.
//! - Events for changed files and new directory entries.
//! - Several cells, mirroring, partitioning, and KeepAlive proxies. A client here serves several
//!   processes, as such a proxy does.
//! - Holding back KeepAlive replies until the lease is nearly over, which lets Chubby send so few
//!   of them.
//! - The paper's master lease. The Raft leader confirms with a majority before it replies, or holds
//!   its own lease (`lease_drift`).
//!
//! # Main types
//!
//! [`Locks`] is the cluster, and [`Settings`] configures it. [`LockService`] is the state machine,
//! which applies [`Command`]s. [`Client`] acts for the processes. `objects.rs` maps registers to
//! files and sets to directories.

#![forbid(unsafe_code)]

mod bugs;
mod client;
mod command;
mod hashed_map;
mod marks;
mod objects;
pub mod oracle;
mod protocol;
mod reference_protocol;
mod service;
mod settings;

pub use bugs::{BUGS, PlantedBug};
pub use client::{Client, path_of};
pub use command::{Command, Condition, Mode, Query, Reply};
pub use marks::{ALL_MARKS, MARKS, Mark};
pub use protocol::Locks;
pub use service::{CLOCK_RESOLUTION, Lock, LockService, Node, Session};
pub use settings::Settings;
