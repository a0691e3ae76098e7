//! Basic types that every other crate shares. This crate knows nothing about plans, protocols or
//! machines.
//!
//! - [`NodeId`], [`ProcessId`]: the identifiers of servers and of logical clients.
//! - [`NodeNames`]: custom display names for nodes; [`thread`] passes them on to new threads.
//! - [`NodeSet`]: a bit set of nodes.
//! - [`Time`]: a point in time, in nanoseconds of one clock domain.
//! - [`Seed`], [`Rng`]: the only source of randomness. Streams are derived, never shared.
//! - [`units`]: parsing and formatting of durations, rates, sizes and percentages.
//! - [`escape`]: escaping of text for HTML, XML, terminals and shells.
//! - [`Field`]: the documentation of a setting, for the reference pages.
//! - [`named_enum!`]: an enum whose variants have names in plans and reports.
//! - [`Fingerprint`]: a 64-bit hash that is the same on every machine and in every run.
//! - [`Problem`]: an expected error with a hint.
//! - [`names`]: what the name of a field suggests, such as an id.
//! - [`io_error`]: I/O errors with a path and a hint.
//! - [`logging`]: the virtual time of log lines.
//! - [`ByzantineMode`], [`ByzantineModes`]: the ways in which a Byzantine node misbehaves.
//! - [`StableMap`]: a deterministic hash map that is only used for lookups.
//! - [`delta_debug`]: shrinks a failing list to the items that the failure needs.
//! - [`release`]: the version and the commit of assize.
//!
//! [`draw`] writes HTML pages, SVG pictures and charts, and escapes their text.

#![forbid(unsafe_code)]

mod byzantine;
pub mod delta_debug;
pub mod draw;
pub mod escape;
mod field;
mod fingerprint;
mod id;
pub mod io_error;
pub mod logging;
mod named_enum;
pub mod names;
mod naming;
mod node_set;
mod problem;
pub mod release;
mod rng;
mod stable_map;
pub mod text;
pub mod thread;
mod time;
pub mod units;

pub use bytes::Bytes;
pub use byzantine::{ByzantineMode, ByzantineModes};
pub use field::{Field, field};
pub use fingerprint::Fingerprint;
pub use id::{NodeId, ProcessId};
pub use naming::NodeNames;
pub use node_set::NodeSet;
pub use problem::Problem;
pub use rng::{Rng, Seed, mix};
pub use stable_map::StableMap;
pub use time::Time;
