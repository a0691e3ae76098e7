//! Finds the calls in the bytes of a TCP connection, and names them without their values. Pure.
//!
//! - [`CallDecoder`] detects the protocol, and reports [`CallEvent`]s.
//! - `http`, `postgres`, `mysql`, `redis` and `kafka` each implement the trait in `protocol`. `turns` is the
//!   fallback, also for the connections that `tls` recognises.
//! - `framing` cuts streams into lines and messages. It keeps only their beginnings, whereas the parsers
//!   of client libraries need whole messages in memory.
//! - `sql` names statements, `names` names paths and keys, and `transaction` names commits.

mod call;
mod decoder;
mod framing;
mod http;
mod kafka;
mod mysql;
mod names;
mod postgres;
mod protocol;
mod redis;
mod sql;
#[cfg(test)]
mod tests;
mod tls;
mod transaction;
mod turns;

pub use call::{Call, CallEvent, CallKind, CallProtocol, CallReply};
pub use decoder::CallDecoder;
pub use kafka::KafkaTopics;
pub use names::key_pattern;
pub use tls::TlsContent;
