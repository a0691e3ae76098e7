//! Runs nodes without sockets as ordinary processes with pipes, by the wall clock. It offers the
//! part of the tracer's interface that such nodes need.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use base::{NodeId, Time};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, kill_process_group};
use testbed::RunTag;
use testbed::sandbox::Sandbox;
use tracer::{ConnectionId, Event, Exit, Program, ProgramId};

/// How often exits and stop requests are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The limit of one read from one program, which may write without end.
const MAX_READ_BYTES: usize = 1 << 20;

/// A program with its pipes.
struct PipedProcess {
    child: Child,
    /// Bytes that its standard input has not accepted yet.
    unsent: Vec<u8>,
    received: VecDeque<u8>,
    exit: Option<Exit>,
    /// Its standard output is closed.
    closed: bool,
}

/// All programs. The id of each is also the id of its connection.
pub(crate) struct PipedProcesses {
    began: Instant,
    /// The tag by which leftover processes are found and killed.
    run: RunTag,
    programs: Vec<PipedProcess>,
    events: VecDeque<Event>,
    stop: Box<dyn Fn() -> bool>,
    sandbox: Sandbox,
}

impl PipedProcesses {
    pub(crate) fn new(run: RunTag, sandbox: Sandbox) -> PipedProcesses {
        let programs = Vec::new();
        let events = VecDeque::new();
        PipedProcesses { began: Instant::now(), run, programs, events, stop: Box::new(|| false), sandbox }
    }

    pub(crate) fn now(&self) -> Time {
        Time(self.began.elapsed().as_nanos() as u64)
    }

    pub(crate) fn stop_when(&mut self, stop: impl Fn() -> bool + 'static) {
        self.stop = Box::new(stop);
    }

    pub(crate) fn start_piped(&mut self, node: usize, program: &Program) -> io::Result<(ProgramId, ConnectionId)> {
        let log = std::fs::OpenOptions::new().create(true).append(true).open(&program.log)?;
        let mut command = Command::new(&program.program);
        command.args(&program.args).envs(program.env.iter().cloned()).current_dir(&program.dir);
        self.run.mark(command.env("ASSIZE_NODE", NodeId(node as u16).to_string()));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).process_group(0);
        let child = self.sandbox.spawner()(command)?;
        if let (Some(input), Some(output)) = (&child.stdin, &child.stdout) {
            rustix::io::ioctl_fionbio(input, true)?;
            rustix::io::ioctl_fionbio(output, true)?;
        }
        let number = self.programs.len() as u32;
        self.programs.push(PipedProcess {
            child,
            unsent: Vec::new(),
            received: VecDeque::new(),
            exit: None,
            closed: false,
        });
        Ok((ProgramId(number), ConnectionId(number)))
    }

    /// Waits until `until`, or until there is something to read.
    pub(crate) fn run_until(&mut self, until: Time) -> io::Result<()> {
        while self.events.is_empty() && self.now() < until && !(self.stop)() {
            let wait = until.since(self.now()).min(POLL_INTERVAL);
            let limit = Timespec { tv_sec: 0, tv_nsec: i64::from(wait.subsec_nanos()) };
            let mut waiting = Vec::new();
            for program in &self.programs {
                if let Some(output) = program.child.stdout.as_ref().filter(|_| !program.closed) {
                    waiting.push(PollFd::new(output, PollFlags::IN));
                }
                if let Some(input) = program.child.stdin.as_ref().filter(|_| !program.unsent.is_empty()) {
                    waiting.push(PollFd::new(input, PollFlags::OUT));
                }
            }
            match poll(&mut waiting, Some(&limit)) {
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            drop(waiting);
            self.poll_programs();
        }
        Ok(())
    }

    fn poll_programs(&mut self) {
        for (number, program) in (0..).zip(&mut self.programs) {
            program.send();
            if program.read_output() {
                self.events.push_back(Event::Heard(ConnectionId(number)));
            }
            if program.exit.is_none()
                && let Ok(Some(status)) = program.child.try_wait()
            {
                program.exit = Some(status.code().map_or(Exit::Signal(status.signal().unwrap_or(0)), Exit::Code));
                self.events.push_back(Event::Ended(ProgramId(number)));
            }
        }
    }

    pub(crate) fn take_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    pub(crate) fn send(&mut self, id: ConnectionId, bytes: &[u8]) -> bool {
        let program = &mut self.programs[id.0 as usize];
        program.unsent.extend_from_slice(bytes);
        program.send();
        program.exit.is_none()
    }

    pub(crate) fn receive(&mut self, id: ConnectionId, buffer: &mut [u8]) -> Option<usize> {
        let received = &mut self.programs[id.0 as usize].received;
        let length = received.len().min(buffer.len());
        buffer.iter_mut().zip(received.drain(..length)).for_each(|(to, from)| *to = from);
        (length > 0).then_some(length)
    }

    pub(crate) fn exit(&self, running: ProgramId) -> Option<Exit> {
        self.programs[running.0 as usize].exit
    }

    /// Kills a program's process group. Returns 1 if the program was running, else 0.
    pub(crate) fn kill(&mut self, running: ProgramId) -> usize {
        let program = &mut self.programs[running.0 as usize];
        if program.exit.is_some() {
            return 0;
        }
        program.signal(Signal::KILL);
        program.exit = Some(Exit::Signal(9));
        program.closed = true;
        program.unsent = Vec::new();
        let _ = program.child.wait();
        1
    }

    pub(crate) fn pause(&mut self, running: ProgramId, paused: bool) {
        self.programs[running.0 as usize].signal(if paused { Signal::STOP } else { Signal::CONT });
    }
}

impl PipedProcess {
    fn signal(&self, signal: Signal) {
        if let Some(group) = Pid::from_raw(self.child.id() as i32).filter(|_| self.exit.is_none()) {
            let _ = kill_process_group(group, signal);
        }
    }

    fn send(&mut self) {
        while let Some(input) = self.child.stdin.as_mut().filter(|_| !self.unsent.is_empty()) {
            match input.write(&self.unsent) {
                Ok(length) => drop(self.unsent.drain(..length)),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // It has closed its standard input.
                Err(_) => self.unsent.clear(),
            }
        }
    }

    /// Reads its standard output, and returns whether there was anything.
    fn read_output(&mut self) -> bool {
        let before = self.received.len();
        let mut block = [0; 16 << 10];
        while let Some(output) =
            self.child.stdout.as_mut().filter(|_| !self.closed && self.received.len() < before + MAX_READ_BYTES)
        {
            match output.read(&mut block) {
                Ok(0) => self.closed = true,
                Ok(length) => self.received.extend(&block[..length]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(_) => self.closed = true,
            }
        }
        self.received.len() > before
    }
}

impl Drop for PipedProcesses {
    fn drop(&mut self) {
        (0..self.programs.len() as u32).for_each(|number| _ = self.kill(ProgramId(number)));
    }
}
