//! A Dynamo-style replicated store on a Chord ring, used as a reference protocol with planted bugs.
//!
//! # Purpose
//!
//! Many servers share the keys of one store. Any of them may be down for a while, there is no
//! leader, and a server doesn't have to know all others to find out which of them keeps a key.
//! Three numbers, N, R and W, determine the consistency guarantee.
//!
//! # The ring
//!
//! After Chord (Stoica et al., SIGCOMM 2001). Nodes and keys have positions on a ring of size 2^64
//! ([`Circle`]); a key belongs to the first nodes clockwise from it.
//!
//! **Stabilisation.** A member knows its next few *successors* and its *predecessor*. Once per
//! period it asks its successor for that node's neighbours, adopts its successor list, and
//! *notifies* it that it may be its predecessor. A new member looks up the successor of its own
//! position; stabilisation does the rest. A successor that fails to answer several times is
//! considered dead, and the next one in the list replaces it. See `chord.rs`.
//!
//! **Fingers.** A member also knows the nodes that are half the circle away, a quarter, an
//! eighth, and so on (*fingers*). Each hop of a lookup halves the remaining distance, so a lookup
//! among n members takes O(log n) hops. Fingers may be wrong, because successors alone lead to the
//! owner too. `lookup.rs`.
//!
//! **Corrections.** The protocol of 2001 came with a proof, but none of the invariants that it
//! names holds (P. Zave, "How to Make Chord Correct", arXiv 1610.01140). A correct version starts
//! with more members than the length of the successor lists, asks a new member whether it is up
//! before it becomes a successor, and takes over whole lists of successors. Zave's invariant:
//! *every member has a successor that is alive, and there are more members that no successor list
//! skips than such a list is long*. Everything else follows from it. [`oracle`] checks this
//! invariant.
//!
//! **Partitions** are not handled by Chord: the halves become two correct rings that never merge.
//! Here each member also looks up its successor through the other nodes in turn, which merges the
//! rings.
//!
//! # The store
//!
//! After Dynamo (DeCandia et al., SOSP 2007). A key has N replicas, the first N nodes clockwise
//! from it. A client may ask any server. That server either is a replica and coordinates the
//! operation itself, or finds a replica by the ring and sends the client there. `quorum.rs`.
//!
//! **Versions.** A version carries a *version vector* ([`VersionVector`]): how many versions of each
//! coordinator it has seen. Of two versions, either one has seen the other and replaces it, or they
//! are concurrent, and a replica keeps both (*siblings*, [`Versions`]) until a later write has seen
//! both. Clients here expect a single value, so a read returns the version that is last in an order
//! that all replicas share.
//!
//! **A write** reads the versions of R replicas, creates a version that descends from all of them,
//! and is acknowledged when W replicas have it on disk. **A read** asks R replicas and returns the
//! last version. If R + W > N, at least one of them has the last acknowledged write.
//!
//! **Overlapping quorums are not enough** for linearizability. While a write is in progress, one
//! read may ask the only replica that has it, and the next read may not. So *before* a read
//! answers, it makes sure that N + 1 - R replicas have the version that it returns (Attiya, Bar-Noy
//! & Dolev 1995). With this *read repair* ([`Repair::First`]) registers are linearizable; without
//! it they are not, whatever R and W are.
//!
//! **Sloppy quorums** ([`Settings::sloppy`]): if replicas don't answer, other nodes stand in for
//! them, count towards the quorum, and keep a *hint* that says for which replica the version is.
//! Writes succeed while any W nodes are up, but R + W > N no longer guarantees that quorums
//! overlap. With strict quorums, coordinators keep hints too, but these don't count.
//!
//! **Replicas converge**: by hinted handoff, which is retried until it is acknowledged, and by
//! anti-entropy, which compares hashes of their data.
//!
//! # Not implemented
//!
//! - changes of membership: all nodes of a cluster are known from the start, and a silent one is
//!   down or partitioned, but still a member. Dynamo does the same, and spreads the list of members
//!   by gossip;
//! - virtual nodes: each has one position, as in Chord. `assize hashing` shows how uneven that is;
//! - siblings for clients, deletion, and Merkle trees: replicas compare a hash for each key;
//! - dotted version vectors (Preguiça et al. 2012): of two concurrent writes at one coordinator,
//!   the later replaces the earlier. Clients can't distinguish that from two writes one after the
//!   other.
//!
//! # Main types
//!
//! [`RingKv`] is the cluster, and [`Settings`] configures it. [`Server`] and [`Client`] are the
//! actors and exchange [`Message`]s. [`Chord`] is a server's view of the ring, and [`Store`] its
//! data. [`BUGS`] lists the bugs that can be planted.

#![forbid(unsafe_code)]

mod bugs;
mod chord;
mod circle;
mod client;
mod lookup;
mod marks;
mod message;
pub mod oracle;
mod protocol;
mod quorum;
mod reference_protocol;
mod server;
mod settings;
mod store;
mod version_vector;
mod wire;

pub use bugs::{BUGS, PlantedBug};
pub use chord::Chord;
pub use circle::Circle;
pub use client::Client;
pub use marks::MARKS;
pub use message::{Answer, Message};
pub use protocol::RingKv;
pub use server::Server;
pub use settings::{MAX_NODES, Repair, Settings};
pub use store::{Cell, Store};
pub use version_vector::{Version, VersionVector, Versions, number};
