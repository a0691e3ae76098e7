//! What a new process does between `fork` and `exec`. It must neither allocate nor log, so
//! everything is prepared in advance.

use std::ffi::{CString, OsStr, c_char};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use libc::sock_filter;

use super::c_string;
use super::host::restore_descriptor_limit;
use super::mount_calls::MountCall;
use super::terminal;
use crate::identity::{CAP_DAC_OVERRIDE, CAP_NET_BIND_SERVICE, CAP_SYS_CHROOT};
use crate::kernel::{CapabilityData, CapabilityHeader, PidFd, Plain};
use crate::process::ResourceLimits;
use crate::setup_error::SetupStep;

/// The child's end of the pipe on which it reports a failed step. It closes on `exec`.
const FAILURE_FD: i32 = 3;
/// From here on, descriptors are out of the way of those that are being arranged.
const FIRST_SPARE_FD: i32 = 300;

/// The step that the child reports with the error number. Non-negative values are indices of
/// mounts.
const STEP_UNSHARE: i32 = -1;
const STEP_CHDIR: i32 = -2;
const STEP_SECCOMP: i32 = -3;
const STEP_FORK: i32 = -4;
const STEP_TERMINAL: i32 = -5;
const STEP_EXEC: i32 = -6;
/// The program exists, but `exec` does not find a file.
const STEP_INTERPRETER: i32 = -7;

/// The exit codes of `env` and of `docker run`.
const EXIT_SETUP_FAILED: i32 = 125;
const EXIT_NOT_EXECUTABLE: i32 = 126;
const EXIT_NOT_FOUND: i32 = 127;

/// The real capabilities of a container's programs, which the tracer then restricts.
const CONTAINER_CAPABILITIES: [u32; 3] = [CAP_DAC_OVERRIDE, CAP_NET_BIND_SERVICE, CAP_SYS_CHROOT];

pub(crate) struct ChildSetup<'a> {
    /// The paths at which the program is tried.
    pub candidates: Vec<CString>,
    pub args: StringArray,
    pub env: StringArray,
    pub dir: CString,
    pub host: CString,
    pub mounts: Vec<MountCall>,
    pub filter: Vec<sock_filter>,
    /// The process id before the program's, as text. Without it the program is process 1.
    pub last_pid: Option<String>,
    pub leads_group: bool,
    /// The process whose namespaces it joins.
    pub joins: Option<&'a PidFd>,
    pub is_in_container: bool,
    pub limits: Option<ResourceLimits>,
    pub has_terminal: bool,
}

/// The descriptors that the child keeps.
pub(crate) struct ChildFds {
    pub streams: [i32; 3],
    pub failure: i32,
}

/// What the child reports before it gives up.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct ChildFailure {
    step: i32,
    errno: i32,
}

// SAFETY: two integers.
unsafe impl Plain for ChildFailure {}

/// Strings as `execve` takes them.
pub(crate) struct StringArray {
    /// Invariant: they point into `_strings`, and the last is null.
    pointers: Vec<*const c_char>,
    _strings: Vec<CString>,
}

impl StringArray {
    pub fn new(words: impl Iterator<Item = impl AsRef<OsStr>>) -> io::Result<StringArray> {
        let strings: Vec<CString> = words.map(c_string).collect::<io::Result<_>>()?;
        let pointers = strings.iter().map(|word| word.as_ptr()).chain([std::ptr::null()]).collect();
        Ok(StringArray { pointers, _strings: strings })
    }
}

