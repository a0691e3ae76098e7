//! What the faults of flows need from the kernel, in a node's network namespace.
//!
//! - `packet` reads IPv4 packets, splits them, and turns one into a reset.
//! - `connections` resets open connections.
//! - `queue` holds packets for a delay or a bandwidth limit.
//! - `http` answers HTTP requests with TCP `segment`s of its own; `http_faults` controls it in a helper.
//! - `helper` is the program that does all that for a container.

pub(crate) mod connections;
mod helper;
pub(crate) mod http;
mod http_faults;
pub(crate) mod packet;
mod queue;
mod segment;

pub use connections::reset_opened_by;
pub use helper::{DISCARD_MARK, LOG_GROUP, serve};
pub use http_faults::{http_prefix, replace_http_filter};
pub use queue::{queue_prefix, reset_prefix};
