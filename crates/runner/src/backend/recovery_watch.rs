//! Decides from the ticks of a load whether it has recovered from its faults, and how long it goes on if not.
//!
//! Recovered means that the errors are back within their limit, and one success does not show that. So the
//! load goes on beyond its planned end until it has recovered, or `recovery.timeout` has passed.

use std::time::Duration;

use base::Time;
use history::{ErrorKind, Phase};
use measure::Objective;
use measure::recovery::HOLD;

use crate::plan::RunPlan;
use crate::run_folder::record::UnrecoveredLoad;

/// Fewer operations without an error show too little.
const MIN_OPERATIONS: u64 = 20;
/// After the deadline, the load goes on for so many operations, which decide the verdict.
const LATE_OPERATIONS: u64 = 2 * MIN_OPERATIONS;
/// But a slow load does not go on for longer than this.
const MAX_LATE_LENGTH: Duration = Duration::from_secs(20);

pub(crate) struct RecoveryWatch {
    /// The share of operations that may fail.
    limit: f64,
    timeout: Duration,
    /// The planned length of the load.
    planned: Duration,
    /// Whether the load can last longer than that. One with a count cannot, and has only the faults that tests request.
    can_go_on: bool,
    /// Whether nodes may refuse operations because they are standbys.
    may_have_standbys: bool,
    load_start: Time,
    overtime: Duration,
    has_faults: bool,
    /// Whether the last tick of the planned load is still to come.
    awaits_last_tick: bool,
    /// Of the warm-up and the load before the first fault.
    usual: OperationCounts,
    /// The last tick's phase, and its counts since the start of that phase.
    last_tick: Option<(Phase, OperationCounts)>,
    /// Set from the first fault on.
    disturbance: Option<Disturbance>,
    unrecovered: Option<UnrecoveredLoad>,
}

/// The time since the last fault began.
#[derive(Default)]
struct Disturbance {
    /// When all faults were healed; `None` while one is in force.
    healed: Option<Time>,
    /// Whether any operation has failed.
    has_had_errors: bool,
    /// For each tick since the heal, or else since the fault: when it began, and its counts.
    ticks: Vec<(Time, OperationCounts)>,
}

#[derive(Clone, Copy, Default)]
struct OperationCounts {
    all: u64,
    errors: u64,
    /// The errors with which a standby answers.
    refusals: u64,
}

impl RecoveryWatch {
    /// `None` if the plan's errors need not end, or something else judges them.
    pub fn from_plan(plan: &RunPlan) -> Option<RecoveryWatch> {
        let driver = plan.system.driver_properties();
        let recovery = plan.checks.recovery;
        let has_own_rules = driver.has_script || driver.runs_jobs || !plan.schedule.moves.is_empty();
        // A node without its disk may need an operator.
        let wipes_disk =
            plan.schedule.faults.iter().any(|fault| fault.spec.kind.impact == fault::FaultImpact::LostDisk);
        let may_lose_nodes = wipes_disk || !plan.schedule.admin.is_empty() || plan.system.info().members.is_some();
        let counts_errors = plan.checks.objectives.iter().any(|it| matches!(it, Objective::ErrorCount(_)));
        if !recovery.required || !recovery.every_node || has_own_rules || may_lose_nodes || counts_errors {
            return None;
        }
        Some(RecoveryWatch {
            can_go_on: !crate::plan::ends_by_count(&plan.load.shape, Some(&*plan.load.generator)),
            has_faults: !plan.schedule.faults.is_empty(),
            may_have_standbys: plan.system.info().serving_nodes() > 1 && plan.load.generator.sessions().is_none(),
            ..RecoveryWatch::new(plan.recovered_error_share(), recovery.timeout, plan.phases.load)
        })
    }

