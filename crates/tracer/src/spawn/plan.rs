//! Forks the first process of a program, and attaches to it.

use std::ffi::{CString, OsStr};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use libc::sock_filter;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use rustix::pipe::{PipeFlags, pipe_with};

use super::c_string;
use super::child::{ChildFailure, ChildFds, ChildSetup, StringArray};
use super::mount_calls::MountCall;
use super::sandbox::Sandbox;
use crate::data::{Container, Program};
use crate::ids::Pid;
use crate::kernel::{Memory, PidFd, Plain, ptrace, signals};
use crate::process::ContainerConsole;
use crate::setup_error::SetupStep;

/// The standard input, output and error of a new program.
pub(crate) struct Streams {
    input: OwnedFd,
    /// Whether the output goes back through `input`, instead of to the log.
    is_piped: bool,
    pub log: OwnedFd,
}

impl Streams {
    /// No input, and all output is appended to a log.
    pub fn logged(log: &Path) -> io::Result<Streams> {
        Ok(Streams { input: File::open("/dev/null")?.into(), is_piped: false, log: open_log(log)? })
    }

    /// Input and output go through a socket, and errors to a log.
    pub fn piped(socket: OwnedFd, log: &Path) -> io::Result<Streams> {
        Ok(Streams { input: socket, is_piped: true, log: open_log(log)? })
    }

    /// Also returns the tracer's end, if the input stays open.
    pub fn for_container(container: &Container, log: &Path) -> io::Result<(Streams, Option<ContainerConsole>)> {
        let logged = Streams::logged(log)?;
        let (input, ours) = if container.has_terminal {
            socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?
        } else if container.has_open_input {
            pipe_with(PipeFlags::CLOEXEC)?
        } else {
            return Ok((logged, None));
        };
        let terminal_log = container.has_terminal.then(|| open_log(log).map(File::from)).transpose()?;
        Ok((Streams { input, ..logged }, Some(ContainerConsole { _input: ours, terminal_log })))
    }

    fn raw_fds(&self) -> [i32; 3] {
        let output = if self.is_piped { &self.input } else { &self.log };
        [&self.input, output, &self.log].map(AsRawFd::as_raw_fd)
    }
}

/// A program that is ready to be forked.
pub(crate) struct SpawnPlan<'a> {
    child: ChildSetup<'a>,
    /// The program, as the user has written it.
    name: String,
    /// The ends of the pipe on which the child reports a failed setup step.
    failure_reader: OwnedFd,
    failure_writer: OwnedFd,
}

impl<'a> SpawnPlan<'a> {
    /// Fails if an argument, variable or path contains a null character.
    pub fn new(program: &Program, sandbox: &'a Sandbox, filter: Vec<sock_filter>) -> io::Result<SpawnPlan<'a>> {
        let words = std::iter::once(program.program.as_os_str()).chain(program.args.iter().map(OsStr::new));
        let child = ChildSetup {
            candidates: candidates(program, sandbox)?,
            args: StringArray::new(words)?,
            env: environment(program, sandbox)?,
            dir: c_string(&program.dir)?,
            host: c_string(&sandbox.host)?,
            mounts: mount_calls(sandbox)?,
            filter,
            last_pid: sandbox.pid.map(|pid| (pid - 1).to_string()),
            leads_group: sandbox.leads_group,
            joins: sandbox.joins.as_ref(),
            is_in_container: sandbox.container.is_some(),
            limits: sandbox.limits(),
            has_terminal: sandbox.joins.is_none() && sandbox.container.as_ref().is_some_and(|it| it.has_terminal),
        };
        let (failure_reader, failure_writer) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK)?;
        Ok(SpawnPlan { child, name: program.program.display().to_string(), failure_reader, failure_writer })
    }

