//! Proposes requests from a description. It sends nothing: `learning` finds out which of them work.
//!
//! - `spellings` gives all paths one form, and `topics` says what their words suggest.
//! - `creations`: the writes that may create an object. `lookups`: where it may be read, by which value.
//! - `operations`: the actions and `updates` of known objects.
//! - `login`: the ways in which credentials may become a session.
//! - `server`: whether a URL in a description means the tested server.
//! - `paths` has the resources that are known so far, and `bindings` puts them into other requests.
//! - `bodies` fills the values of `drafts`. `links` guesses which of them are objects.
//! - `refusals` reads a server's answer, and `repairs` makes the next request from it.
//! - `obstacles`: why a write is not tested.
//! - `safety`: what may be sent to this system. Every proposal passes it.
//! - `pairs`: which confirmed operations to send at once, the likeliest bugs first.
//! - `recorded_pairs`: the same for the steps of a recording.
//!
//! Each guess from a name has a row in `tests.rs`.

pub(crate) mod bindings;
pub(crate) mod bodies;
pub(crate) mod creations;
pub(crate) mod drafts;
pub(crate) mod links;
pub(crate) mod login;
pub(crate) mod lookups;
pub(crate) mod obstacles;
pub(crate) mod operations;
pub(crate) mod pairs;
pub(crate) mod paths;
pub(crate) mod recorded_pairs;
pub(crate) mod refusals;
pub(crate) mod repairs;
pub(crate) mod safety;
pub(crate) mod server;
pub(crate) mod spellings;
pub(crate) mod topics;
mod updates;

#[cfg(test)]
mod tests;
