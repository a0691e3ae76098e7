//! The way of a request, from the script down to the socket.
//!
//! - `objects`: creates the fresh objects that an operation needs. `removal` removes them.
//! - `client`: adds the login, and retries after a 401 or a 429. `account` and `token_command` log in.
//! - `channel`: where the script waits for responses; `generator` is its other end, at the load engine.
//! - `driver`: writes and parses HTTP.
//! - `calls`: what a request sends on to other services, and faults there. They need the `hook`.
//! - `sandbox`: reaches the stores of a system in virtual time, and starts it anew.

pub(crate) mod account;
pub(crate) mod calls;
pub(crate) mod channel;
pub(crate) mod client;
pub(crate) mod driver;
pub(crate) mod generator;
pub(crate) mod hook;
pub(crate) mod objects;
pub(crate) mod removal;
pub(crate) mod sandbox;
mod token_command;
