//! Runs external client programs as connections. Requests go to a program's standard input, and
//! responses come from its standard output.
//!
//! A program is started on the first write, and again after it exits. Its input and output are one
//! end of a socket pair, so the engine treats it like any other connection. Its standard error goes
//! to a log.
//!
//! A separate thread spawns the programs, so that the engine does not block and they do not inherit
//! its priority.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use base::NodeId;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};

/// Makes the command of the client program for a group and a node.
pub type MakeCommand = Box<dyn Fn(u32, NodeId) -> Command + Send>;

/// The programs of an engine.
pub struct Programs {
    make: MakeCommand,
    sandbox: Option<sut::spawning::Spawner>,
    spawner: Option<Spawner>,
    /// How the first program failed, for the case that none ever responds.
    failure: Arc<Mutex<Option<String>>>,
    answered: bool,
}

struct Spawner {
    requests: Sender<(ProgramKey, Command)>,
    thread: JoinHandle<()>,
}

/// The group and the node that a program serves.
type ProgramKey = (u32, u16);

/// How often to check whether a program has exited.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long to wait for a killed program.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

impl Programs {
    /// Programs that these commands start, in a run's sandbox if it has one.
    pub fn new(make: MakeCommand, sandbox: Option<sut::spawning::Spawner>) -> Programs {
        Programs { make, sandbox, spawner: None, failure: Arc::default(), answered: false }
    }

    /// Starts or replaces the program of a group and a node, and returns the engine's socket.
    pub(crate) fn dial(&mut self, group: u32, node: NodeId) -> io::Result<OwnedFd> {
        let (ours, theirs) =
            socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None).map_err(io::Error::from)?;
        rustix::io::ioctl_fionbio(&ours, true)?;
        let mut command = (self.make)(group, node);
        command.stdin(Stdio::from(theirs.try_clone()?)).stdout(Stdio::from(theirs));
        let spawner = match &self.spawner {
            Some(spawner) => spawner,
            // Created lazily, so that it inherits the network namespace of the engine's thread.
            None => self.spawner.insert(Spawner::new(Arc::clone(&self.failure), self.sandbox.clone())?),
        };
        let gone = |_| io::Error::other("the thread that starts client programs has ended");
        spawner.requests.send(((group, node.0), command)).map_err(gone)?;
        Ok(ours)
    }

    /// Notes that a program has responded, so later exits are not startup failures.
    pub(crate) fn answered(&mut self) {
        self.answered = true;
    }

    /// The first failure, if no program has ever responded.
    pub(crate) fn failure(&self) -> Option<String> {
        let failure = self.failure.lock().unwrap_or_else(PoisonError::into_inner);
        failure.clone().filter(|_| !self.answered)
    }
}

impl Drop for Programs {
    fn drop(&mut self) {
        if let Some(Spawner { requests, thread }) = self.spawner.take() {
            drop(requests);
            let _ = thread.join();
        }
    }
}

impl Spawner {
    fn new(failure: Arc<Mutex<Option<String>>>, sandbox: Option<sut::spawning::Spawner>) -> io::Result<Spawner> {
        let (requests, inbox) = mpsc::channel();
        let run = move || {
            sut::spawning::set_spawner(sandbox);
            let _ = rustix::process::setpriority_process(None, 0);
            run(&inbox, &failure);
        };
        let thread = base::thread::Builder::named("client-programs").spawn(run)?;
        Ok(Spawner { requests, thread })
    }
}

/// Spawns programs on request and supervises them until the channel closes.
fn run(inbox: &Receiver<(ProgramKey, Command)>, failure: &Mutex<Option<String>>) {
    let mut running: BTreeMap<ProgramKey, Child> = BTreeMap::new();
    let fail = |text: String| _ = failure.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(text);
    loop {
        match inbox.recv_timeout(EXIT_POLL_INTERVAL) {
            Ok((key, command)) => {
                // The previous program may be stuck on a request.
                if let Some(child) = running.remove(&key) {
                    kill(child);
                }
                match start(command) {
                    Ok(child) => _ = running.insert(key, child),
                    Err(error) => fail(format!("it cannot be started: {error}")),
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        running.retain(|_, child| match child.try_wait() {
            Ok(Some(status)) => {
                fail(format!("it ended with {}", describe_exit(status)));
                false
            }
            _ => true,
        });
    }
    running.into_values().for_each(kill);
}

fn describe_exit(status: ExitStatus) -> String {
    match status.code() {
        Some(127) => "exit code 127: the program was not found".to_string(),
        Some(code) => format!("exit code {code}"),
        None => status.to_string(),
    }
}

/// Spawns a program in its own process group, so that its children can be killed with it. It dies
/// with this thread.
fn start(mut command: Command) -> io::Result<Child> {
    // SAFETY: the closure runs between fork and exec and makes system calls only: it neither
    // allocates nor takes locks.
    unsafe {
        command.pre_exec(|| {
            rustix::process::setsid()?;
            rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
            Ok(())
        });
    }
    sut::spawning::spawn(command)
}

fn kill(mut child: Child) {
    if let Some(group) = rustix::process::Pid::from_raw(child.id() as i32) {
        let _ = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
    }
    let _ = child.kill();
    // On a hung file system it may survive SIGKILL, so the wait is bounded.
    sut::ends_within(&mut child, KILL_TIMEOUT);
}
