//! SWIM membership, rumour spreading and anti-entropy with CRDTs, used as a reference protocol with
//! planted bugs.
//!
//! # Purpose
//!
//! Consensus puts everything into one order and needs a majority for each step. A large cluster
//! often needs less: who is up, which settings apply, how often something was counted. For that it
//! is enough if every member soon receives each update, and replies without contacting others. If
//! each member forwards an update to a few random others, all *n* members have it after a time that
//! grows with log *n*, whichever members fail meanwhile. The price is that members disagree for a
//! while. So the shared data must not depend on the order in which updates arrive.
//!
//! # How it works
//!
//! **Joins.** If states are ordered, and each member keeps the greatest state that it has received,
//! then neither the order nor the duplication of updates matters. Such a merge is called a *join*:
//! idempotent, commutative and associative. Membership ([`MemberStatus`]) and the data
//! ([`ItemValue`]) both merge this way.
//!
//! **Membership: SWIM** (Das, Gupta & Motivala, "SWIM: Scalable Weakly-consistent Infection-style
//! Process Group Membership Protocol", DSN 2002). If all members sent heartbeats to all others, the
//! load would grow with n². Here each member probes one other member per period, so its load is
//! constant. If the answer is late, it asks a few others to probe as well, because only one link
//! may be broken. At least one member probes a dead one in the first period after its death with
//! probability 1 - 1/e. So it takes e/(e - 1) = 1.58 periods on average until the death is noticed,
//! in a cluster of any size. `detector.rs`.
//!
//! **Suspicion.** A member that doesn't answer may only be slow. It first becomes a *suspect* and
//! has some periods to refute the suspicion. It does so with a higher *incarnation*, a number that
//! only the member itself increases, and that overrides all updates about earlier incarnations. A
//! suspect that doesn't refute is declared dead, and can only return with a higher incarnation. The
//! incarnation is durable before it is announced; otherwise a restarted member could begin with an
//! old one. `members.rs`.
//!
//! **Lifeguard** (Dadgar, Phillips & Currey, "Lifeguard: Local Health Awareness for More Accurate
//! Failure Detection", 2017). Most false alarms come from members that are slow themselves, because
//! answers wait in their own queues. So each member keeps a score of its own *health* (failed
//! probes, silent helpers, suspicions of itself), and waits longer the worse it is. A suspicion
//! lasts long while only one member has it, and gets shorter with each further accuser. A suspect
//! is notified first. `lifeguard = false` disables all but the last, for comparison.
//!
//! **Rumours** (Demers et al., "Epidemic Algorithms for Replicated Database Maintenance", PODC
//! 1987). A member sends a new update to `fanout` others in each round, until it has sent it λ ln
//! *n* times. *Push* is fast while few members know, and slow at the end, when most recipients
//! already have it: log₂ *n* + ln *n* rounds in all for a fanout of one. *Pull* is slow at first
//! and fast at the end: once half of the members know, the share of those that don't is squared in
//! each round. *Push-pull* is fast throughout, but all members send messages even without updates.
//! Membership updates are also piggybacked on every probe and ack. `spread.rs`, `rumours.rs`.
//!
//! **Anti-entropy.** A rumour misses some member with a small probability, and every member that is
//! partitioned. So two members periodically compare their whole state. They don't have to send all
//! of it: a *Merkle tree* has digests of ever smaller parts of the data, and the two trees are
//! followed down to where they differ. Members choose their partners from the whole configuration,
//! dead ones included. That is how new members find the cluster, and how the halves of a
//! partitioned network find each other again. `anti_entropy.rs`, `store.rs`.
//!
//! **CRDTs.** Counters, sets and registers are joins of small parts; `store.rs` has a table of
//! them. Any member answers any client at once from what it has on disk. So an acknowledged element
//! is never lost, but a read at another member may not see it yet. A counter never loses an
//! increment. If a register is written twice at the same time, one write wins silently.
//!
//! # Invariants
//!
//! At every step:
//!
//! - no member knows an incarnation that its owner never had, so no view contains a member that
//!   never started;
//! - a member's status in any view only increases, and a merge is a join;
//! - nobody is suspected before other members were asked to probe, or declared dead by a member
//!   that did not send it the suspicion;
//! - a member that is up refutes its own death.
//!
//! After a while without faults, all members have the same view, which includes all live members,
//! and the same data ([`oracle`]). [`BUGS`] lists mistakes from real implementations; each is one
//! `if` that can be switched on.
//!
//! # Not implemented
//!
//! - graceful leaves: a member that stops is detected like one that crashes;
//! - unconfigured members: all addresses are known in advance;
//! - forgetting dead members: they stay in the view, which is as large as the configuration;
//! - deltas: where two views differ, a whole view is sent, 4 bytes per member;
//! - forgetting removed elements, which needs to know that all members have received the removal;
//! - encryption, and Byzantine members: any member could declare all others dead.
//!
//! # Main types
//!
//! [`Gossip`] is the cluster, and [`Settings`] configures it. [`Server`] and [`Client`] are the
//! actors and exchange [`Message`]s. [`View`] is a member's view of the cluster, and [`Store`] its
//! data.

#![forbid(unsafe_code)]

mod anti_entropy;
mod bugs;
mod client;
mod detector;
mod journal;
mod marks;
mod members;
mod message;
pub mod oracle;
mod permutation;
mod protocol;
mod reference_protocol;
mod rumours;
mod server;
mod service;
mod settings;
mod spread;
mod status;
mod store;
mod view;

pub use bugs::{BUGS, PlantedBug};
pub use client::Client;
pub use marks::MARKS;
pub use message::{ClientRequest, MemberUpdate, Message, Reply};
pub use protocol::Gossip;
pub use server::{Event, Server};
pub use settings::{Settings, Spread};
pub use status::{Condition, MemberStatus};
pub use store::{Branch, Item, ItemId, ItemValue, Object, Store};
pub use view::View;
