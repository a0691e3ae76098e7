//! Spawns a traced program: as an unprivileged user, in its own namespaces, and with the seccomp
//! filter installed.

use std::collections::BTreeMap;
use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::OnceLock;

use libc::sock_filter;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::kernel;
use crate::setup_error::SetupStep;
use crate::spawn::filter;
use crate::spawn::mount_calls::MountCall;
use crate::spawn::mounts::Mount;
use crate::time::clock::DESCRIPTOR;
use crate::{FileOwner, Program};

/// The user id that programs see, whichever user runs assize.
pub const USER: u32 = 1000;

/// Moves this process into a user namespace, where it can create networks and mounts without root.
/// Returns its ids from before.
///
/// # Errors
/// If the machine does not allow it, or if this process has several threads.
pub fn become_ordinary() -> io::Result<FileOwner> {
    let (user, group) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    // SAFETY: takes a number. The kernel refuses it if there are other threads.
    if unsafe { libc::unshare(libc::CLONE_NEWUSER) } != 0 {
        return Err(SetupStep::User.refused(io::Error::last_os_error()));
    }
    std::fs::write("/proc/self/setgroups", "deny")
        .and_then(|()| std::fs::write("/proc/self/gid_map", format!("{USER} {group} 1")))
        .and_then(|()| std::fs::write("/proc/self/uid_map", format!("{USER} {user} 1")))
        .map(|()| [user, group])
        .map_err(|error| SetupStep::Identity.refused(error))
}

/// The descriptor limit with which this process started, and which programs get.
static DESCRIPTOR_LIMIT: OnceLock<Rlimit> = OnceLock::new();

/// Raises the tracer's descriptor limit to the maximum. It needs two for each connection.
pub fn raise_descriptor_limit() {
    let maximum = DESCRIPTOR_LIMIT.get_or_init(|| getrlimit(Resource::Nofile)).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// Writes the files that describe users and hosts to the programs.
pub fn describe_machine(folder: &Path, names: &[(String, String)]) -> io::Result<()> {
    let hosts: String = names.iter().map(|(address, name)| format!("{address} {name}\n")).collect();
    std::fs::write(folder.join("hosts"), format!("127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n{hosts}"))?;
    let users = format!("root:x:0:0:root:/root:/bin/sh\nassize:x:{USER}:{USER}:assize:/tmp:/bin/sh\n");
    std::fs::write(folder.join("passwd"), users)?;
    std::fs::write(folder.join("group"), format!("root:x:0:\nassize:x:{USER}:\n"))
}

/// Everything that a child needs between `fork` and `exec`. It is prepared in advance, because the
/// child must not allocate.
pub struct SpawnPlan {
    /// The paths at which the program is tried.
    programs: Vec<CString>,
    args: Vec<CString>,
    env: Vec<CString>,
    dir: CString,
    host: CString,
    mounts: Vec<MountCall>,
    filter: Vec<sock_filter>,
    /// The process id before the program's, as text. Without it the program is process 1.
    last_pid: Option<String>,
    /// A pidfd of the process whose namespaces it joins.
    joins: Option<i32>,
    is_in_container: bool,
    /// The read and write ends of the pipe on which the child reports a failed setup step.
    error_pipe: (OwnedFd, OwnedFd),
}

/// The child's end of the pipe on which it reports a failed step. It closes on `exec`.
const ERROR_FD: i32 = DESCRIPTOR + 1;

/// The step that the child reports with the error number. Non-negative values are indices of
/// mounts.
const STEP_UNSHARE: i32 = -1;
const STEP_CHDIR: i32 = -2;
const STEP_SECCOMP: i32 = -3;
const STEP_FORK: i32 = -4;

pub fn text(value: impl AsRef<OsStr>) -> io::Result<CString> {
    let invalid =
        |_| io::Error::new(io::ErrorKind::InvalidInput, "an argument of the command contains a null character");
    CString::new(value.as_ref().as_bytes()).map_err(invalid)
}

/// The host name, mounts and filter with which a program starts.
pub struct Sandbox<'a> {
    /// The name of its machine.
    pub host: &'a str,
    /// Its view of the files.
    pub mounts: Vec<Mount>,
    /// Outside a container: its home folder, and the variables of our environment that it inherits.
    pub machine: Option<(&'a Path, &'a BTreeMap<OsString, OsString>)>,
    /// Its process id, if that is not 1.
    pub pid: Option<u32>,
    /// A pidfd of the process whose namespaces it joins, instead of getting its own.
    pub joins: Option<OwnedFd>,
}

