//! [`World`], the tracer's main type. It holds the nodes, their programs and the virtual clock, and
//! has the methods that start programs and inject faults.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use base::{Rng, Time};
use fault::MachineRule;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use super::binds::binds;
use super::checkpoints::Checkpoints;
use super::clock::{Clock, MONOTONIC_START};
use super::kernel::WatchdogTimer;
use super::network::Traffic;
use super::power::MUTATING_CALLS;
use super::route;
use super::sockets::BlackHole;
use super::spawn::{Sandbox, SpawnPlan, become_ordinary, describe_machine};
use super::thread::{Thread, ThreadState};
use super::timers::Timer;
use super::unsynced::UndoLog;
use crate::{
    Checkpoint, ConnectionId, Event, Exit, HOME, LogLine, MachineFaultStats, Nondeterminism, Options, Program,
    ProgramId, TracerStats, address, name,
};

/// A started program and its exit status.
pub(crate) struct RootProcess {
    /// Process 1 of its namespace. Killing it kills all others.
    pub init: i32,
    /// The process whose end is the end of the program: `init` or its child.
    pub process: i32,
    pub node: usize,
    pub exit: Option<Exit>,
    /// It runs, and no longer what prepares it.
    pub begun: bool,
    /// The inode of its log.
    pub log: u64,
    pub rng: Rng,
    /// What it has written of a line that is not complete.
    pub said: Vec<u8>,
    /// How many bytes of what it wrote were kept as lines.
    pub heard: usize,
}

/// A machine with a network of its own.
pub(crate) struct Node {
    pub(super) network: OwnedFd,
    pub void: BlackHole,
    pub(super) next_port: u16,
    pub paused: bool,
    /// Counts the activity on the node. A blocked thread is polled again only after it has changed.
    pub active: u64,
    /// A program on this node uses a signalfd, which only that program can poll.
    pub reads_signals: bool,
    /// How many signals were sent there.
    pub signals: u64,
    pub rule: MachineRule,
    /// How often its clocks had been read when the rule came into force.
    pub(super) reads: u64,
    pub(super) starts: u64,
    /// The effects of its current machine rule.
    pub struck: MachineFaultStats,
    /// Whether its disk fails, and how many calls have failed because of that.
    pub disk_fails: bool,
    pub disk_errors: u64,
    /// What a power cut would undo on its disk.
    pub unsynced: UndoLog,
}

/// Unmodified programs in virtual time. Only the thread that made it can use it.
pub struct World {
    pub(crate) options: Options,
    pub(crate) clock: Clock,
    pub(crate) rng: Rng,
    pub(crate) threads: Vec<Thread>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) roots: Vec<RootProcess>,
    pub(crate) traffic: Traffic,
    pub(crate) timers: Vec<Timer>,
    /// Processes under the strict filter.
    pub(crate) closely: BTreeSet<i32>,
    /// When we saw that a file had changed: its device and number, the real time that it shows, and
    /// what programs see.
    pub(crate) files: BTreeMap<(u64, u64), (i64, i64)>,
    /// The real time of the start.
    pub(crate) born: i64,
    pub(crate) events: VecDeque<Event>,
    pub(crate) said: Vec<LogLine>,
    pub(crate) natives: usize,
    /// Our environment, if programs start as [children](World::start_as_children).
    pub(super) inherited: Option<BTreeMap<OsString, OsString>>,
    pub(crate) effort: TracerStats,
    pub(crate) checkpoint_log: Checkpoints,
    /// Returns true when the run should stop.
    pub(super) stop: Box<dyn Fn() -> bool>,
    pub(super) turns: u64,
    pub(super) picks: u64,
    /// The cores that this thread could use before.
    pub(super) cores: CpuSet,
    pub(super) _watchdog: WatchdogTimer,
}

/// Addresses differ only in their last byte, and the clients need one too.
const MAX_NODES: usize = 250;

/// The process ids of children. The step leaves room for the threads and children of each.
const FIRST_PID: u32 = 1_000;
const PID_STEP: u32 = 101;
/// Ids wrap around below the smallest usual `pid_max`, 32768.
const PID_RANGE: u32 = 30_000;

