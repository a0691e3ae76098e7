//! No call is injected into Go programs on this processor, so a held goroutine keeps its thread.

use crate::arch::DebugTrap;
use crate::ids::Tid;

pub(crate) enum DebugCall {}

impl DebugCall {
    pub fn begin(_: Tid, _entry: u64) -> Option<DebugCall> {
        None
    }

    pub fn trap(_: Tid) -> Option<DebugTrap> {
        None
    }

    pub fn call_and_trap(_: Tid, _function: u64) {}

    pub fn call_last(_: Tid, _function: u64) {}

    pub fn restore(self, _: Tid) {
        match self {}
    }
}
