//! Reads the user's plan, and rejects mistakes in its `[explore]`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use api_workload::ApiSettings;
use base::NodeId;
use fault::{KnownFailure, SearchSpace, SettingRange};
use plan::{Diagnostics, Document, EffectivePlan, FromValue, Table};
use report::FindingKind;
use run::{PlanSource, REGISTRY, RunError, RunPlan};

use super::{REPLACED_SETTINGS, load, millis, saved};
use crate::case::Case;
use crate::space::BasePlan;
use crate::space::failure_model::FailureModel;
use crate::space::load::WorkloadFreedom;
use crate::space::restarts::PlannedRestarts;

/// Long partitions make TCP and reconnecting clients back off, so recovery gets at least this long.
const MIN_RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// In a plan with moves, `phases.load` is only their limit. The cases without moves get at most this.
const MAX_LOAD_BESIDE_MOVES: Duration = Duration::from_secs(15);

/// The only faults that a recording gets.
const FAULTS_AT_CALLS: [&str; 3] = ["lost-reply", "reset", "kill"];

impl BasePlan {
    /// Reads a plan that assize has drafted, so that only overrides can choose its targets.
    pub(crate) fn read_draft(source: &PlanSource<'_>, real_time: bool) -> Result<BasePlan, RunError> {
        let mut plan = BasePlan::read(source, real_time)?;
        let sets_services = source.set.iter().any(|(key, _)| key.trim() == "system.services");
        plan.has_chosen_targets = plan.has_listed_nodes || sets_services;
        Ok(plan)
    }

    /// Reads the plan. Unless `real_time`, it runs in virtual time whatever testbed it names. The API of
    /// a running server is always tested in real time.
    pub(crate) fn read(source: &PlanSource<'_>, real_time: bool) -> Result<BasePlan, RunError> {
        let mut set = source.set.to_vec();
        if !real_time {
            set.push(("testbed".into(), virtual_backend::NAME.into()));
        }
        let (mut plan, written) = read_without_schedule(&PlanSource { set: &set, seed: None, ..source.clone() })?;
        if !real_time && is_attached(&plan) && plan.extensions.get::<ApiSettings>().is_some() {
            return BasePlan::read(source, true);
        }
        if written.has("faults.moves") && plan.has_steady_load() && plan.phases.load > MAX_LOAD_BESIDE_MOVES {
            set.push(("phases.load".into(), MAX_LOAD_BESIDE_MOVES.literal()));
            return BasePlan::read(&PlanSource { set: &set, ..source.clone() }, real_time);
        }
        let space: SearchSpace = plan.extensions.take().unwrap_or_default();
        if !real_time && let Some(reason) = &space.needs_real_time {
            return Err(RunError::Unavailable(format!(
                "`{}` cannot be searched in virtual time: {reason} (`explore.needs_real_time`)\n{}",
                plan.name,
                virtual_backend::REAL_TIME_HINT
            )));
        }
        let _names = plan.system.use_node_names();
        let mut base = BasePlan::from_plan(&PlanSource { set: &set, ..source.clone() }, &plan, &space, &written)?;
        let can_run = |case: &Case| (base.is_traced || !case.pairs().is_empty()) && base.render(case).is_ok();
        base.saved_case = saved::read(&written).filter(can_run);
        if base.saved_case.is_none() && written.has(virtual_backend::versions::SETTING) {
            base.warnings
                .push("the saved faults do not fit these settings, so the search does not start from them".into());
        }
        base.warnings.extend(runner::addresses::choose(&plan.system));
        base.check_ranges()?;
        check_known_failures(&base.known_failures)?;
        Ok(base)
    }

