//! The backends whose nodes another program starts. Both use the run loop of `local-backend`.
//!
//! - [`compose`]: the containers of a Compose file, under Docker.
//! - [`ssh`]: processes on other hosts, each under a copy of assize.

#![forbid(unsafe_code)]

pub mod compose;
pub mod ssh;
