//! Helpers for the tests of the workspace.
//!
//! - [`timeline()`]: parses a history that is drawn as ASCII art.
//! - Brute-force oracles for the checkers, with generators of small histories: [`brute`]
//!   (linearizable registers), [`brute_consistency`] (weaker models), [`brute_objects`] (queues,
//!   stacks, sets, counters, locks), [`brute_guarded`] (fenced files), [`brute_observers`]
//!   (broadcasts, leaders, watches), [`brute_invariants`] (banks, logs and more), [`brute_txn`].
//! - [`every_history`], [`random_history`]: register histories; [`store_txn`]: long transactional
//!   ones.
//! - [`require!`]: skips a test that needs a missing program or root, and records the skip.
//! - [`KillOnDrop`], [`tagged_processes`], [`eventually`]: for tests that start processes.
//! - [`RedisServer`], [`PostgresServer`]: real servers on loopback.
//! - [`http`]: a scriptable HTTP server; [`codec`]: the common test of message codecs.
//! - [`script`]: runs folders of transcript tests.

#![forbid(unsafe_code)]

pub mod brute;
pub mod brute_consistency;
pub mod brute_guarded;
pub mod brute_invariants;
pub mod brute_objects;
pub mod brute_observers;
pub mod brute_txn;
pub mod codec;
mod databases;
pub mod http;
mod processes;
mod requirements;
pub mod script;
mod small;
pub mod store_txn;
mod time;
mod timeline;

pub use databases::{PostgresServer, RedisServer, postgres_program};
pub use processes::{KillOnDrop, eventually, tagged_processes};
pub use requirements::{
    available, docker_available, kernel_available, on_path, report_missing, seed_factor, virtual_time_available,
};
pub use small::{Mix, Small, every_history, random_history};
pub use time::{cpu_seconds, ms, thread_cpu};
pub use timeline::timeline;
