//! Tracks the creation, `exec` and exit of traced threads and processes.
//!
//! A traced thread that dies stays a zombie until the tracer reaps it. Its process is reported to
//! the parent, and `execve` completes, only after that.

use std::rc::Rc;
use std::time::{Duration, Instant};

use crate::kernel::{self, WaitResult};
use crate::process::thread::{NEVER, Process, Thread, ThreadState};
use crate::scheduler::watchdog::Stop;
use crate::syscall::execution::{CallResult, Outcome};
use crate::world::World;
use crate::{Event, Exit, ProgramId};

/// How long a killed thread may take to die. It dies with the tracer at the latest.
const MAX_EXIT_WAIT: Duration = Duration::from_secs(20);

impl World {
    /// Handles a thread's creation of a thread or process.
    pub(crate) fn cloned(&mut self, index: usize, event: i32) {
        let Thread { tid: creator, process: parent, node, root, .. } = self.threads[index];
        let tid = kernel::event_message(creator);
        while kernel::wait(tid, false) == WaitResult::Interrupted {}
        let child = self.add_thread(tid, parent, node, root);
        self.threads[child].credentials = self.threads[index].credentials.clone();
        if !self.roots[root].begun {
            // Process 1 has forked the program.
            self.roots[root].process = tid;
            self.suspend(index, ThreadState::Parked, NEVER);
        } else if event == libc::PTRACE_EVENT_VFORK {
            self.threads[child].vfork_parent = creator;
            self.suspend(index, ThreadState::Vfork, NEVER);
        }
    }

    /// Registers a new, stopped thread. `creator` is the process that created it.
    pub(crate) fn add_thread(&mut self, tid: i32, creator: i32, node: usize, root: usize) -> usize {
        let status = kernel::status(tid);
        let id = |field: &str| kernel::status_field(&status, field)?.split_whitespace().last()?.parse().ok();
        let mut thread = Thread::new(tid, id("NSpid").unwrap_or(tid), id("Tgid").unwrap_or(tid), node, root);
        if thread.process == tid {
            let has_signalfd = self.processes.get(&creator).is_some_and(|parent| parent.has_signalfd);
            let (own_pid, started) = (thread.own_tid, self.clock.now());
            // The child has copies of its parent's breakpoints.
            let code = self.processes.get(&creator).map(|parent| parent.code.clone()).unwrap_or_default();
            let process = Process { own_pid, parent: creator, has_signalfd, started, code, ..Process::default() };
            self.processes.insert(tid, process);
            thread.pidfd = kernel::open_pidfd(tid, 0).map(Rc::new);
        } else {
            thread.pidfd = match self.find(thread.process).map(|leader| &self.threads[leader]) {
                Some(leader) if leader.is_live() => leader.pidfd.clone(),
                _ => kernel::open_pidfd(tid, libc::PIDFD_THREAD).map(Rc::new),
            };
        }
        let index = self.threads.iter().position(Thread::is_dead).unwrap_or(self.threads.len());
        match self.threads.get_mut(index) {
            Some(slot) => *slot = thread,
            None => self.threads.push(thread),
        }
        self.run_queue.push_back(index);
        index
    }

    /// `execve` and `execveat`. On success the kernel kills the other threads, and the caller takes
    /// the id of the main thread.
    pub(crate) fn exec(&mut self, index: usize) -> CallResult {
        let Thread { tid, process, node, .. } = self.threads[index];
        let mut others = self.threads_of(process);
        others.retain(|other| *other != index);
        kernel::resume_until_call(tid, 0);
        let stop = if others.is_empty() { self.next_stop(index) } else { self.wait_for_threaded_exec(index, &others) };
        match stop {
            Stop::Stopped(status) if status >> 16 == libc::PTRACE_EVENT_EXEC => {}
            Stop::Stopped(_) => return Ok(kernel::registers(tid).map(|after| after.rax as i64).into()),
            Stop::Exited(status) => {
                self.thread_exited(index, status);
                return Ok(Outcome::Suspended);
            }
        }
        others.into_iter().for_each(|other| self.forget_thread(other));
        let own_pid = self.processes.get(&process).map_or(0, |process| process.own_pid);
        let thread = &mut self.threads[index];
        (thread.tid, thread.own_tid, thread.pidfd) = (process, own_pid, kernel::open_pidfd(process, 0).map(Rc::new));
        thread.credentials = thread.credentials.as_ref().map(|before| before.after_exec().into());
        self.processes.entry(process).and_modify(|it| (it.code, it.has_breakpoints) = (Vec::new(), false));
        self.delete_timers(process, false);
        self.release_vfork_parent(index);
        self.wake_after_exit(node);
        self.prepare_program(index);
        Ok(Outcome::Suspended)
    }

