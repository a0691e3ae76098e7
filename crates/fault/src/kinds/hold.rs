//! The `hold` fault: a thread waits at the entry of a function, as if it were preempted there. That
//! widens the window of a race.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, FaultVariant};
use plan::reference::field;
use plan::{DurationRange, Share, Table};
use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Holds threads at functions of their program, by breakpoints.
pub static HOLD: FaultKind = FaultKind {
    name: "hold",
    about: "threads that enter a function wait there for a while, and the others run on; only in virtual time",
    effect: "nothing that a busy scheduler could not do; the program needs no rebuild",
    reveals: "races between threads or processes whose window has no system call: a lock that is released too early, state that \
              is published in two steps",
    evidence: "how many threads entered the functions, and how many were held",
    phrase: Some("threads of {nodes} were delayed{options}"),
    impact: FaultImpact::HeldThreads,
    needs: &[],
    options: &[
        field(
            "functions",
            "list of texts",
            "`[\"pthread_mutex_lock\"]`",
            "[where threads are held](../guides/exploring.md#races): symbols, C++ or Rust paths, `PROGRAM+0xADDRESS`, \
             or system calls like `syscall:lock`",
        ),
        field("span", "range of durations", "`\"1ms..3ms\"`", "how long a thread is held"),
        field("share", "share", "`50%`", "the probability that a call is held"),
        field("alone", "`true` or `false`", "`false`", "whether other threads pass while one is held"),
        field("consecutive", "whole number", "`1`", "how many calls of a function count between two system calls"),
        field("limit", "whole number", "none", "how many calls of each function count in all"),
        field("skip", "whole number", "none", "how many of those pass before any is held"),
        field("total", "duration", "none", "no further thread is held once the times add up to this"),
        field(
            "atomic",
            "whole number",
            "none",
            "a thread waits after its nth atomic instruction from the entry, which finds locks that are inlined",
        ),
        field(
            "steps",
            "whole number",
            "none",
            "a thread first runs a random number of instructions up to this, which finds windows inside a function",
        ),
    ],
    read,
    draw: |table, _| read(table),
};

/// A hold at system calls, and not at functions.
pub const HOLD_AT_SYSTEM_CALLS: FaultVariant =
    FaultVariant { name: "hold-at-system-calls", phrase: "threads of {nodes} were delayed at system calls" };

/// The options of a hold.
#[derive(Clone, Debug, PartialEq)]
pub struct Hold {
    /// The names of the functions.
    pub functions: Vec<String>,
    /// How long a thread is held.
    pub span: DurationRange,
    /// The probability that a call is held, from 0 to 1.
    pub share: f64,
    /// Whether other threads pass while one is held.
    pub is_alone: bool,
    /// How many calls of a function count between two system calls of a thread.
    pub consecutive: usize,
    /// How many calls of each function count in all.
    pub limit: u64,
    /// How many of those pass before any is held.
    pub skip: u64,
    /// No further thread is held once the spans add up to this.
    pub total: Duration,
    /// After which atomic instruction a thread waits; 0 is the entry of the function.
    pub atomic: u32,
    /// At most how many instructions a thread runs from there, before it waits.
    pub steps: u16,
}

fn read(table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
    Some(Arc::new(Hold::from_plan(table)))
}

impl Hold {
    /// Reads the options, and reports errors to the table.
    pub fn from_plan(table: &Table<'_>) -> Hold {
        let functions: Vec<String> = table.or_declared(HOLD.options, "functions");
        if functions.is_empty() || functions.iter().any(String::is_empty) {
            table.error("functions", "`functions` must name a function", "write it like `[\"commit\"]`");
        }
        let Share(share) = table.or_declared(HOLD.options, "share");
        Hold {
            functions,
            span: table.or_declared(HOLD.options, "span"),
            share,
            is_alone: table.get_or_declared(HOLD.options, "alone"),
            consecutive: table.get_or_declared(HOLD.options, "consecutive"),
            limit: table.get("limit").unwrap_or(u64::MAX),
            skip: table.get("skip").unwrap_or(0),
            total: table.get("total").unwrap_or(Duration::MAX),
            atomic: table.get("atomic").unwrap_or(0),
            steps: table.get("steps").unwrap_or(0),
        }
    }
}

impl FaultEffect for Hold {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn options(&self) -> String {
        const MAX_NAMES: usize = 16;
        if self.functions.len() > MAX_NAMES {
            return format!("at {} functions", self.functions.len());
        }
        format!("at {}", self.functions.join(", "))
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "hold {} on", self.options())
    }
}
