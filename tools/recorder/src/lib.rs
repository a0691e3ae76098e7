//! The proxy of `assize run --record`. It passes every byte on unchanged, and writes the HTTP/1.x
//! that it sees to a HAR file. So a protocol that it does not know still works.
//!
//! - [`forward`]: relays the connections of a port to an [`Upstream`].
//! - `tap`: finds the requests and responses in the bytes of a connection. Pure.
//! - `entry`: one of those as an entry of HAR 1.2. Pure.
//! - [`Recording`]: counts the entries, up to a limit.
//! - `har_file`: keeps the file private, and valid at every moment.

#![forbid(unsafe_code)]

mod entry;
mod har_file;
mod recording;
mod relay;
mod tap;
#[cfg(test)]
mod tests;

pub use recording::{Recording, RecordingCounts};
pub use relay::{Upstream, forward};
