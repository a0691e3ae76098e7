//! Says why a load is slow. Pure.
//!
//! 1. `watching`: during a run, a [`NetworkWatcher`] decodes TCP segments, and its [`CallMeter`] adds
//!    the calls and the samples of the nodes up.
//! 2. `activity`: the run folder stores that, an [`ActivityInterval`] a line.
//! 3. `summary`: after the run, [`ObservedLoad`] joins it with the `clients`' operations, and
//!    averages the intervals of heavy load.
//! 4. `rules` name the [`Bottleneck`], and `counts` gives the calls of each kind of request.
//! 5. `tables` puts all into a [`Diagnosis`], whose types are in `results`.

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
