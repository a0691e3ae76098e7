//! Handles `open`. It passes files that describe the machine, FIFOs and the log to their modules,
//! and all other files to the disk model.

use std::ffi::OsString;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use rustix::event::PollFlags;
use rustix::fs::{FileType, Mode, OFlags};

use crate::disk::ThreadPath;
use crate::kernel;
use crate::syscall::execution::{CallResult, Outcome};
use crate::syscall::waiting::{Wait, is_ready};
use crate::time::clock::Deadline;
use crate::world::World;

impl World {
    pub(crate) fn open(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let position = usize::from(thread.call() == libc::SYS_openat);
        let Some(path) = kernel::read_text(thread.tid, thread.arguments()[position]) else { return Ok(Outcome::Run) };
        let path = PathBuf::from(OsString::from_vec(path));
        let flags = OFlags::from_bits_retain(thread.arguments()[position + 1] as u32);
        if path.as_os_str().as_encoded_bytes().windows(3).any(|part| part == b".so") {
            self.processes.entry(thread.process).and_modify(|process| process.has_breakpoints = false);
        }
        // The same file, as the tracer can reach it.
        let folder = match thread.registers.rdi as i32 {
            _ if path.is_absolute() => format!("/proc/{}/root", thread.tid),
            fd if position == 1 && fd != libc::AT_FDCWD => format!("/proc/{}/fd/{fd}", thread.tid),
            _ => format!("/proc/{}/cwd", thread.tid),
        };
        let absolute = match path.is_absolute() {
            true => path.clone(),
            false => std::fs::read_link(&folder).unwrap_or_default().join(&path),
        };
        if let Some(fd) = standard_stream(&absolute) {
            let stat = thread.copy_fd(fd).and_then(|file| rustix::fs::fstat(file).ok());
            if stat.is_some_and(|stat| (stat.st_dev, stat.st_ino) == self.roots[thread.root].log) {
                return self.reopen_log(index, position + 1);
            }
        }
        let in_container = thread.credentials.as_ref().map(|_| ThreadPath { tid: thread.tid, path: absolute.clone() });
        if flags.contains(OFlags::WRONLY) && in_container.as_ref().is_some_and(leads_to_log) {
            return self.reopen_log(index, position + 1);
        }
        if (absolute.starts_with("/proc") || absolute.starts_with("/sys")) && !flags.contains(OFlags::PATH) {
            return self.open_machine_file(index, position, &absolute);
        }
        // A FIFO is rare, and nobody looks for one among the installed files.
        let may_wait = !flags.intersects(OFlags::NONBLOCK | OFlags::RDWR | OFlags::PATH | OFlags::DIRECTORY)
            && !["/usr", "/lib", "/etc"].iter().any(|installed| absolute.starts_with(installed));
        // The absolute links of a container start at its own root.
        let opened = in_container.filter(|_| may_wait).map(|path| path.open(OFlags::empty()));
        let reachable = match &opened {
            Some(file) => file.as_ref().map(|file| format!("/proc/self/fd/{}", file.as_raw_fd()).into()),
            None => may_wait.then(|| Path::new(&folder).join(path.strip_prefix("/").unwrap_or(&path))),
        };
        let is_fifo =
            |path: &PathBuf| rustix::fs::stat(path).is_ok_and(|it| FileType::from_raw_mode(it.st_mode).is_fifo());
        if let Some(fifo) = reachable.filter(is_fifo) {
            return self.open_fifo(index, &fifo, flags);
        }
        self.open_on_disk(index, absolute, position + 1)
    }

    /// Opening a FIFO waits for the other end. While the thread is blocked in the tracer, the
    /// tracer holds its end open, so that the other side finds it.
    fn open_fifo(&mut self, index: usize, path: &Path, flags: OFlags) -> CallResult {
        let call = self.threads[index].registers;
        let held = self.threads[index].pending.as_ref().and_then(|pending| pending.fifo.as_ref());
        let open = |mode: OFlags| rustix::fs::open(path, mode | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty());
        // A writer may have come and gone meanwhile. The tracer then stands in for it.
        if held.is_some_and(|fifo| !is_ready(fifo.as_fd(), PollFlags::IN).difference(PollFlags::ERR).is_empty()) {
            let _writer = open(OFlags::WRONLY)?;
            return Ok(self.execute(index).into());
        }
        if !self.take_would_block(index) {
            return Ok(self.attempt(index, &call).into());
        }
        if self.pending(index).fifo.is_none() {
            // Only with a reader can the writing end be opened without waiting.
            let reader = open(OFlags::RDONLY)?;
            self.pending(index).fifo =
                Some(if flags.contains(OFlags::WRONLY) { open(OFlags::WRONLY)? } else { reader });
        }
        let wait = Wait { wake_on: self.any_activity(index), deadline: Deadline::Never, restartable: true };
        Ok(self.wait(index, wait).or_return(0))
    }
}

/// The descriptor that a path such as `/dev/stdout` reopens.
fn standard_stream(path: &Path) -> Option<i32> {
    match path.to_str()? {
        "/dev/stdout" | "/dev/fd/1" | "/proc/self/fd/1" => Some(1),
        "/dev/stderr" | "/dev/fd/2" | "/proc/self/fd/2" => Some(2),
        _ => None,
    }
}

/// Images link their log files to `/dev/stdout`, and their jobs write to the output of process 1.
fn leads_to_log(path: &ThreadPath) -> bool {
    let is_stream = |path: &Path| standard_stream(path).is_some() || path.parent() == Some(Path::new("/proc/1/fd"));
    let link = path.name().and_then(|name| rustix::fs::readlinkat(name.directory, name.name, Vec::new()).ok());
    path.path.starts_with("/proc/1/fd")
        || !path.path.starts_with("/dev")
            && link.is_some_and(|to| is_stream(Path::new(&OsString::from_vec(to.into_bytes()))))
}
