//! What a backend implements, and the parts that all backends share.
//!
//! - [`interface`]: the traits.
//! - [`journal`]: records the run, and the [`machine`].
//! - Before the load: [`fault_support`], [`build`], [`snapshot_cache`], [`startup`] with [`listeners`], [`fixture`],
//!   [`tls`], [`addresses`].
//! - During it: [`leader`], [`log_follower`], [`online`], [`recovery_watch`].
//! - After it: [`logs`], [`replicas`].

pub mod addresses;
pub(crate) mod build;
pub(crate) mod fault_support;
pub mod fixture;
pub(crate) mod interface;
pub(crate) mod journal;
pub mod leader;
mod listeners;
pub(crate) mod log_follower;
pub mod logs;
pub mod machine;
pub mod online;
mod recovery_watch;
pub(crate) mod replicas;
pub(crate) mod snapshot_cache;
pub mod startup;
pub mod tls;
