//! Keeps the watchdog's timer from interrupting the tracer's own work.

/// Does `work` with the timer's signal blocked. While a [`World`](crate::World) exists, that signal
/// would end every long copy in the kernel with `EINTR`, also one that overlayfs makes.
pub fn uninterrupted<T>(work: impl FnOnce() -> T) -> T {
    // SAFETY: the sets are plain data, and live on.
    let previous = unsafe {
        let mut timer: libc::sigset_t = std::mem::zeroed();
        let mut previous: libc::sigset_t = std::mem::zeroed();
        libc::sigaddset(&raw mut timer, libc::SIGALRM);
        libc::pthread_sigmask(libc::SIG_BLOCK, &raw const timer, &raw mut previous);
        previous
    };
    let result = work();
    // SAFETY: the set is only read.
    unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const previous, std::ptr::null_mut()) };
    result
}
