//! An explicit-state model checker. It visits every state that a small scope can reach, instead of
//! those that a seed happens to visit.
//!
//! - [`Model`]: anything with states and steps. [`search`] visits all its states, breadth- or
//!   depth-first, on several threads.
//! - [`Cluster`]: the actors of a protocol as a model. A [`Scope`] bounds the servers, operations,
//!   crashes and timeouts, and says whether the network reorders, duplicates or loses messages.
//! - [`preset_scopes`]: small scopes that suit any register protocol. [`search_presets`] tries them
//!   in turn.
//! - [`Report`]: the number of states, whether the search was complete, and a [`Counterexample`] if
//!   a property is violated.
//!
//! Only sixteen bytes of an expanded state are stored: its fingerprint and its parent's. A
//! counterexample is produced by executing its path again. Two of n states collide with a
//! probability of about n² / 2⁶⁵ (1 in 370 000 for 10 million states), and the successors of the
//! second may then be missed. [`Report::collision`] gives that probability.
//!
//! Each participant has few local states, however many global states they form together. Local
//! states are therefore interned, and a cluster state is a list of numbers (COLLAPSE, as in G.
//! Holzmann, *State Compression in SPIN*, 1997). A participant's reaction to an input is computed
//! once and cached.
//!
//! Only interleavings that cannot matter are skipped. A message that its recipient would ignore
//! stays in flight, since it could as well arrive later or never. No step is permanently
//! independent, because any participant may still be sent a message. So every state is visited, but
//! where two steps commute, only one order is explored (`reduce`). There is no symmetry reduction:
//! states that differ only in server names count separately.
//!
//! Only safety properties are checked. Deadlocks can be found, but livelocks cannot.

mod cluster;
mod environment;
mod history;
mod intern;
mod model;
mod participants;
mod presets;
mod reduce;
mod render;
mod scope;
mod search;
mod store;

pub use cluster::Cluster;
pub use model::{Counterexample, Limits, Model, Order, PropertyViolation, Report, StopReason};
pub use presets::{preset_scopes, search_presets};
pub use scope::{Disk, Invocations, Network, Scope};
pub use search::search;
