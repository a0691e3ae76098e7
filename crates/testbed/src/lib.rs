//! Runs the nodes of a system as real processes on this machine, and injects faults into them.
//!
//! - [`Testbed`]: starts, kills and pauses nodes, and cuts, delays and heals the links between
//!   them. Every action returns [`Evidence`] that it took effect, read back from the kernel or
//!   counted on the link.
//! - [`Loopback`]: processes on 127.0.0.1, with each link running through a [`Relay`]. It needs no
//!   privileges.
//! - [`Namespaces`]: one network namespace per node, with every network fault for any program. It
//!   needs root or user namespaces.
//! - [`sandbox`]: keeps the programs of a run from changing the machine. [`Gateway`] does that for
//!   other hosts.
//! - [`Registry`]: records what each run has changed on the machine, so that it is cleaned up when
//!   the run ends, panics or is killed.
//! - [`DockerProject`]: the containers, volumes, networks and images of a run.
//! - [`NodeLimits`]: lowers the CPU and memory limits of a node's [`ControlGroup`].
//! - [`UndoShell`]: undoes changes when this process is killed.
//! - [`Footprint`]: a node's memory, open files, threads and CPU time.
//! - [`ProcessorMeter`]: how a run shares the processors with other work.
//! - [`PacketTap`], [`ThreadSampler`]: the segments of a run's network, and what its nodes wait for.
//! - [`User`]: the unprivileged user that nodes run as.
//! - [`child`]: supervises a child `assize`.
//! - [`flows`]: resets connections and delays packets in a container.
//! - [`nftables`]: rules that drop and count packets, for containers and other hosts.

pub mod child;
mod connections;
mod control_groups;
mod cpu_account;
mod docker;
pub mod egress;
mod error;
mod evidence;
pub mod flows;
mod fuse;
mod loopback;
mod namespaces;
mod nflog;
pub mod nftables;
mod nodes;
mod ports;
mod process;
mod processors;
mod registry;
mod relay;
pub mod sandbox;
mod supervisor;
mod tap;
#[allow(clippy::module_inception)]
mod testbed;
mod threads;
mod undo_shell;
mod unread;
mod user;

pub use control_groups::{ControlGroup, Controller, NodeLimit, NodeLimits, PressureCounters};
pub use docker::{DockerProject, EngineNetwork, command_output};
pub use error::{Error, install};
pub use evidence::{Evidence, Exit, NodeNumber};
pub use fault::LinkRule;
pub use fuse::fuse_mounts_in;
pub use loopback::{Loopback, LoopbackOptions};
pub use namespaces::forwarder::Forwarder;
pub use namespaces::gateway::{Gateway, GatewayRules};
pub use namespaces::host::Host;
pub use namespaces::{Namespaces, NodeNetworks};
pub use nodes::{Footprint, ProcessTreeMeter, proc_field};
pub use process::parse_stat;
pub use processors::{ProcessorMeter, ProcessorUse};
pub use registry::{Guard, Registry, RunTag, SweepReport, claim};
pub use relay::{Framing, Relay, Route};
pub use sut::{Layout, LinkCounters, NodeAddress, NodeSpec, PortSpec};
pub use tap::PacketTap;
pub use testbed::{Capability, ClientNamespace, Limitation, LinkChange, Testbed};
pub use threads::ThreadSampler;
pub use undo_shell::UndoShell;
pub use unread::{SocketRow, unread_connections};
pub use user::{User, is_root, let_pass};
