//! Tests an application with the requests of a recording.
//!
//! - `script`: what such a run does in each of its stages.
//! - `replay`: sends the steps in their order, and goes back to an earlier state.
//! - `learning`: the first replay, which finds the writes and their partners.
//! - `experiment`: sends one or two steps again and again from one state, by a `schedule`.
//! - `races`, `faults`: the quick trials. `examination` repeats a wrong one with care.
//! - `repeats`: which serial runs are worth a further start of the system.
//!
//! An undo leaves the caches inside a process as they are. So a wrong state after an undo is only a
//! *suspect*. It becomes a finding in a fresh run without any undo, where the trial and each serial
//! run have a start of their own.

mod examination;
mod experiment;
mod faults;
mod learning;
mod races;
mod repeats;
mod replay;
pub(crate) mod schedule;
pub(crate) mod script;
