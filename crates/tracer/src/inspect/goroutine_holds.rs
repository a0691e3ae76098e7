//! Holds a goroutine so that the others run on.
//!
//! A thread that just stops keeps its processor of Go's scheduler, which may be the only one, and the
//! next collection of garbage waits for it. So the goroutine first tells the runtime that it blocks, as in
//! a system call. The two calls for that go through the runtime's protocol for debuggers, which is described
//! at `debugCallV2` in `runtime/asm_amd64.s`.

use std::collections::BTreeMap;

use super::functions::FunctionHit;
use super::go_functions::GoRuntime;
use crate::arch::DebugTrap;
use crate::arch::debug_call::DebugCall;
use crate::ids::ThreadId;
use crate::process::Thread;

/// The functions of these packages may run while the runtime has pinned the goroutine, or takes it to be in a system call.
const UNSAFE_PREFIXES: [&str; 8] = ["runtime", "internal/", "syscall.", "sync.", "sync/", "reflect.", "time.", "type:"];

/// The runtime keeps a goroutine on its thread until the injected calls are over.
#[derive(Default)]
pub(super) struct GoroutineHolds(BTreeMap<ThreadId, GoroutineHold>);

struct GoroutineHold {
    call: DebugCall,
    runtime: GoRuntime,
    /// In nanoseconds; `None` once the thread has been held.
    span: Option<i64>,
    is_entering: bool,
}

impl GoroutineHolds {
    /// Redirects a thread that is at the entry of this function. Returns whether that is possible.
    pub fn begin(&mut self, thread: &Thread, function: &str, runtime: GoRuntime, span: i64) -> bool {
        if UNSAFE_PREFIXES.iter().any(|prefix| function.starts_with(prefix)) || self.0.contains_key(&thread.id) {
            return false;
        }
        let Some(call) = DebugCall::begin(thread.tid, runtime.debug_call) else { return false };
        self.0.insert(thread.id, GoroutineHold { call, runtime, span: Some(span), is_entering: false });
        true
    }

    /// Handles a trap of the protocol; `None` if the thread is in none.
    pub fn advance(&mut self, thread: &Thread) -> Option<FunctionHit> {
        let hold = self.0.get_mut(&thread.id)?;
        if std::mem::take(&mut hold.is_entering) {
            hold.call.call_last(hold.runtime.exit_blocking);
            return hold.span.take().map(FunctionHit::Held);
        }
        match hold.call.trap()? {
            DebugTrap::Ready => {
                hold.call.call_and_trap(hold.runtime.enter_blocking);
                hold.is_entering = true;
            }
            DebugTrap::Finished => {
                let hold = self.0.remove(&thread.id)?;
                hold.call.restore();
                // If the runtime has refused, the thread waits as any other.
                return Some(hold.span.map_or(FunctionHit::Passes, FunctionHit::Held));
            }
            DebugTrap::Other => {}
        }
        Some(FunctionHit::Passes)
    }

    /// A new thread may get the id of one that was killed in a hold.
    pub fn forget(&mut self, thread: ThreadId) {
        self.0.remove(&thread);
    }
}
