//! What each function and each step of a scenario has achieved in a history. The end of a run probes
//! those that worked once, and have not been seen to work since the faults.

use std::collections::BTreeMap;

use base::Time;
use history::{Completion, ErrorKind, Function, Operation, Outcome, Request};
use workload::scenario::POLL_PENDING;

use crate::run_folder::record::FaultRecord;

/// After this many failures in a row without a fault, an operation has stopped working by itself.
const MIN_EARLY_FAILURES: u64 = 3;

/// The unit that must recover by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OperationKind {
    Function(Function),
    /// By its index among the workload's steps.
    Step(usize),
}

impl OperationKind {
    pub fn from_request(request: &Request, has_steps: bool) -> OperationKind {
        if has_steps { OperationKind::Step(request.key as usize) } else { OperationKind::Function(request.function) }
    }
}

/// From the start of the first fault to the last heal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FaultPeriod {
    pub start: Time,
    pub healed: Time,
}

impl FaultPeriod {
    /// `None` if no fault has begun.
    pub fn from_faults(faults: &[FaultRecord]) -> Option<FaultPeriod> {
        let begun = || faults.iter().filter(|fault| fault.has_begun());
        let start = begun().map(|fault| Time(fault.start_ns)).min()?;
        let healed = begun().map(|fault| Time(fault.end_ns)).max()?;
        Some(FaultPeriod { start, healed })
    }
}

/// The operations of one kind.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OperationTally {
    pub sent: u64,
    pub succeeded: u64,
    pub worked_before_faults: bool,
    /// Whether the last one was sent after the last heal, and has succeeded.
    pub works_at_end: bool,
    /// The failures since the last success that had ended before any fault.
    early_failures: u64,
}

pub(crate) type Tallies = BTreeMap<OperationKind, OperationTally>;

impl OperationTally {
    pub fn by_kind(history: impl Iterator<Item = Operation>, has_steps: bool, faults: FaultPeriod) -> Tallies {
        let mut tallies = Tallies::new();
        for operation in history {
            let kind = OperationKind::from_request(&operation.request, has_steps);
            tallies.entry(kind).or_default().add(&operation, has_steps, faults);
        }
        tallies
    }

    /// Whether it has worked, and had not stopped before the faults.
    pub fn has_worked(&self) -> bool {
        self.succeeded > 0 && self.early_failures < MIN_EARLY_FAILURES
    }

    pub fn needs_probe(&self) -> bool {
        self.has_worked() && !self.works_at_end
    }

    fn add(&mut self, operation: &Operation, is_step: bool, faults: FaultPeriod) {
        let completion = &operation.completion;
        if is_step && is_pending_poll(completion) {
            self.works_at_end = false;
            return;
        }
        self.sent += 1;
        self.works_at_end = is_success(completion) && operation.sent >= faults.healed;
        if is_success(completion) {
            self.succeeded += 1;
            self.worked_before_faults |= operation.done < faults.start;
            self.early_failures = 0;
        } else if !completion.is_answer() && operation.done < faults.start {
            self.early_failures += 1;
        }
    }
}

pub(crate) fn is_success(completion: &Completion) -> bool {
    completion.outcome == Outcome::Ok && completion.error != ErrorKind::Unexpected
}

/// Whether a step has failed for want of a valid session, in HTTP or gRPC. Only an answer has the
/// status; the history keeps the text in its place.
pub(crate) fn is_unauthorized(completion: &Completion) -> bool {
    matches!(completion.result, 401 | 16)
}

/// Whether a step polls, and its condition does not hold yet.
pub(crate) fn is_pending_poll(completion: &Completion) -> bool {
    completion.outcome == Outcome::Ok && completion.result == POLL_PENDING
}

/// Whether a node that gives this error is running and reachable.
pub(crate) fn is_refusal(error: ErrorKind) -> bool {
    matches!(error, ErrorKind::NoLeader | ErrorKind::Unavailable | ErrorKind::Other)
}
