//! A recording as a source of requests. Nothing here sends any.
//!
//! - `source`: reads HAR files into steps, and tells their users apart.
//! - `request`: the values in a request, and how to replace them.
//! - `correlation`: which live token or id stands for a recorded one.
//! - `browsers`: the cookies and values of the users of one replay.
//! - `second_user`: which steps a renamed user repeats.
//! - `mismatch`: why a step does not replay.

pub(crate) mod browsers;
pub(crate) mod correlation;
pub(crate) mod mismatch;
pub(crate) mod request;
pub(crate) mod second_user;
pub(crate) mod source;
