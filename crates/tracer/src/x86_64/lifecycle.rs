//! Tracks the creation and exit of traced threads and processes.

use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::time::Duration;

use super::kernel::{self, WaitResult};
use super::thread::{NEVER, Thread, ThreadState};
use super::world::World;
use crate::{Event, Exit, ProgramId};

impl World {
    /// A thread, process or program begins.
    pub(super) fn born(&mut self, place: usize, tid: i32, event: i32) {
        let mut beats = 0;
        while kernel::wait(tid, false) == WaitResult::Interrupted && beats < 1000 {
            beats += 1;
        }
        let Thread { process, node, root, tid: lender, .. } = self.threads[place];
        let child = self.add(tid, if event == libc::PTRACE_EVENT_CLONE { process } else { tid }, node, root);
        if self.closely.contains(&process) {
            self.closely.insert(self.threads[child].process);
        }
        self.threads[child].parent = process;
        if !self.roots[root].begun {
            // Process 1 has forked the program.
            self.roots[root].process = tid;
            self.threads[place].state = ThreadState::Parked;
        }
        if event == libc::PTRACE_EVENT_VFORK {
            kernel::go_on(lender, 0);
            self.threads[place].state = ThreadState::Native;
            self.natives += 1;
            self.threads[child].lender = lender;
        }
    }

    pub(crate) fn add(&mut self, tid: i32, process: i32, node: usize, root: usize) -> usize {
        self.turns += 1;
        let thread = Thread {
            tid,
            own_tid: own_number(tid).unwrap_or(tid),
            process,
            parent: 0,
            opened: self.open_process(tid, process),
            lender: 0,
            node,
            root,
            state: ThreadState::Ready,
            due: NEVER,
            // SAFETY: registers are plain numbers.
            registers: unsafe { std::mem::zeroed() },
            forced: 0,
            struck: 0,
            signal: 0,
            again: false,
            left: 0,
            looks: 0,
            turn: self.turns,
            rests: 0,
            seen: 0,
            signals: 0,
            used: 0,
            sets: [[0; 128]; 3],
        };
        match self.threads.iter().position(|thread| thread.state == ThreadState::Dead) {
            Some(place) => {
                self.threads[place] = thread;
                place
            }
            None => {
                self.threads.push(thread);
                self.threads.len() - 1
            }
        }
    }

    /// The threads of a process share one descriptor for it.
    pub(super) fn open_process(&self, tid: i32, process: i32) -> Option<Rc<OwnedFd>> {
        let known = self.threads.iter().find(|thread| thread.process == process && thread.state != ThreadState::Dead);
        known
            .filter(|_| tid != process)
            .map_or_else(|| kernel::open_process(process).map(Rc::new), |thread| thread.opened.clone())
    }

    /// The thread that waited in vfork() goes on.
    pub(super) fn repay(&mut self, place: usize) {
        let lender = std::mem::take(&mut self.threads[place].lender);
        if lender == 0 {
            return;
        }
        if let Some(lender) = self.find(lender).filter(|lender| self.threads[*lender].state == ThreadState::Native) {
            let mut beats = 0;
            while kernel::wait(self.threads[lender].tid, false) == WaitResult::Interrupted && beats < 1000 {
                beats += 1;
            }
            self.natives -= 1;
            self.wake(lender);
        }
    }

    /// A thread has ended.
    pub(super) fn gone(&mut self, place: usize, status: Option<i32>) {
        self.natives -= usize::from(self.threads[place].state == ThreadState::Native);
        self.threads[place].state = ThreadState::Dead;
        self.repay(place);
        let Thread { tid, process, parent, node, root, .. } = self.threads[place];
        // The kernel clears a word that others wait on to see it end.
        for other in 0..self.threads.len() {
            let thread = &self.threads[other];
            if let ThreadState::Futex { address, value, .. } = thread.state
                && thread.process == process
                && kernel::read_u32(thread.tid, address).is_some_and(|found| found != value)
            {
                self.finish(other, 0);
            }
        }
        if tid == process {
            self.closely.remove(&process);
        }
        if tid == process && parent != 0 {
            self.signalled(node, 0, parent, libc::SIGCHLD);
        }
        self.nodes[node].active += 1;
        if tid == self.roots[root].process {
            let exit = match status {
                Some(status) if libc::WIFSIGNALED(status) => Exit::Signal(libc::WTERMSIG(status)),
                Some(status) => Exit::Code(libc::WEXITSTATUS(status)),
                None => Exit::Signal(libc::SIGKILL),
            };
            self.over(root, exit);
        }
    }

    /// A program has ended: whatever it has started ends with it.
    pub(crate) fn over(&mut self, root: usize, exit: Exit) {
        if self.roots[root].exit.is_none() {
            self.roots[root].exit = Some(exit);
            self.events.push_back(Event::Ended(ProgramId(root as u32)));
        }
        self.bury(root);
    }

    /// Ends all processes of a program, and waits until the kernel has closed their sockets.
    pub(crate) fn bury(&mut self, root: usize) {
        if self.roots[root].exit.is_none() {
            self.roots[root].exit = Some(Exit::Signal(libc::SIGKILL));
        }
        let init = self.roots[root].init;
        let ours = |thread: &Thread| thread.root == root && thread.state != ThreadState::Dead;
        if !self.threads.iter().any(ours) {
            return;
        }
        kernel::signal(init, libc::SIGKILL);
        let start = std::time::Instant::now();
        // It dies with us at the latest.
        while start.elapsed() < Duration::from_secs(20) {
            let mut left = false;
            for place in 0..self.threads.len() {
                if !ours(&self.threads[place]) {
                    continue;
                }
                match kernel::wait(self.threads[place].tid, true) {
                    WaitResult::Status(status) if kernel::ended(status) => {}
                    WaitResult::Gone => {}
                    _ => {
                        left = true;
                        continue;
                    }
                }
                self.natives -= usize::from(self.threads[place].state == ThreadState::Native);
                self.threads[place].state = ThreadState::Dead;
            }
            if !left {
                break;
            }
            std::thread::yield_now();
        }
        self.timers.retain(|timer| timer.root != root);
        self.nodes[self.roots[root].node].active += 1;
        self.pump();
    }
}

/// A thread's number in its own namespace.
pub(super) fn own_number(tid: i32) -> Option<i32> {
    let text = std::fs::read_to_string(format!("/proc/{tid}/status")).ok()?;
    text.lines().find_map(|line| line.strip_prefix("NSpid:"))?.split_whitespace().last()?.parse().ok()
}
