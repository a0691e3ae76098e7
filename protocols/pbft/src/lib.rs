//! PBFT: a replicated log among servers of which some lie, and the state machine on it.
//!
//! # What it is for
//!
//! Raft and Paxos survive servers that stop. They believe every word of those that speak: one
//! server that tells each of the others something else, because it was taken over or because its
//! memory is broken, can make them lose what they acknowledged. Practical Byzantine Fault Tolerance
//! (Castro & Liskov, "Practical Byzantine Fault Tolerance", OSDI 1999; Castro's thesis, 2001; "the
//! paper" in the comments of this crate is the first) is the classic answer: of 3f + 1 servers, f
//! may do whatever they like, and the others still behave like one server that never fails.
//!
//! # How it works
//!
//! **Why 3f + 1.** f servers may never answer, so nobody may wait for more than n - f. Of those
//! that did answer f may lie, and the honest ones among them must outvote them. A *quorum* is 2f +
//! 1: two quorums share f + 1 servers, so at least one honest one, which says the same to both.
//! [`Settings::quorum`].
//!
//! **Signatures.** What a server says is signed, so that others can pass it on as evidence, and
//! nobody can put words into another's mouth. Clients sign their requests: a primary can delay
//! them, but not invent them. `keys.rs`.
//!
//! **Views.** In each view one server, the *primary*, gives requests their places in the order;
//! view v belongs to server v mod n.
//!
//! **Three phases.** *Pre-prepare*: the primary proposes a batch for a place. A liar may propose
//! another to everybody. *Prepare*: each server tells all others what it was told. Who sees a
//! quorum with the same batch, the proposal among them, holds it for *prepared*: no other batch can
//! be prepared at this place in this view. But perhaps nobody else knows yet, and the next primary
//! might not learn of it. Hence *commit*: each tells all others that it is prepared, and who sees a
//! quorum of those executes it, in order. Now any later quorum has an honest server that can prove
//! what was prepared. `order.rs`.
//!
//! **Clients** ask all servers and believe what f + 1 say alike, for one of these is honest. They
//! repeat themselves until then: a server executes each operation of a client once, and answers it
//! again from memory. `client.rs`.
//!
//! **View change.** A server that waits too long for a request to be executed gives the primary up.
//! It tells all others what was prepared at it, with the proofs. With a quorum of these the next
//! primary begins its view. It must propose again, for each place, the batch that was prepared in
//! the *latest* view, and nothing where none was. Everybody can check that it does, because the
//! wishes come with it. Patience doubles with each view that does not begin, so that in the end one
//! lasts long enough; and who hears f + 1 others give up joins them. `view_change.rs`.
//!
//! **Checkpoints.** After some batches each server signs a digest of its state. When a quorum has
//! signed the same it is *stable*, all that came before can be forgotten, and a server that is far
//! behind takes over that state, from anybody: the signatures vouch for it. Places are given only
//! so far beyond a stable checkpoint (the *watermarks*), or a liar could use up the numbers.
//! `checkpoint.rs`.
//!
//! **Catching up.** Messages get lost. Now and then a server says how far it is, and others send
//! what it lacks: their votes of this view, batches with the proof that they are committed, or a
//! checkpoint. `status.rs`.
//!
//! **The disk.** The paper leaves restarts to a chapter on recovery. Here a server that crashes
//! must not become one of the f liars by forgetting what it has said: what it accepted, what was
//! prepared and the view are on disk before its word leaves (`Out::send`). `replica.rs`.
//!
//! **Liars.** `proto::Liar` makes one of any server: it changes what the server says on its way
//! out. `lie.rs` has what it says instead, signed like the truth.
//!
//! # What must hold
//!
//! The contract of consensus among honest servers, for every place in the order, and equal states
//! after equal orders: [`oracle`]. [`BUGS`] lists what people got wrong; each is one `if` that can
//! be switched on.
//!
//! # What is left out
//!
//! - MACs in place of signatures (§5.2): several times cheaper, and the view change becomes much
//!   harder, because a MAC convinces only whom it was made for;
//! - tentative execution and reads without the log (§5.1.3): a read that skips the order needs 2f +
//!   1 equal answers, of writes too, or it can be stale;
//! - states as Merkle trees, so that only what differs is sent; digests of large requests; replies
//!   of which only one is whole;
//! - proactive recovery (thesis, chapter 4): servers that are restarted from clean media now and
//!   then, before more than f are taken over;
//! - changes of membership.
//!
//! # The map
//!
//! [`PbftKv`] is the key-value store, [`Pbft`] the cluster of any [`proto::Service`]; [`Settings`]
//! what can be chosen; [`Replica`] and [`Client`] the actors; [`Message`] what they say.

#![forbid(unsafe_code)]

mod bugs;
mod checkpoint;
mod client;
mod compat;
pub mod keys;
mod lie;
mod marks;
mod message;
pub mod oracle;
mod order;
mod protocol;
mod replica;
mod settings;
mod specimen;
mod status;
mod text;
mod view_change;

pub use bugs::{BUGS, PlantedBug};
pub use client::Client;
#[doc(hidden)]
pub use compat::*;
pub use marks::MARKS;
pub use message::{Batch, Checkpoint, Message, NewView, Proof, Proposal, Request, Status, ViewChange, Vote};
pub use protocol::{Pbft, PbftKv};
pub use replica::{Event, Replica, Slot};
pub use settings::{MAX_NODES, Settings};
