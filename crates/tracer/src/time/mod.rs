//! Virtual time. *True time* is one count of nanoseconds for the whole world. The clocks of a node
//! are derived from it, and faults can skew them.
//!
//! - [`Clock`]: true time, and the clocks of the nodes.
//! - [`Deadline`]: a reading of a node's clock.
//! - [`timed_loops`]: how long a read of the clock takes.
//! - [`timers`]: the timers that programs have set.
//! - [`DueQueue`]: the packets and syncs that are under way.

mod clock;
mod deadline;
mod queue;
#[cfg(test)]
mod tests;
mod timed_loops;
pub(crate) mod timers;
mod values;

pub(crate) use clock::Clock;
pub(crate) use deadline::{ClockKind, Deadline};
pub(crate) use queue::DueQueue;
pub(crate) use timed_loops::RepeatBudget;
pub(crate) use values::{
    MICROSECOND, MILLISECOND, MONOTONIC_START, NEVER, SECOND, TICK, read_select_timeout, read_timespec, read_timeval,
    since_start, timespec, timeval,
};
