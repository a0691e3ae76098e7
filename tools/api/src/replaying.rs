//! Tests an application with the requests of a recording.
//!
//! - `script`: what such a run does in each of its stages.
//! - `replay`: sends the steps in their order, and goes back to an earlier state.
//! - `learning`: the first replay, which finds the writes and their partners.
//! - `experiment`: sends one or two steps again and again from one state, by a `schedule`.
//! - `races`, `faults`: the quick trials. `examination` repeats a wrong one with care.
//!
//! An undo leaves the caches inside a process as they are. So a wrong state after an undo is only a
//! *suspect*. It becomes a finding when it is the first trial of a fresh run.

mod examination;
mod experiment;
mod faults;
mod learning;
mod races;
mod replay;
pub(crate) mod schedule;
pub(crate) mod script;