    fn new(limit: f64, timeout: Duration, planned: Duration) -> RecoveryWatch {
        RecoveryWatch {
            limit,
            timeout,
            planned,
            can_go_on: true,
            may_have_standbys: false,
            load_start: Time::ZERO,
            overtime: Duration::ZERO,
            has_faults: true,
            awaits_last_tick: false,
            usual: OperationCounts::default(),
            last_tick: None,
            disturbance: None,
            unrecovered: None,
        }
    }

    pub fn load_began(&mut self, at: Time) {
        self.load_start = at;
    }

    pub fn fault_began(&mut self) {
        self.disturbance = Some(Disturbance { has_had_errors: self.unrecovered.is_some(), ..Disturbance::default() });
    }

    pub fn healed(&mut self, at: Time) {
        if let Some(disturbance) = &mut self.disturbance {
            disturbance.healed = Some(at);
            disturbance.ticks.clear();
        }
    }

    pub fn overtime(&self) -> Duration {
        self.overtime
    }

    /// The overtime that the engine gets. A slow fault keeps ticks from being seen in time, so the load must not end
    /// before its last tick has been seen.
    pub fn overtime_with_reserve(&self) -> Duration {
        if self.has_faults && self.awaits_last_tick { self.overtime.max(MAX_LATE_LENGTH) } else { self.overtime }
    }

    pub fn load_length(&self) -> Duration {
        self.planned + self.overtime
    }

    /// Set if the load had not recovered at its last tick.
    pub fn unrecovered(&self) -> Option<UnrecoveredLoad> {
        self.unrecovered
    }

    pub fn add(&mut self, tick: &load::Tick) {
        // Ticks come a little late.
        let next_tick = tick.at + load::TICK.mul_f64(1.1);
        self.awaits_last_tick = tick.phase == Phase::Load && next_tick < self.load_start + self.planned;
        let total = OperationCounts::from_tick(tick);
        let earlier = self.last_tick.replace((tick.phase, total)).filter(|(phase, _)| *phase == tick.phase);
        let counts = total.minus(earlier.map(|(_, counts)| counts).unwrap_or_default());
        if tick.phase == Phase::Load || self.disturbance.is_none() {
            let start = Time(tick.at.nanos().saturating_sub(tick.window.as_nanos() as u64));
            self.add_period((start, tick.at), counts, tick.in_flight + tick.queued > 0);
        }
    }

    fn add_period(&mut self, (start, now): (Time, Time), counts: OperationCounts, is_waiting: bool) {
        let planned_end = self.load_start + self.planned;
        let Some(disturbance) = &mut self.disturbance else {
            self.usual = self.usual.plus(counts);
            return;
        };
        // Then only the last responses arrive.
        if now >= planned_end + self.overtime {
            return;
        }
        disturbance.has_had_errors |= counts.errors > 0;
        disturbance.ticks.push((start, counts));
        let hangs = is_waiting && disturbance.ticks.iter().all(|(_, counts)| counts.all == 0);
        let is_disturbed = disturbance.has_had_errors || hangs;
        let deadline = disturbance.healed.unwrap_or(now) + self.timeout;
        let late = disturbance.ticks.iter().rev().take_while(|(start, _)| *start >= deadline);
        let late_operations: u64 = late.map(|(_, counts)| counts.all).sum();
        let (since, recent) = disturbance.recent_counts();
        let has_recovered = !is_disturbed || (recent.all >= MIN_OPERATIONS && self.is_within_limit(recent));
        // A load that has sent nothing since the deadline shows nothing about that time.
        let has_timed_out = now >= deadline + HOLD && (late_operations > 0 || is_waiting);
        let since_ns = if has_timed_out { deadline } else { since }.nanos();
        self.unrecovered = (!has_recovered).then_some(UnrecoveredLoad { since_ns, has_timed_out });
        let is_decided = has_recovered || (has_timed_out && late_operations >= LATE_OPERATIONS);
        if self.can_go_on {
            self.overtime = if is_decided { now } else { deadline + MAX_LATE_LENGTH }.since(planned_end);
        }
    }

