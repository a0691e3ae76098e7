//! [`World`], the tracer's main type. It holds the nodes, their programs and the virtual clock, and
//! has the methods that start programs and inject faults.

pub(crate) mod run;
pub(crate) mod syscalls;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use base::{Rng, Time};
use fault::MachineRule;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use crate::arch::x86_64::cpuid::Cpuid;
use crate::disk::Storage;
use crate::handlers::timers::{Timer, TimerId};
use crate::inspect::checkpoints::Checkpoints;
use crate::inspect::functions::FunctionBreakpoints;
use crate::kernel::WatchdogTimer;
use crate::network::Network;
use crate::process::thread::{Process, Thread};
use crate::spawn::mounts::mounts;
use crate::spawn::plan::{Sandbox, SpawnPlan, become_ordinary, describe_machine, raise_descriptor_limit};
use crate::time::clock::{Clock, MONOTONIC_START};
use crate::{
    Checkpoint, ConnectionId, Container, Crash, Event, Exit, FileOwner, HOME, LogLine, MachineFaultStats, NodeObserver,
    Nondeterminism, Options, Program, ProgramId, TracerStats, address, name,
};

/// A started program and its exit status.
pub(crate) struct RootProcess {
    /// Process 1 of its namespace. Killing it kills all others.
    pub init: i32,
    /// The process whose exit ends the program: `init` or its child.
    pub process: i32,
    /// The index of the program whose pid namespace it is in: its own, unless it has joined a container.
    pub namespace: usize,
    pub container: Option<Container>,
    pub node: usize,
    pub exit: Option<Exit>,
    /// Whether the program has been executed, so that namespace setup is over.
    pub begun: bool,
    /// The device and inode of its log.
    pub log: (u64, u64),
    pub rng: Rng,
    pub abort_stack: Vec<String>,
    /// The start of a line of output that has no end yet.
    pub partial_line: Vec<u8>,
    /// How many bytes of its output were kept as lines.
    pub output_bytes: usize,
}

/// A machine.
pub(crate) struct Node {
    pub paused: bool,
    /// Incremented whenever a blocked call on the node may have become able to proceed.
    pub activity: u64,
    /// Its value when the blocked calls were last polled.
    pub polled: u64,
    /// The threads that wait for descriptors or for activity.
    pub pollers: Vec<usize>,
    /// The threads that wait on a futex, the earliest first.
    pub futex_waiters: Vec<usize>,
    pub rule: MachineRule,
    /// How often its clocks had been read when the rule came into force.
    pub(crate) reads: u64,
    pub(crate) starts: u64,
    /// The intercepted system calls of its programs.
    pub(crate) calls: u64,
    /// The effects of its current machine rule.
    pub fault_stats: MachineFaultStats,
}

