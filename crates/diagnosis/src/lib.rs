//! Finds the bottleneck of a system under load. This crate does no I/O.
//!
//! 1. `watching`: during a run, a [`NetworkWatcher`] decodes TCP segments. Its [`CallMeter`] sums
//!    up the calls and the samples that are taken of the nodes.
//! 2. `activity`: the run folder stores those sums, as one [`ActivityInterval`] per line.
//! 3. `summary`: after the run, [`ObservedLoad`] combines them with the operations in `clients`,
//!    and averages the intervals of heavy load.
//! 4. `rules` decides what the [`Bottleneck`] is, and `counts` counts the calls that each kind of
//!    request causes.
//! 5. `tables` assembles the [`Diagnosis`], whose types are in `results`.

#![forbid(unsafe_code)]

mod activity;
mod clients;
mod counts;
mod observed;
mod results;
mod rules;
mod summary;
mod tables;
mod watching;
mod wording;

pub use activity::{ActivityInterval, CLIENTS, GroupCounters, NodeSample};
pub use observed::{ObservedLoad, Symptom, bottleneck_from_clients};
pub use results::{Bottleneck, BottleneckKind, CallCount, CallLoad, Diagnosis, LinkLoad, NodeLoad, RequestCalls};
pub use watching::{CallMeter, ConnectionSample, NetworkWatcher, WatchedSegment};
pub use wording::show_amount;
