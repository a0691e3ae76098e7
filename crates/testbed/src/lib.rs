//! Where real nodes run, and how their world is broken for real.
//!
//! - [`Testbed`]: nodes that can be started, killed, paused, and links between them that can be
//!   cut, slowed and healed. Every change answers with [`Evidence`] that it happened, read back
//!   from the kernel or counted on the link.
//! - [`Loopback`]: operating-system processes on 127.0.0.1; each link runs through a
//!   [`relay`](Relay). No privilege needed.
//! - [`Namespaces`]: one network namespace per node, partitions by nftables. Needs root.
//! - [`Registry`]: who owns what on this machine, so that everything is undone when a run ends,
//!   panics or is killed.
//! - [`Footprint`]: what a node takes of its machine: memory, open files, threads, processor time.
//! - [`User`]: as whom nodes run, if not as root.
//! - [`scan_log`]: panics and fatal lines in the logs of nodes.

mod error;
mod evidence;
mod loopback;
mod namespaces;
mod nft;
mod nodes;
mod ports;
mod process;
mod program;
mod registry;
mod relay;
mod scan;
mod supervisor;
#[allow(clippy::module_inception)]
mod testbed;
mod user;

pub use error::{Error, install};
pub use evidence::{Evidence, Exit, NodeNumber};
pub use fault::LinkRule;
pub use loopback::{Loopback, LoopbackOptions};
pub use namespaces::Namespaces;
pub use nodes::Footprint;
pub use registry::{Guard, Registry, RunTag, Swept};
pub use relay::{Framing, Relay, Route};
pub use scan::{Finding, FindingKind, count_lines, scan_log, scan_text, tells_of_full_disk};
pub use sut::{Layout, LinkCounters, NodeAddress, NodeSpec, PortSpec};
pub use testbed::{Capability, ClientNamespace, Lack, LinkChange, Testbed};
pub use user::{User, is_root};
