//! Runs an actor as a real node, with TCP connections, a durable log and the system's clocks.
//!
//! A node is one process or thread that runs one [`Actor`](proto::Actor) whose messages are bytes
//! (see [`EncodedActor`](proto::EncodedActor)). The same actor also runs in the simulator.
//!
//! - [`serve`], [`Options`], [`HostError`]: run a node.
//! - [`Disk`], [`Limits`], [`Stop`]: its settings.
//! - [`log`]: the durable log, with checksummed batches, group commit and recovery.
//! - [`probe`], [`NodeStatus`]: query a node's status. [`probe_request`] and [`read_observation`]
//!   do the same without a socket.
//!
//! Internally, `node` is the event loop, `net` has the sockets, `disk` the sync thread, and
//! `timers` the timers.

mod disk;
pub mod log;
mod net;
mod node;
mod probe;
mod serve;
mod stop;
mod timers;

pub use disk::Disk;
pub use net::Limits;
pub use probe::{NodeStatus, byzantine_request, probe, probe_request, read_observation};
pub use serve::{HostError, Options, serve, serve_on};
pub use stop::{Stop, Stopper, exit_on_panic};
