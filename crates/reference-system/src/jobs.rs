//! Runs the MapReduce reference protocol as a real system. The protocol itself does no I/O, so this
//! crate adds files, threads and the user's commands.
//!
//! - `node`: a real node, which computes tasks on threads and writes the output of jobs as files.
//! - `input`: cuts the user's files into splits.
//! - `streaming`: runs the user's commands as map, combine and reduce functions.
//! - `review`: after a run, compares the outputs with a sequential run and reads the timeline.

mod input;
mod node;
mod review;
mod streaming;

use crate::ProtocolHooks;

/// Connects this crate to the reference protocol.
pub const HOOKS: ProtocolHooks = ProtocolHooks::new(node::boot, review::write);

/// The folder with a folder for each job's output: beside the master's data during a run, and at
/// the top of the run folder afterwards.
const OUTPUT: &str = "output";

fn part_name(index: usize) -> String {
    format!("part-{index:05}")
}
