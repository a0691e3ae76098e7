//! Parses what test runners report: [`junit`] files, and the [`summary`] in their output. Pure.

#![forbid(unsafe_code)]

pub mod junit;
pub mod summary;
