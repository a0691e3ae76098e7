//! What happens to a thread after the handler of its call.

use rustix::io::Errno;

use crate::scheduler::WakeOn;

/// Results from this one up to -1 are errors.
const LOWEST_ERROR: i64 = -4095;

/// A handler's decision.
#[must_use]
pub(crate) enum Outcome {
    /// The kernel executes the call, before any other thread runs.
    Run,
    /// The call returns this value. It is skipped unless the handler has executed it.
    Return(i64),
    /// The thread waits, at most until this true time. Its call is then dispatched again.
    Block { wake_on: WakeOn, due: i64 },
    /// The call returns this result at this true time. No signal interrupts it.
    WaitForDisk { result: i64, due: i64 },
    /// The call has no result: it will be restarted, the world stops before it, or its thread has
    /// left the program.
    Suspended,
}

/// An error is returned to the program as the result of its call.
pub(crate) type CallResult = Result<Outcome, Errno>;

impl Outcome {
    /// Whether the call returns as soon as its thread is resumed.
    pub fn returns(&self) -> bool {
        matches!(self, Outcome::Run | Outcome::Return(_))
    }
}

impl From<Option<i64>> for Outcome {
    /// The outcome of a call that was executed or attempted.
    fn from(result: Option<i64>) -> Outcome {
        result.map_or(Outcome::Suspended, Outcome::Return)
    }
}

impl std::fmt::Display for Outcome {
    /// What follows a call in a log. The result is known only if the tracer has decided or seen it.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {
            Outcome::Run => Ok(()),
            Outcome::Return(error @ LOWEST_ERROR..0) => {
                write!(f, " = -1 {}", syscalls::Errno::new(-error as i32).name().unwrap_or_default())
            }
            Outcome::Return(value) => write!(f, " = {value}"),
            Outcome::Block { .. } | Outcome::WaitForDisk { .. } | Outcome::Suspended => f.write_str(" ..."),
        }
    }
}
