//! An implementation of PBFT and a key-value store on it, used as a Byzantine-tolerant reference
//! protocol with planted bugs.
//!
//! # Purpose
//!
//! Raft and Paxos tolerate crashes, but trust every message. One server that sends different
//! messages to different peers, because it is compromised or has corrupt memory, can make them lose
//! acknowledged data. Practical Byzantine Fault Tolerance (Castro & Liskov, OSDI 1999, called "the
//! paper" in this crate; Castro's thesis, 2001) is the classic solution: of 3f + 1 servers, f may
//! behave arbitrarily, and the others still act like one server that never fails.
//!
//! # How it works
//!
//! **Why 3f + 1.** f servers may never respond, so a server can wait for only n - f. Of those, f
//! may be Byzantine, and the honest ones must outvote them. A *quorum* is 2f + 1. Two quorums share
//! f + 1 servers, so at least one honest server, which tells both the same. See
//! [`Settings::quorum`].
//!
//! **Signatures.** Messages are signed, so they can be forwarded as proof and cannot be forged.
//! Clients sign their requests, so a primary can delay them but not invent them. See `keys.rs`.
//!
//! **Views.** In each view one server, the *primary*, assigns sequence numbers (slots) to requests.
//! The primary of view v is server v mod n.
//!
//! **Three phases.** In *pre-prepare*, the primary proposes a batch for a slot; a Byzantine primary
//! may send each server a different one. In *prepare*, each server broadcasts the proposal that it
//! received. A server that sees a quorum for the same batch, including the proposal, has *prepared*
//! it: no other batch can be prepared for this slot in this view. But the next primary might not
//! learn of that. So in *commit*, each server broadcasts that it has prepared, and executes the
//! batch, in order, once it sees a quorum of commits. Any later quorum then contains an honest
//! server that can prove what was prepared. See `order.rs`.
//!
//! **Clients** send to all servers and accept a result once f + 1 replies agree, since one of those
//! is honest. They retransmit until then. A server executes each operation once and repeats its
//! cached reply. See `client.rs`.
//!
//! **View change.** A server that waits too long for a request to be executed suspects the primary,
//! and broadcasts what it has prepared, with proofs. With a quorum of these messages, the next
//! primary starts its view. For each slot it must propose the batch prepared in the *latest* view,
//! or an empty one if there is none. All servers can verify this, because the view-change messages
//! are included. The timeout doubles with each view that fails to start, so eventually one lasts
//! long enough. A server that sees f + 1 others request a view change joins them. See
//! `view_change.rs`.
//!
//! **Checkpoints.** Every few batches, each server signs a digest of its state. Once a quorum has
//! signed the same digest, the checkpoint is *stable*: the earlier log can be discarded, and a
//! lagging server can fetch that state from any server and verify it. Slots are assigned only
//! within a window past the stable checkpoint (the *watermarks*), or a Byzantine primary could
//! exhaust the numbers. See `checkpoint.rs`.
//!
//! **Catching up.** To recover from message loss, each server periodically reports its progress,
//! and the others send what it lacks: their votes in this view, batches with commit proofs, or a
//! checkpoint. See `status.rs`.
//!
//! **Durability.** The paper leaves restarts to its section on recovery. Here a crash must not make
//! a server Byzantine by making it forget its votes. Accepted proposals, prepared batches and the
//! view are therefore on disk before the corresponding message is sent (`Out::send`). See
//! `replica.rs`.
//!
//! **Byzantine servers.** [`proto::ByzantineNode`] makes any server Byzantine by rewriting its
//! outgoing messages. `byzantine.rs` builds the false messages, with valid signatures.
//!
//! # Invariants
//!
//! [`oracle`] checks the properties of consensus among honest servers for every slot, and that
//! equal logs give equal states. [`BUGS`] lists mistakes from real implementations; each is one
//! `if` that can be switched on.
//!
//! # Not implemented
//!
//! - MACs instead of signatures (§5.2). They are several times cheaper, but complicate the view
//!   change, because a MAC convinces only its recipient.
//! - Tentative execution and read-only requests (§5.1.3). A read that bypasses ordering can be
//!   stale unless all operations wait for 2f + 1 equal replies.
//! - Merkle trees for incremental state transfer, digests of large requests, and digest replies.
//! - Proactive recovery (thesis, chapter 4), which periodically restarts servers from clean media
//!   before more than f are compromised.
//! - Membership changes.
//!
//! # Main types
//!
//! [`PbftKv`] is the key-value store, and [`Pbft`] a cluster that replicates any
//! [`proto::Service`]. [`Settings`] configures it. [`Replica`] and [`Client`] are the actors and
//! exchange [`Message`]s.

#![forbid(unsafe_code)]

mod bugs;
mod byzantine;
mod checkpoint;
mod client;
pub mod keys;
mod marks;
mod message;
pub mod oracle;
mod order;
mod protocol;
mod reference_protocol;
mod replica;
mod settings;
mod signed_bytes;
mod status;
mod view_change;

pub use bugs::{BUGS, PlantedBug};
pub use client::Client;
pub use marks::MARKS;
pub use message::{Batch, Checkpoint, Message, NewView, Proof, Proposal, Request, Status, ViewChange, Vote};
pub use protocol::{Pbft, PbftKv};
pub use replica::{Event, Replica, Slot};
pub use settings::{MAX_NODES, Settings};