    /// Standbys may refuse as often as before the faults, give or take three standard deviations.
    fn is_within_limit(&self, recent: OperationCounts) -> bool {
        let share = self.usual.refusals as f64 / self.usual.all.max(1) as f64;
        let expected = if self.may_have_standbys { share * recent.all as f64 } else { 0.0 };
        let excused = (recent.refusals as f64).min(expected + 3.0 * expected.sqrt());
        recent.errors as f64 - excused <= self.limit * recent.all as f64
    }
}

impl Disturbance {
    /// The counts that show the present state, and when they begin. The longer errors have been mixed with
    /// successes, the less a pause in them shows. So they cover at least half as many operations as that time had.
    fn recent_counts(&self) -> (Time, OperationCounts) {
        let since_success = self.ticks.iter().skip_while(|(_, counts)| counts.errors == counts.all);
        let mut seen = 0;
        let mut mixed = 0;
        for (_, counts) in since_success {
            seen += counts.all;
            if counts.errors > 0 {
                mixed = seen;
            }
        }
        let mut recent = (Time::ZERO, OperationCounts::default());
        for (start, counts) in self.ticks.iter().rev() {
            recent = (*start, recent.1.plus(*counts));
            if recent.1.all >= MIN_OPERATIONS.max(mixed / 2) {
                break;
            }
        }
        recent
    }
}

impl OperationCounts {
    fn from_tick(tick: &load::Tick) -> OperationCounts {
        let is_refusal = |(kind, _): &(ErrorKind, u64)| matches!(kind, ErrorKind::NoLeader | ErrorKind::Unavailable);
        let refusals = tick.counts.errors().filter(is_refusal).map(|(_, count)| count).sum();
        let all = tick.counts.total();
        OperationCounts { all, errors: all - tick.counts.answered, refusals }
    }

    fn plus(self, other: OperationCounts) -> OperationCounts {
        OperationCounts {
            all: self.all + other.all,
            errors: self.errors + other.errors,
            refusals: self.refusals + other.refusals,
        }
    }

    fn minus(self, earlier: OperationCounts) -> OperationCounts {
        OperationCounts {
            all: self.all.saturating_sub(earlier.all),
            errors: self.errors.saturating_sub(earlier.errors),
            refusals: self.refusals.saturating_sub(earlier.refusals),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A load of 10 s with ten operations a second, and a fault from 6 s to 7 s. The timeout is 10 s. `errors` gives
    /// the errors of each second. Returns how many seconds the load has lasted, and whether it has recovered.
    fn watch(errors: impl Fn(u32) -> u64) -> (u64, bool) {
        let mut watch = RecoveryWatch::new(measure::DEFAULT_ERROR_SHARE, 10 * SECOND, 10 * SECOND);
        for second in 0..100 {
            let start = Time::ZERO + second * SECOND;
            match second {
                6 => watch.fault_began(),
                7 => watch.healed(start),
                _ => {}
            }
            let counts = OperationCounts { all: 10, errors: if second < 6 { 0 } else { errors(second) }, refusals: 0 };
            watch.add_period((start, start + SECOND), counts, false);
        }
        (watch.load_length().as_secs(), watch.unrecovered().is_none())
    }

    #[test]
    fn a_load_goes_on_until_its_errors_are_back_within_their_limit() {
        let outage = |until: u32| move |second: u32| if second < until { 10 } else { 0 };
        assert_eq!(watch(|_| 0), (10, true), "the fault had no effect");
        assert_eq!(watch(outage(7)), (10, true));
        assert_eq!(watch(outage(13)), (15, true), "a slow restart");
        assert_eq!(watch(outage(100)), (21, false));
        assert_eq!(watch(|_| 5), (21, false), "one success is not enough");
        assert_eq!(watch(|second| u64::from(second % 2)), (21, false), "nor is a second without errors");
    }
}
