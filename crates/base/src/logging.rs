//! The virtual time for the lines of `ASSIZE_LOG`. Each run in virtual time has a thread of its own.

use std::cell::Cell;

use crate::Time;

thread_local! {
    static VIRTUAL_TIME: Cell<Option<Time>> = const { Cell::new(None) };
}

/// Sets the time of the lines that this thread logs from now on.
#[inline]
pub fn set_virtual_time(now: Time) {
    VIRTUAL_TIME.set(Some(now));
}

/// This thread has left virtual time.
pub fn clear_virtual_time() {
    VIRTUAL_TIME.set(None);
}

/// The time of this thread's run, if that is in virtual time.
pub fn virtual_time() -> Option<Time> {
    VIRTUAL_TIME.get()
}
