//! The backends whose nodes another program starts. All use the run loop of `local-backend`.
//!
//! - [`compose`]: the containers of a Compose file, under Docker.
//! - [`kubernetes`]: the pods of a cluster, through `kubectl`.
//! - [`ssh`]: processes on other hosts, each under a copy of assize.
//!
//! The first two break networks with the same `filter`. The last two call their copies of assize through a `connection`.

#![forbid(unsafe_code)]

pub mod compose;
mod connection;
mod filter;
pub mod kubernetes;
mod libraries;
pub mod ssh;

#[cfg(test)]
mod testing;
