//! Runs unmodified Linux programs deterministically and in virtual time, by intercepting their
//! system calls with ptrace.
//!
//! - [`World`]: nodes with their own networks, the programs on them, and one virtual clock.
//! - [`World::start`], [`World::kill`], [`World::pause`], [`World::set_link`],
//!   [`World::set_machine`]: control programs and inject faults.
//! - [`World::start_container`], [`World::exec_in`]: programs with their own root, users and peers.
//! - [`World::set_networks`]: the addresses, routes and names of a node.
//! - [`World::power_off`]: kills a node's programs and discards unsynced writes, by a [`DiskModel`].
//! - [`World::fail_disk`]: makes reads, writes and syncs of files fail.
//! - [`World::damage_file`]: flips a bit in a file, or truncates it.
//! - [`World::connect`], [`World::send`], [`World::receive`]: talk to a node as a client, with
//!   buffers instead of sockets.
//! - [`check_machine`], [`try_world`], [`setup_hint`]: check whether this machine allows tracing, and what to change
//!   if not.
//! - [`World::checkpoints`], [`World::nondeterminism`]: checkpoints that show where two runs diverge, and the
//!   reason why a run may not be reproducible.
//! - [`World::observe_nodes`]: stops at chosen system calls and log lines, for faults at events.
//! - [`World::observe_calls`]: the same for calls between nodes, such as SQL statements.
//! - [`World::begin_hold`], [`World::record_functions`]: hold threads at functions, and find the
//!   functions that run.
//! - [`World::record_calls`]: keeps each node's latest system calls.
//! - [`World::run_until`]: advances time until a deadline or an [`Event`].
//!
//! `crates/tracer/README.md` explains how it works, and has a picture of the modules.
//!
//! This works only on x86-64 and ARM64. Elsewhere the same types exist, and [`World::new`]
//! fails. To check that build on x86-64: `RUSTFLAGS='--cfg assize_foreign'
//! CARGO_TARGET_DIR=target/foreign cargo check -p assize-tracer`.
//!
//! # Pitfalls
//!
//! - `poll` with a zero timeout fails with `EINTR` when the watchdog timer fires. Treating that as
//!   "ready" would let threads block in the kernel.
//! - A thread that exits just as it is inspected must still be reaped, or its namespace never ends.
//! - A full socket buffer accepts a varying number of bytes, so the kernel's buffers are 64 MB and
//!   the tracer enforces smaller ones.
//! - Each stop costs two context switches, which is most of the tracer's CPU time.
//! - Inside [`World::run_until`] the tracer's own `cpuid` faults, so code that runs there must not
//!   use a crate that detects CPU features by itself.

#[cfg(can_trace)]
mod arch;
#[cfg(can_trace)]
mod control;
mod data;
#[cfg(can_trace)]
mod disk;
#[cfg(can_trace)]
mod handlers;
#[cfg(can_trace)]
mod identity;
#[cfg(can_trace)]
mod ids;
#[cfg(can_trace)]
mod inspect;
mod interfaces;
#[cfg(can_trace)]
mod kernel;
#[cfg(can_trace)]
mod machine;
#[cfg(can_trace)]
mod network;
mod probe;
#[cfg(can_trace)]
mod process;
#[cfg(can_trace)]
mod project;
mod requirements;
#[cfg(can_trace)]
mod scheduler;
#[cfg(can_trace)]
mod setup_error;
#[cfg(can_trace)]
mod spawn;
mod stand_ins;
#[cfg(can_trace)]
mod syscall;
mod thread_order;
#[cfg(can_trace)]
mod time;
mod traced_calls;
mod uninterrupted;
#[cfg(not(can_trace))]
mod unsupported;
#[cfg(can_trace)]
mod world;

pub use data::{
    BYTECODE_FOLDER, Breakpoint, BusyThread, Checkpoint, ConnectionId, Container, ContainerMount, ContainerUser, Crash,
    DamageScope, DiskModel, Event, Exit, FileOwner, FileState, FirstCall, HOME, HoldStats, HostFileUse, LinkStats,
    LogLine, MachineFaultStats, ModuleCoverage, NodeEvent, NodeObserver, Nondeterminism, Options, PowerCutReport,
    PowerCutStats, PrivateCopy, Program, ProgramId, ProjectView, RefusedAccess, ResourceLimit, TracerStats,
    WritableFiles, address, name,
};
pub use interfaces::{NetworkInterface, NodeNetworks};
pub use probe::try_world;
pub use requirements::check_machine;
pub use stand_ins::{StandInEnds, StandInServer, StandIns, TlsEnd, TlsOpener};
pub use thread_order::{OrderStats, ThreadOrder};
pub use traced_calls::{CallLink, CallMoment, CallObserver, CallUpdate};
pub use uninterrupted::uninterrupted;
#[cfg(not(can_trace))]
pub use unsupported::{World, setup_hint};
#[cfg(can_trace)]
pub use {
    inspect::{go_functions, symbols},
    machine::text::{replace_fields, zero_numbers},
    network::dns_message::DnsQuery,
    setup_error::setup_hint,
    world::World,
};
