//! The load of the user's plan, and what a search may change in its workload and its rate.

use plan::{Rate, Share, Size, Table};
use run::RunPlan;
use workload::Profile;

use super::millis;
use crate::case::Case;

/// A lower rate still has this many operations a second, and in a run.
const MIN_RATE: f64 = 10.0;
const MIN_OPERATIONS: f64 = 150.0;

/// The load of a plan.
pub(crate) struct PlanLoad {
    /// False if the plan has only tests.
    pub has_clients: bool,
    pub has_tests: bool,
    pub has_preload: bool,
    /// Whether the load is the same all the time, so that a run may have more of it, or less.
    pub is_steady: bool,
    /// The share of operations that may still fail when the system has recovered.
    pub recovered_error_share: f64,
    /// The setting that lowers the load, and its values from the highest load to the lowest.
    pub rate_setting: &'static str,
    pub lower_rates: Vec<String>,
    /// Whether the model lets replicas lag, so that final reads need them to have caught up.
    pub needs_convergence: bool,
    pub workload: WorkloadFreedom,
}

impl PlanLoad {
    pub(super) fn from_plan(plan: &RunPlan, root: &Table<'_>) -> PlanLoad {
        let (rate_setting, lower_rates) = lower_rates(plan, root.section("load").get("rate"));
        PlanLoad {
            has_clients: plan.load.is_sent,
            has_tests: plan.settings.has("tests"),
            has_preload: plan.settings.has("workload.preload"),
            is_steady: plan.has_steady_load(),
            recovered_error_share: plan.recovered_error_share(),
            rate_setting,
            lower_rates,
            needs_convergence: needs_convergence(root),
            workload: WorkloadFreedom::from_plan(plan),
        }
    }

    /// 0 if a case has the plan's rate, and from 1 on for the `lower_rates`; `None` for any other.
    pub(crate) fn rate_index(&self, case: &Case) -> Option<usize> {
        let Some(rate) = case.settings.get(self.rate_setting) else { return Some(0) };
        Some(1 + self.lower_rates.iter().position(|lower| lower == rate)?)
    }

    /// The ratio of two rates whose indexes are so far apart.
    pub(crate) fn rate_ratio(distance: usize) -> u64 {
        4u64.pow(distance as u32)
    }
}

/// What a search may change in the workload.
pub(crate) struct WorkloadFreedom {
    /// The client process count, if the load is an open loop and more processes need no extra
    /// programs.
    pub cheap_processes: Option<usize>,
    pub keys: Option<u64>,
    pub value_size: Option<u64>,
    /// Whether `value_size` may be a range.
    pub can_vary_size: bool,
    /// Whether the workload has `vary_length`, and the plan leaves it open.
    pub can_vary_length: bool,
    /// The same for `deletes`, if the client can send them.
    pub can_delete: bool,
    /// Whether the plan has deletes.
    pub has_deletes: bool,
    /// Whether moves can skip the operations that they do not need.
    pub can_skip: bool,
    /// Whether the clients follow the leader, and might as well begin at any node.
    pub can_spread: bool,
    /// Whether its clients are programs, whose libraries have timeouts and retries of their own.
    pub has_client_programs: bool,
    /// Whether it sends several operations on one key at once.
    pub has_bursts: bool,
}

impl WorkloadFreedom {
    fn from_plan(plan: &RunPlan) -> WorkloadFreedom {
        let document = plan.settings.document();
        let workload = document.root().section("workload");
        let client = document.root().section("client");
        let model: Option<String> = document.root().section("objectives").get("model");
        let has_free_keys =
            plan.load.initial.is_none() && !plan.load.workload.has_own_driver() && plan.load.workload.object != "bank";
        let has_client_programs =
            client.get::<String>("kind").is_some_and(|kind| ["python", "stdio"].contains(&&*kind))
                || plan.settings.has("system.command")
                || plan.settings.has("system.script");
        let are_processes_cheap = matches!(plan.load.profile, Profile::Open(_)) && !has_client_programs;
        let sends_padding = plan.system.driver_properties().bare_values_hint.is_none();
        WorkloadFreedom {
            cheap_processes: are_processes_cheap.then_some(plan.load.client.processes),
            keys: workload.get("keys").filter(|keys| has_free_keys && *keys > 1),
            value_size: if sends_padding { workload.get("value_size").map(|Size(bytes)| bytes) } else { None },
            can_vary_length: matches!(workload.get::<String>("kind").as_deref(), Some("register" | "cas-register"))
                && !plan.settings.has("workload.vary_length"),
            has_deletes: workload.get("deletes").is_some_and(|Share(share)| share > 0.0),
            can_skip: plan.load.is_sent
                && plan.load.generator.can_skip()
                && plan.load.generator.preload() == 0
                && plan.load.client.balance.is_none(),
            can_spread: plan.system.driver_properties().is_any_target_safe
                && plan.load.client.redirects
                && client.get::<String>("target").as_deref() == Some("leader"),
            has_client_programs,
            has_bursts: plan.load.generator.burst() > 1,
            can_vary_size: plan.load.workload.name == "register",
            can_delete: matches!(plan.load.workload.name, "register" | "watch")
                && plan.load.initial.is_none()
                && plan.system.driver_properties().can_delete
                && model.as_deref() != Some("bounded-staleness")
                && !plan.settings.has("workload.deletes"),
        }
    }
}

/// The setting that lowers the load, and its values: each has a quarter of the rate of the one before.
fn lower_rates(plan: &RunPlan, rate: Option<Rate>) -> (&'static str, Vec<String>) {
    /// Without think time, a closed loop makes more operations a second than four times this.
    const HIGHEST_CLOSED_RATE: f64 = 400.0;
    let floor = MIN_RATE.max(MIN_OPERATIONS / plan.phases.load.as_secs_f64());
    let from = |highest: f64| (0..4).map(move |step| highest / 4f64.powi(step)).take_while(move |rate| *rate >= floor);
    match (&plan.load.profile, rate) {
        _ if plan.load.shape != Default::default() || !plan.load.generator.steps().is_empty() => ("", Vec::new()),
        _ if plan.system.driver_properties().has_script => ("", Vec::new()),
        (Profile::Closed { processes, think }, _) => {
            let pauses = from(HIGHEST_CLOSED_RATE).map(|rate| (*processes as f64 * 1000.0 / rate).ceil() as u64);
            ("load.think", pauses.filter(|ms| *ms > 2 * millis(*think)).map(|ms| format!("{ms}ms")).collect())
        }
        (_, rate) => {
            ("load.rate", rate.iter().flat_map(|it| from(it.0 / 4.0)).map(|it| format!("{it:.0}/s")).collect())
        }
    }
}

fn needs_convergence(root: &Table<'_>) -> bool {
    let model: String = root.section("objectives").get("model").unwrap_or_default();
    !["linearizable", "serializable", "snapshot-isolation"].iter().any(|it| model.ends_with(it))
}