impl ChildSetup<'_> {
    /// Waits for a byte from the tracer, sets the process up, and executes the program.
    ///
    /// # Safety
    /// To be called in a new process that has no other thread.
    pub unsafe fn run(&self, wait: &OwnedFd, fds: &ChildFds) -> ! {
        if rustix::io::read(wait, &mut [0u8]) != Ok(1) {
            exit(1);
        }
        let entered = self.enter_namespaces();
        // SAFETY: this function never returns to the owners of the other descriptors.
        unsafe { fds.close_all_others() };
        let failure = entered.and_then(|()| self.set_up()).map_or_else(|failure| failure, |()| self.exec());
        // SAFETY: the kernel reads the structure, which lives on.
        unsafe { libc::write(FAILURE_FD, (&raw const failure).cast(), size_of::<ChildFailure>()) };
        exit(match (failure.step, failure.errno) {
            (STEP_EXEC | STEP_INTERPRETER, libc::ENOENT) => EXIT_NOT_FOUND,
            (STEP_EXEC, _) => EXIT_NOT_EXECUTABLE,
            _ => EXIT_SETUP_FAILED,
        })
    }

    /// Why the program was not executed, if the child has got that far. This runs in the tracer.
    pub fn explain_exec(&self, failure: ChildFailure) -> Option<String> {
        Some(match (failure.step, failure.errno) {
            (STEP_INTERPRETER, _) => "its interpreter is missing: the program in its first line (which must not end \
                                      with CR LF), or the loader of the C library for which it was built"
                .into(),
            (STEP_EXEC, libc::ENOENT) if self.is_in_container => "the container has no such program".into(),
            (STEP_EXEC, libc::ENOENT) => "there is no such program".into(),
            (STEP_EXEC, libc::EACCES) => "it is no executable file, or not for this user".into(),
            (STEP_EXEC, libc::ENOEXEC) => "it is for another processor, or a script without `#!`".into(),
            (STEP_EXEC, errno) => io::Error::from_raw_os_error(errno).to_string(),
            _ => return None,
        })
    }

    /// The error for a child's report. This runs in the tracer.
    pub fn explain(&self, failure: ChildFailure) -> Option<io::Error> {
        let text = |text: &CString| text.to_string_lossy().into_owned();
        let step = match failure.step {
            STEP_UNSHARE => SetupStep::Separate,
            STEP_CHDIR => SetupStep::Folder(text(&self.dir)),
            STEP_SECCOMP => SetupStep::Filter,
            STEP_FORK => SetupStep::Process,
            STEP_TERMINAL => SetupStep::Mount("/dev/pts".into()),
            mount => SetupStep::Mount(text(&self.mounts.get(mount as usize)?.path)),
        };
        Some(step.refused(io::Error::from_raw_os_error(failure.errno)))
    }

    fn enter_namespaces(&self) -> Result<(), ChildFailure> {
        let namespaces = libc::CLONE_NEWNS | libc::CLONE_NEWUTS | libc::CLONE_NEWIPC;
        // SAFETY: takes numbers only.
        let result = unsafe {
            match self.joins {
                Some(pidfd) => libc::setns(pidfd.as_raw_fd(), namespaces | libc::CLONE_NEWPID),
                None => libc::unshare(namespaces),
            }
        };
        check(STEP_UNSHARE, result == 0)
    }

    fn set_up(&self) -> Result<(), ChildFailure> {
        self.fill_namespaces()?;
        if self.has_terminal {
            terminal::open().map_err(terminal_failure)?;
        }
        reset_process();
        if let Some(limits) = &self.limits {
            limits.enforce(None);
        }
        if self.is_in_container {
            keep_container_capabilities();
        }
        self.install_filter()?;
        if self.last_pid.is_some() || self.joins.is_some() {
            self.fork_program()?;
        }
        if self.has_terminal {
            terminal::take_control().map_err(terminal_failure)?;
        }
        Ok(())
    }

    fn fill_namespaces(&self) -> Result<(), ChildFailure> {
        // SAFETY: system calls on numbers, and on strings that live on.
        unsafe {
            for (step, mount) in (0..).zip(&self.mounts) {
                check(step, mount.run())?;
            }
            if self.joins.is_none() {
                libc::sethostname(self.host.as_ptr(), self.host.as_bytes().len());
            }
            check(STEP_CHDIR, libc::chdir(self.dir.as_ptr()) == 0)?;
            if let Some(last_pid) = &self.last_pid {
                // A kernel without this file gives the program the id 2.
                let file = libc::open(c"/proc/sys/kernel/ns_last_pid".as_ptr(), libc::O_WRONLY);
                libc::write(file, last_pid.as_ptr().cast(), last_pid.len());
                libc::close(file);
            }
        }
        Ok(())
    }

    fn install_filter(&self) -> Result<(), ChildFailure> {
        let filter = libc::sock_fprog { len: self.filter.len() as u16, filter: self.filter.as_ptr().cast_mut() };
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // SAFETY: the kernel only reads the filter, which lives on.
        let result = unsafe {
            libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
            libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const filter)
        };
        check(STEP_SECCOMP, result == 0)
    }

    /// Returns in a child. Its parent only keeps the namespace alive: the tracer does not resume it.
    fn fork_program(&self) -> Result<(), ChildFailure> {
        // Only a child enters a pid namespace that was joined. It becomes the tracer's, which reaps it.
        let parent = if self.joins.is_some() { libc::CLONE_PARENT } else { 0 };
        // SAFETY: system calls on numbers, and a fork of a process with one thread.
        unsafe {
            if self.joins.is_none() {
                // The kernel then reaps the orphans, as an init process would.
                libc::signal(libc::SIGCHLD, libc::SIG_IGN);
            }
            check(STEP_FORK, libc::syscall(libc::SYS_clone, parent | libc::SIGCHLD, 0, 0, 0, 0) == 0)?;
            if self.is_in_container || self.leads_group {
                libc::setsid();
            }
            libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        }
        Ok(())
    }

    /// Returns only if no candidate can be executed, with the failure of the last that exists.
    fn exec(&self) -> ChildFailure {
        let mut failure = ChildFailure { step: STEP_EXEC, errno: libc::ENOENT };
        for program in &self.candidates {
            // SAFETY: the strings and the arrays live on, and end with null.
            unsafe { libc::execve(program.as_ptr(), self.args.pointers.as_ptr(), self.env.pointers.as_ptr()) };
            match errno() {
                libc::ENOENT if exists(program) => {
                    failure = ChildFailure { step: STEP_INTERPRETER, errno: libc::ENOENT }
                }
                libc::ENOENT | libc::ENOTDIR => {}
                errno => failure = ChildFailure { step: STEP_EXEC, errno },
            }
        }
        failure
    }
}

