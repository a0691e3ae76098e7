//! Parses the results of test runners. This crate does no I/O.
//!
//! - [`junit`]: JUnit XML files.
//! - [`summary`]: the passed and failed tests in a runner's output.
//! - [`go_crash`]: a crash of a Go test in that output.

pub mod go_crash;
pub mod junit;
pub mod summary;
