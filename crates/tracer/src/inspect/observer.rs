//! Shows the nodes' changes to files, their sends and their log lines to an observer, and stops the
//! world where it asks for that. Observing alone does not change a run.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use fault::EventKind;
use rustix::fs::OFlags;

use crate::arch::nr;
use crate::data::{Breakpoint, HOME, LogLine, NodeEvent, NodeObserver, name};
use crate::ids::{PerThread, ThreadId};
use crate::kernel::{AioRequest, CWD, ThreadPath};
use crate::syscall::Syscall;

/// The methods named `stops_before` report a call, and return true if the world stops before it.
/// The handler must then do nothing: the call is dispatched again later.
pub(crate) struct Observer {
    callback: Option<NodeObserver>,
    calls: PerThread<CallBreakpoint>,
    /// The breakpoints at which the world has stopped. One write can have several calls.
    stopped_at: VecDeque<u32>,
    /// The number of nodes, without that of the clients.
    nodes: usize,
}

/// A breakpoint in the current call of a thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum CallBreakpoint {
    #[default]
    None,
    /// The world has stopped before this call, so the observer has seen it.
    Passed,
    /// The world stops when the call returns.
    After(u32),
}

impl Observer {
    /// `nodes` includes that of the clients.
    pub fn new(nodes: usize) -> Observer {
        Observer { callback: None, calls: PerThread::default(), stopped_at: VecDeque::new(), nodes: nodes - 1 }
    }

    pub fn set_callback(&mut self, callback: NodeObserver) {
        self.callback = Some(callback);
    }

    pub fn add_thread(&mut self, thread: ThreadId) {
        self.calls.insert(thread, CallBreakpoint::None);
    }

    pub fn has_stopped(&self) -> bool {
        !self.stopped_at.is_empty()
    }

    pub fn take_breakpoint(&mut self) -> Option<u32> {
        self.stopped_at.pop_front()
    }

    pub fn stop_at(&mut self, breakpoint: u32) {
        log::debug!("the world stops at breakpoint {breakpoint}");
        self.stopped_at.push_back(breakpoint);
    }

    /// Reports a call, unless it has no subject.
    pub fn stops_before(&mut self, call: &Syscall, kind: EventKind, subject: impl FnOnce() -> Option<String>) -> bool {
        if !self.is_new(call) {
            return false;
        }
        let Some(subject) = subject() else { return false };
        self.report_call(call, &event(call, kind, &subject))
    }

    /// Reports a call that changes a file.
    pub fn stops_before_path(
        &mut self,
        call: &Syscall,
        kind: EventKind,
        path: impl FnOnce() -> Option<ThreadPath>,
    ) -> bool {
        let Some(subject) = self.file_subject(call, path) else { return false };
        self.report_call(call, &event(call, kind, &subject))
    }

    /// Reports a write to a regular file.
    pub fn stops_before_write(&mut self, call: &Syscall, fd: i32, appends: bool) -> bool {
        let path = || ThreadPath::of_descriptor(call.tid, fd.into());
        let Some(subject) = self.file_subject(call, path) else { return false };
        self.report_call(call, &NodeEvent { appends, ..event(call, EventKind::Write, &subject) })
    }

    /// Reports a call whose number says how it changes a file.
    pub fn stops_before_file_call(&mut self, call: &Syscall) -> bool {
        let [first, second, third, fourth, ..] = call.args;
        let (kind, directory, path) = match call.number {
            nr::SYS_fsync | nr::SYS_fdatasync => (EventKind::Fsync, first, 0),
            nr::SYS_rename => (EventKind::Rename, CWD, second),
            nr::SYS_renameat | nr::SYS_renameat2 => (EventKind::Rename, third, fourth),
            nr::SYS_unlink | nr::SYS_rmdir => (EventKind::Unlink, CWD, first),
            nr::SYS_unlinkat => (EventKind::Unlink, first, second),
            nr::SYS_mkdir => (EventKind::Create, CWD, first),
            nr::SYS_mkdirat => (EventKind::Create, first, second),
            nr::SYS_link | nr::SYS_symlink => (EventKind::Link, CWD, second),
            nr::SYS_symlinkat => (EventKind::Link, second, third),
            nr::SYS_linkat => (EventKind::Link, third, fourth),
            nr::SYS_truncate => (EventKind::Truncate, CWD, first),
            nr::SYS_ftruncate => (EventKind::Truncate, first, 0),
            nr::SYS_fallocate => (EventKind::Allocate, first, 0),
            nr::SYS_msync => return self.stops_before(call, EventKind::Fsync, || Some("mapped file".into())),
            nr::SYS_io_submit => return self.stops_before_path(call, EventKind::Write, || aio_target(call)),
            _ => return false,
        };
        let Some(subject) = self.file_subject(call, || ThreadPath::read(call.tid, directory, path)) else {
            return false;
        };
        let exists = |directory, path| {
            ThreadPath::read(call.tid, directory, path).is_some_and(|path| path.open(OFlags::NOFOLLOW).is_some())
        };
        let fails = match kind {
            EventKind::Unlink => !exists(directory, path),
            EventKind::Create | EventKind::Link => exists(directory, path),
            EventKind::Rename if call.number == nr::SYS_rename => !exists(CWD, first),
            EventKind::Rename => !exists(first, second),
            _ => false,
        };
        self.report_call(call, &NodeEvent { fails, ..event(call, kind, &subject) })
    }

