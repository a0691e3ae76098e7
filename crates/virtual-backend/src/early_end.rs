//! With `virtual.shortcuts`, decides when more load would show nothing more.
//!
//! It also checks between two rounds of faults that the system works again. Otherwise the next
//! restart could hide that it does not.

use std::time::Duration;

use base::Time;
use runner::{Folder, InterimCheck, RunPlan};

/// After so long without a fault, and `virtual.failover`, the next are skipped until the system works again.
const MAX_PAUSE_IN_ROUND: Duration = Duration::from_millis(1500);
/// After so long, and twice `virtual.failover`, the load ends. The system still gets all of `recovery.timeout`.
const MAX_STALL: Duration = Duration::from_secs(5);
/// Each check reads the whole history, so the pause grows with the load: by this share of it.
const CHECK_PAUSE_DIVISOR: u32 = 8;
const MIN_CHECK_PAUSE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndReason {
    NodeFailed,
    CheckFailed,
    Stalled,
    NoFaultsLeft,
}

impl EndReason {
    pub fn text(self) -> &'static str {
        match self {
            EndReason::NodeFailed => "a node had failed",
            EndReason::CheckFailed => "a check had failed",
            EndReason::Stalled => "the system had not recovered from the last fault",
            EndReason::NoFaultsLeft => "no fault was left",
        }
    }
}

pub(crate) struct EarlyEnd {
    check: InterimCheck,
    next_check: Time,
    /// `faults.recover`.
    recover: Duration,
    settle: Duration,
    /// `virtual.failover`.
    failover: Duration,
    /// Moves wait for the recovery themselves, and end the load.
    has_moves: bool,
    /// Whether the rest of a load is like its start. A scenario may have steps that come late.
    is_load_uniform: bool,
    /// The last heal after which the system was seen to work.
    recovered_from: Option<Time>,
    /// Whether the faults of a round are over, and the system does not work.
    pub is_stalled: bool,
    /// Set once the load was ended.
    pub reason: Option<EndReason>,
}

/// How far a run has got.
pub(crate) struct LoadProgress {
    pub now: Time,
    pub start: Time,
    /// The last time at which a fault was in force.
    pub last_fault: Option<Time>,
    pub has_faults_left: bool,
    /// Whether the errors are back within their limit.
    pub has_few_errors: bool,
}

impl EarlyEnd {
    pub fn from_plan(plan: &RunPlan, failover: Duration) -> EarlyEnd {
        EarlyEnd {
            check: InterimCheck::from_plan(plan),
            next_check: Time::ZERO,
            recover: plan.settings.document().root().section("faults").get("recover").unwrap_or(plan.phases.load),
            settle: plan.phases.settle,
            failover,
            has_moves: !plan.settings.document().root().section("faults").tables("moves").is_empty(),
            is_load_uniform: plan.has_steady_load() && plan.load.generator.steps().is_empty(),
            recovered_from: None,
            is_stalled: false,
            reason: None,
        }
    }

    /// Why the load should end now, if it should. Call it a few times a second.
    pub fn decide(&mut self, load: &LoadProgress, folder: &Folder) -> Option<EndReason> {
        let now = load.now;
        // A search learns from the whole of a run without faults.
        let healed = load.last_fault?.max(load.start);
        if !self.has_moves
            && let Some(reason) = self.follow_recovery(load, healed, folder)
        {
            return Some(reason);
        }
        if now < self.next_check {
            return None;
        }
        self.next_check = now + MIN_CHECK_PAUSE.max(now.since(load.start) / CHECK_PAUSE_DIVISOR);
        self.check.has_failed(folder).then_some(EndReason::CheckFailed)
    }

    fn follow_recovery(&mut self, load: &LoadProgress, healed: Time, folder: &Folder) -> Option<EndReason> {
        let now = load.now;
        let without_faults = now.since(healed);
        let pause = MAX_PAUSE_IN_ROUND.min(self.recover * 3 / 4);
        self.is_stalled = false;
        if self.recovered_from != Some(healed) && without_faults > pause {
            match self.check.has_recovered(folder, healed, now) {
                Some(true) => self.recovered_from = Some(healed),
                Some(false) => self.is_stalled = without_faults > pause.saturating_add(self.failover),
                None => {}
            }
        }
        // A restart may take as long as the first start. The verdict needs failures for a part of the load.
        let max_stall =
            (MAX_STALL + load.start.since(Time::ZERO)).max(now.since(load.start) / 8).max(self.settle + self.recover);
        // The first election may bring no leader.
        if self.is_stalled && without_faults >= max_stall.saturating_add(self.failover.saturating_mul(2)) {
            return Some(EndReason::Stalled);
        }
        let is_round_over = self.recovered_from == Some(healed) && without_faults >= self.recover;
        let shows_nothing_more = !load.has_faults_left && load.has_few_errors && self.is_load_uniform;
        (is_round_over && shows_nothing_more).then_some(EndReason::NoFaultsLeft)
    }
}
