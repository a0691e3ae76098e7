//! What every handler of a system call works with.
//!
//! - [`Syscall`]: the decoded call, and the thread that is stopped at it.
//! - [`Outcome`]: what the handler decides.
//! - [`execution`]: running the call in the kernel, to see its result.
//! - [`harmless`]: which calls get their thread nowhere.
//! - [`waiting`]: blocking in the tracer instead of in the kernel.
//! - [`transfer`]: reads and writes that the kernel does, as soon as it can.

mod call;
mod copy;
mod execution;
mod harmless;
mod outcome;
mod transfer;
mod waiting;

pub(crate) use call::{CallEffects, Syscall};
pub(crate) use copy::{CopyArguments, CopyEnd};
pub(crate) use outcome::{CallResult, Outcome};
pub(crate) use transfer::{
    Transfer, buffers, first_unfinished, read_iovecs, socket_deadline, stream_transfer, total_length,
};
pub(crate) use waiting::{Wait, Waited, opaque_call};

pub(crate) use crate::kernel::results::{ERESTARTSYS, failure};
pub(crate) use crate::time::read_timespec;
