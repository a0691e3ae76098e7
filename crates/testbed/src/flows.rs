//! What the faults of flows need from the kernel, in a node's network namespace.
//!
//! - `packet` reads IPv4 packets, splits them, and turns one into a reset.
//! - `connections` resets open connections.
//! - `queue` holds packets for a delay or a bandwidth limit.
//! - `http` answers HTTP requests with TCP `segment`s of its own, and `call_faults` hits chosen calls.
//!   `interceptor` is either of them, and `payload_faults` controls them in a helper.
//! - `toxic_relay` applies toxics to each `relayed_connection`, which has a `send_queue` for either end.
//!   `toxic_control` controls it in a helper, where `ipv6` translates for it.
//! - `port_alias` gives a server a further port, which has flows of its own.
//! - `helper` is the program that does all that for a container.

mod call_faults;
pub(crate) mod connections;
pub(crate) mod helper;
mod http;
pub(crate) mod interceptor;
mod ipv6;
pub mod packet;
mod payload_faults;
pub(crate) mod port_alias;
mod queue;
mod relayed_connection;
pub mod segment;
mod send_queue;
mod toxic_control;
pub(crate) mod toxic_relay;

pub use connections::reset_opened_by;
pub use helper::{DISCARD_MARK, LOG_GROUP, serve};
pub use interceptor::{PayloadFilter, PayloadInterceptor};
pub use ipv6::Ipv6Translator;
pub use payload_faults::{payload_prefix, replace_http_filter, replace_payload_filter};
pub use port_alias::ALIAS_PREFIX;
pub use queue::{queue_prefix, reset_prefix};
pub use toxic_control::{TOXIC_MARK, TOXIC_PREFIX, ToxicRequest};
pub use toxic_relay::{AddressedToxic, ToxicRelay};
