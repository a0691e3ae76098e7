//! The lengths of the phases of the user's plan, and how long its runs wait for the system.

use std::time::Duration;

use plan::Table;
use run::RunPlan;

use super::millis;

/// Long partitions make TCP and reconnecting clients back off, so recovery gets at least this long.
const MIN_RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The phases and timeouts of a plan.
pub(crate) struct PlanTimes {
    pub warmup_ms: u64,
    pub load_ms: u64,
    /// The end of the load phase that is free of faults.
    pub recover_ms: u64,
    pub settle_ms: u64,
    /// `client.timeout`.
    pub timeout_ms: u64,
    /// `objectives.recovery`, which the plans of cases lack.
    pub recovery_objective: Option<Duration>,
    /// The `recovery.timeout` of a plain run, if cases get a longer one and wait for nothing else.
    pub plain_recovery_timeout: Option<Duration>,
    /// The `recovery.timeout` of cases, if they must serve a steady load again by then.
    pub timeout_under_load_ms: Option<u64>,
    /// The same for any load.
    pub recovery_timeout_ms: u64,
    /// How many times the work of the first run another may need without any progress.
    pub budget_factor: u64,
}

impl PlanTimes {
    pub(super) fn from_plan(plan: &RunPlan, root: &Table<'_>) -> PlanTimes {
        let recover = root.section("faults").or("recover", Duration::from_secs(3));
        PlanTimes {
            warmup_ms: millis(plan.phases.warmup),
            load_ms: millis(plan.phases.load),
            recover_ms: millis(recover.min(plan.phases.load / 3)),
            settle_ms: millis(plan.phases.settle),
            timeout_ms: millis(plan.load.client.timeout),
            recovery_objective: root.section("objectives").get("recovery"),
            plain_recovery_timeout: plain_recovery_timeout(plan),
            timeout_under_load_ms: timeout_under_load(plan).map(millis),
            recovery_timeout_ms: millis(recovery_timeout(plan)),
            budget_factor: budget_factor(plan, root),
        }
    }
}

pub(super) fn recovery_timeout(plan: &RunPlan) -> Duration {
    let timeout = plan.checks.recovery.timeout;
    if plan.settings.has("recovery.timeout") { timeout } else { timeout.max(MIN_RECOVERY_TIMEOUT) }
}

fn timeout_under_load(plan: &RunPlan) -> Option<Duration> {
    (plan.checks.recovery.required && plan.load.is_sent && plan.has_steady_load()).then(|| recovery_timeout(plan))
}

fn plain_recovery_timeout(plan: &RunPlan) -> Option<Duration> {
    let is_raised = plan.checks.recovery.timeout < recovery_timeout(plan);
    let has_other_waits = plan.settings.has("tasks") || plan.settings.has("tests");
    (is_raised && plan.checks.recovery.required && !has_other_waits).then_some(plan.checks.recovery.timeout)
}

fn budget_factor(plan: &RunPlan, root: &Table<'_>) -> u64 {
    // A run that waits for recovery lasts longer than the first, and its nodes idle meanwhile.
    let task_wait: Duration = root.section("tasks").get("within").unwrap_or_default();
    let longest_wait = task_wait + plan.checks.recovery.timeout.max(MIN_RECOVERY_TIMEOUT) + Duration::from_secs(20);
    (2 * millis(longest_wait) / millis(plan.phases.total()).max(1)).max(10)
}