    fn from_plan(
        source: &PlanSource<'_>,
        plan: &RunPlan,
        space: &SearchSpace,
        written: &EffectivePlan,
    ) -> Result<BasePlan, RunError> {
        let document = plan.settings.document();
        let root = document.root();
        let mut base = BasePlan {
            file: source.name.into(),
            text: source.text.into(),
            set: source.set.to_vec(),
            common: common_settings(plan),
            name: plan.name.clone(),
            warnings: plan.warnings.clone(),
            ranges: space.settings.clone(),
            known_failures: space.known.clone(),
            accepted_untested: plan.accepted.untested.clone(),
            is_traced: plan.testbed == virtual_backend::NAME,
            ..BasePlan::default()
        };
        base.read_nodes(plan, space);
        base.has_chosen_targets = base.has_listed_nodes || space.faults.is_some() || written.has("system.services");
        base.read_faults(plan, space, written);
        base.read_testbed(plan, &root);
        base.read_load(plan, &root);
        base.read_times(plan, &root);
        if let Some(api) = plan.extensions.get::<ApiSettings>() {
            base.has_api = true;
            base.may_take_shortcuts &= !api.has_recording();
            base.has_recording = api.has_recording();
            base.starts_anew = api.starts_anew();
            base.api_pairs = api.ranked_pairs().map_err(RunError::Unavailable)?;
            base.api_writes = api.ranked_writes();
            base.accepted_untested.extend(api.accepted_untested());
            base.kinds.retain(|kind| !api.has_recording() || FAULTS_AT_CALLS.contains(&kind.name));
            base.known_api = api.file_text().filter(|_| saved::forbids_learning(&root)).map(String::from);
        }
        Ok(base)
    }

    fn read_nodes(&mut self, plan: &RunPlan, space: &SearchSpace) {
        let spared = &plan.system.info().spared_nodes;
        let hit = || NodeId::all(plan.system.nodes()).filter(|node| !spared.contains(node)).collect();
        let targets = space.nodes.clone().unwrap_or_else(hit);
        self.roles = roles(plan);
        self.node_count = plan.system.nodes() - spared.len();
        self.node_names = NodeId::all(plan.system.nodes()).map(|node| node.to_string()).collect();
        self.applications = spared.iter().map(NodeId::to_string).collect();
        self.endpoints = NodeId::all(plan.system.info().serving_nodes()).map(|node| node.to_string()).collect();
        self.load_targets = load_targets(plan);
        self.targets = targets.iter().map(NodeId::to_string).collect();
        self.has_listed_nodes = space.nodes.is_some();
        self.has_leader = plan.system.info().reports_leader;
        self.actions = actions_by_node(plan, &targets);
        self.test_services = plan.test_services().into_iter().map(String::from).collect();
        self.movable_nodes = virtual_backend::movable_nodes(plan).iter().map(NodeId::to_string).collect();
    }

    fn read_faults(&mut self, plan: &RunPlan, space: &SearchSpace, written: &EffectivePlan) {
        let failure_model = FailureModel::from_plan(plan, space, &scheduled_kinds(written), &roles(plan));
        self.kinds = failure_model.kinds;
        self.listed_kinds = failure_model.listed;
        self.only_between_services = failure_model.only_between_services;
        self.min_gap_ms = space.min_gap.map(millis);
        self.beyond_quorum = plan.fault_policy.beyond_quorum;
        self.max_down = max_down(plan);
        self.scheduled_failover_ms = scheduled_failover(written).map(millis);
        self.restarts = PlannedRestarts::from_settings(written);
    }

    fn read_testbed(&mut self, plan: &RunPlan, root: &Table<'_>) {
        self.is_attached = is_attached(plan);
        self.has_containers = plan.system.transport() == sut::Transport::Containers;
        self.may_share_data = root.section("system").get::<String>("start").is_some_and(|it| !it.contains("{dir}"));
        self.is_for_command = self.is_traced && root.section("virtual").get("tests_inherit") == Some(true);
        self.saved_start_obstacle = saved_start_obstacle(plan);
        self.may_fill_redis = virtual_backend::saved_start::may_fill_redis(plan);
        self.may_take_shortcuts = self.is_traced && root.section("virtual").get("shortcuts") != Some(false);
        self.has_posix_disk = root.section("virtual").get::<String>("disk").is_some_and(|disk| disk == "posix");
    }

    fn read_load(&mut self, plan: &RunPlan, root: &Table<'_>) {
        (self.rate_setting, self.lower_rates) = load::lower_rates(plan, root.section("load").get("rate"));
        self.has_steady_load = plan.has_steady_load();
        self.has_load = plan.has_load;
        self.workload = WorkloadFreedom::from_plan(plan);
        self.has_preload = plan.settings.has("workload.preload");
        self.has_tests = plan.settings.has("tests");
        self.needs_convergence = needs_convergence(root);
    }

