//! Which threads, processes and programs exist. When they run is up to the scheduler.
//!
//! A *program* is what the tracer's caller has started, with all processes that descend from it.

mod console;
mod limits;
mod process_ids;
mod program;
mod table;
mod thread;

pub(crate) use console::ContainerConsole;
pub(crate) use limits::ResourceLimits;
pub(crate) use program::StartedProgram;
pub(crate) use table::{ProcessEvent, Processes};
pub(crate) use thread::{SHELLS, SYSCALL_COST_NS, Thread};
