//! The single thread that spawns the processes of a run.
//!
//! `PR_SET_PDEATHSIG` kills a child when the *thread* that forked it ends. Nodes are therefore
//! forked by a thread that lives as long as the testbed, and the kernel kills them however assize
//! dies. A [`Sandbox`](crate::sandbox::Sandbox) confines this thread, and with it all that it starts.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;

use rustix::process::Signal;
use rustix::thread::{LinkNameSpaceType, UnshareFlags};
use sut::spawning::Spawner;

use crate::user::User;

type Work = Box<dyn FnOnce() + Send>;

pub(crate) struct Supervisor {
    /// `None` only while dropping.
    requests: Option<Sender<Work>>,
    thread: Option<JoinHandle<()>>,
    /// Each command gets these, unless it sets them itself.
    variables: Vec<(OsString, OsString)>,
}

/// What sets a node's process apart from the other processes of a run.
pub(crate) struct NodeIdentity {
    pub network: Option<Arc<OwnedFd>>,
    pub user: Option<User>,
    /// The `cgroup.procs` of each control group that it joins.
    pub control_groups: Vec<File>,
}

impl Supervisor {
    pub fn new(variables: Vec<(OsString, OsString)>) -> io::Result<Self> {
        let (requests, inbox) = mpsc::channel::<Work>();
        let thread = base::thread::Builder::named("supervisor").spawn(|| inbox.into_iter().for_each(|work| work()))?;
        Ok(Supervisor { requests: Some(requests), thread: Some(thread), variables })
    }

    /// Does the work on its thread, and waits for it.
    pub fn run<T: Send + 'static>(&self, work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
        let gone = || io::Error::other("the supervisor thread is gone");
        let (reply, answer) = mpsc::channel();
        let requests = self.requests.as_ref().ok_or_else(gone)?;
        // A caller that has gone away leaves a child behind; the registry's tag finds it.
        requests.send(Box::new(move || drop(reply.send(work())))).map_err(|_| gone())?;
        answer.recv().map_err(|_| gone())?
    }

    /// Starts commands in a network namespace, or else in the network of the machine.
    pub fn spawner(self: &Arc<Self>, network: Option<Arc<OwnedFd>>) -> Spawner {
        let supervisor = Arc::clone(self);
        Arc::new(move |command| supervisor.spawn(in_network(command, network.clone())))
    }

    /// Starts the command in its own session.
    pub fn spawn_node(&self, command: Command, identity: NodeIdentity) -> io::Result<Child> {
        let NodeIdentity { network, user, control_groups } = identity;
        let mut command = in_network(command, network);
        let parent_pid = std::process::id();
        // SAFETY: the closure runs between fork and exec and makes system calls only: it neither
        // allocates nor takes locks.
        unsafe {
            command.pre_exec(move || {
                rustix::process::setsid()?;
                for group in &control_groups {
                    rustix::io::write(group, b"0")?;
                }
                if let Some(user) = &user {
                    // An IPC namespace frees a killed server's shared memory. Containers may forbid it.
                    let _ = rustix::thread::unshare_unsafe(UnshareFlags::NEWIPC);
                    user.assume()?;
                }
                // Set after the change of user, which clears the parent-death signal.
                rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
                // If assize died before the line above, the signal will never come.
                let parent = rustix::process::getppid();
                if parent.is_none_or(|parent| parent.as_raw_nonzero().get() as u32 != parent_pid) {
                    return Err(io::ErrorKind::BrokenPipe.into());
                }
                Ok(())
            });
        }
        self.spawn(command)
    }

    fn spawn(&self, mut command: Command) -> io::Result<Child> {
        for (name, value) in &self.variables {
            if command.get_envs().all(|(own, _)| own != name) {
                command.env(name, value);
            }
        }
        self.run(move || command.spawn())
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        drop(self.requests.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn in_network(mut command: Command, network: Option<Arc<OwnedFd>>) -> Command {
    if let Some(network) = network {
        let enter =
            move || rustix::thread::move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network));
        // SAFETY: the closure runs between fork and exec and makes one system call.
        unsafe { command.pre_exec(move || Ok(enter()?)) };
    }
    command
}
