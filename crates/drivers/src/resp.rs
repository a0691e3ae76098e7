//! The driver for `client.kind = "resp"`: Redis, Valkey and other servers that speak RESP2.
//!
//! - `command`: command templates and their defaults; `guard`: which commands are safe on a running
//!   cluster.
//! - `protocol`: logins, commands, transactions and `WAIT`; `errors`: what an error reply means.
//! - `topology`: the addresses of nodes and Sentinels, and the slots of a cluster.

#![forbid(unsafe_code)]

mod command;
mod driver;
mod errors;
mod guard;
mod protocol;
mod reference;
mod reply;
mod topology;

pub use driver::DRIVER;