    fn read_times(&mut self, plan: &RunPlan, root: &Table<'_>) {
        self.warmup_ms = millis(plan.phases.warmup);
        self.load_ms = millis(plan.phases.load);
        self.recover_ms =
            millis(root.section("faults").or("recover", Duration::from_secs(3)).min(plan.phases.load / 3));
        self.settle_ms = millis(plan.phases.settle);
        self.timeout_ms = millis(plan.client.timeout);
        self.recovery_objective = root.section("objectives").get("recovery");
        self.plain_recovery_timeout = plain_recovery_timeout(plan);
        self.timeout_under_load_ms = timeout_under_load(plan).map(millis);
        self.recovery_timeout_ms = millis(recovery_timeout(plan));
        self.budget_factor = budget_factor(plan, root);
    }

    /// Tries each listed value and both ends of each range, so that a mistake shows at once.
    fn check_ranges(&self) -> Result<(), Diagnostics> {
        for (key, range) in &self.ranges {
            let values = match range {
                SettingRange::Numbers(range, unit) => [range.start(), range.end()].map(|n| format!("{n}{unit}")).into(),
                SettingRange::OneOf(values) => values.clone(),
            };
            for value in values {
                self.render(&Case { settings: BTreeMap::from([(key.clone(), value)]), ..Case::default() })?;
            }
        }
        Ok(())
    }
}

fn is_attached(plan: &RunPlan) -> bool {
    matches!(plan.system.info().launch, sut::Launch::Attached(_))
}

fn budget_factor(plan: &RunPlan, root: &Table<'_>) -> u64 {
    // A run that waits for recovery lasts longer than the first, and its nodes idle meanwhile.
    let task_wait: Duration = root.section("tasks").get("within").unwrap_or_default();
    let longest_wait = task_wait + plan.recovery.timeout.max(MIN_RECOVERY_TIMEOUT) + Duration::from_secs(20);
    (2 * millis(longest_wait) / millis(plan.phases.total()).max(1)).max(10)
}

fn needs_convergence(root: &Table<'_>) -> bool {
    let model: String = root.section("objectives").get("model").unwrap_or_default();
    !["linearizable", "serializable", "snapshot-isolation"].iter().any(|it| model.ends_with(it))
}

fn saved_start_obstacle(plan: &RunPlan) -> Option<&'static str> {
    if plan.settings.has("virtual.saved_start") {
        return Some("the plan sets `virtual.saved_start`");
    }
    virtual_backend::saved_start::obstacle(plan)
}

/// The plan, and its settings as they were written. Its schedule is replaced, so those times need not fit.
fn read_without_schedule(source: &PlanSource<'_>) -> Result<(RunPlan, EffectivePlan), Diagnostics> {
    let written = RefCell::default();
    let without_schedule = |document: &mut Document| {
        written.replace(document.effective_plan());
        REPLACED_SETTINGS.iter().for_each(|path| document.remove(path));
        Ok(())
    };
    let plan = REGISTRY.read_plan_with(source, &without_schedule, &[])?;
    Ok((plan, written.into_inner()))
}

/// The kinds of faults in the plan's own schedule.
fn scheduled_kinds(written: &EffectivePlan) -> Vec<String> {
    let is_kind = |setting: &str| {
        let is_in_entry = setting.starts_with("faults.at[") || setting.starts_with("faults.moves[");
        setting.starts_with("faults.random.kinds[") || (is_in_entry && setting.ends_with("].kind"))
    };
    written.texts().into_iter().filter(|(setting, _)| is_kind(setting)).map(|(_, kind)| kind).collect()
}

fn scheduled_failover(written: &EffectivePlan) -> Option<Duration> {
    let document = written.document();
    let entries = document.root().section("faults").tables("at");
    entries.iter().filter(|entry| entry.get("failover") == Some(true)).filter_map(|entry| entry.get("lasts")).max()
}