impl Sandbox<'_> {
    pub fn for_container(host: &str, mounts: Vec<Mount>) -> Sandbox<'_> {
        Sandbox { host, mounts, machine: None, pid: None, joins: None }
    }
}

/// The real capabilities of a container's programs, which the tracer then restricts:
/// `CAP_DAC_OVERRIDE` and `CAP_NET_BIND_SERVICE`.
const CONTAINER_CAPABILITIES: [u32; 2] = [1, 10];

/// In a container, a program without a slash is searched in the folders of its `PATH`.
fn candidates(program: &Program, sandbox: &Sandbox<'_>) -> io::Result<Vec<CString>> {
    let is_searched = sandbox.machine.is_none() && !program.program.as_os_str().as_bytes().contains(&b'/');
    match program.env.iter().rev().find(|(name, _)| name == "PATH").filter(|_| is_searched) {
        Some((_, path)) => path.split(':').map(|folder| text(Path::new(folder).join(&program.program))).collect(),
        None => Ok(vec![text(&program.program)?]),
    }
}

/// The defaults, overridden by inherited variables, overridden by the program's own.
fn environment(program: &Program, sandbox: &Sandbox<'_>) -> io::Result<Vec<CString>> {
    let path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into());
    let defaults = [
        ("PATH", path.as_os_str()),
        ("HOME", sandbox.machine.map(|(home, _)| home.as_os_str()).unwrap_or_default()),
        ("LANG", OsStr::new("C.UTF-8")),
        ("USER", OsStr::new("assize")),
        // A program that finds what an earlier run has compiled is not the same program.
        ("PYTHONDONTWRITEBYTECODE", OsStr::new("1")),
    ];
    let defaults =
        defaults.into_iter().filter(|_| sandbox.machine.is_some()).map(|(name, value)| (OsStr::new(name), value));
    let inherited = sandbox
        .machine
        .into_iter()
        .flat_map(|(_, inherited)| inherited)
        .map(|(name, value)| (name.as_os_str(), value.as_os_str()));
    let program_env = program.env.iter().map(|(name, value)| (OsStr::new(name), OsStr::new(value)));
    let variables: BTreeMap<&OsStr, &OsStr> = defaults.chain(inherited).chain(program_env).collect();
    variables.into_iter().map(|(name, value)| text([name, value].join(OsStr::new("=")))).collect()
}

