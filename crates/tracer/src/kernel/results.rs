//! The results of system calls, as the kernel encodes them.

use rustix::io::Errno;

/// The kernel's internal results of an interrupted call. It is restarted unless a handler runs;
/// with `ERESTARTSYS` also after a handler that has `SA_RESTART`.
pub(crate) const ERESTARTSYS: i64 = -512;
pub(crate) const ERESTARTNOHAND: i64 = -514;
const ERESTART_RESTARTBLOCK: i64 = -516;

/// The return value of a call that fails with this error.
pub(crate) const fn failure(error: Errno) -> i64 {
    -(error.raw_os_error() as i64)
}

/// Whether a call returned because it would have had to wait while a signal was pending.
pub(crate) fn was_interrupted(result: i64) -> bool {
    result == failure(Errno::INTR) || (ERESTART_RESTARTBLOCK..=ERESTARTSYS).contains(&result)
}

/// The result by which an interrupted call is restarted. Restart blocks are avoided, because they
/// hold real deadlines.
pub(crate) fn restart_code(result: i64) -> i64 {
    if result == ERESTARTSYS { ERESTARTSYS } else { ERESTARTNOHAND }
}