    fn wait_for_threaded_exec(&self, index: usize, others: &[usize]) -> Stop {
        let (Thread { tid, process, .. }, start) = (&self.threads[index], Instant::now());
        while start.elapsed() < MAX_EXIT_WAIT {
            let tids = others.iter().map(|other| self.threads[*other].tid);
            tids.filter(|other| other != process).for_each(|other| _ = kernel::wait(other, true));
            let waited = match kernel::wait(*tid, true) {
                WaitResult::Gone => kernel::wait(*process, true),
                waited => waited,
            };
            match waited {
                WaitResult::Status(status) if kernel::ended(status) => return Stop::Exited(Some(status)),
                WaitResult::Status(status) => return Stop::Stopped(status),
                _ => std::thread::yield_now(),
            }
        }
        Stop::Exited(None)
    }

    pub(crate) fn exit_group(&mut self, index: usize) -> CallResult {
        let Thread { tid, process, root, registers, .. } = self.threads[index];
        if process == self.roots[root].process {
            self.program_exited(root, Exit::Code(registers.rdi as i32 & 255));
        } else {
            kernel::resume(tid, 0);
            self.reap_process(process, None);
        }
        Ok(Outcome::Suspended)
    }

    /// Handles the exit of a thread. `status` is `Some` if it has already been reaped.
    pub(crate) fn thread_exited(&mut self, index: usize, status: Option<i32>) {
        let Thread { tid, process, node, .. } = self.threads[index];
        let threads = self.threads_of(process).into_iter();
        let others: Vec<usize> = threads.filter(|other| *other != index && self.threads[*other].is_live()).collect();
        // A thread that has been killed is no longer stopped.
        if others.iter().all(|other| !kernel::is_stopped(self.threads[*other].tid)) {
            return self.reap_process(process, status.filter(|_| tid == process));
        }
        if tid == process {
            self.suspend(index, ThreadState::Parked, NEVER);
            // A pidfd finds descriptors through its thread, and the main thread has lost them.
            for other in others {
                self.threads[other].pidfd =
                    kernel::open_pidfd(self.threads[other].tid, libc::PIDFD_THREAD).map(Rc::new);
                if self.threads[other].pidfd.is_none() {
                    self.note_unmodelled(other, "threads that outlive the main thread, which need Linux 6.9");
                }
            }
        } else {
            reap(vec![tid], tid);
            self.forget_thread(index);
        }
        self.wake_after_exit(node);
    }

    /// Reaps all threads of a dying process, and notifies its parent.
    fn reap_process(&mut self, process: i32, status: Option<i32>) {
        let threads = self.threads_of(process);
        let Some(&Thread { node, root, .. }) = threads.first().map(|index| &self.threads[*index]) else { return };
        if process == self.roots[root].process {
            let exit = match status.or(self.reap_program(root)) {
                Some(status) if libc::WIFEXITED(status) => Exit::Code(libc::WEXITSTATUS(status)),
                status => Exit::Signal(status.map_or(libc::SIGKILL, |status| libc::WTERMSIG(status))),
            };
            return self.program_exited(root, exit);
        }
        reap(threads.iter().map(|index| self.threads[*index].tid).collect(), process);
        threads.into_iter().for_each(|index| self.forget_thread(index));
        self.delete_timers(process, true);
        let parent = self.processes.remove(&process).map_or(0, |process| process.parent);
        self.wake_after_exit(node);
        // An orphan was adopted by process 1 or by a subreaper, and a child may have a death signal.
        let relatives = self.processes_beside(root).into_iter().filter(|other| {
            !self.processes.contains_key(&parent) || *other == parent || self.processes[other].parent == process
        });
        for relative in relatives.collect::<Vec<_>>() {
            self.signal_process(relative, libc::SIGCHLD);
        }
        self.reap_killed(root);
    }

