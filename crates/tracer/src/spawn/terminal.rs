//! Gives a container a terminal. This runs between `fork` and `exec`, where nothing may be allocated.

use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use rustix::io::Errno;
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};

/// Replaces the standard streams by a new terminal. Standard input must be a socket to the tracer.
/// The terminal's master is sent there, and stays open in its queue.
pub(super) fn open() -> Result<(), Errno> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY;
    let master = openpt(flags)?;
    unlockpt(&master)?;
    let terminal = ioctl_tiocgptpeer(&master, flags)?;
    send_to_tracer(master.as_fd())?;
    for stream in [libc::STDIN_FILENO, libc::STDOUT_FILENO, libc::STDERR_FILENO] {
        // SAFETY: takes numbers only.
        unsafe { libc::dup2(terminal.as_raw_fd(), stream) };
    }
    rustix::fs::symlink(c"pts/0", c"/dev/console")
}

/// Makes it the controlling terminal of the session that this process leads.
pub(super) fn take_control() -> Result<(), Errno> {
    rustix::process::ioctl_tiocsctty(standard_input())
}

fn send_to_tracer(master: BorrowedFd<'_>) -> Result<(), Errno> {
    let descriptors = [master];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    sendmsg(standard_input(), &[IoSlice::new(b"x")], &mut control, SendFlags::empty()).map(drop)
}

fn standard_input() -> BorrowedFd<'static> {
    // SAFETY: it stays open until `exec`.
    unsafe { BorrowedFd::borrow_raw(libc::STDIN_FILENO) }
}
