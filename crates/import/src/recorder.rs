//! The proxy behind `assize run --record`. It forwards every byte unchanged, and writes the
//! HTTP/1.x requests and responses that it sees to a HAR file. It opens the TLS of HTTPS.
//! Other protocols pass through without being recorded.
//!
//! - [`forward`]: relays the connections of a port to an [`Upstream`].
//! - [`OutgoingRecorder`]: relays those of the services to outside hosts.
//! - [`Greeting`], [`Stream`]: the first bytes of a connection, and its plain bytes from then on.
//! - `tap`: finds the requests and responses in the bytes of a connection, without I/O.
//! - `entry`: converts a request and its response to an entry of HAR 1.2.
//! - `credentials`: takes them out of outgoing calls, and finds those of the clients.
//! - [`Recording`]: counts the entries, up to a limit.
//! - `har_file`: writes the file so that only its owner can read it, and it is always valid JSON.

mod credentials;
mod entry;
mod har_file;
mod outgoing;
mod recording;
mod relay;
mod stream;
mod tap;
#[cfg(test)]
mod tests;

pub use credentials::{PLAIN_STAND_IN, is_kept_header};
pub use outgoing::OutgoingRecorder;
pub use recording::{Recording, RecordingCounts};
pub use relay::{Upstream, forward};
pub use stream::{Greeting, Stream};
pub use tap::HttpTap;
