//! The table of all threads, processes and programs.

use std::collections::{BTreeMap, VecDeque};
use std::os::fd::OwnedFd;
use std::rc::Rc;

use super::console::ContainerConsole;
use super::limits::ResourceLimits;
use super::process_ids::ProcessIds;
use super::program::StartedProgram;
use super::thread::{Life, Process, SHELLS, Thread};
use crate::arch::Registers;
use crate::data::{Container, Exit, ProgramId};
use crate::ids::{NodeIndex, OwnTid, PerNode, PerThread, Pid, ThreadId, Tid};
use crate::kernel::procfs::{self, ThreadStatus};
use crate::kernel::{FileId, PidFd, Plain};

/// A change that other parts must follow before any thread runs again.
#[derive(Clone, Copy)]
pub(crate) enum ProcessEvent {
    /// A thread has executed a new program, and is stopped before its first instruction.
    Executed(ThreadId),
    ProcessReaped(Pid),
    /// A program has ended by itself.
    ProgramExited(ProgramId),
    /// No thread of a program is left.
    ProgramReaped(ProgramId),
    /// A thread has outlived its main thread, and this kernel cannot copy its descriptors.
    DescriptorsLost(NodeIndex),
}

/// Whatever this lists is in the order of the threads' slots, which is the same in every run.
pub(crate) struct Processes {
    threads: PerThread<Thread>,
    /// Invariant: it has the process of each thread that is not reaped.
    processes: BTreeMap<Pid, Process>,
    programs: Vec<StartedProgram>,
    calls: PerNode<u64>,
    pub ids: PerNode<ProcessIds>,
    client_node: NodeIndex,
    events: VecDeque<ProcessEvent>,
}

impl std::ops::Index<ThreadId> for Processes {
    type Output = Thread;

    fn index(&self, thread: ThreadId) -> &Thread {
        &self.threads[thread]
    }
}

/// Queries.
impl Processes {
    /// The threads that have not been reaped.
    pub fn threads(&self) -> impl Iterator<Item = &Thread> {
        self.threads.iter().filter(|thread| thread.life != Life::Reaped)
    }

    pub fn threads_of(&self, process: Pid) -> impl Iterator<Item = &Thread> {
        self.threads().filter(move |thread| thread.process == process)
    }

    /// The other threads of a thread's process.
    pub fn siblings(&self, thread: ThreadId) -> impl Iterator<Item = &Thread> {
        self.threads_of(self[thread].process).filter(move |other| other.id != thread)
    }

    pub fn live_threads_on(&self, node: NodeIndex) -> impl Iterator<Item = &Thread> {
        self.threads().filter(move |thread| thread.node == node && thread.is_live())
    }

    pub fn live_thread(&self, process: Pid) -> Option<&Thread> {
        self.threads_of(process).find(|thread| thread.is_live())
    }

    pub fn find(&self, tid: Tid) -> Option<&Thread> {
        self.threads().find(|thread| thread.tid == tid)
    }

    /// The thread that has this id in the pid namespace of a program.
    pub fn find_own(&self, program: ProgramId, own_tid: OwnTid) -> Option<&Thread> {
        self.threads().find(|thread| thread.own_tid == own_tid && self.sees(program, thread))
    }

    fn sees(&self, program: ProgramId, thread: &Thread) -> bool {
        thread.is_visible() && self.program(thread.program).namespace == self.program(program).namespace
    }

    /// Whether a thread runs on a node under test, and is no longer a copy of the tracer.
    pub fn is_under_test(&self, thread: &Thread) -> bool {
        thread.node != self.client_node && self.program(thread.program).has_begun
    }

    pub fn process(&self, process: Pid) -> Option<&Process> {
        self.processes.get(&process)
    }

    pub fn parent(&self, process: Pid) -> Option<Pid> {
        self.process(process)?.parent
    }

    pub fn of_program(&self, program: ProgramId) -> Vec<Pid> {
        let main_threads = self.threads().filter(|thread| thread.is_main() && thread.program == program);
        main_threads.map(|thread| thread.process).collect()
    }

    /// The processes in the pid namespace of a program.
    pub fn visible_to(&self, program: ProgramId) -> Vec<Pid> {
        let main_threads = self.threads().filter(|thread| thread.is_main() && self.sees(program, thread));
        main_threads.map(|thread| thread.process).collect()
    }

    /// The virtual CPU time of a process.
    pub fn cpu_ns(&self, process: Pid) -> i64 {
        let running: i64 = self.threads_of(process).map(Thread::cpu_ns).sum();
        running + self.processes[&process].exited_cpu_ns
    }

    /// Duplicates a descriptor of a process into the tracer.
    pub fn copy_fd(&self, process: Pid, fd: i32) -> Option<OwnedFd> {
        self.live_thread(process)?.pidfd.as_ref()?.copy_fd(fd)
    }

    pub fn open_fds(&self, process: Pid) -> Vec<i32> {
        self.live_thread(process).map(|thread| procfs::open_fds(thread.tid)).unwrap_or_default()
    }