    /// Reports the lines that a thread is writing to its log, up to the first with a breakpoint.
    pub fn report_log_lines(&mut self, call: &Syscall, lines: &[LogLine]) {
        if !self.observes(call) {
            return;
        }
        let hit = lines.iter().find_map(|line| self.report(&event(call, EventKind::Log, &line.text)));
        if let Some((number, _)) = hit {
            self.calls[call.thread] = CallBreakpoint::After(number);
        }
    }

    /// Whether the world stops when the thread's call returns.
    pub fn stops_after(&self, thread: ThreadId) -> bool {
        matches!(self.calls[thread], CallBreakpoint::After(_))
    }

    pub fn call_returned(&mut self, thread: ThreadId) {
        if let CallBreakpoint::After(number) = std::mem::take(&mut self.calls[thread]) {
            self.stop_at(number);
        }
    }

    fn observes(&self, call: &Syscall) -> bool {
        self.callback.is_some() && call.is_under_test
    }

    /// Whether a call is observed, and has not been reported in an earlier dispatch.
    fn is_new(&self, call: &Syscall) -> bool {
        self.observes(call) && !call.has_waited() && self.calls[call.thread] == CallBreakpoint::None
    }

    /// The path of a new call as events name it: relative if it is in the node's data folder.
    /// The kernel's own files store nothing, and have none.
    fn file_subject(&self, call: &Syscall, path: impl FnOnce() -> Option<ThreadPath>) -> Option<String> {
        if !self.is_new(call) {
            return None;
        }
        let path =
            path()?.without_descriptor().filter(|path| !path.starts_with("/proc") && !path.starts_with("/sys"))?;
        let data = PathBuf::from_iter([HOME, "nodes", &name(call.node.into(), self.nodes), "data"]);
        let relative = path.strip_prefix(data).unwrap_or(&path);
        Some(if relative == Path::new("") { ".".into() } else { relative.display().to_string() })
    }

    fn report_call(&mut self, call: &Syscall, event: &NodeEvent<'_>) -> bool {
        match self.report(event) {
            Some((number, Breakpoint::Before)) => {
                self.calls[call.thread] = CallBreakpoint::Passed;
                self.stop_at(number);
            }
            Some((number, Breakpoint::After)) => self.calls[call.thread] = CallBreakpoint::After(number),
            None => {}
        }
        self.has_stopped()
    }

    fn report(&mut self, event: &NodeEvent<'_>) -> Option<(u32, Breakpoint)> {
        self.callback.as_mut()?(event)
    }
}

fn event<'a>(call: &Syscall, kind: EventKind, subject: &'a str) -> NodeEvent<'a> {
    let thread = (call.program, call.own_tid.into());
    NodeEvent {
        at: call.at,
        node: call.node.into(),
        thread,
        kind,
        subject,
        appends: false,
        fails: false,
        is_in_worker: call.is_in_worker,
    }
}

/// The file of the first request of an `io_submit`, if that is a write.
fn aio_target(call: &Syscall) -> Option<ThreadPath> {
    let [_, _, requests, ..] = call.args;
    let first: u64 = call.memory().read(requests).ok()?;
    let request: AioRequest = call.memory().read(first).ok()?;
    match request.opcode {
        AioRequest::PWRITE | AioRequest::PWRITEV => ThreadPath::of_descriptor(call.tid, request.fd.into()),
        _ => None,
    }
}