    /// Reaps the processes of a program that `SIGKILL` has reached.
    pub(crate) fn reap_killed(&mut self, root: usize) {
        for process in self.processes_beside(root) {
            let live = self.threads_of(process).into_iter().find(|index| self.threads[*index].is_live());
            if live.is_some_and(|index| !kernel::is_stopped(self.threads[index].tid)) {
                self.reap_process(process, None);
            }
        }
    }

    fn forget_thread(&mut self, index: usize) {
        self.suspend(index, ThreadState::Dead, NEVER);
        self.release_vfork_parent(index);
        let thread = &mut self.threads[index];
        (thread.pending, thread.pidfd) = (None, None);
        self.nodes[thread.node].activity += 1;
        if let Some(process) = self.processes.get_mut(&thread.process) {
            process.exited_cpu_ns += thread.cpu_ns;
        }
    }

    fn release_vfork_parent(&mut self, index: usize) {
        let parent = std::mem::take(&mut self.threads[index].vfork_parent);
        if let Some(parent) = self.find(parent) {
            self.wake(parent);
        }
    }

    /// Records a program's exit, and kills the processes that it started.
    pub(crate) fn program_exited(&mut self, root: usize, exit: Exit) {
        if self.roots[root].exit.is_none() {
            self.roots[root].exit = Some(exit);
            self.events.push_back(Event::Ended(ProgramId(root as u32)));
        }
        self.kill_program(root);
    }

    /// Kills all processes of a program, and waits until the kernel has closed their descriptors.
    pub(crate) fn kill_program(&mut self, root: usize) {
        self.roots[root].exit.get_or_insert(Exit::Signal(libc::SIGKILL));
        self.reap_program(root);
    }

    /// Kills and reaps what is left of a program, and returns the status of its main process.
    fn reap_program(&mut self, root: usize) -> Option<i32> {
        let belongs = |index: &usize| self.threads[*index].root == root && !self.threads[*index].is_dead();
        let threads: Vec<usize> = (0..self.threads.len()).filter(belongs).collect();
        if threads.is_empty() {
            return None;
        }
        let (namespace, processes) = (self.roots[root].namespace, self.processes_of(root));
        // Process 1 cannot end before the programs that have joined its namespace are reaped.
        let joined =
            self.threads.iter().filter(|it| !it.is_dead() && it.root != root && self.roots[it.root].namespace == root);
        Vec::from_iter(joined.map(|thread| thread.root)).into_iter().for_each(|other| self.kill_program(other));
        // The end of process 1 kills its whole namespace.
        let doomed = if namespace == root { &[self.roots[root].init][..] } else { &processes };
        doomed.iter().for_each(|process| _ = kernel::signal(*process, libc::SIGKILL));
        let status = reap(threads.iter().map(|index| self.threads[*index].tid).collect(), self.roots[root].process);
        for index in threads {
            self.forget_thread(index);
            self.processes.remove(&self.threads[index].tid);
        }
        self.timers.retain(|_, timer| timer.root != root);
        if namespace != root && processes.len() > 2 {
            // Process 1 has adopted the children.
            self.signal_process(self.roots[namespace].init, libc::SIGCHLD);
        }
        status
    }
}

/// Waits for dying threads, and returns the status of one of them. It polls, because the order is
/// unknown: a main thread waits for the others, and the last thread of process 1 for all.
fn reap(mut tids: Vec<i32>, wanted_tid: i32) -> Option<i32> {
    let (start, mut wanted_status) = (Instant::now(), None);
    for round in 0.. {
        tids.retain(|tid| match kernel::wait(*tid, true) {
            WaitResult::Status(status) if kernel::ended(status) => {
                wanted_status = wanted_status.or((*tid == wanted_tid).then_some(status));
                false
            }
            waited => waited != WaitResult::Gone,
        });
        match round {
            _ if tids.is_empty() || start.elapsed() > MAX_EXIT_WAIT => break,
            ..10 => std::thread::yield_now(),
            _ => std::thread::sleep(Duration::from_micros(100)),
        }
    }
    wanted_status
}
