//! Safe wrappers for the real kernel. They hold no state of a run.
//!
//! - [`ptrace`]: stops, resumes and waits for threads.
//! - [`Memory`], [`Plain`]: the structures in a thread's memory.
//! - [`ThreadPath`]: paths as a thread sees them.
//! - [`descriptors`], [`signals`], [`procfs`]: what else the tracer asks about a thread.
//! - [`terminals`]: the buffers of pseudo-terminals.

mod descriptors;
mod memory;
pub(crate) mod paths;
pub(crate) mod procfs;
pub(crate) mod ptrace;
pub(crate) mod results;
pub(crate) mod signals;
mod structures;
pub(crate) mod terminals;

pub(crate) use descriptors::{
    FileId, PidFd, file_id, get_socket_option, is_ready, poll_now, set_socket_option, set_timerfd_ticks,
};
pub(crate) use memory::Memory;
pub(crate) use paths::{CWD, Name, ThreadPath};
pub(crate) use structures::{AioRequest, CapabilityData, CapabilityHeader, IoVec, MessageHeader, OpenHow, Plain};
