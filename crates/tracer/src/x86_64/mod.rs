//! The x86-64 implementation of the tracer: all code that depends on registers, system call numbers
//! or machine code.

mod binds;
mod checkpoints;
mod clock;
mod connect;
mod datagrams;
mod files;
mod filter;
mod kernel;
mod lifecycle;
mod network;
mod power;
mod route;
mod schedule;
mod setup_error;
mod sockets;
mod spawn;
mod strict_filter;
mod syscalls;
mod tcp_timeouts;
mod thread;
mod timers;
mod unsynced;
mod waits;
mod world;

pub use setup_error::setup_hint;
pub use world::World;
