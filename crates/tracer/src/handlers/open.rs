//! Decodes `open` and `openat`, and handles those that are not for the disk: of the log, of FIFOs,
//! and of files that describe the machine.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use rustix::event::PollFlags;
use rustix::fs::{FileType, Mode, OFlags};
use rustix::io::Errno;

use crate::arch::nr;
use crate::data::HOME;
use crate::kernel::paths::{changed_root, read_proc_link};
use crate::kernel::{OpenHow, ThreadPath, is_ready};
use crate::scheduler::WakeOn;
use crate::spawn::host::about;
use crate::syscall::{CallResult, Syscall, Wait};
use crate::time::{Clock, Deadline};

/// Where a container finds the file that the tracer has generated for it.
const GENERATED_IN_CONTAINER: &str = "/dev/.generated";

pub(crate) struct OpenCall {
    /// The absolute path, as the thread sees it.
    pub path: PathBuf,
    /// The path as it was given, and the link in `/proc` to the folder in which that starts.
    given: PathBuf,
    start: String,
    flags: OFlags,
    /// The index of the path among the arguments.
    path_position: usize,
}

/// What a path leads to.
pub(crate) enum OpenTarget {
    Log,
    MachineFile,
    /// In a container, the master of a new terminal.
    NewTerminal,
    /// In a container, a list of System V objects.
    IpcList,
    Fifo(Fifo),
    Disk,
}

/// A FIFO, as the tracer can reach it.
pub(crate) struct Fifo {
    path: PathBuf,
    /// The descriptor that the path goes through, if any.
    _opened: Option<OwnedFd>,
}

impl OpenCall {
    /// `None` if the path cannot be read.
    pub fn decode(call: &Syscall) -> Option<OpenCall> {
        let has_directory = call.number == nr::SYS_openat;
        let path_position = usize::from(has_directory);
        let given = PathBuf::from(OsString::from_vec(call.memory().read_text(call.args[path_position]).ok()?));
        let flags = OFlags::from_bits_retain(call.args[path_position + 1] as u32);
        let start = match call.args[0] as i32 {
            _ if given.is_absolute() => format!("/proc/{}/root", call.tid),
            fd if has_directory && fd != libc::AT_FDCWD => format!("/proc/{}/fd/{fd}", call.tid),
            _ => format!("/proc/{}/cwd", call.tid),
        };
        let follows_links = !flags.intersects(OFlags::NOFOLLOW | OFlags::PATH | OFlags::CREATE);
        let path = match given.is_absolute() {
            // The kernel would follow this link to the real mounts.
            true if follows_links && given == Path::new("/etc/mtab") => "/proc/mounts".into(),
            true => given.clone(),
            false => read_proc_link(call.tid, &start).unwrap_or_default().join(&given),
        };
        Some(OpenCall { path, given, start, flags, path_position })
    }

    /// The index of the flags among the arguments.
    fn flags_position(&self) -> usize {
        self.path_position + 1
    }

    pub fn may_be_library(&self) -> bool {
        self.given.as_os_str().as_encoded_bytes().windows(3).any(|part| part == b".so")
    }

    pub fn target(&self, call: &Syscall) -> OpenTarget {
        if self.is_log(call) {
            return OpenTarget::Log;
        }
        if call.credentials().is_some() && self.is_below(&["/dev/ptmx", "/dev/pts/ptmx"]) {
            return OpenTarget::NewTerminal;
        }
        if call.credentials().is_some() && self.path.parent() == Some(Path::new("/proc/sysvipc")) {
            return OpenTarget::IpcList;
        }
        if self.is_below(&["/proc", "/sys"]) && !self.flags.contains(OFlags::PATH) && changed_root(call.tid).is_none() {
            return OpenTarget::MachineFile;
        }
        self.blocking_fifo(call).map_or(OpenTarget::Disk, OpenTarget::Fifo)
    }

    fn is_log(&self, call: &Syscall) -> bool {
        if let Some(fd) = standard_stream(&self.path)
            && let Some(file) = call.copy_fd(fd)
            && rustix::fs::fstat(file).is_ok_and(|stat| call.is_log(&stat))
        {
            return true;
        }
        call.credentials().is_some() && self.flags.contains(OFlags::WRONLY) && leads_to_log(&self.thread_path(call))
    }

    fn blocking_fifo(&self, call: &Syscall) -> Option<Fifo> {
        if self.flags.intersects(OFlags::NONBLOCK | OFlags::RDWR | OFlags::PATH | OFlags::DIRECTORY) {
            return None;
        }
        // A FIFO is rare, and nobody looks for one among the installed files.
        if self.is_below(&["/usr", "/lib", "/etc"]) {
            return None;
        }
        let candidate = if call.credentials().is_some() {
            // The absolute links of a container start at its own root.
            let opened = self.thread_path(call).open(OFlags::empty())?;
            Fifo { path: format!("/proc/self/fd/{}", opened.as_raw_fd()).into(), _opened: Some(opened) }
        } else {
            let relative = self.given.strip_prefix("/").unwrap_or(&self.given);
            Fifo { path: Path::new(&self.start).join(relative), _opened: None }
        };
        let stat = rustix::fs::stat(&candidate.path).ok()?;
        FileType::from_raw_mode(stat.st_mode).is_fifo().then_some(candidate)
    }

