//! Consistent hashing and related schemes behind one interface. Each assigns keys to the members of
//! a group, so that all clients with the same member list agree and few keys move when the group
//! changes.
//!
//! # Purpose
//!
//! A cache, a store or a load balancer spreads keys over servers. `hash(key) % servers` does it
//! evenly, but when an eleventh server joins, ten of eleven keys move: every cache is cold, and
//! every store copies nearly all its data. The schemes here move close to the minimum, 1/11 of the
//! keys, at different costs.
//!
//! # How they work
//!
//! **Consistent hashing** ([`Ring`]; Karger et al., "Consistent Hashing and Random Trees", 1997).
//! Members and keys are points of a circle. A key belongs to the first member clockwise. A newcomer
//! takes a part of one arc; nothing else moves. With one point per member, arcs differ by a factor
//! of log n, so each member has many (virtual nodes); a heavier member has more.
//!
//! **Bounded loads** ([`Bounded`]; Mirrokni, Thorup & Zadimoghaddam, "Consistent Hashing with
//! Bounded Loads", 2018). No member takes more than, say, 1.25 times its share: excess keys go to
//! the next member that has room.
//!
//! **Jump** ([`jump`]; Lamping & Veach, "A Fast, Minimal Memory, Consistent Hash Algorithm", 2014).
//! Members are numbered. The key seeds a sequence of jumps to ever higher numbers, and the last
//! number below the member count is its owner. The scheme is even, fast and needs no table, but
//! only the member with the highest number can leave without moving the keys of other members.
//!
//! **Rendezvous**, also called highest random weight ([`Rendezvous`]; Thaler & Ravishankar, 1998).
//! Each member gets a score by hashing it with the key, and the highest score wins. It is the
//! simplest scheme, even and exact, but a lookup visits every member.
//!
//! **Maglev** ([`Maglev`]; Eisenbud et al., "Maglev: A Fast and Reliable Software Network Load
//! Balancer", 2016). Members take turns to fill a table, each in an order of its own; a key looks
//! up its slot. The fastest and very even; a change moves some keys between members that stay.
//!
//! # Invariants
//!
//! - *Order*: the owner of a key depends only on the set of members. Otherwise two clients that
//!   learned of the members in different orders disagree. ([`Numbered`] schemes cannot guarantee
//!   this: see [`Scheme::ordered`].)
//! - *Smoothness*: keys move only to a member that joins, or from one that leaves. (Not for
//!   [`modulo`]; nearly for [`Maglev`].)
//! - *Replicas*: [`Placement::owners`] returns distinct members, and all of them if that many are
//!   requested.
//!
//! Hashes collide. With 32-bit positions, as in most libraries, a thousand members with a hundred
//! points each have a collision about half of the time. In a careless implementation the last
//! member to join then owns the point, or removing one member removes the point of another.
//! [`BUGS`] has both mistakes, and [`Settings::bits`] sets how frequent collisions are.
//!
//! # Not implemented
//!
//! Zones and racks (anti-affinity of replicas), and moving the data itself: see the reference
//! protocol `ring` for that.
//!
//! # Main types
//!
//! [`Placement`] is the interface, [`SCHEMES`] the registry and [`Settings`] the parameters.
//! [`compare()`] measures a scheme, and [`picture`] draws it.
//!
//! ```
//! use balance::hashing::{Member, Settings, find};
//!
//! let members: Vec<Member> = ["a", "b", "c"].map(Member::named).to_vec();
//! let mut placement = find("ring").unwrap().build(&Settings::default(), &members);
//! let key = balance::hashing::key(b"user 17");
//! let before = placement.owner(key).unwrap();
//! let other = members.iter().find(|member| member.id != before).unwrap();
//! placement.leave(other.id);
//! assert_eq!(placement.owner(key), Some(before), "the others' leaving does not matter");
//! // Failover: the next member in the key's preference order takes over.

mod bounded;
mod bugs;
mod compare;
mod maglev;
mod member;
mod numbered;
pub mod picture;
mod placement;
mod rendezvous;
mod ring;
mod scheme;

pub use bounded::{Bounded, capacity};
pub use bugs::{BUGS, PlantedBug};
pub use compare::{MemberGroup, SchemeMetrics, compare, median_and_worst};
pub use maglev::Maglev;
pub use member::{Member, key};
pub use numbered::{Numbered, jump, modulo};
pub use placement::Placement;
pub use rendezvous::Rendezvous;
pub use ring::Ring;
pub use scheme::{SCHEMES, Scheme, Settings, find};
