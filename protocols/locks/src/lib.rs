//! Locks: a lock service after Chubby, replicated by Raft.
//!
//! # What it is for
//!
//! Thousands of processes want to know which of them leads, who is there, where things are. Each
//! could run a consensus protocol with its peers. It is simpler to ask a service that does it for
//! all, and whose words everybody knows from a file system: small files, and locks on them. M.
//! Burrows, "The Chubby lock service for loosely-coupled distributed systems" (OSDI 2006) describes
//! such a service. "The paper" in the comments of this crate means that one.
//!
//! A lock among processes on one machine needs no thought for their death: the machine notices.
//! Here a holder may die, be cut off, or stand still for a minute, and nobody can tell these apart.
//! A lock that waits for a dead holder stops everybody for ever; a lock that is taken away from a
//! living one has two holders. All of this crate is about that.
//!
//! # How it works
//!
//! **Sessions.** A process has a session, which lives as long as somebody says that it does: the
//! client gives signs of life (*KeepAlive*), and each makes the session live for another *lease*.
//! When they stop, the session ends, and with it the process's locks and its *ephemeral* files.
//!
//! **The client knows first.** It counts its lease from when it *asked* and the servers from when
//! they *heard*, which is later; and it counts a little less, since its clock may be slower than
//! theirs. So it has stopped using its locks by the time another may get them. Between the end of
//! its lease and an answer it is in *jeopardy*: it may have lost everything, or only its
//! connection. Its process waits, for a *grace period*, and goes on as if nothing had been if a
//! server says that the session lives. `client.rs`.
//!
//! **Time** must be the same on all servers, whose clocks differ. So the leader tells it, as a
//! command in the log. It goes on from what the last leader told, and stands still while nobody
//! leads: a fail-over costs no session its life, however long it takes. `raft/told.rs`.
//!
//! **Sequencers.** A client that looks at its lease, falls asleep, and writes when it wakes up has
//! done nothing wrong, and has written without the lock. No lease can be short enough to prevent
//! that. But each holder of a lock gets a greater number than all before it, and shows it with
//! whatever it writes; who has seen a greater one refuses. This *fencing* is what makes a lock
//! among machines safe. Leases only make it quick.
//!
//! **Lock-delay** is for those to whom nobody shows a sequencer: a lock whose holder was lost stays
//! free for a while, so that what the holder sent meanwhile arrives before the next one begins.
//!
//! **Events.** Who waits for a lock wants to know when it has it. The service tells its client
//! unasked, through whoever leads. Such a message may get lost with its leader; so the answer to
//! every sign of life says which locks the process holds. `service.rs`.
//!
//! **The cache.** While its lease lasts, nobody else writes what an exclusive holder guards. What
//! it has read or written it need not ask for again. (Chubby's clients cache what they read without
//! a lock too: the master makes them forget it before it lets anybody write.)
//!
//! # What must hold
//!
//! One exclusive holder for each sequencer, sequencers that only grow, no session that ends at the
//! servers before it ends at its client, no lock of the dead, lock-delay: [`oracle`] checks them
//! after every step in the simulated world. What clients see is judged as the workload
//! `guarded-file`. [`BUGS`] lists what people got wrong.
//!
//! # What is left out
//!
//! - caches of files without a lock, and the invalidations that they need;
//! - access control, handles, and with them the generation of a file's permissions;
//! - events for changed files and new names in a directory;
//! - several cells, mirrors, partitions, and servers that only pass on signs of life. A client here
//!   speaks for several processes, as such a proxy does;
//! - answers to signs of life that are held back until the lease is nearly over, which is how
//!   Chubby needs so few of them;
//! - what the paper says of the master's own lease: our Raft's leaders ask a majority before they
//!   answer, or hold one too (`lease_drift`).
//!
//! # The map
//!
//! [`Locks`] is the cluster, [`Settings`] what can be chosen. [`LockService`] is the state machine,
//! and takes each [`Command`]; [`Client`] speaks for processes. Registers are files here, and sets
//! are directories: `objects.rs`.

#![forbid(unsafe_code)]

mod bugs;
mod client;
mod command;
mod compat;
mod marks;
mod objects;
pub mod oracle;
mod protocol;
mod service;
mod settings;
mod specimen;
mod summed;

pub use bugs::{BUGS, PlantedBug};
pub use client::{Client, path_of};
pub use command::{Command, Condition, Mode, Question, Reply};
#[doc(hidden)]
pub use compat::*;
pub use marks::{ALL_MARKS, MARKS, Mark};
pub use protocol::Locks;
pub use service::{Lock, LockService, Node, STEP, Session};
pub use settings::Settings;
