//! What changes both the table of processes and the scheduler. These functions have no state.
//!
//! - [`lifecycle`]: threads are created, exit and are killed.
//! - [`exec`]: a thread executes a new program, which [`injection`] connects to the clock.
//! - [`signals`]: a signal wakes, stops or ends threads.
//! - [`timers`]: a timer notifies its program.

pub(crate) mod exec;
mod injection;
pub(crate) mod lifecycle;
pub(crate) mod signals;
pub(crate) mod timers;
