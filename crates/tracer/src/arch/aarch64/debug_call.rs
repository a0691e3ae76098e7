//! No call is injected into Go programs on this processor, so a held goroutine keeps its thread.

use crate::arch::DebugTrap;
use crate::ids::Tid;

pub(crate) enum DebugCall {}

impl DebugCall {
    pub fn begin(_: Tid, _entry: u64) -> Option<DebugCall> {
        None
    }

    pub fn trap(&self) -> Option<DebugTrap> {
        match *self {}
    }

    pub fn call_and_trap(&self, _function: u64) {
        match *self {}
    }

    pub fn call_last(&self, _function: u64) {
        match *self {}
    }

    pub fn restore(self) {
        match self {}
    }
}
