//! Takes what a container writes to its terminal straight to its log. The kernel would pass it on in
//! a worker thread, so the terminal's buffer would fill at other moments in each run.

use std::fs::File;
use std::io::Write as _;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::io::Errno;

use crate::kernel::terminals::{CONTROLLING, TERMINAL_MAJOR, is_terminal};
use crate::process::Processes;
use crate::syscall::{CallResult, CopyArguments, Outcome, Syscall, buffers};

/// `/dev/pts/0`, the first terminal of a container.
const CONSOLE: libc::dev_t = libc::makedev(TERMINAL_MAJOR, 0);

const CHUNK_BYTES: u64 = 1 << 16;

/// The log of the caller's container, if this descriptor is its terminal.
pub(crate) fn log_behind<'a>(call: &Syscall, fd: u64, processes: &'a Processes) -> Option<&'a File> {
    let container = processes.program(processes.program(call.program).namespace);
    let log = container.console.as_ref()?.terminal_log.as_ref()?;
    let file = call.copy_fd(fd as i32)?;
    let device = match rustix::fs::fstat(&file).ok()?.st_rdev {
        CONTROLLING => real_device(&file),
        device => device,
    };
    (device == CONSOLE).then_some(log)
}

/// Whether a `sendfile` or a `splice` goes to any terminal.
pub(crate) fn is_copy_target(call: &Syscall) -> bool {
    let target = call.copy_fd(CopyArguments::decode(call).target.fd as i32);
    target.is_some_and(|file| rustix::fs::fstat(file).is_ok_and(|stat| is_terminal(&stat)))
}

pub(crate) fn write(call: &Syscall, mut log: &File) -> CallResult {
    let mut total = 0;
    for buffer in buffers(call) {
        for offset in (0..buffer.length).step_by(CHUNK_BYTES as usize) {
            let length = CHUNK_BYTES.min(buffer.length - offset);
            let bytes = call.memory().read_bytes(buffer.address + offset, length as usize)?;
            log.write_all(&bytes).map_err(|_| Errno::IO)?;
        }
        total += buffer.length;
    }
    Ok(Outcome::Return(total as i64))
}

fn real_device(terminal: &OwnedFd) -> libc::dev_t {
    let mut device = 0u32;
    // SAFETY: the kernel writes one number, which lives on.
    unsafe { libc::ioctl(terminal.as_raw_fd(), libc::TIOCGDEV, &raw mut device) };
    device.into()
}
