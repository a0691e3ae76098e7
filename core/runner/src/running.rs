//! Running a plan.
//!
//! - [`execute`]: one run, from the plan to the verdict. It begins with [`run_files`] and perhaps a
//!   [`snapshot`], and collects the [`coverage`] at the end.
//! - [`phases`]: warm-up, load, heal, and the end with its [`final_reads`].
//! - [`trial`]: a run that sends each kind of operation once.
//! - [`remote_writes`]: the guard against writes to another machine.
//! - [`seeds`]: one job for many seeds, in parallel.

pub(crate) mod coverage;
pub(crate) mod execute;
pub(crate) mod final_reads;
pub(crate) mod phases;
pub mod remote_writes;
pub(crate) mod run_files;
pub mod seeds;
pub mod snapshot;
pub mod trial;
