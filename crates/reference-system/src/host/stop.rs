//! Stops a node gracefully, on a signal or when a handle is dropped.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;

/// A stop condition for a node: its [`Stopper`] is dropped, or a signal arrives.
#[derive(Debug)]
pub struct Stop {
    watched: UnixStream,
}

/// Stops its node when it is dropped.
#[derive(Debug)]
pub struct Stopper {
    _held: UnixStream,
}

impl Stop {
    /// A stop for a node of this process (tests, benchmarks).
    pub fn by_drop() -> io::Result<(Stopper, Stop)> {
        let (held, watched) = UnixStream::pair()?;
        Ok((Stopper { _held: held }, Stop { watched }))
    }

    /// A stop by SIGTERM or SIGINT, for a process that is one node.
    pub fn by_signal() -> io::Result<Stop> {
        use signal_hook::consts::{SIGINT, SIGTERM};
        let (signalled, watched) = UnixStream::pair()?;
        signal_hook::low_level::pipe::register(SIGINT, signalled.try_clone()?)?;
        signal_hook::low_level::pipe::register(SIGTERM, signalled)?;
        Ok(Stop { watched })
    }

    pub(crate) fn fd(&self) -> BorrowedFd<'_> {
        self.watched.as_fd()
    }
}

/// Makes any panic in this process print its message and exit with code 70 (`EX_SOFTWARE`).
pub fn exit_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("panic: {panic}\n{}", std::backtrace::Backtrace::force_capture());
        std::process::exit(70);
    }));
}
