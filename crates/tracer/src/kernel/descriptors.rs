//! Copies the descriptors of programs into the tracer, and queries them.

use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fs::Stat;
use rustix::io::Errno;

use crate::ids::{Pid, Tid};

/// A file of the real machine. These differ between runs, so nothing may depend on their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId {
    pub device: u64,
    pub inode: u64,
}

pub(crate) fn file_id(stat: &Stat) -> FileId {
    FileId { device: stat.st_dev, inode: stat.st_ino }
}

/// A descriptor that refers to a process or a thread.
pub(crate) struct PidFd(OwnedFd);

impl PidFd {
    pub fn of_process(process: Pid) -> Option<PidFd> {
        PidFd::open(process.into(), 0)
    }

    /// Needs Linux 6.9.
    pub fn of_thread(tid: Tid) -> Option<PidFd> {
        PidFd::open(tid.into(), libc::PIDFD_THREAD)
    }

    fn open(id: i32, flags: u32) -> Option<PidFd> {
        // SAFETY: takes numbers only.
        let fd = unsafe { libc::syscall(libc::SYS_pidfd_open, id, flags) } as i32;
        // SAFETY: the kernel has just made this descriptor for us.
        (fd >= 0).then(|| PidFd(unsafe { OwnedFd::from_raw_fd(fd) }))
    }

    /// Duplicates one of its descriptors into the tracer.
    pub fn copy_fd(&self, fd: i32) -> Option<OwnedFd> {
        // SAFETY: takes numbers only.
        let copy = unsafe { libc::syscall(libc::SYS_pidfd_getfd, self.as_raw_fd(), fd, 0) } as i32;
        // SAFETY: the kernel has just made this descriptor for us.
        (copy >= 0).then(|| unsafe { OwnedFd::from_raw_fd(copy) })
    }
}

impl AsRawFd for PidFd {
    fn as_raw_fd(&self) -> i32 {
        self.0.as_raw_fd()
    }
}

/// The events that a descriptor has now: those asked for, errors and hang-ups.
pub(crate) fn is_ready(fd: impl AsFd, events: PollFlags) -> PollFlags {
    let mut fds = [PollFd::new(&fd, events)];
    poll_now(&mut fds);
    fds[0].revents()
}

/// Polls without waiting, and returns whether any descriptor is ready.
pub(crate) fn poll_now(fds: &mut [PollFd<'_>]) -> bool {
    if fds.is_empty() {
        return false;
    }
    loop {
        // The watchdog's signal interrupts even a poll without a timeout.
        match rustix::event::poll(fds, Some(&Timespec::default())) {
            Err(Errno::INTR) => {}
            ready => return ready != Ok(0),
        }
    }
}

/// Sets the expirations that the next read of a timerfd returns, and wakes its readers.
pub(crate) fn set_timerfd_ticks(timer: &OwnedFd, ticks: u64) -> bool {
    const TFD_IOC_SET_TICKS: libc::Ioctl = 0x4008_5400;
    // SAFETY: the kernel reads one number, which lives on.
    unsafe { libc::ioctl(timer.as_raw_fd(), TFD_IOC_SET_TICKS, &raw const ticks) == 0 }
}

/// Reads a socket option that rustix does not have.
pub(crate) fn get_socket_option(socket: &OwnedFd, level: i32, name: i32, value: &mut [u8]) -> Result<(), Errno> {
    let mut length = value.len() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes to `value`.
    check(unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, value.as_mut_ptr().cast(), &raw mut length) })
}

pub(crate) fn set_socket_option(socket: &OwnedFd, level: i32, name: i32, value: &[u8]) -> Result<(), Errno> {
    // SAFETY: the kernel only reads `value`, and checks any pointer in it.
    check(unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, value.as_ptr().cast(), value.len() as u32) })
}

fn check(result: i32) -> Result<(), Errno> {
    if result < 0 { Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)) } else { Ok(()) }
}
