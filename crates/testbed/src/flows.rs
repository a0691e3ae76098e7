//! What the faults of flows need from the kernel, in a node's network namespace.
//!
//! - `packet` reads IPv4 packets, and turns one into a reset.
//! - `connections` resets open connections.
//! - `helper` is the program that does both for a container, and delays its packets.

pub(crate) mod connections;
mod helper;
pub(crate) mod packet;

pub use helper::{LOG_GROUP, serve};
