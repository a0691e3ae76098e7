//! Shows the nodes' changes to files, their sends and their log lines to an observer, and stops the
//! world where it asks for that. Observing alone does not change a run.

use std::path::Path;

use fault::EventKind;

use crate::disk::{CWD, ThreadPath};
use crate::kernel;
use crate::process::thread::Thread;
use crate::world::World;
use crate::{Breakpoint, EventObserver, HOME, NodeEvent, NodeObserver, ProgramId, name};

/// A breakpoint in the current call of a thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CallBreakpoint {
    #[default]
    None,
    /// The world has stopped before this call, so the observer has seen it.
    Passed,
    /// The world stops when the call returns.
    After(u32),
}

impl World {
    /// Passes every event of the nodes to `observer` from now on. At a breakpoint
    /// [`run_until`](World::run_until) returns, and does nothing until the breakpoint is taken.
    pub fn observe_nodes(&mut self, observer: NodeObserver) {
        self.observer = Some(observer);
    }

    /// As [`observe_nodes`](World::observe_nodes), with only the node, the kind and the subject of each event.
    pub fn observe_events(&mut self, mut observer: EventObserver) {
        self.observe_nodes(Box::new(move |event| observer(event.node, event.kind, event.subject)));
    }

    /// The number of the breakpoint at which the world has stopped.
    pub fn take_breakpoint(&mut self) -> Option<u32> {
        self.breakpoint.take()
    }

    /// Reports a call whose number says how it changes a file. Returns true if the world stops
    /// before it.
    pub(crate) fn stops_before_file_call(&mut self, index: usize) -> bool {
        let thread = &self.threads[index];
        let (tid, [first, second, third, fourth, ..]) = (thread.tid, thread.arguments());
        let (event, directory, path) = match thread.call() {
            libc::SYS_fsync | libc::SYS_fdatasync => (EventKind::Fsync, first, 0),
            libc::SYS_msync => return self.stops_before(index, EventKind::Fsync, |_| Some("mapped file".into())),
            libc::SYS_rename => (EventKind::Rename, CWD, second),
            libc::SYS_renameat | libc::SYS_renameat2 => (EventKind::Rename, third, fourth),
            libc::SYS_unlink | libc::SYS_rmdir => (EventKind::Unlink, CWD, first),
            libc::SYS_unlinkat => (EventKind::Unlink, first, second),
            libc::SYS_mkdir => (EventKind::Create, CWD, first),
            libc::SYS_mkdirat => (EventKind::Create, first, second),
            libc::SYS_link | libc::SYS_symlink => (EventKind::Link, CWD, second),
            libc::SYS_symlinkat => (EventKind::Link, second, third),
            libc::SYS_linkat => (EventKind::Link, third, fourth),
            libc::SYS_truncate => (EventKind::Truncate, CWD, first),
            libc::SYS_ftruncate => (EventKind::Truncate, first, 0),
            libc::SYS_fallocate => (EventKind::Allocate, first, 0),
            libc::SYS_io_submit => return self.stops_before(index, EventKind::Write, |world| world.aio_target(index)),
            _ => return false,
        };
        self.stops_before(index, event, |world| world.subject(index, ThreadPath::read(tid, directory, path)?))
    }

    /// Reports a write to a regular file. Returns true if the world stops before it.
    pub(crate) fn stops_before_write(&mut self, index: usize, fd: i32, appends: bool) -> bool {
        let tid = self.threads[index].tid;
        let subject = |world: &World| world.subject(index, ThreadPath::of_descriptor(tid, fd.into())?);
        self.stops_before_call(index, EventKind::Write, appends, subject)
    }

    /// The file of the first request of an `io_submit`, if that is a write.
    fn aio_target(&self, index: usize) -> Option<String> {
        const WRITES: [u16; 2] = [1, 8]; // IOCB_CMD_PWRITE, IOCB_CMD_PWRITEV
        let thread = &self.threads[index];
        let [request] = kernel::read_words(thread.tid, thread.registers.rdx)?;
        let [_, _, opcode_and_fd] = kernel::read_words(thread.tid, request)?;
        let file = ThreadPath::of_descriptor(thread.tid, (opcode_and_fd >> 32) as i64)?;
        self.subject(index, file).filter(|_| WRITES.contains(&(opcode_and_fd as u16)))
    }

    /// A path as events name it: relative if it is in the node's data folder.
    pub(crate) fn subject(&self, index: usize, path: ThreadPath) -> Option<String> {
        let (path, node) = (path.without_descriptor()?, name(self.threads[index].node, self.options.nodes));
        let relative = path.strip_prefix(Path::new(HOME).join("nodes").join(node).join("data")).unwrap_or(&path);
        Some(if relative.as_os_str().is_empty() { ".".into() } else { relative.display().to_string() })
    }

    /// Reports a call, unless it has no subject. Returns true if the world stops before it; the
    /// call is then dispatched again later.
    pub(crate) fn stops_before(
        &mut self,
        index: usize,
        event: EventKind,
        subject: impl FnOnce(&World) -> Option<String>,
    ) -> bool {
        self.stops_before_call(index, event, false, subject)
    }

    fn stops_before_call(
        &mut self,
        index: usize,
        event: EventKind,
        appends: bool,
        subject: impl FnOnce(&World) -> Option<String>,
    ) -> bool {
        let thread = &self.threads[index];
        if thread.pending.is_some() || thread.breakpoint != CallBreakpoint::None || !self.is_observed(index) {
            return false;
        }
        let hit = subject(self).and_then(|subject| self.report_event(index, event, &subject, appends));
        let Some((number, breakpoint)) = hit else { return false };
        let thread = &mut self.threads[index];
        if breakpoint == Breakpoint::After {
            thread.breakpoint = CallBreakpoint::After(number);
            return false;
        }
        (thread.breakpoint, thread.at_call) = (CallBreakpoint::Passed, true);
        self.breakpoint = Some(number);
        true
    }

    /// Reports the lines that a thread is writing to its log, up to the first with a breakpoint.
    pub(crate) fn report_log_lines(&mut self, index: usize, lines: &str) {
        if self.is_observed(index)
            && let Some((number, _)) =
                lines.lines().find_map(|line| self.report_event(index, EventKind::Log, line, false))
        {
            self.threads[index].breakpoint = CallBreakpoint::After(number);
        }
    }

    /// Stops the world if the thread's call has a breakpoint and has returned.
    pub(crate) fn stop_if_returned(&mut self, index: usize) {
        let thread = &mut self.threads[index];
        if !thread.at_call
            && thread.pending.is_none()
            && let CallBreakpoint::After(number) = std::mem::take(&mut thread.breakpoint)
        {
            self.breakpoint = Some(number);
        }
    }

    fn is_observed(&self, index: usize) -> bool {
        self.observer.is_some() && self.is_node_program(index)
    }

    /// Whether a thread runs on a node, and is no longer a copy of the tracer.
    pub(crate) fn is_node_program(&self, index: usize) -> bool {
        let thread = &self.threads[index];
        thread.node != self.client_node() && self.roots[thread.root].begun
    }

    fn report_event(
        &mut self,
        index: usize,
        kind: EventKind,
        subject: &str,
        appends: bool,
    ) -> Option<(u32, Breakpoint)> {
        let (Thread { node, root, own_tid, .. }, at) = (&self.threads[index], self.now());
        let thread = (ProgramId(*root as u32), *own_tid);
        self.observer.as_mut()?(&NodeEvent { at, node: *node, thread, kind, subject, appends })
    }
}
