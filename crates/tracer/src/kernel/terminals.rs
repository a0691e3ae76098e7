//! Pseudo-terminals. The kernel carries their bytes from one end to the other in a worker thread,
//! after the write has returned.

use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use rustix::fs::{FileType, OFlags, Stat, fcntl_getfl, fcntl_setfl};
use rustix::io::{Errno, retry_on_intr};
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};

/// The major number of pseudo-terminals. glibc buffers what it writes to one only up to the end
/// of a line.
pub(crate) const TERMINAL_MAJOR: u32 = 136;
/// `/dev/tty`, which stands for the controlling terminal of whoever has opened it.
pub(crate) const CONTROLLING: libc::dev_t = libc::makedev(5, 0);
/// `/dev/ptmx`.
pub(crate) const MASTER: libc::dev_t = libc::makedev(5, 2);

/// Several times what a worker needs for a terminal's whole buffer of 4 KiB.
const WORKER_TIME: Duration = Duration::from_micros(100);

/// Whether a file is either end of a pseudo-terminal.
pub(crate) fn is_terminal(stat: &Stat) -> bool {
    let has_number = libc::major(stat.st_rdev) == TERMINAL_MAJOR || [CONTROLLING, MASTER].contains(&stat.st_rdev);
    has_number && FileType::from_raw_mode(stat.st_mode) == FileType::CharacterDevice
}

/// Whether a write from a background job raises `SIGTTOU`.
pub(crate) fn stops_background_writers(terminal: &OwnedFd) -> bool {
    // SAFETY: the structure has only integers, and lives on while it is filled.
    unsafe {
        let mut settings: libc::termios = std::mem::zeroed();
        libc::tcgetattr(terminal.as_raw_fd(), &raw mut settings);
        settings.c_lflag & libc::TOSTOP != 0
    }
}

/// Writes what fits. No program runs meanwhile, so none sees the changed flag.
pub(crate) fn write_now(terminal: &OwnedFd, bytes: &[u8]) -> Result<usize, Errno> {
    let flags = fcntl_getfl(terminal)?;
    fcntl_setfl(terminal, flags | OFlags::NONBLOCK)?;
    let written = retry_on_intr(|| rustix::io::write(terminal, bytes));
    fcntl_setfl(terminal, flags)?;
    written
}

/// Waits for the kernel's workers, for which Linux has no call. They take their work in order, so
/// all earlier work has begun once a byte has crossed a terminal of our own.
#[derive(Default)]
pub(crate) struct TerminalBarrier {
    /// The master and its peer, from the first wait on.
    ends: Option<(OwnedFd, OwnedFd)>,
}

impl TerminalBarrier {
    pub fn wait(&mut self) {
        if self.ends.is_none() {
            self.ends = open_pair().ok();
        }
        self.pass_byte();
        std::thread::sleep(WORKER_TIME);
        // An echo is further work.
        self.pass_byte();
    }

    fn pass_byte(&self) {
        if let Some((master, peer)) = &self.ends
            && retry_on_intr(|| rustix::io::write(peer, b"x")).is_ok()
        {
            let _ = retry_on_intr(|| rustix::io::read(master, &mut [0u8]));
        }
    }
}

fn open_pair() -> Result<(OwnedFd, OwnedFd), Errno> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let master = openpt(flags)?;
    unlockpt(&master)?;
    let peer = ioctl_tiocgptpeer(&master, flags)?;
    Ok((master, peer))
}