/// Runs unmodified programs in virtual time. Only the thread that created it can use it.
pub struct World {
    pub(crate) options: Options,
    pub(crate) clock: Clock,
    pub(crate) rng: Rng,
    /// Threads are referred to by their index here.
    pub(crate) threads: Vec<Thread>,
    /// By pid. Pids differ between runs, so nothing may depend on this order.
    pub(crate) processes: BTreeMap<i32, Process>,
    /// The runnable threads, without the one that runs.
    pub(crate) run_queue: VecDeque<usize>,
    /// The first thread of the run queue has a signal to take, and must be the next to run.
    pub(crate) signal_is_waiting: bool,
    /// The runnable threads of paused nodes.
    pub(crate) held: Vec<usize>,
    /// The waiting threads that have a timeout, ordered by its true time.
    pub(crate) due_threads: BTreeSet<(i64, usize)>,
    /// The call that is being dispatched made no progress.
    pub(crate) call_was_idle: bool,
    /// The thread that the watchdog last interrupted was asleep in the kernel.
    pub(crate) was_asleep: bool,
    /// The error that ends the run.
    pub(crate) error: Option<io::Error>,
    /// The features without a model that programs have used, each with a node.
    pub(crate) unmodelled: BTreeSet<(String, usize)>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) roots: Vec<RootProcess>,
    pub(crate) network: Network,
    pub(crate) timers: BTreeMap<TimerId, Timer>,
    /// The timers that may be armed.
    pub(crate) armed_timers: BTreeSet<TimerId>,
    pub(crate) timerfds_created: i64,
    pub(crate) storage: Storage,
    /// No timer fires before this true time.
    pub(crate) next_timer: i64,
    pub(crate) cpuid: Cpuid,
    pub(crate) events: VecDeque<Event>,
    pub(crate) log_lines: Vec<LogLine>,
    pub(crate) observer: Option<NodeObserver>,
    pub(crate) functions: FunctionBreakpoints,
    /// The breakpoint at which the world has stopped.
    pub(crate) breakpoint: Option<u32>,
    /// The latest calls of each node; empty unless they are recorded.
    pub(crate) call_logs: Vec<VecDeque<String>>,
    pub(crate) crashes: Vec<Crash>,
    /// The devices and inodes of the files that bypass the disk model.
    pub(crate) exempt_files: BTreeSet<(u64, u64)>,
    /// Our environment, if programs start as [children](World::start_as_children).
    pub(crate) inherited: Option<BTreeMap<OsString, OsString>>,
    /// While a call from a container is dispatched, the owner of the files that it creates.
    pub(crate) caller: Option<FileOwner>,
    /// Our ids outside the user namespace.
    pub(crate) real_owner: FileOwner,
    pub(crate) stats: TracerStats,
    pub(crate) checkpoint_log: Checkpoints,
    /// Returns true when the run should stop.
    pub(crate) stop: Box<dyn Fn() -> bool>,
    /// The cores that this thread could use before.
    pub(crate) cores: CpuSet,
    pub(crate) _watchdog: WatchdogTimer,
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
    /// The whole process moves permanently into a new user namespace. It must have only one thread,
    /// and is an unprivileged user from then on.
    ///
    /// # Errors
    /// If the machine does not allow it.
    pub fn new(options: Options) -> io::Result<World> {
        if options.nodes > MAX_NODES {
            let text = format!("{} nodes are more than the {MAX_NODES} that have addresses", options.nodes);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        // This fills the cache of CPU features, so that no crate executes `cpuid` while it faults.
        let _ = std::is_x86_feature_detected!("avx2");
        let real_owner = become_ordinary()?;
        raise_descriptor_limit();
        let cores = pin_to_one_core()?;
        let host_count = options.nodes + 1;
        let names: Vec<(String, String)> =
            (0..host_count).map(|node| (address(node, 0).ip().to_string(), name(node, options.nodes))).collect();
        let storage = Storage::new(&options)?;
        std::fs::create_dir_all(about(&options.folder))?;
        describe_machine(&about(&options.folder), &names)?;
        let nodes = (0..host_count).map(|_| Node::new()).collect();
        Ok(World {
            clock: Clock::new(host_count)?,
            rng: options.seed.derive("world").rng(),
            threads: Vec::new(),
            nodes,
            roots: Vec::new(),
            network: Network::new(host_count)?,
            processes: BTreeMap::new(),
            run_queue: VecDeque::new(),
            signal_is_waiting: false,
            held: Vec::new(),
            due_threads: BTreeSet::new(),
            call_was_idle: false,
            was_asleep: false,
            error: None,
            unmodelled: BTreeSet::new(),
            timers: BTreeMap::new(),
            armed_timers: BTreeSet::new(),
            timerfds_created: 0,
            storage,
            next_timer: 0,
            cpuid: Cpuid::default(),
            events: VecDeque::new(),
            log_lines: Vec::new(),
            observer: None,
            functions: FunctionBreakpoints::default(),
            breakpoint: None,
            call_logs: Vec::new(),
            crashes: Vec::new(),
            exempt_files: BTreeSet::new(),
            inherited: None,
            caller: None,
            real_owner,
            stats: TracerStats::default(),
            checkpoint_log: Checkpoints::new(host_count),
            stop: Box::new(|| false),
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

    /// The date that the wall clocks showed at the start.
    pub fn start_date(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + std::time::Duration::from_nanos(self.clock.start_date().unsigned_abs())
    }

    /// Sets the date that the wall clocks showed at the start. By default it is in June 2030.
    pub fn set_start_date(&mut self, date: SystemTime) {
        let nanos = date.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_nanos();
        self.clock.set_start_date(i64::try_from(nanos).unwrap_or(i64::MAX / 2));
        self.nodes.iter().enumerate().for_each(|(index, node)| self.clock.set_rule(index, &node.rule));
    }

    /// The time since the start.
    pub fn now(&self) -> Time {
        Time((self.clock.now() - MONOTONIC_START) as u64)
    }

    /// The index of the node of assize's clients.
    pub fn client_node(&self) -> usize {
        self.options.nodes
    }

    /// The counters of the tracer's work so far.
    pub fn stats(&self) -> TracerStats {
        TracerStats { bytes: self.network.bytes, ..self.stats }
    }

    /// The intercepted system calls of a node so far: a measure of work that repeats exactly.
    pub fn node_calls(&self, node: usize) -> u64 {
        self.nodes[node].calls
    }

    /// Makes the random choices from now on by another seed.
    pub fn reseed(&mut self, seed: base::Seed) {
        self.rng = seed.derive("world").rng();
    }

    /// As [`reseed`](World::reseed), but the programs also get other random numbers.
    pub fn fork(&mut self, seed: base::Seed) {
        self.options.seed = seed;
        self.reseed(seed);
        self.roots.iter_mut().zip(0..).for_each(|(root, number)| root.rng = seed.derive("fork").nth(number).rng());
    }

    /// The checkpoint interval in nanoseconds, and a checkpoint for each interval in which anything
    /// happened. Two runs with equal checkpoints are identical.
    pub fn checkpoints(&self) -> (u64, &[Checkpoint]) {
        self.checkpoint_log.marks()
    }

    /// The first sign of nondeterminism: its time, its node and its cause.
    pub fn nondeterminism(&self) -> Option<(Time, usize, Nondeterminism)> {
        self.checkpoint_log.nondeterminism
    }

    /// The next event for the caller.
    pub fn take_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// The lines that programs have written since the last call.
    pub fn take_log_lines(&mut self) -> Vec<LogLine> {
        std::mem::take(&mut self.log_lines)
    }

    /// The processes that have crashed so far, also those whose program has lived on.
    pub fn crashes(&self) -> &[Crash] {
        &self.crashes
    }

    /// Exempts a file from disk faults. It must lie outside the nodes' folders. `fstat` reports it
    /// as a terminal, so that the C library flushes every line.
    ///
    /// # Errors
    /// If it does not exist.
    pub fn exempt_from_disk_faults(&mut self, file: &Path) -> io::Result<()> {
        let stat = rustix::fs::stat(file)?;
        self.exempt_files.insert((stat.st_dev, stat.st_ino));
        Ok(())
    }

    /// Starts a program on a node.
    ///
    /// # Errors
    /// If it cannot be started at all: [`setup_hint`](crate::setup_hint) explains it. A program that
    /// is not found ends with code 127.
    pub fn start(&mut self, node: usize, program: &Program) -> io::Result<ProgramId> {
        let input: OwnedFd = std::fs::File::open("/dev/null")?.into();
        let log = open_log(&program.log)?;
        self.boot(node, program, [&input, &log, &log], &log)
    }

    /// Starts a program on a node. Its standard input and output become a client connection.
    ///
    /// # Errors
    /// As [`start`](World::start).
    pub fn start_piped(&mut self, node: usize, program: &Program) -> io::Result<(ProgramId, ConnectionId)> {
        use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
        let log = open_log(&program.log)?;
        let (ours, theirs) = socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        let running = self.boot(node, program, [&theirs, &theirs, &log], &log)?;
        Ok((running, self.adopt_pipe(ours, node)?))
    }

    fn boot(&mut self, node: usize, program: &Program, files: [&OwnedFd; 3], log: &OwnedFd) -> io::Result<ProgramId> {
        let folder = self.options.folder.clone();
        let host = name(node, self.options.nodes);
        let home = Path::new(HOME).join("nodes").join(&host);
        self.prepare_disk(node)?;
        let no_variables = BTreeMap::new();
        let inherited = self.inherited.as_ref().unwrap_or(&no_variables);
        let pid = self.inherited.is_some().then(|| FIRST_PID + self.roots.len() as u32 * PID_STEP % PID_RANGE);
        let mounts = mounts(&folder, &host, program, inherited)?;
        let sandbox = Sandbox { host: &host, mounts, machine: Some((&home, inherited)), pid, joins: None };
        let plan = SpawnPlan::new(program, &sandbox)?;
        let id = self.spawn(node, &plan, files, log)?;
        self.finish_spawn(id, &plan)
    }

    /// Creates the first process of a program. It does not run yet.
    pub(crate) fn spawn(
        &mut self,
        node: usize,
        plan: &SpawnPlan,
        files: [&OwnedFd; 3],
        log: &OwnedFd,
    ) -> io::Result<ProgramId> {
        self.network.power_on(node)?;
        let process = plan.start(files, self.clock.descriptor())?;
        self.nodes[node].starts += 1;
        let seed = self.options.seed.derive("program").nth(node as u64).nth(self.nodes[node].starts);
        let id = ProgramId(self.roots.len() as u32);
        let log = rustix::fs::fstat(log)?;
        self.storage.forget_if_empty(&log);
        let log = (log.st_dev, log.st_ino);
        self.roots.push(RootProcess {
            init: process,
            process,
            namespace: self.roots.len(),
            container: None,
            node,
            exit: None,
            begun: false,
            log,
            rng: seed.rng(),
            abort_stack: Vec::new(),
            partial_line: Vec::new(),
            output_bytes: 0,
        });
        self.add_thread(process, 0, node, id.0 as usize);
        Ok(id)
    }

    pub(crate) fn finish_spawn(&mut self, id: ProgramId, plan: &SpawnPlan) -> io::Result<ProgramId> {
        self.begin(id)?;
        if let Some(error) = plan.spawn_error() {
            self.events.retain(|event| *event != Event::Ended(id));
            return Err(error);
        }
        Ok(id)
    }

    /// Runs a new process until it has executed its program.
    pub(crate) fn begin(&mut self, running: ProgramId) -> io::Result<()> {
        let root = running.0 as usize;
        let start_time = self.clock.now();
        // The world may be stopped at the breakpoint of another program.
        let mut breakpoint = self.breakpoint.take();
        while let Some(thread) = self.find(self.roots[root].process).filter(|_| !self.roots[root].begun) {
            self.step(thread);
            breakpoint = breakpoint.or(self.breakpoint.take());
        }
        self.breakpoint = breakpoint;
        self.clock.set(start_time);
        self.error.take().map_or(Ok(()), Err)
    }

    /// How a program ended, if it has.
    pub fn exit(&self, running: ProgramId) -> Option<Exit> {
        self.roots[running.0 as usize].exit
    }

    /// The frames of the first thread of a program that `SIGABRT` or `SIGBUS` has killed.
    pub fn abort_stack(&self, running: ProgramId) -> &[String] {
        &self.roots[running.0 as usize].abort_stack
    }

    /// The number of live processes of a program.
    pub fn processes(&self, running: ProgramId) -> usize {
        let is_live = |process: &i32| self.threads_of(*process).into_iter().any(|index| self.threads[index].is_live());
        self.processes_of(running.0 as usize).into_iter().filter(is_live).count()
    }

    /// Kills a program and all its descendants at once. Returns how many processes there were.
    pub fn kill(&mut self, running: ProgramId) -> usize {
        let processes = self.processes(running);
        self.kill_program(running.0 as usize);
        processes
    }

    /// Sends SIGTERM to every process of a program, or a container's stop signal to its program.
    /// Returns how many processes there are.
    pub fn terminate(&mut self, running: ProgramId) -> usize {
        let count = self.processes(running);
        let RootProcess { process: program, container, .. } = &self.roots[running.0 as usize];
        let mut processes = self.processes_of(running.0 as usize);
        processes.retain(|process| container.is_none() || process == program);
        let signal = container.as_ref().map_or(libc::SIGTERM, |container| container.stop_signal);
        if signal == libc::SIGKILL {
            return self.kill(running);
        }
        for process in processes {
            let _ = crate::kernel::signal(process, signal);
            self.signal_process(process, signal);
        }
        count
    }

    /// Pauses or resumes a node.
    pub fn pause(&mut self, node: usize, paused: bool) {
        self.nodes[node].paused = paused;
        self.release_held();
    }

    /// Whether it is paused.
    pub fn is_paused(&self, node: usize) -> bool {
        self.nodes[node].paused
    }

    /// Replaces a node's machine rule. Returns the effects of the previous rule, if there was one.
    pub fn set_machine(&mut self, node: usize, rule: MachineRule) -> Option<MachineFaultStats> {
        let machine = &mut self.nodes[node];
        let before = std::mem::replace(&mut machine.rule, rule);
        let mut fault_stats = std::mem::take(&mut machine.fault_stats);
        if before.ahead_ns != 0 || before.drift_ppm != 0 {
            fault_stats.reads = self.clock.reads(node) - machine.reads;
        }
        machine.reads = self.clock.reads(node);
        self.clock.set_rule(node, &rule);
        self.reschedule(node);
        (!before.is_clear()).then_some(fault_stats)
    }

    /// Stops the run as soon as `stop` returns true, whatever the programs do.
    pub fn stop_when(&mut self, stop: impl Fn() -> bool + 'static) {
        self.stop = Box::new(stop);
    }

    /// The features that programs have used and the tracer does not model, each with a node.
    pub fn unmodelled(&self) -> Vec<(String, usize)> {
        self.unmodelled.iter().cloned().collect()
    }

    /// Records that a thread used an unmodelled feature. The text completes "n1 used ...".
    pub(crate) fn note_unmodelled(&mut self, index: usize, feature: impl Into<String>) {
        self.unmodelled.insert((feature.into(), self.threads[index].node));
    }

    /// The index of the thread with this id.
    pub(crate) fn find(&self, tid: i32) -> Option<usize> {
        self.threads.iter().position(|thread| thread.tid == tid && !thread.is_dead())
    }

    /// The index of the thread that has this id in the pid namespace of a program.
    pub(crate) fn find_own(&self, root: usize, own_tid: i32) -> Option<usize> {
        let is_beside = |thread: &Thread| self.roots[thread.root].namespace == self.roots[root].namespace;
        self.threads
            .iter()
            .position(|thread| thread.own_tid == own_tid && own_tid > 0 && is_beside(thread) && !thread.is_dead())
    }

    /// The indices of the threads of a process.
    pub(crate) fn threads_of(&self, process: i32) -> Vec<usize> {
        let belongs = |index: &usize| self.threads[*index].process == process && !self.threads[*index].is_dead();
        (0..self.threads.len()).filter(belongs).collect()
    }

    /// The processes of a program, in the same order in every run.
    pub(crate) fn processes_of(&self, root: usize) -> Vec<i32> {
        let leads = |thread: &&Thread| thread.root == root && thread.tid == thread.process && !thread.is_dead();
        self.threads.iter().filter(leads).map(|thread| thread.process).collect()
    }

    /// A thread's id, its process and its node.
    pub(crate) fn ids(&self, index: usize) -> (i32, i32, usize) {
        let thread = &self.threads[index];
        (thread.tid, thread.process, thread.node)
    }

    /// Duplicates a descriptor of a process into the tracer.
    pub(crate) fn copy_fd(&self, process: i32, fd: i32) -> Option<OwnedFd> {
        self.live_thread(process)?.copy_fd(fd)
    }

    /// The open descriptors of a process.
    pub(crate) fn open_fds(&self, process: i32) -> Vec<i32> {
        let folder =
            self.live_thread(process).and_then(|thread| std::fs::read_dir(format!("/proc/{}/fd", thread.tid)).ok());
        folder.into_iter().flatten().filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect()
    }

    fn live_thread(&self, process: i32) -> Option<&Thread> {
        self.threads.iter().find(|thread| thread.process == process && thread.is_live())
    }
}

impl Drop for World {
    fn drop(&mut self) {
        (0..self.roots.len()).for_each(|root| self.kill_program(root));
        let _ = sched_setaffinity(None, &self.cores);
    }
}

impl Node {
    fn new() -> Node {
        Node {
            paused: false,
            activity: 0,
            polled: 0,
            pollers: Vec::new(),
            futex_waiters: Vec::new(),
            rule: MachineRule::CLEAR,
            reads: 0,
            starts: 0,
            calls: 0,
            fault_stats: MachineFaultStats::default(),
        }
    }
}

/// The folder of the files that describe the machine.
pub(crate) fn about(folder: &Path) -> PathBuf {
    folder.join("nodes").join("about")
}

pub(crate) fn open_log(log: &Path) -> io::Result<OwnedFd> {
    log.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    Ok(std::fs::OpenOptions::new().create(true).append(true).open(log)?.into())
}

/// Pins this thread to its current core, and returns the previous affinity. Tracer and programs
/// take turns anyway, and a context switch within one core is cheapest.
pub(crate) fn pin_to_one_core() -> io::Result<CpuSet> {
    let previous = sched_getaffinity(None)?;
    let mut current_core = CpuSet::new();
    current_core.set(rustix::thread::sched_getcpu());
    sched_setaffinity(None, &current_core)?;
    Ok(previous)
}