impl World {
    /// Makes the nodes and their networks. Nothing runs yet.
    ///
    /// The whole process moves into a user namespace of its own for good: it must have one thread
    /// only, and is an ordinary user from then on.
    ///
    /// # Errors
    /// If the machine does not allow it.
    pub fn new(options: Options) -> io::Result<World> {
        if options.nodes > MAX_NODES {
            let text = format!("{} nodes are more than the {MAX_NODES} that have addresses", options.nodes);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        become_ordinary()?;
        let cores = pin_to_one_core()?;
        let places = options.nodes + 1;
        let names: Vec<(String, String)> =
            (0..places).map(|node| (address(node, 0).ip().to_string(), name(node, options.nodes))).collect();
        describe_machine(&about(&options.folder)?, &names)?;
        let kept = |node| options.folder.join("nodes").join(name(node, options.nodes)).join(".unsynced");
        let nodes = (0..places).map(|node| Node::new(kept(node))).collect::<io::Result<_>>()?;
        let born = rustix::time::clock_gettime(rustix::time::ClockId::Realtime);
        Ok(World {
            clock: Clock::new(places)?,
            rng: options.seed.derive("world").rng(),
            threads: Vec::new(),
            nodes,
            roots: Vec::new(),
            traffic: Traffic::new(places)?,
            timers: Vec::new(),
            closely: BTreeSet::new(),
            files: BTreeMap::new(),
            born: born.tv_sec * 1_000_000_000 + born.tv_nsec,
            events: VecDeque::new(),
            said: Vec::new(),
            natives: 0,
            inherited: None,
            effort: TracerStats::default(),
            checkpoint_log: Checkpoints::new(places),
            stop: Box::new(|| false),
            turns: 0,
            picks: 0,
            cores,
            _watchdog: WatchdogTimer::start()?,
            options,
        })
    }

    /// From now on programs start as if they were our children on one machine: they inherit our
    /// environment, see two processors, and have different process ids. Otherwise each has a clean
    /// environment and one processor, and is process 1.
    pub fn start_as_children(&mut self) {
        self.inherited = Some(std::env::vars_os().collect());
    }

    /// The time since the start.
    pub fn now(&self) -> Time {
        Time((self.clock.now() - MONOTONIC_START) as u64)
    }

    /// The index of the node of assize's clients.
    pub fn bench(&self) -> usize {
        self.options.nodes
    }

    /// How much work it was so far.
    pub fn effort(&self) -> TracerStats {
        TracerStats { bytes: self.traffic.moved, ..self.effort }
    }

    /// The checkpoint interval in nanoseconds, and a checkpoint for each interval in which anything
    /// happened. Two runs with equal checkpoints are identical.
    pub fn marks(&self) -> (u64, &[Checkpoint]) {
        self.checkpoint_log.marks()
    }

    /// The first sign of nondeterminism: its time, its node and its cause.
    pub fn doubt(&self) -> Option<(Time, usize, Nondeterminism)> {
        self.checkpoint_log.doubt
    }

    /// The next event for the caller.
    pub fn take_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// The lines that programs have written since the last call.
    pub fn take_said(&mut self) -> Vec<LogLine> {
        std::mem::take(&mut self.said)
    }

    /// Starts a program on a node.
    ///
    /// # Errors
    /// If it cannot be started at all: [`setup_hint`](super::setup_hint) explains it. A program that
    /// is not found ends with code 127.
    pub fn start(&mut self, node: usize, program: &Program) -> io::Result<ProgramId> {
        let input: OwnedFd = std::fs::File::open("/dev/null")?.into();
        let log = open_log(&program.log)?;
        self.boot(node, program, [&input, &log, &log], &log)
    }

    /// Starts a program on a node and speaks to its standard input and output.
    ///
    /// # Errors
    /// As [`start`](World::start).
    pub fn start_spoken_to(&mut self, node: usize, program: &Program) -> io::Result<(ProgramId, ConnectionId)> {
        use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
        let log = open_log(&program.log)?;
        let (ours, theirs) = socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        let running = self.boot(node, program, [&theirs, &theirs, &log], &log)?;
        Ok((running, self.adopt(ours, node)?))
    }

    pub(super) fn boot(
        &mut self,
        node: usize,
        program: &Program,
        files: [&OwnedFd; 3],
        log: &OwnedFd,
    ) -> io::Result<ProgramId> {
        let folder = self.options.folder.clone();
        let host = name(node, self.options.nodes);
        let home = Path::new(HOME).join("nodes").join(&host);
        let nothing = BTreeMap::new();
        let inherited = self.inherited.as_ref().unwrap_or(&nothing);
        let pid = self.inherited.is_some().then(|| FIRST_PID + self.roots.len() as u32 * PID_STEP % PID_RANGE);
        let binds = binds(&folder, &host, program, inherited)?;
        let stops = if self.options.power_cuts { MUTATING_CALLS } else { &[] };
        let surroundings = Sandbox { host: &host, about: &about(&folder)?, binds, home: &home, stops, inherited, pid };
        let boot = SpawnPlan::new(program, &surroundings)?;
        self.enter(node)?;
        let process = boot.start(files, self.clock.descriptor())?;
        self.nodes[node].starts += 1;
        let seed = self.options.seed.derive("program").nth(node as u64).nth(self.nodes[node].starts);
        let running = ProgramId(self.roots.len() as u32);
        let log = rustix::fs::fstat(log)?.st_ino;
        self.roots.push(RootProcess {
            init: process,
            process,
            node,
            exit: None,
            begun: false,
            log,
            rng: seed.rng(),
            said: Vec::new(),
            heard: 0,
        });
        self.add(process, process, node, running.0 as usize);
        self.begin(running)?;
        if let Some(error) = boot.spawn_error() {
            self.events.retain(|event| *event != Event::Ended(running));
            return Err(error);
        }
        Ok(running)
    }

    /// Lets a new process go on until its program begins.
    pub(super) fn begin(&mut self, running: ProgramId) -> io::Result<()> {
        let root = running.0 as usize;
        let turn = self.clock.now();
        while let Some(thread) = self.find(self.roots[root].process).filter(|_| !self.roots[root].begun) {
            self.step(thread)?;
        }
        self.clock.set(turn);
        Ok(())
    }

    /// How a program ended, if it has.
    pub fn exit(&self, running: ProgramId) -> Option<Exit> {
        self.roots[running.0 as usize].exit
    }

    /// How many of the processes that the program began are there.
    pub fn processes(&self, running: ProgramId) -> usize {
        let of = |thread: &&Thread| {
            thread.root == running.0 as usize && !matches!(thread.state, ThreadState::Dead | ThreadState::Parked)
        };
        let mut processes: Vec<i32> = self.threads.iter().filter(of).map(|thread| thread.process).collect();
        processes.sort_unstable();
        processes.dedup();
        processes.len()
    }

    /// Ends a program and all that it has started, at once. Returns how many processes there were.
    pub fn kill(&mut self, running: ProgramId) -> usize {
        let processes = self.processes(running);
        self.bury(running.0 as usize);
        processes
    }

    /// Pauses or resumes a node.
    pub fn pause(&mut self, node: usize, paused: bool) {
        self.nodes[node].paused = paused;
    }

    /// Whether it is paused.
    pub fn is_paused(&self, node: usize) -> bool {
        self.nodes[node].paused
    }

    /// Replaces a node's machine rule. Returns the effects of the previous rule, if there was one.
    pub fn set_machine(&mut self, node: usize, rule: MachineRule) -> Option<MachineFaultStats> {
        let machine = &mut self.nodes[node];
        let before = std::mem::replace(&mut machine.rule, rule);
        let mut struck = std::mem::take(&mut machine.struck);
        if before.ahead_ns != 0 || before.drift_ppm != 0 {
            struck.reads = self.clock.reads(node) - machine.reads;
        }
        machine.reads = self.clock.reads(node);
        self.clock.set_rule(node, &rule);
        (!before.is_clear()).then_some(struck)
    }

    /// Stops the run as soon as `stop` returns true, whatever the programs do.
    pub fn stop_when(&mut self, stop: impl Fn() -> bool + 'static) {
        self.stop = Box::new(stop);
    }

    /// Where a thread is in the list.
    pub(crate) fn find(&self, tid: i32) -> Option<usize> {
        self.threads.iter().position(|thread| thread.tid == tid && thread.state != ThreadState::Dead)
    }

    /// A thread's number, its process and its node.
    pub(crate) fn who(&self, place: usize) -> (i32, i32, usize) {
        let thread = &self.threads[place];
        (thread.tid, thread.process, thread.node)
    }

    /// The sockets that this thread makes from now on are in the network of that node.
    pub(crate) fn enter(&self, node: usize) -> io::Result<()> {
        let kind = rustix::thread::LinkNameSpaceType::Network;
        Ok(rustix::thread::move_into_link_name_space(std::os::fd::AsFd::as_fd(&self.nodes[node].network), Some(kind))?)
    }

    /// The next port that a node's kernel would have drawn.
    pub(crate) fn port(&mut self, node: usize) -> u16 {
        let node = &mut self.nodes[node];
        node.next_port = if node.next_port >= 65_000 { 40_000 } else { node.next_port + 1 };
        node.next_port
    }
}

impl Drop for World {
    fn drop(&mut self) {
        (0..self.roots.len()).for_each(|root| self.bury(root));
        let _ = sched_setaffinity(None, &self.cores);
    }
}

impl Node {
    pub(super) fn new(unsynced: PathBuf) -> io::Result<Node> {
        let network = route::make()?;
        Ok(Node {
            network,
            void: BlackHole::new()?,
            next_port: 40_000,
            paused: false,
            active: 1,
            reads_signals: false,
            signals: 1,
            rule: MachineRule::CLEAR,
            reads: 0,
            starts: 0,
            struck: MachineFaultStats::default(),
            disk_fails: false,
            disk_errors: 0,
            unsynced: UndoLog::new(unsynced),
        })
    }
}

pub(super) fn about(folder: &Path) -> io::Result<PathBuf> {
    let about = folder.join("nodes").join("about");
    std::fs::create_dir_all(&about)?;
    Ok(about)
}

pub(super) fn open_log(log: &Path) -> io::Result<OwnedFd> {
    log.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    Ok(std::fs::OpenOptions::new().create(true).append(true).open(log)?.into())
}

/// Tracer and programs take turns anyway, and every program counts one core. Worlds beside each
/// other choose different ones. Returns the cores that there were to choose from.
pub(super) fn pin_to_one_core() -> io::Result<CpuSet> {
    let may = sched_getaffinity(None)?;
    let cores: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|core| may.is_set(*core)).collect();
    let Some(core) = cores.get(std::process::id() as usize % cores.len().max(1)) else { return Ok(may) };
    let mut one = CpuSet::new();
    one.set(*core);
    sched_setaffinity(None, &one)?;
    Ok(may)
}
