//! An implementation of Raft and a key-value store on it, used as a reference protocol with planted
//! bugs.
//!
//! # Purpose
//!
//! A group of servers should behave like one that never fails: as long as a majority is up and
//! connected, an acknowledged command is never lost and all servers see the same order of commands.
//! Raft (Ongaro & Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014; Ongaro's
//! dissertation "Consensus: Bridging Theory and Practice", 2014) achieves this with a *log*. The
//! servers agree on one sequence of entries, and each applies them in order to its copy of a
//! deterministic state machine. "Paper" and "dissertation" in this crate refer to these two.
//!
//! # How it works
//!
//! **Terms.** Time is divided into numbered terms, and each has at most one leader. Every message
//! carries its sender's term. A server that sees a later term adopts it and becomes a follower; a
//! message from an earlier term is rejected (paper §5.1). A leader that was replaced during a
//! partition thus finds out from the first reply.
//!
//! **Election.** A follower that hears from no leader for a random timeout becomes a candidate: it
//! increments its term, votes for itself and requests votes from the others. A server votes once
//! per term, first come first served, and *only for a candidate whose log is at least as up-to-date
//! as its own* (§5.4.1). Any two majorities overlap, so a term has one leader, and that leader has
//! every committed entry. Before campaigning, a node asks whether it would win (*pre-vote*,
//! dissertation §9.6), and nodes that hear from a leader refuse (*stickiness*, §4.2.3), so a node
//! that returns from a partition causes no disruption. A leader that hears from no majority for an
//! election timeout steps down (*check-quorum*, §6.2), so that its clients stop waiting. See
//! `election.rs`.
//!
//! **Replication.** The leader appends commands to its log and sends them with the index and term
//! of the preceding entry. A follower that has a different entry there rejects them. The leader
//! backs off by one term per exchange until the logs agree, and the rest of the follower's log is
//! overwritten. By induction, two logs with the same term at an index are identical up to it (*log
//! matching*, §5.3). Once the logs agree, appends are pipelined within a window; until then one is
//! sent at a time. Commands that arrive together are put into one buffer, which logs, disks and
//! messages share, so most per-entry overhead is paid once per batch. Heartbeats are only needed
//! when no entries flow. See `replication.rs`, `progress.rs` and `log.rs`.
//!
//! **Commitment.** An entry *of the leader's own term* is committed once a majority has it on disk,
//! and so is everything before it (§5.4.2). An entry of an earlier term can be on a majority and
//! still be overwritten, as figure 8 of the paper shows. A new leader therefore starts with an
//! empty entry of its own term. Committed entries are applied, and their clients get a reply.
//!
//! **Reads** need no log entry. The leader notes its commit index, confirms with a majority that it
//! still leads, and then replies (*ReadIndex*, dissertation §6.4). One round serves all reads that
//! arrived together, and its number keeps a late acknowledgement from confirming a later round. A
//! follower that must serve a read gets such an index from the leader and waits until it has
//! applied it. If clock drift is bounded, the leader can skip the round: servers that acknowledged
//! its last heartbeat vote for no other candidate for an election timeout, so it holds a *lease*
//! for nearly that long (§6.4.1). See `read.rs`.
//!
//! **Snapshots.** An ever-growing log fills the disk, and a new server would have to replay all of
//! it. The state machine is therefore saved periodically with the index of its last entry, and the
//! log before that is discarded (paper §7). A follower that needs discarded entries receives the
//! snapshot in chunks. The order of writes is essential: the log is discarded only once the
//! snapshot is durable, and a received snapshot replaces the log in two writes, so recovery must
//! handle a crash between them. See `snapshot.rs`.
//!
//! **Membership** changes while the cluster runs. If each server switched configurations at its own
//! time, a majority of the old members and one of the new members could decide independently.
//! Adding or removing one server is safe, because those majorities overlap. A larger change goes
//! through a *joint* configuration in which both must agree (dissertation §4.3). A change is a log
//! entry that takes effect as soon as it is appended; waiting for the commit would let a server
//! count votes by outdated rules. The entry may be overwritten, which reverts it. Hence only one
//! change runs at a time, and none before the leader has committed an entry of its own term. New
//! servers are *learners* before they vote (§4.2.1), and a leader that is removed transfers
//! leadership and leaves. See `members.rs` and `admin.rs`.
//!
//! **Leadership transfer** avoids an election timeout when a leader is about to be stopped. The
//! leader stops accepting commands, brings the target up to date, and tells it to campaign
//! immediately (§3.10). The target's vote requests are flagged, because stickiness would otherwise
//! reject them. If the target does not take over in time, the leader continues, but without leases,
//! since the target may still campaign. See `admin.rs`.
//!
//! **Durability.** The term and vote (one blob, one write) and the log survive a crash; nothing
//! else needs to. A *promise* (a vote, an acknowledged entry) is sent with `Out::send`, which waits
//! for all earlier writes. Other messages (heartbeats, the leader's entries, reads) are sent
//! immediately. The leader replicates entries while its own disk is still writing, and counts
//! itself once they are durable (dissertation §10.2.1), so a commit waits for one disk write
//! instead of two. See `replica.rs`.
//!
//! **Time**, for state machines with leases, is proposed by the leader as commands, and never goes
//! back. See `replicated_clock.rs`.
//!
//! **Clients** find the leader through followers' hints, and classify each operation as `ok`,
//! `fail` or `info`. A command is retried only when a node or the connection shows that it was not
//! executed. See `client.rs`.
//!
//! # Invariants (paper figure 3)
//!
//! After every simulated step, [`oracle`] checks election safety, leader append-only, log matching,
//! leader completeness and state-machine safety, as well as the properties of consensus, snapshots
//! and membership. [`BUGS`] lists mistakes from real implementations; each is one `if` that can be
//! switched on.
//!
//! # Not implemented
//!
//! - Rejoining with a wiped disk. Such a server has forgotten its votes, and must be removed and
//!   added again. [`proto::RecoveredState::replaced`] is ignored:
//!   [`FaultTolerance::wiped`](proto::FaultTolerance) is 0, so the simulator never wipes a member,
//!   and the real runtime never reports a replaced disk.
//! - Witnesses (members without state), candidate priorities, and background or incremental
//!   snapshots.
//! - Notifying removed servers. They keep looking for a leader, which pre-vote makes harmless.
//! - Exactly-once sessions (§6.3). A client never retries what may have happened, and its channel
//!   must not duplicate messages (TCP does not). Channels between servers may lose, duplicate and
//!   reorder.
//! - Forwarding of commands by followers. The client contacts the leader itself.
//!
//! # Main types
//!
//! [`RaftKv`] is the key-value store, and [`Raft`] a cluster that replicates any
//! [`proto::Service`]. [`Settings`] configures it. [`Replica`] and [`Client`] are the actors and
//! exchange [`Message`]s. [`Log`], [`Entry`], [`Snapshot`] and [`Members`] are a replica's state.

#![forbid(unsafe_code)]

mod admin;
mod bugs;
mod client;
mod election;
mod log;
mod marks;
mod members;
mod message;
pub mod oracle;
mod progress;
mod protocol;
mod read;
mod reference_protocol;
mod replica;
mod replicated_clock;
mod replication;
mod settings;
mod snapshot;
#[cfg(test)]
mod tests;

pub use bugs::{BUGS, PlantedBug};
pub use client::{Client, SubmitResult};
pub use log::{Entry, EntryKind, Log};
pub use marks::MARKS;
pub use members::Members;
pub use message::{Answer, Message};
pub use progress::{Progress, ReplicationMode};
pub use protocol::{Raft, RaftKv};
pub use replica::Replica;
pub use settings::{MAX_NODES, Settings};
pub use snapshot::Snapshot;
