//! Parses what test runners report: [`junit`] files, and the [`summary`] and a [`go_crash`] in their output. Pure.

#![forbid(unsafe_code)]

pub mod go_crash;
pub mod junit;
pub mod summary;