    fn is_below(&self, folders: &[&str]) -> bool {
        folders.iter().any(|folder| self.path.starts_with(folder))
    }

    fn thread_path(&self, call: &Syscall) -> ThreadPath {
        ThreadPath { tid: call.tid, path: self.path.clone() }
    }
}

/// Lets the handlers see an `openat2` as the `openat` that does the same, if there is one.
pub(crate) fn simplify_openat2(call: &mut Syscall) {
    let [directory, path, how, size, ..] = call.args;
    if call.number != nr::SYS_openat2 || size != size_of::<OpenHow>() as u64 {
        return;
    }
    let Ok(OpenHow { flags, mode, resolve: 0 }) = call.memory().read(how) else { return };
    // `openat` would ignore the bits that `openat2` refuses.
    let max_mode = if flags as i32 & libc::O_CREAT == 0 { 0 } else { 0o7777 };
    if i32::try_from(flags).is_ok() && mode <= max_mode {
        call.number = nr::SYS_openat;
        call.args = [directory, path, flags, mode, 0, 0];
    }
}

/// Opens `/dev/stdout` or a path like it. Programs expect a pipe or a terminal there, so the log is
/// appended to and never truncated.
pub(crate) fn reopen_log(call: &mut Syscall, open: &OpenCall) -> CallResult {
    let appending = (open.flags - OFlags::TRUNC) | OFlags::APPEND;
    let request = call.request().with_argument(open.flags_position(), appending.bits().into());
    Ok(call.execute_as(request).into())
}

/// Opens a temporary file with this text in place of the one that the call names. `adopt` gets its
/// real path first.
pub(crate) fn open_generated(
    call: &mut Syscall,
    open: &OpenCall,
    text: &str,
    run_folder: &Path,
    adopt: impl FnOnce(&Path),
) -> CallResult {
    let (real, seen_as) = match call.credentials() {
        Some(_) => (format!("/proc/{}/root{GENERATED_IN_CONTAINER}", call.tid).into(), GENERATED_IN_CONTAINER.into()),
        None => (about(run_folder).join("generated"), about(Path::new(HOME)).join("generated")),
    };
    let errno = |error: io::Error| Errno::from_io_error(&error).unwrap_or(Errno::IO);
    // No link that a program has put there is followed.
    let mut file = File::create_new(&real).map_err(errno)?;
    file.write_all(text.as_bytes()).map_err(errno)?;
    // Our umask must not show.
    rustix::fs::fchmod(&file, Mode::from_raw_mode(0o644))?;
    adopt(&real);
    let result = call.execute_with_path(open.path_position, &seen_as);
    std::fs::remove_file(real).map_err(errno)?;
    Ok(result.into())
}

/// Opening a FIFO waits for the other end. While the thread is blocked in the tracer, the tracer
/// holds its end open, so that the other side finds it.
pub(crate) fn open_fifo(call: &mut Syscall, open: &OpenCall, fifo: &Fifo, clock: &Clock) -> CallResult {
    let open_end = |mode| rustix::fs::open(&fifo.path, mode | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty());
    let had_writer = |held: &OwnedFd| !is_ready(held, PollFlags::IN).difference(PollFlags::ERR).is_empty();
    // A writer may have come and gone meanwhile. The tracer then stands in for it.
    if call.has_waited() && call.pending().fifo.as_ref().is_some_and(had_writer) {
        let _writer = open_end(OFlags::WRONLY)?;
        return Ok(call.execute().into());
    }
    if !call.take_would_block() {
        return Ok(call.attempt(call.request()).into());
    }
    if call.pending().fifo.is_none() {
        // Only with a reader can the writing end be opened without waiting.
        let reader = open_end(OFlags::RDONLY)?;
        let held = if open.flags.contains(OFlags::WRONLY) { open_end(OFlags::WRONLY)? } else { reader };
        call.pending().fifo = Some(held);
    }
    let wait = Wait { wake_on: WakeOn::Activity, deadline: Deadline::Never, restartable: true };
    Ok(call.wait(clock, wait).or_return(0))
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
    if path.path.starts_with("/proc/1/fd") {
        return true;
    }
    if path.path.starts_with("/dev") {
        return false;
    }
    let Some(name) = path.name() else { return false };
    let Ok(link) = rustix::fs::readlinkat(name.directory, name.name, Vec::new()) else { return false };
    let target = PathBuf::from(OsString::from_vec(link.into_bytes()));
    standard_stream(&target).is_some() || target.parent() == Some(Path::new("/proc/1/fd"))
}
