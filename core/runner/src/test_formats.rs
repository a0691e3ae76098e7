//! Parses what test runners report: [`junit`] files, and the [`summary`] in their output.

pub(crate) mod junit;
pub(crate) mod summary;
