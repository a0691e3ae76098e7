//! What is asked, and when. Pure: the same seed gives the same operations and the same schedule.
//!
//! - [`Generator`]: the requests of one workload, by index.
//! - [`Shards`]: the same generator for each of several threads.
//! - [`WORKLOADS`]: the registry; one file per workload.
//! - [`Keys`]: which key an operation is about (uniform, zipfian, hotspot, ...).
//! - [`Mix`]: which function it calls, by shares.
//! - [`Arrivals`]: when open-loop operations are due (constant, Poisson, ramp, steps, ...).
//! - [`Profile`]: open loop or closed loop.

mod arrivals;
pub mod bank;
pub mod cas_register;
mod cells;
pub mod counter;
pub mod fenced_mutex;
pub mod fifo_queue;
mod generator;
pub mod guarded_file;
pub mod kafka;
mod keys;
pub mod list_append;
mod mix;
mod objects;
pub mod pn_counter;
mod probe;
mod profile;
pub mod register;
mod registry;
pub mod rw_register;
pub mod scenario;
pub mod set;
pub mod set_full;
mod shards;
pub mod total_queue;
pub mod trace;
mod transactions;
pub mod unique_ids;
pub mod ycsb;

pub use arrivals::{Arrivals, Cursor, Piece, Shape, Spacing};
pub use generator::{Generator, Rest, StepName};
pub use keys::{Distribution, Keys};
pub use mix::Mix;
pub use probe::{Access, PROBE_SPACING};
pub use profile::{LOAD, Profile};
pub use registry::{INITIAL, KIND, WORKLOADS, Workload, find, sections};
pub use shards::Shards;
