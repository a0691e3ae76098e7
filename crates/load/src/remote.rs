//! Runs assize on other hosts through the user's OpenSSH, and exchanges messages with it.
//!
//! - [`SshHost`]: a destination of `ssh`, and commands on it.
//! - [`Worker`]: a copy of this program that runs on a host, as the controller sees it.
//! - [`Channel`]: messages over the standard streams of a worker. Both ends send heartbeats, so each
//!   notices when the other is gone or silent.

#![forbid(unsafe_code)]

mod channel;
mod ssh;
mod worker;

pub use channel::{Channel, Disconnect, MAX_MESSAGE_BYTES, Message, MessageSender};
pub use ssh::SshHost;
pub use worker::Worker;
