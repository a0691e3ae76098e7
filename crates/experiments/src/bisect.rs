//! `assize bisect`: finds the commit that made a test fail or a system slow.
//!
//! - [`Bisection`]: the request. It drives `git bisect`, and reports [`BisectEvent`]s.
//! - `worktree`: creates the checkouts that it works in, and removes them even after a `kill -9`.
//! - `bench`: builds a commit and runs the test, as child processes.
//! - `failure`, `slowdown`: decide whether a commit is good or bad, with as many runs as that takes.

mod bench;
mod failure;
mod request;
mod search;
mod slowdown;
mod worktree;

pub use request::{BisectError, BisectEvent, BisectOutcome, Bisection, CommitVerdict};
