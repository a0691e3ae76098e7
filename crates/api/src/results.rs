//! What a run has shown, for both testers.
//!
//! - `record`: the data that is saved as `api.json`, with the end of each test.
//! - `output`: puts a violation into words for people.

pub(crate) mod output;
pub(crate) mod record;
