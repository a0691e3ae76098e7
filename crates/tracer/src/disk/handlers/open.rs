//! Handles the opens that create or truncate a file, or make its writes synchronous.

use std::os::fd::OwnedFd;
use std::path::PathBuf;

use fault::EventKind;
use libc::{O_CREAT, O_PATH, O_SYNC, O_TRUNC};
use rustix::fs::{OFlags, Stat};
use rustix::io::Errno;

use super::arguments::{PathArgument, open_file};
use super::initial_files::ContainerFiles;
use crate::arch::{Request, nr};
use crate::disk::open_file::{OpenFile, file_type};
use crate::disk::{DiskEnv, Storage};
use crate::inspect::Observer;
use crate::kernel::ThreadPath;
use crate::syscall::{CallResult, Outcome, Syscall, failure};

/// Host folders that hold no node's files, so plain opens there need no tracking.
const HOST_FOLDERS: [&str; 4] = ["/usr", "/lib", "/etc", "/opt"];
const O_TMPFILE: i32 = libc::O_TMPFILE & !libc::O_DIRECTORY;

/// The arguments of any call that opens a file.
struct OpenArguments {
    path: ThreadPath,
    flags: i32,
    /// The argument that holds the flags, if one does.
    flags_position: Option<usize>,
}

/// `open` and `openat`, whose path has been made absolute.
pub(crate) fn open_on_disk(
    call: &mut Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    observer: &mut Observer,
    path: PathBuf,
) -> CallResult {
    let position = if call.number == nr::SYS_openat { 2 } else { 1 };
    let path = ThreadPath { tid: call.tid, path };
    let arguments = OpenArguments { path, flags: call.args[position] as i32, flags_position: Some(position) };
    open(call, storage, env, observer, &arguments)
}

/// `creat` and `openat2`.
pub(crate) fn open_variant(
    call: &mut Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    observer: &mut Observer,
) -> CallResult {
    let Some(arguments) = OpenArguments::from_variant(call) else { return Ok(Outcome::Run) };
    open(call, storage, env, observer, &arguments)
}

/// `F_GETFL`, including the flags that the tracer hides from the kernel.
pub(crate) fn get_file_flags(call: &Syscall) -> CallResult {
    let [fd, ..] = call.args;
    let Some(file) = open_file(call, fd).filter(OpenFile::is_regular) else { return Ok(Outcome::Run) };
    Ok(Outcome::Return(file.virtual_flags().into()))
}

fn open(
    call: &mut Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    observer: &mut Observer,
    arguments: &OpenArguments,
) -> CallResult {
    let path = &arguments.path;
    if let Some(mut files) = ContainerFiles::from_call(call, storage, env.processes) {
        files.before_open(path, arguments.flags)?;
    }
    if !arguments.may_change() && !arguments.writes() && HOST_FOLDERS.iter().any(|folder| path.path.starts_with(folder))
    {
        return Ok(Outcome::Run);
    }
    let (existing, before) = find_existing(storage, arguments).unzip();
    if let Some(stat) = &before {
        // This reports a file of another node.
        storage.locate(env, stat);
    }
    if !arguments.changes(before.as_ref()) {
        return Ok(Outcome::Run);
    }
    if let Some(kind) = arguments.event(before.as_ref())
        && observer.stops_before_path(call, kind, || Some(path.clone()))
    {
        return Ok(Outcome::Suspended);
    }
    let resize = match existing {
        Some(file) if arguments.has(O_TRUNC) => storage.plan_resize(env, file, 0),
        _ => None,
    };
    // The new descriptor may take the number of one that was closed.
    storage.disks[call.node].flush_closed_files(env.processes);
    let result = call.execute_as(arguments.without_sync(call));
    if result == Some(failure(Errno::OPNOTSUPP)) && before.is_some_and(|folder| storage.is_overlay(folder.st_dev)) {
        call.note_unmodelled("`O_TMPFILE`, which fails in an overlay before Linux 6.10");
    }
    let Some(fd @ 0..) = result else { return Ok(result.into()) };
    let Some(file) = open_file(call, fd as u64) else { return Ok(result.into()) };
    if arguments.flags_position.is_some() && arguments.has(O_SYNC) {
        file.mark_synchronous(arguments.flags);
    }
    if let Some(resize) = resize {
        storage.resized(env, resize);
    }
    match before {
        Some(directory) if arguments.has(O_TMPFILE) => storage.unnamed_file_created(env.caller, &directory, &file.stat),
        Some(_) => {}
        None => record_new_file(call, storage, env, &file)?,
    }
    Ok(result.into())
}

/// The file that is at the path already. That of a private copy is made ready for a write.
fn find_existing(storage: &mut Storage, arguments: &OpenArguments) -> Option<(OwnedFd, Stat)> {
    let find = || {
        let file = arguments.path.open(OFlags::empty())?;
        let stat = rustix::fs::fstat(&file).ok()?;
        Some((file, stat))
    };
    let (file, stat) = find()?;
    if arguments.writes() && storage.may_be_original(&stat) {
        storage.prepare_write(arguments.path.tid, &file);
        return find();
    }
    Some((file, stat))
}

/// The name comes from the descriptor, because the path may have ended in a symbolic link.
fn record_new_file(call: &Syscall, storage: &mut Storage, env: &mut DiskEnv, file: &OpenFile) -> Result<(), Errno> {
    let path = ThreadPath::of_descriptor(call.tid, file.fd.into());
    let Some(name) = path.and_then(|path| path.name()) else { return Ok(()) };
    if let Some(mut files) = ContainerFiles::from_call(call, storage, env.processes) {
        files.touch(&name.directory)?;
    }
    if let Some(target) = storage.name_target(env, name) {
        storage.file_created(env.caller, &target, &file.stat);
    }
    Ok(())
}

impl OpenArguments {
    fn from_variant(call: &Syscall) -> Option<OpenArguments> {
        let [first, ..] = call.args;
        if call.number == nr::SYS_creat {
            let path = PathArgument::in_cwd(first).read(call)?;
            return Some(OpenArguments { path, flags: O_CREAT | O_TRUNC, flags_position: None });
        }
        let (path, flags) = PathArgument::from_openat2(call)?;
        Some(OpenArguments { path: path.read(call)?, flags, flags_position: None })
    }

    /// Whether it has any of these flags.
    fn has(&self, flags: i32) -> bool {
        self.flags & flags != 0
    }

    fn writes(&self) -> bool {
        self.has(libc::O_ACCMODE | O_TRUNC) && !self.has(O_PATH)
    }

    fn may_change(&self) -> bool {
        self.has(O_CREAT | O_TRUNC | O_TMPFILE | O_SYNC) && !self.has(O_PATH)
    }

    /// Whether it concerns the disk, given what is at its path.
    fn changes(&self, before: Option<&Stat>) -> bool {
        let affects = |stat: &Stat| self.has(O_TMPFILE) || (file_type(stat).is_file() && self.has(O_TRUNC | O_SYNC));
        self.may_change() && before.is_none_or(affects)
    }

    fn event(&self, before: Option<&Stat>) -> Option<EventKind> {
        match before {
            None if self.has(O_CREAT) => Some(EventKind::Create),
            Some(_) if self.has(O_TRUNC) => Some(EventKind::Truncate),
            _ => None,
        }
    }

    /// The call for the kernel, which is not to wait for the real disk.
    fn without_sync(&self, call: &Syscall) -> Request {
        match self.flags_position {
            Some(position) => call.request().with_argument(position, (self.flags & !O_SYNC) as u64),
            None => call.request(),
        }
    }
}
