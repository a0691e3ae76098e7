//! Sends the requests of a recording.
//!
//! - `replay`: sends the steps in their order, and goes back to an earlier state.
//! - `watching`: the first replay. From that, `learning` finds the writes and their partners, and `compared`
//!   the tables and keys that are the state.
//! - `subject`: one or two steps as the subject of the trial engine. `pages`: what their users then see.
//!
//! An undo leaves the caches inside a process as they are. So a wrong state after an undo is only a
//! *suspect*. It becomes a finding in a fresh run, where no undo comes before the trial.

mod compared;
pub(crate) mod learning;
mod pages;
pub(crate) mod replay;
pub(crate) mod subject;
mod watching;