fn recovery_timeout(plan: &RunPlan) -> Duration {
    let timeout = plan.recovery.timeout;
    if plan.settings.has("recovery.timeout") { timeout } else { timeout.max(MIN_RECOVERY_TIMEOUT) }
}

fn timeout_under_load(plan: &RunPlan) -> Option<Duration> {
    (plan.recovery.required && plan.has_load && plan.has_steady_load()).then(|| recovery_timeout(plan))
}

fn plain_recovery_timeout(plan: &RunPlan) -> Option<Duration> {
    let is_raised = plan.recovery.timeout < recovery_timeout(plan);
    let has_other_waits = plan.settings.has("tasks") || plan.settings.has("tests");
    (is_raised && plan.recovery.required && !has_other_waits).then_some(plan.recovery.timeout)
}

fn load_targets(plan: &RunPlan) -> Vec<String> {
    let info = plan.system.info();
    let serving = NodeId::all(if plan.has_load { info.serving_nodes() } else { 0 });
    serving.filter(|node| !info.spared_nodes.contains(node)).map(|node| node.to_string()).collect()
}

fn roles(plan: &RunPlan) -> BTreeMap<String, String> {
    let topology = plan.system.info().topology();
    let role = |node: NodeId| match topology.roles.iter().find(|(_, nodes)| nodes.contains(&node)) {
        Some((role, _)) => role.clone(),
        None if plan.system.transport() == sut::Transport::Containers => node.to_string(),
        None => String::new(),
    };
    NodeId::all(plan.system.nodes()).map(|node| (node.to_string(), role(node))).collect()
}

fn max_down(plan: &RunPlan) -> Option<usize> {
    let minority = (plan.system.nodes().saturating_sub(plan.system.info().spared_nodes.len() + 1) / 2).max(1);
    plan.fault_policy.max_down.or((!plan.fault_policy.beyond_quorum).then_some(minority))
}

fn common_settings(plan: &RunPlan) -> Vec<(String, String)> {
    let mut settings = vec![("faults.optional".to_string(), "true".to_string())];
    settings.extend(max_down(plan).map(|count| ("faults.max_down".into(), count.to_string())));
    if !plan.settings.has("recovery.timeout") {
        settings.push(("recovery.timeout".into(), recovery_timeout(plan).literal()));
    }
    settings
}

fn actions_by_node(plan: &RunPlan, targets: &[NodeId]) -> BTreeMap<String, Vec<String>> {
    let Some(system) = plan.system.deployment.as_administered() else { return BTreeMap::new() };
    let actions = targets.iter().map(|node| (node.to_string(), system.actions_of(*node)));
    actions.filter(|(_, names)| !names.is_empty()).collect()
}

fn check_known_failures(known: &[KnownFailure]) -> Result<(), RunError> {
    if known.iter().any(|entry| entry.place.trim().is_empty()) {
        return Err(RunError::Unavailable(
            "`explore.known`: an empty `place` would hide all failures of its kind".into(),
        ));
    }
    let Some(wrong) = known.iter().find(|it| FindingKind::find(&it.kind).is_none()) else { return Ok(()) };
    let hint = plan::did_you_mean(&wrong.kind, FindingKind::all().map(FindingKind::name));
    let hint = hint.unwrap_or("a search prints the kind of each failure".into());
    Err(RunError::Unavailable(format!("`explore.known`: there is no kind of finding `{}`; {hint}", wrong.kind)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_that_needs_real_time_is_searched_only_there_and_without_disk_faults() {
        let text = "
            testbed = 'loopback'
            system.kind = 'raft-kv'
            load.rate = '10/s'
            explore = { faults = ['kill', 'power-cut'], needs_real_time = 'it mounts a disk' }";
        let read = |real_time| BasePlan::read(&PlanSource { name: "plan", text, ..PlanSource::default() }, real_time);
        let error = read(false).err().unwrap().to_string();
        assert!(error.contains("it mounts a disk") && error.contains("`--real-time`"), "{error}");
        assert_eq!(Vec::from_iter(read(true).unwrap().kinds.iter().map(|kind| kind.name)), ["kill"]);
    }
}