    /// Starts the process in this thread's network namespace and attaches to it. On return it is
    /// stopped before `exec`.
    pub fn start(&self, streams: &Streams) -> io::Result<Pid> {
        let (wait, go) = pipe_with(PipeFlags::CLOEXEC)?;
        let fds = ChildFds { streams: streams.raw_fds(), failure: self.failure_writer.as_raw_fd() };
        let namespace = if self.child.joins.is_some() { 0 } else { libc::CLONE_NEWPID };
        // SAFETY: as fork(2). The child makes system calls only, on memory that was prepared before.
        let pid = unsafe { libc::syscall(libc::SYS_clone, namespace | libc::SIGCHLD, 0, 0, 0, 0) } as i32;
        if pid == 0 {
            // If we are killed before we trace it, the child must see the end of the pipe and exit.
            drop(go);
            // SAFETY: this is the child.
            unsafe { self.child.run(&wait, &fds) }
        }
        if pid < 0 {
            return Err(SetupStep::Process.refused(io::Error::last_os_error()));
        }
        let child = Pid(pid);
        if let Err(error) = self.attach(child, &go) {
            signals::send(child, libc::SIGKILL);
            ptrace::wait(child.into());
            return Err(error);
        }
        Ok(child)
    }

    fn attach(&self, child: Pid, go: &OwnedFd) -> io::Result<()> {
        ptrace::seize(child.into()).map_err(|error| SetupStep::Trace.refused(error))?;
        ptrace::wait(child.into());
        let refused = || SetupStep::Look.refused(io::Error::last_os_error());
        // Its memory is still a copy of ours.
        Memory::of(child.into()).read::<u64>((&raw const *self) as u64).map_err(|_| refused())?;
        PidFd::of_process(child).and_then(|pidfd| pidfd.copy_fd(0)).ok_or_else(refused)?;
        rustix::io::write(go, b"x")?;
        Ok(())
    }

    /// The setup step that failed, once the child has exited. `None` if setup succeeded. If `exec` then
    /// failed, the program's log gets the cause.
    pub fn spawn_error(&self, streams: &Streams) -> Option<io::Error> {
        let mut failure = ChildFailure::zeroed();
        if rustix::io::read(&self.failure_reader, failure.as_bytes_mut()) != Ok(size_of::<ChildFailure>()) {
            return None;
        }
        let Some(cause) = self.child.explain_exec(failure) else { return self.child.explain(failure) };
        let _ = rustix::io::write(&streams.log, format!("cannot execute `{}`: {cause}\n", self.name).as_bytes());
        None
    }
}

/// In a container, a program without a slash is searched in the folders of its `PATH`.
fn candidates(program: &Program, sandbox: &Sandbox) -> io::Result<Vec<CString>> {
    let is_searched = sandbox.container.is_some() && !program.program.as_os_str().as_bytes().contains(&b'/');
    if is_searched && let Some((_, path)) = program.env.iter().rfind(|(name, _)| name == "PATH") {
        return path.split(':').map(|folder| c_string(Path::new(folder).join(&program.program))).collect();
    }
    Ok(vec![c_string(&program.program)?])
}

fn environment(program: &Program, sandbox: &Sandbox) -> io::Result<StringArray> {
    let mut variables = sandbox.environment.clone();
    variables.extend(program.env.iter().map(|(name, value)| (name.into(), value.into())));
    StringArray::new(variables.into_iter().map(|(name, value)| [name, value].join(OsStr::new("="))))
}

fn mount_calls(sandbox: &Sandbox) -> io::Result<Vec<MountCall>> {
    let mut calls = Vec::new();
    if sandbox.joins.is_none() {
        calls.push(MountCall::make_private());
    }
    for mount in &sandbox.mounts {
        calls.push(MountCall::new(mount)?);
    }
    Ok(calls)
}

fn open_log(log: &Path) -> io::Result<OwnedFd> {
    if let Some(folder) = log.parent() {
        std::fs::create_dir_all(folder)?;
    }
    Ok(File::options().create(true).append(true).open(log)?.into())
}