    pub fn programs(&self) -> &[StartedProgram] {
        &self.programs
    }

    pub fn program(&self, program: ProgramId) -> &StartedProgram {
        &self.programs[program.0 as usize]
    }

    /// If a program is in a container with an init process: the process to which that passes signals on.
    pub fn child_of_init(&self, program: ProgramId) -> Option<Pid> {
        let owner = self.program(self.program(program).namespace);
        owner.container.as_ref()?.has_init.then_some(owner.main)
    }

    pub fn runs_container(&self, node: NodeIndex) -> bool {
        self.programs.iter().rev().any(|it| it.node == node && it.container.is_some() && it.exit.is_none())
    }

    /// The intercepted system calls of a node so far.
    pub fn calls_of(&self, node: NodeIndex) -> u64 {
        self.calls[node]
    }
}

/// Changes.
impl Processes {
    /// `nodes` includes that of the clients.
    pub fn new(nodes: usize) -> Processes {
        Processes {
            threads: PerThread::default(),
            processes: BTreeMap::new(),
            programs: Vec::new(),
            calls: PerNode::from_fn(nodes, |_| 0),
            ids: PerNode::from_fn(nodes, |_| ProcessIds::new()),
            client_node: NodeIndex(nodes - 1),
            events: VecDeque::new(),
        }
    }

    pub fn take_event(&mut self) -> Option<ProcessEvent> {
        self.events.pop_front()
    }

    pub fn add_program(&mut self, node: NodeIndex, init: Pid, log: FileId, container: Option<Container>) -> ProgramId {
        let id = ProgramId(self.programs.len() as u32);
        log::debug!("{node}: program {} starts", id.0);
        self.programs.push(StartedProgram {
            exit_time: None,
            id,
            node,
            init,
            main: init,
            namespace: id,
            container,
            log,
            console: None,
            has_begun: false,
            is_main_reaped: false,
            exit: None,
        });
        id
    }

    /// Records the child that a program's first process has forked to execute it.
    pub fn set_main_process(&mut self, program: ProgramId, main: Pid) {
        let program = self.program_mut(program);
        assert!(!program.has_begun, "a running program keeps its main process");
        program.main = main;
    }

    /// Records that a program has entered the pid namespace of a container.
    pub fn join_namespace(&mut self, program: ProgramId, container: ProgramId) {
        self.program_mut(program).namespace = container;
        // The process that has forked it stays outside.
        if let Some(&Thread { id, .. }) = self.find(self.program(program).init.into()) {
            self.threads[id].own_tid = OwnTid(-1);
        }
    }

    /// Registers a new, stopped thread, and its process if that is new too.
    pub fn add_thread(&mut self, tid: Tid, program: ProgramId, creator: Option<Pid>, now: i64) -> ThreadId {
        let status = ThreadStatus::read(tid);
        let own_tid = OwnTid(status.id("NSpid").unwrap_or(tid.into()));
        let process = Pid(status.id("Tgid").unwrap_or(tid.into()));
        let pidfd = if tid == Tid::from(process) {
            self.add_process(process, own_tid, program, creator, now);
            PidFd::of_process(process).map(Rc::new)
        } else {
            match self.find(process.into()) {
                Some(main) if main.is_live() => main.pidfd.clone(),
                _ => PidFd::of_thread(tid).map(Rc::new),
            }
        };
        assert!(self.processes.contains_key(&process), "a new thread joins a known process");
        let node = self.program(program).node;
        self.ids[node].note(own_tid);
        let reaped = self.threads.iter().find(|thread| thread.life == Life::Reaped);
        let id = reaped.map_or(self.threads.next_slot(), |thread| thread.id);
        let thread = Thread {
            id,
            tid,
            own_tid,
            process,
            node,
            program,
            pidfd,
            registers: Registers::zeroed(),
            calls: 0,
            last_call: 0,
            life: Life::Live,
            vfork_parent: None,
        };
        log::debug!("{thread}: is created in process {}", self.processes[&process].own_pid);
        self.threads.insert(id, thread);
        id
    }

    fn add_process(&mut self, pid: Pid, own_pid: OwnTid, program: ProgramId, parent: Option<Pid>, started: i64) {
        let has_signalfd = parent.is_some_and(|parent| self.processes[&parent].has_signalfd);
        // It still has the executable of its parent.
        let executable = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
        let is_worker = self.program(program).has_begun && !SHELLS.iter().any(|shell| executable.ends_with(shell));
        let limits = parent.and_then(|parent| self.processes[&parent].limits);
        let process = Process {
            own_pid,
            parent,
            is_worker,
            limits,
            started,
            has_signalfd,
            may_have_signal: false,
            exited_cpu_ns: 0,
        };
        self.processes.insert(pid, process);
    }

    pub fn set_limits(&mut self, process: Pid, limits: Option<ResourceLimits>) {
        self.process_mut(process).limits = limits;
    }

    pub fn limits_mut(&mut self, process: Pid) -> Option<&mut ResourceLimits> {
        self.process_mut(process).limits.as_mut()
    }

