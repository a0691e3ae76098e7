//! Holds a goroutine so that the others run on.
//!
//! A thread that just stops keeps its processor of Go's scheduler, which may be the only one, and the
//! next collection of garbage waits for it. So the goroutine first tells the runtime that it blocks, as in
//! a system call. The two calls for that go through the runtime's protocol for debuggers, which is described
//! at `debugCallV2` in `runtime/asm_amd64.s`.
//!
//! The runtime makes the calls on a goroutine of its own. Before Go 1.22, both goroutines may go on on any thread.

use std::collections::{BTreeMap, VecDeque};

use super::functions::FunctionHit;
use super::go_functions::GoRuntime;
use crate::arch::debug_call::DebugCall;
use crate::arch::{DebugTrap, Registers};
use crate::ids::{Pid, ThreadId};
use crate::process::Thread;

/// The functions of these packages may run while the runtime has pinned the goroutine, or takes it to be in a system call.
const UNSAFE_PREFIXES: [&str; 8] = ["runtime", "internal/", "syscall.", "sync.", "sync/", "reflect.", "time.", "type:"];

#[derive(Default)]
pub(super) struct GoroutineHolds(BTreeMap<Pid, ProcessHolds>);

/// Spans are in nanoseconds.
struct ProcessHolds {
    runtime: GoRuntime,
    /// The goroutines that are in the protocol, by their addresses.
    redirected: BTreeMap<u64, Redirected>,
    /// The spans of those whose call has not begun. A call does not show for which goroutine it is made.
    pending_spans: VecDeque<i64>,
    /// The threads that are telling the runtime that they block.
    entering: BTreeMap<ThreadId, i64>,
}

struct Redirected {
    call: DebugCall,
    /// The function's address.
    entry: u64,
    /// Set if the runtime has refused the call. The thread then waits as any other.
    refused_span: Option<i64>,
}

/// What a trap of the protocol leads to.
pub(super) struct HoldStep {
    pub hit: FunctionHit,
    /// Set when the protocol is over: the thread now returns to the entry of the function.
    pub returns_to: Option<u64>,
}

impl GoroutineHolds {
    /// Redirects a thread that is at the entry of this function. Returns whether that is possible.
    pub fn begin(&mut self, thread: &Thread, function: &str, runtime: GoRuntime, span: i64) -> bool {
        if UNSAFE_PREFIXES.iter().any(|prefix| function.starts_with(prefix)) {
            return false;
        }
        let Some(registers) = Registers::read(thread.tid) else { return false };
        let Some(call) = DebugCall::begin(thread.tid, runtime.debug_call) else { return false };
        let holds = self.0.entry(thread.process).or_insert_with(|| ProcessHolds {
            runtime,
            redirected: BTreeMap::new(),
            pending_spans: VecDeque::new(),
            entering: BTreeMap::new(),
        });
        let redirected = Redirected { call, entry: registers.instruction_pointer(), refused_span: None };
        holds.redirected.insert(registers.goroutine(), redirected);
        holds.pending_spans.push_back(span);
        true
    }

    /// Handles a trap of the protocol; `None` if no goroutine of the process is in it.
    pub fn advance(&mut self, thread: &Thread) -> Option<HoldStep> {
        let holds = self.0.get_mut(&thread.process).filter(|holds| !holds.redirected.is_empty())?;
        if let Some(span) = holds.entering.remove(&thread.id) {
            DebugCall::call_last(thread.tid, holds.runtime.exit_blocking);
            return Some(HoldStep { hit: FunctionHit::Held(span), returns_to: None });
        }
        let goroutine = Registers::read(thread.tid)?.goroutine();
        match DebugCall::trap(thread.tid)? {
            DebugTrap::Ready => {
                holds.entering.insert(thread.id, holds.pending_spans.pop_front()?);
                DebugCall::call_and_trap(thread.tid, holds.runtime.enter_blocking);
            }
            DebugTrap::Refused => holds.redirected.get_mut(&goroutine)?.refused_span = holds.pending_spans.pop_back(),
            DebugTrap::Returned => {}
            DebugTrap::Finished => {
                let Redirected { call, entry, refused_span } = holds.redirected.remove(&goroutine)?;
                call.restore(thread.tid);
                let hit = refused_span.map_or(FunctionHit::Passes, FunctionHit::Held);
                return Some(HoldStep { hit, returns_to: Some(entry) });
            }
        }
        Some(HoldStep { hit: FunctionHit::Passes, returns_to: None })
    }

    /// A process has exited, or executed another program.
    pub fn forget(&mut self, process: Pid) {
        self.0.remove(&process);
    }
}
