//! Running a plan.
//!
//! - [`execute`]: one run, from the plan to the verdict. It begins with [`run_files`] and perhaps a
//!   [`snapshot`], lists the plan's [`known_gaps`], and collects the [`coverage`] at the end.
//! - [`phases`]: warm-up, load, heal, and the end with its [`final_reads`].
//! - [`trial`]: a run that sends each kind of operation once.
//! - [`seeds`]: one job for many seeds, in parallel.

pub(crate) mod coverage;
pub(crate) mod execute;
pub(crate) mod final_reads;
mod known_gaps;
pub(crate) mod phases;
pub(crate) mod run_files;
pub mod seeds;
pub mod snapshot;
pub mod trial;
