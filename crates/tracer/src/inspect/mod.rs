//! Looks at what the programs do. Only a breakpoint or a hold changes a run.
//!
//! The fields of [`Inspection`] follow a run as it goes. [`stacks`] and [`core_file`] describe
//! stopped threads on demand.

pub(crate) mod call_log;
mod checkpoints;
mod code_patches;
pub(crate) mod core_file;
mod crashes;
mod functions;
pub mod go_functions;
mod goroutine_holds;
mod holds;
mod host_files;
mod observer;
mod output;
mod sqlite_locks;
pub(crate) mod stacks;
mod switch_sites;
pub mod symbols;
mod test_processes;
mod timeouts;
mod unmodelled;

use self::call_log::CallLog;
pub(crate) use self::checkpoints::Checkpoints;
use self::crashes::Crashes;
pub(crate) use self::functions::{FunctionBreakpoints, FunctionHit};
pub(crate) use self::holds::{HoldDraws, call_group};
use self::host_files::HostFiles;
pub(crate) use self::observer::Observer;
pub(crate) use self::output::Output;
use self::timeouts::TestTimeouts;
pub(crate) use self::unmodelled::Unmodelled;
use crate::data::TracerStats;
use crate::ids::ThreadId;
use crate::scheduler::PollingLimit;
use crate::syscall::Syscall;

/// Independent recorders. A handler borrows only those that it needs.
pub(crate) struct Inspection {
    pub calls: CallLog,
    pub checkpoints: Checkpoints,
    pub crashes: Crashes,
    pub functions: FunctionBreakpoints,
    /// The frames of the threads of tests that were held, if those are wanted.
    pub held_stacks: Option<Vec<Vec<String>>>,
    pub host_files: HostFiles,
    pub observer: Observer,
    pub output: Output,
    pub stats: TracerStats,
    pub timeouts: TestTimeouts,
    pub unmodelled: Unmodelled,
}

impl Inspection {
    /// `nodes` includes that of the clients.
    pub fn new(nodes: usize) -> Inspection {
        Inspection {
            calls: CallLog::new(nodes),
            checkpoints: Checkpoints::new(nodes),
            crashes: Crashes::default(),
            functions: FunctionBreakpoints::default(),
            held_stacks: None,
            host_files: HostFiles::default(),
            observer: Observer::new(nodes),
            output: Output::default(),
            stats: TracerStats::default(),
            timeouts: TestTimeouts::default(),
            unmodelled: Unmodelled::default(),
        }
    }

    pub fn add_thread(&mut self, thread: ThreadId) {
        self.functions.add_thread(thread);
        self.observer.add_thread(thread);
    }

    /// A thread is about to write to its program's log.
    pub fn record_output(&mut self, call: &Syscall, polling: &mut PollingLimit, now: i64) {
        let lines = self.output.record(call);
        self.observer.report_log_lines(call, lines);
        for line in lines {
            polling.note_log_line(call.thread, &line.text, now);
        }
    }
}
