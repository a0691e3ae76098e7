//! The x86-64 implementation of the tracer: all code that depends on registers, system call numbers
//! or machine code.

mod binds;
mod blocking;
mod call;
mod checkpoints;
mod clock;
mod connect;
mod datagrams;
mod files;
mod filter;
mod futex;
mod kernel;
mod lifecycle;
mod machine;
mod network;
mod open;
mod output;
mod poll;
mod power;
mod program;
mod route;
mod schedule;
mod setup_error;
mod signals;
mod sockets;
mod spawn;
mod syscalls;
mod tcp_timeouts;
mod thread;
mod time;
mod timers;
mod transfer;
mod unsynced;
mod world;

pub use setup_error::setup_hint;
pub use world::World;
