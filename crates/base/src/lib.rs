//! The words that every other crate shares. Knows nothing of plans, protocols or machines.
//!
//! - [`NodeId`], [`ProcessId`]: who.
//! - [`NodeNames`]: what nodes are called that name themselves.
//! - [`NodeSet`]: sets of nodes, as words.
//! - [`Time`]: when, in nanoseconds of one clock domain.
//! - [`Seed`], [`Rng`]: the only source of randomness; streams are derived, never shared.
//! - [`units`]: durations, rates, sizes and shares as people write them in plans.
//! - [`escape`]: text made safe for HTML, XML and terminals.
//! - [`Field`]: a setting, for the reference pages.
//! - [`Fingerprint`]: a 64-bit hash that is the same on every machine and in every run.
//! - [`trouble`]: errors of the operating system, with their file and the way out.
//! - [`Lie`], [`Lies`]: the ways in which a server can lie.
//! - [`Table`]: a map by such a hash, of which nobody asks the order.

pub mod escape;
mod field;
mod fingerprint;
mod id;
mod lies;
mod naming;
mod nodes;
mod rng;
mod table;
pub mod text;
mod time;
pub mod trouble;
pub mod units;

pub use bytes::Bytes;
pub use field::{Field, field};
pub use fingerprint::Fingerprint;
pub use id::{NodeId, ProcessId};
pub use lies::{Lie, Lies};
pub use naming::NodeNames;
pub use nodes::NodeSet;
pub use rng::{Rng, Seed, mix};
pub use table::Table;
pub use time::Time;
