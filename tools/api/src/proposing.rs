//! Proposes requests from a description. It sends nothing: `confirming` finds out which of them work.
//!
//! - `creations`: the writes that may create an object, and the fields that may be its key.
//! - `operations`: the updates and actions of known objects.
//! - `login`: the ways in which credentials may become a session.
//! - `paths` links the parameters of a path to resources, and `bodies` fills in values.
//! - `server`: whether a URL in a description means the tested server.
//! - `safety`: what may be sent to this system. Every proposal passes it.
//! - `pairs`: which confirmed operations to send at once, the likeliest bugs first.
//! - `recorded_pairs`: the same for the steps of a recording.
//!
//! Each guess from a name has a row in `tests.rs`.

pub(crate) mod bodies;
pub(crate) mod creations;
pub(crate) mod login;
pub(crate) mod operations;
pub(crate) mod pairs;
pub(crate) mod paths;
pub(crate) mod recorded_pairs;
pub(crate) mod safety;
pub(crate) mod server;

#[cfg(test)]
mod tests;
