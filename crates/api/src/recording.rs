//! The tester behind `--har`: it replays a recording, and tests its writes.
//!
//! - `analysis`: reads HAR files, and works out their users, tokens and ids. It sends nothing.
//! - `replaying`: sends the steps, learns from them, and offers them to the engine as a subject.

pub(crate) mod analysis;
pub(crate) mod replaying;