    pub fn set_console(&mut self, program: ProgramId, console: Option<ContainerConsole>) {
        self.program_mut(program).console = console;
    }

    pub fn set_vfork_parent(&mut self, child: ThreadId, parent: ThreadId) {
        self.threads[child].vfork_parent = Some(self[parent].tid);
    }

    pub fn take_vfork_parent(&mut self, child: ThreadId) -> Option<ThreadId> {
        let parent = self.threads[child].vfork_parent.take()?;
        Some(self.find(parent)?.id)
    }

    /// Records the registers with which a thread has entered a system call.
    pub fn enter_call(&mut self, thread: ThreadId, registers: Registers) {
        self.threads[thread].registers = registers;
    }

    pub fn count_call(&mut self, thread: ThreadId) {
        let thread = &mut self.threads[thread];
        thread.calls += 1;
        self.calls[thread.node] += 1;
        thread.last_call = self.calls[thread.node];
    }

    pub fn note_signalfd(&mut self, process: Pid) {
        let process = self.process_mut(process);
        process.has_signalfd = true;
        process.may_have_signal = true;
    }

    pub fn note_signal(&mut self, process: Pid) {
        self.process_mut(process).may_have_signal = true;
    }

    pub fn note_no_signal(&mut self, process: Pid) {
        self.process_mut(process).may_have_signal = false;
    }

    /// Records a successful `exec`, in which a thread takes the ids of its main thread.
    pub fn executed(&mut self, id: ThreadId) {
        debug_assert!(self.siblings(id).next().is_none(), "`exec` ends the other threads");
        let thread = &mut self.threads[id];
        thread.tid = thread.process.into();
        thread.own_tid = self.processes[&thread.process].own_pid;
        thread.pidfd = PidFd::of_process(thread.process).map(Rc::new);
        log::debug!("{thread}: executes `{}`", procfs::thread_name(thread.tid).unwrap_or_default());
        self.program_mut(self[id].program).has_begun = true;
        self.events.push_back(ProcessEvent::Executed(id));
    }

    /// Records that a main thread never runs again, although it cannot be reaped yet.
    pub fn park(&mut self, main: ThreadId) {
        assert!(self[main].is_main(), "other threads can be reaped at once");
        self.threads[main].life = Life::Parked;
        // A pidfd finds descriptors through its thread, and a thread that exits loses them.
        let siblings: Vec<ThreadId> = self.siblings(main).map(|thread| thread.id).collect();
        for id in siblings {
            let thread = &mut self.threads[id];
            thread.pidfd = PidFd::of_thread(thread.tid).map(Rc::new);
            if thread.pidfd.is_none() {
                self.events.push_back(ProcessEvent::DescriptorsLost(thread.node));
            }
        }
    }

    pub fn remove_thread(&mut self, id: ThreadId) {
        let thread = &mut self.threads[id];
        assert_ne!(thread.life, Life::Reaped, "a thread is reaped once");
        log::debug!("{thread}: has ended");
        thread.life = Life::Reaped;
        thread.pidfd = None;
        let cpu_ns = thread.cpu_ns();
        self.process_mut(self[id].process).exited_cpu_ns += cpu_ns;
    }

    pub fn remove_process(&mut self, process: Pid) {
        debug_assert!(self.threads_of(process).next().is_none(), "its threads are removed first");
        self.processes.remove(&process);
        self.events.push_back(ProcessEvent::ProcessReaped(process));
    }

    /// Records that a program has ended by itself, unless it has ended before.
    pub fn program_exited(&mut self, program: ProgramId, exit: Exit) {
        if self.set_exit(program, exit) {
            self.events.push_back(ProcessEvent::ProgramExited(program));
        }
    }

    pub fn set_exit_time(&mut self, program: ProgramId, time: base::Time) {
        self.program_mut(program).exit_time = Some(time);
    }

    /// Records that the tracer kills a program, unless it has ended before.
    pub fn program_killed(&mut self, program: ProgramId) {
        self.set_exit(program, Exit::Signal(libc::SIGKILL));
    }

    /// Records that other processes of a program outlive its main one.
    pub fn main_reaped(&mut self, program: ProgramId) {
        self.program_mut(program).is_main_reaped = true;
    }

    pub fn program_reaped(&mut self, program: ProgramId) {
        debug_assert!(self.threads().all(|thread| thread.program != program), "its threads are removed first");
        self.events.push_back(ProcessEvent::ProgramReaped(program));
    }

    /// Returns whether the program was still running.
    fn set_exit(&mut self, program: ProgramId, exit: Exit) -> bool {
        let program = self.program_mut(program);
        if program.exit.is_some() {
            return false;
        }
        log::debug!("{}: program {} ends with {exit:?}", program.node, program.id.0);
        program.exit = Some(exit);
        true
    }

    fn process_mut(&mut self, process: Pid) -> &mut Process {
        self.processes.get_mut(&process).expect("a process outlives its threads")
    }

    fn program_mut(&mut self, program: ProgramId) -> &mut StartedProgram {
        &mut self.programs[program.0 as usize]
    }
}
