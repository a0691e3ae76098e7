//! The reference protocols (`protocols/`) as systems under test.
//!
//! - [`ReferenceProtocol`]: one protocol with its types erased; it gives a [`System`](sut::System)
//!   for plans, and a target for seed searches.
//! - [`byzantine`]: which guarantees of a protocol hold with a Byzantine server.
//! - [`serve`]: one node as a process.
//! - [`ObjectWorkload`]: a target for seed searches whose clients use queues, locks or
//!   transactions.
//! - [`host`]: the runtime of a real node, with TCP and a durable log.
//! - `built_in`: the list of all protocols. `jobs` has the files and commands of MapReduce.

#![forbid(unsafe_code)]

pub mod host;
#[cfg(feature = "built-in")]
pub mod jobs;
// Unit tests would compile the simulator for every protocol a second time.
#[cfg(all(feature = "built-in", not(test)))]
pub mod built_in;
pub mod byzantine;
mod objects;
mod protocol;
mod serve;
mod system;

pub use objects::ObjectWorkload;
pub use protocol::{Boot, ProtocolHooks, ReferenceProtocol};
pub use serve::{NodeOptions, ServeError, serve};
