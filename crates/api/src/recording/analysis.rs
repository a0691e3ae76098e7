//! A recording as a source of requests. Nothing here sends any.
//!
//! - `har_file`: reads one file. `origins`: where its requests went.
//! - `source`: makes steps of those, and tells their users and tests apart.
//! - `polling`: the reads for which the client has waited.
//! - `request`: replaces the values in a request. `import::values` says what they are.
//! - `correlation`: which live token or id stands for a recorded one.
//! - `browsers`: the cookies and values of the users of one replay.
//! - `second_user`: which steps a renamed user repeats.
//! - `mismatch`: why a step does not replay.
//! - `copy`: the same recording without its secrets, for a saved failure.

pub(crate) mod browsers;
pub(crate) mod copy;
pub(crate) mod correlation;
pub(crate) mod har_file;
pub(crate) mod mismatch;
pub(crate) mod origins;
pub(crate) mod polling;
pub(crate) mod request;
pub(crate) mod second_user;
pub(crate) mod source;