impl SpawnPlan {
    /// Fails if an argument, variable or path contains a null character.
    pub fn new(program: &Program, sandbox: &Sandbox<'_>) -> io::Result<SpawnPlan> {
        let private = sandbox.joins.is_none().then(MountCall::make_private);
        let mounts = private.into_iter().map(Ok).chain(sandbox.mounts.iter().map(MountCall::new));
        let words = std::iter::once(program.program.as_os_str()).chain(program.args.iter().map(OsStr::new));
        Ok(SpawnPlan {
            programs: candidates(program, sandbox)?,
            args: words.map(text).collect::<io::Result<_>>()?,
            env: environment(program, sandbox)?,
            dir: text(&program.dir)?,
            host: text(sandbox.host)?,
            mounts: mounts.collect::<io::Result<_>>()?,
            filter: filter::compile(sandbox.machine.is_none()),
            joins: sandbox.joins.as_ref().map(AsRawFd::as_raw_fd),
            is_in_container: sandbox.machine.is_none(),
            last_pid: sandbox.pid.map(|pid| (pid - 1).to_string()),
            error_pipe: rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC | rustix::pipe::PipeFlags::NONBLOCK)?,
        })
    }

    /// Starts the process in this thread's network namespace and attaches to it. On return it is
    /// stopped before `exec`. `files` are its standard input, output and error.
    pub fn start(&self, files: [&OwnedFd; 3], clock: i32) -> io::Result<i32> {
        let (wait, go) = rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC)?;
        let pointers = |words: &[CString]| -> Vec<*const libc::c_char> {
            words.iter().map(|word| word.as_ptr()).chain([std::ptr::null()]).collect()
        };
        let (args, env) = (pointers(&self.args), pointers(&self.env));
        let files = files.map(AsRawFd::as_raw_fd);
        let namespace = if self.joins.is_some() { 0 } else { libc::CLONE_NEWPID };
        // SAFETY: as fork(2). The child calls nothing but `begin`, which makes system calls only,
        // on memory prepared above.
        let pid = unsafe { libc::syscall(libc::SYS_clone, namespace | libc::SIGCHLD, 0, 0, 0, 0) } as i32;
        if pid == 0 {
            // If we are killed before we trace it, the child must see the end of the pipe and exit.
            drop(go);
            // SAFETY: this is the child, and the pointers are those of living arrays that end with
            // null.
            unsafe { self.begin(files, wait.as_raw_fd(), clock, args.as_ptr(), env.as_ptr()) }
        }
        if pid < 0 {
            return Err(SetupStep::Process.refused(io::Error::last_os_error()));
        }
        let traced = kernel::seize(pid).map_err(|error| SetupStep::Trace.refused(error)).and_then(|()| {
            while kernel::wait(pid, false) == kernel::WaitResult::Interrupted {}
            // Its memory is still a copy of ours.
            if kernel::read_words::<1>(pid, (&raw const *self) as u64).is_none()
                || kernel::open_pidfd(pid, 0).and_then(|pidfd| kernel::copy_fd(&pidfd, 0)).is_none()
            {
                return Err(SetupStep::Look.refused(io::Error::last_os_error()));
            }
            rustix::io::write(&go, b"x").map(drop).map_err(io::Error::from)
        });
        if let Err(error) = traced {
            kernel::signal(pid, libc::SIGKILL);
            while kernel::wait(pid, false) == kernel::WaitResult::Interrupted {}
            return Err(error);
        }
        Ok(pid)
    }

    /// The setup step that failed, once the child has exited. `None` if setup succeeded, even if
    /// `exec` then failed.
    pub fn spawn_error(&self) -> Option<io::Error> {
        let mut report = [0; 8];
        rustix::io::read(&self.error_pipe.0, &mut report).ok().filter(|length| *length == report.len())?;
        let number = |at: usize| i32::from_ne_bytes([report[at], report[at + 1], report[at + 2], report[at + 3]]);
        let text = |text: &CString| text.to_string_lossy().into_owned();
        let step = match number(0) {
            STEP_UNSHARE => SetupStep::Separate,
            STEP_CHDIR => SetupStep::Folder(text(&self.dir)),
            STEP_SECCOMP => SetupStep::Filter,
            STEP_FORK => SetupStep::Process,
            mount => SetupStep::Mount(text(&self.mounts.get(mount as usize)?.path)),
        };
        Some(step.refused(io::Error::from_raw_os_error(number(4))))
    }

    /// The child's setup between `fork` and `exec`. If a step fails, the child reports it on
    /// `error_pipe` and exits.
    ///
    /// # Safety
    /// To be called in a new process that has no other thread; `args` and `env` end with null.
    unsafe fn begin(
        &self,
        [input, output, error]: [i32; 3],
        wait: i32,
        clock: i32,
        args: *const *const libc::c_char,
        env: *const *const libc::c_char,
    ) -> ! {
        // SAFETY: system calls on numbers and on strings and arrays that were made before.
        unsafe {
            let mut byte = 0u8;
            if libc::read(wait, (&raw mut byte).cast(), 1) != 1 {
                libc::_exit(1);
            }
            let namespaces = libc::CLONE_NEWNS | libc::CLONE_NEWUTS | libc::CLONE_NEWIPC;
            let has_namespaces = match self.joins {
                Some(pidfd) => libc::setns(pidfd, namespaces | libc::CLONE_NEWPID) == 0,
                None => libc::unshare(namespaces) == 0,
            };
            let namespace_error = *libc::__errno_location();
            // Descriptors of ours that are below 3 would be overwritten.
            let files = [input, output, error].map(|fd| libc::fcntl(fd, libc::F_DUPFD, 300));
            for (at, fd) in files.into_iter().enumerate() {
                libc::dup2(fd, at as i32);
            }
            libc::dup2(clock, DESCRIPTOR);
            libc::dup3(self.error_pipe.1.as_raw_fd(), ERROR_FD, libc::O_CLOEXEC);
            libc::syscall(libc::SYS_close_range, 3, DESCRIPTOR - 1, 0);
            libc::syscall(libc::SYS_close_range, ERROR_FD + 1, u32::MAX, 0);
            if !has_namespaces {
                *libc::__errno_location() = namespace_error;
                fail(STEP_UNSHARE);
            }
            libc::umask(0o022);
            if let Some(failed) = self.mounts.iter().position(|mount| !mount.run()) {
                fail(failed as i32);
            }
            if self.joins.is_none() {
                libc::sethostname(self.host.as_ptr(), self.host.as_bytes().len());
            }
            if libc::chdir(self.dir.as_ptr()) != 0 {
                fail(STEP_CHDIR);
            }
            if let Some(last_pid) = &self.last_pid {
                // A kernel without this file gives the program the id 2.
                let file = libc::open(c"/proc/sys/kernel/ns_last_pid".as_ptr(), libc::O_WRONLY);
                libc::write(file, last_pid.as_ptr().cast(), last_pid.len());
                libc::close(file);
            }
            // The program must not inherit the tracer's signal mask or its ignored `SIGPIPE`.
            let mut none: libc::sigset_t = std::mem::zeroed();
            libc::sigemptyset(&raw mut none);
            libc::sigprocmask(libc::SIG_SETMASK, &raw const none, std::ptr::null_mut());
            libc::signal(libc::SIGPIPE, libc::SIG_DFL);
            // `kill 0` must reach neither assize nor other nodes.
            libc::setsid();
            let _ = DESCRIPTOR_LIMIT.get().map(|limit| setrlimit(Resource::Nofile, *limit));
            libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong);
            libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV, 0, 0, 0);
            if self.is_in_container {
                // The version and the process; then the effective, permitted and inheritable sets, in halves.
                let (header, set) = ([0x2008_0522_u32, 0], CONTAINER_CAPABILITIES.iter().map(|it| 1u32 << it).sum());
                libc::syscall(libc::SYS_capset, header.as_ptr(), [set, set, set, 0, 0, 0].as_ptr());
                for capability in CONTAINER_CAPABILITIES {
                    libc::prctl(
                        libc::PR_CAP_AMBIENT,
                        libc::PR_CAP_AMBIENT_RAISE,
                        libc::c_ulong::from(capability),
                        0usize,
                        0usize,
                    );
                }
            }
            libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
            let filter = libc::sock_fprog { len: self.filter.len() as u16, filter: self.filter.as_ptr().cast_mut() };
            let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
            if libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const filter) != 0 {
                fail(STEP_SECCOMP);
            }
            // Process 1 only keeps the namespace alive: the tracer does not resume it after the fork.
            // Only a child enters a pid namespace that was joined. It becomes ours, so that we reap it.
            let parent = if self.joins.is_some() { libc::CLONE_PARENT } else { 0 };
            if self.last_pid.is_some() || self.joins.is_some() {
                // The kernel then reaps the orphans, as the init process of a container would.
                let set_children = |action| self.is_in_container.then(|| libc::signal(libc::SIGCHLD, action));
                if self.joins.is_none() {
                    set_children(libc::SIG_IGN);
                }
                if libc::syscall(libc::SYS_clone, parent | libc::SIGCHLD, 0, 0, 0, 0) != 0 {
                    fail(STEP_FORK);
                } else if self.is_in_container {
                    libc::setsid();
                }
                set_children(libc::SIG_DFL);
            }
            let mut code = 127;
            for program in &self.programs {
                libc::execve(program.as_ptr(), args, env);
                code = if *libc::__errno_location() == libc::ENOENT { code } else { 126 };
            }
            libc::_exit(code)
        }
    }
}

/// Reports the failed step and `errno` on the error pipe, and exits.
///
/// # Safety
/// To be called in a new process that has no other thread.
unsafe fn fail(step: i32) -> ! {
    // SAFETY: system calls on two numbers.
    unsafe {
        let report = [step, *libc::__errno_location()];
        libc::write(ERROR_FD, report.as_ptr().cast(), 8);
        libc::_exit(125)
    }
}
