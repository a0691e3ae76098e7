//! What a search hands to its user.
//!
//! - `summary`: the result, as JSON and as lines. `page` shows it, with a `service_map` and the tried `calls`.
//! - `untested`: what it was asked for and has not tested.
//! - `failure`: one bug, with its saved plan and its `bug_report`.
//! - `test_command`: what both say about the threads of tests.

mod bug_report;
pub(crate) mod calls;
pub(crate) mod failed_runs;
mod failovers;
pub(crate) mod failure;
pub(crate) mod files;
mod moves;
mod page;
mod recording;
mod service_map;
pub(crate) mod summary;
pub(crate) mod test_command;
pub(crate) mod untested;
