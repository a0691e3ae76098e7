//! What the faults of flows need from the kernel, in a node's network namespace.
//!
//! - `packet` reads IPv4 packets, splits them, and turns one into a reset.
//! - `connections` resets open connections.
//! - `queue` holds packets for a delay or a bandwidth limit.
//! - `helper` is the program that does all that for a container.

pub(crate) mod connections;
mod helper;
pub(crate) mod packet;
mod queue;

pub use connections::reset_opened_by;
pub use helper::{DISCARD_MARK, LOG_GROUP, serve};
pub use queue::{queue_prefix, reset_prefix};