impl ChildFds {
    /// Moves these descriptors to their numbers, and closes the rest.
    ///
    /// # Safety
    /// No other descriptor may be used or dropped afterwards.
    unsafe fn close_all_others(&self) {
        // SAFETY: system calls on numbers.
        unsafe {
            // Descriptors of ours that are below 4 would be overwritten.
            let failure = libc::fcntl(self.failure, libc::F_DUPFD, FIRST_SPARE_FD);
            let streams = self.streams.map(|fd| libc::fcntl(fd, libc::F_DUPFD, FIRST_SPARE_FD));
            for (number, fd) in (0..).zip(streams) {
                libc::dup2(fd, number);
            }
            libc::dup3(failure, FAILURE_FD, libc::O_CLOEXEC);
            libc::syscall(libc::SYS_close_range, FAILURE_FD + 1, u32::MAX, 0);
        }
    }
}

/// Drops what the process has inherited from the tracer, and what would differ between runs.
fn reset_process() {
    // SAFETY: system calls on numbers, and on a set that lives on.
    unsafe {
        // The program must not inherit the tracer's signal mask.
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&raw mut none);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const none, std::ptr::null_mut());
        // `kill 0` must reach neither assize nor other nodes.
        libc::setsid();
        libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong);
        // Reads of the processor's clock then fault, and are emulated.
        libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV, 0, 0, 0);
    }
    restore_descriptor_limit();
    reset_signal_actions();
}

/// An ignored signal stays so across `exec`: our `SIGPIPE`, or the `SIGHUP` of a caller under `nohup`.
fn reset_signal_actions() {
    // The kernel's `struct sigaction`. The C library would refuse the signals that it uses itself.
    let default_action = [0u64; 4];
    for signal in 1..=u64::BITS {
        // SAFETY: the kernel only reads the action, which lives on.
        unsafe { libc::syscall(libc::SYS_rt_sigaction, signal, default_action.as_ptr(), 0usize, size_of::<u64>()) };
    }
}

/// Ambient capabilities survive `exec`.
fn keep_container_capabilities() {
    let set = CONTAINER_CAPABILITIES.iter().map(|capability| 1 << capability).sum();
    let header = CapabilityHeader { version: CapabilityHeader::VERSION_3, pid: 0 };
    let data = [CapabilityData { effective: set, permitted: set, inheritable: set }, CapabilityData::zeroed()];
    // SAFETY: the kernel reads the structures, which live on.
    unsafe {
        libc::syscall(libc::SYS_capset, &raw const header, data.as_ptr());
        for capability in CONTAINER_CAPABILITIES.map(libc::c_ulong::from) {
            libc::prctl(libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_RAISE, capability, 0usize, 0usize);
        }
    }
}

fn check(step: i32, succeeded: bool) -> Result<(), ChildFailure> {
    if succeeded { Ok(()) } else { Err(ChildFailure { step, errno: errno() }) }
}

/// The tracer does not stop this call, so the folders of `PATH` before a program's own change no run.
fn exists(path: &CString) -> bool {
    // SAFETY: the kernel reads the string, and writes at most one byte.
    unsafe { libc::readlink(path.as_ptr(), [0].as_mut_ptr(), 1) >= 0 || errno() == libc::EINVAL }
}

fn terminal_failure(error: rustix::io::Errno) -> ChildFailure {
    ChildFailure { step: STEP_TERMINAL, errno: error.raw_os_error() }
}

fn errno() -> i32 {
    io::Error::last_os_error().raw_os_error().unwrap_or(0)
}

/// Exits without the handlers of the C library, which belong to the tracer.
fn exit(code: i32) -> ! {
    // SAFETY: takes a number.
    unsafe { libc::_exit(code) }
}
