//! The user's plan: the search space it allows, and the concrete plan for each case.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use base::NodeId;
use fault::{FAULTS, FaultKind, KnownFailure, Requirement, SearchSpace, SettingRange};
use plan::{Diagnostics, Document, EffectivePlan, FromValue, Rate, Size};
use run::{PlanSource, REGISTRY, RunError, RunPlan};
use virtual_backend::events::Occurrence;
use virtual_backend::saved_start::DESTRUCTIVE_FAULTS;
use virtual_backend::versions::{self, RunVersions};
use workload::Profile;

use crate::case::{Case, DrawnFault};
use crate::lookups;

/// The faults that every replicated system should survive: on any testbed, and in virtual time.
const DEFAULT_FAULTS: [&str; 5] = ["kill", "pause", "rolling-restart", "partition", "action"];
const DEFAULT_VIRTUAL_FAULTS: [&str; 6] = ["delay", "loss", "flaky", "slow-disk", "hold", "kill-process"];
/// What an application should also survive, between it and the nodes behind it.
const DEFAULT_LINK_FAULTS: [&str; 3] = ["delay", "reset", "lost-reply"];
/// Drawn where a run in virtual time has seen their protocol. A stored search may lack them.
const PROTOCOL_FAULTS: [&str; 1] = ["http-error"];
/// The failure model of a stored search may lack these.
const LATER_FAULTS: [&str; 3] = ["rolling-restart", "hold", "action"];
/// These overlap with no other fault. A node may legitimately exit during a disk fault, and another
/// fault could delay that exit until it counts as a crash. The other two take a node down in a way that
/// `faults.max_down` does not count.
pub(crate) const EXCLUSIVE_FAULTS: [&str; 4] = ["full-disk", "failing-disk", "rolling-restart", "kill-process"];
/// Speed is not what is tested, so the other objectives are dropped.
const SAFETY_OBJECTIVES: [&str; 3] = ["model", "other_models", "lost_writes"];
/// A case has its own schedule.
const REPLACED_SETTINGS: [&str; 7] =
    ["faults.at", "faults.random", "faults.only", "faults.seed", "phases.until", "check.stop", versions::SETTING];
/// A lower rate still has this many operations a second, and in a run.
const MIN_RATE: f64 = 10.0;
const MIN_OPERATIONS: f64 = 150.0;
/// Long partitions make TCP and reconnecting clients back off, so recovery gets at least this long.
const MIN_RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct BasePlan {
    file: String,
    text: String,
    set: Vec<(String, String)>,
    /// The settings that every case gets.
    common: Vec<(String, String)>,
    pub name: String,
    pub is_traced: bool,
    /// Without the spared nodes.
    pub node_count: usize,
    /// The spared nodes: applications or proxies in front of the others.
    pub applications: Vec<String>,
    /// The nodes that get the requests of the workload, without the spared ones.
    pub load_targets: Vec<String>,
    /// The role or service of each node.
    pub roles: BTreeMap<String, String>,
    /// The nodes that faults may hit.
    pub targets: Vec<String>,
    /// If set, faults do not overlap.
    pub min_gap_ms: Option<u64>,
    pub has_leader: bool,
    pub kinds: Vec<&'static str>,
    /// Those of them that are drawn only if one service turns out to use another.
    pub only_between_services: Vec<&'static str>,
    pub known_failures: Vec<KnownFailure>,
    /// Whether faults may hit a majority.
    pub beyond_quorum: bool,
    /// The names of the actions, for each target that has any.
    pub actions: BTreeMap<String, Vec<String>>,
    /// The setting that lowers the load, and its values from the highest load to the lowest.
    pub rate_setting: &'static str,
    pub lower_rates: Vec<String>,
    /// How many times the work of the first run another may need without any progress.
    pub budget_factor: u64,
    pub ranges: Vec<(String, SettingRange)>,
    /// Whether its system is a Compose project, whose first start is no part of the test.
    pub has_containers: bool,
    pub has_tests: bool,
    /// The services in which test commands run.
    pub test_services: Vec<String>,
    /// The nodes whose addresses can change.
    pub movable_nodes: Vec<String>,
    pub may_take_shortcuts: bool,
    /// Why the search cannot choose `virtual.saved_start`, if it cannot.
    pub saved_start_obstacle: Option<&'static str>,
    /// Whether the load is the same all the time, so that a run may have more of it, or less.
    pub has_steady_load: bool,
    pub load_ms: u64,
    /// The end of the load phase that is free of faults.
    pub recover_ms: u64,
    pub settle_ms: u64,
    /// Whether the model lets replicas lag, so that final reads need them to have caught up.
    pub needs_convergence: bool,
    pub timeout_ms: u64,
    pub workload: WorkloadFreedom,
    pub has_preload: bool,
    /// Whether `virtual.disk` is `posix`.
    pub has_posix_disk: bool,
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
}

impl WorkloadFreedom {
    fn from_plan(plan: &RunPlan) -> WorkloadFreedom {
        let document = plan.settings.document();
        let workload = document.root().section("workload");
        let client = document.root().section("client");
        let model: Option<String> = document.root().section("objectives").get("model");
        let has_free_keys = plan.initial.is_none() && !plan.workload.has_own_driver() && plan.workload.object != "bank";
        let has_client_programs =
            client.get::<String>("kind").is_some_and(|kind| ["python", "stdio"].contains(&&*kind))
                || plan.settings.has("system.command")
                || plan.settings.has("system.script");
        let are_processes_cheap = matches!(plan.profile, Profile::Open(_)) && !has_client_programs;
        let sends_padding = plan.system.driver_properties().bare_values_hint.is_none();
        WorkloadFreedom {
            cheap_processes: are_processes_cheap.then_some(plan.client.processes),
            keys: workload.get("keys").filter(|keys| has_free_keys && *keys > 1),
            value_size: if sends_padding { workload.get("value_size").map(|Size(bytes)| bytes) } else { None },
            can_vary_length: matches!(workload.get::<String>("kind").as_deref(), Some("register" | "cas-register"))
                && !plan.settings.has("workload.vary_length"),
            can_vary_size: plan.workload.name == "register",
            can_delete: plan.workload.name == "register"
                && plan.initial.is_none()
                && plan.system.driver_properties().can_delete
                && model.as_deref() != Some("bounded-staleness")
                && !plan.settings.has("workload.deletes"),
        }
    }
}

impl BasePlan {
    /// Reads the plan. Unless `real_time`, it runs in virtual time whatever testbed it names.
    pub(crate) fn read(source: &PlanSource<'_>, real_time: bool) -> Result<BasePlan, RunError> {
        let mut set = source.set.to_vec();
        if !real_time {
            set.push(("testbed".into(), virtual_backend::NAME.into()));
        }
        let (mut plan, scheduled) = read_without_schedule(&PlanSource { set: &set, seed: Some(1), ..source.clone() })?;
        let (document, space): (_, SearchSpace) =
            (plan.settings.document(), plan.extensions.take().unwrap_or_default());
        let (root, is_traced) = (document.root(), plan.testbed == virtual_backend::NAME);
        let model: String = root.section("objectives").get("model").unwrap_or_default();
        let _names = plan.system.use_node_names();
        let spared = &plan.system.info().spared_nodes;
        let hit = || NodeId::all(plan.system.nodes()).filter(|node| !spared.contains(node)).collect();
        let targets = space.nodes.clone().unwrap_or_else(hit);
        let (rate_setting, lower_rates) = lower_rates(&plan, root.section("load").get("rate"));
        // A run that waits for recovery lasts longer than the first, and its nodes idle meanwhile.
        let task_wait: Duration = root.section("tasks").get("within").unwrap_or_default();
        let longest_wait = task_wait + plan.recovery.timeout.max(MIN_RECOVERY_TIMEOUT) + Duration::from_secs(20);
        let mut base = BasePlan {
            file: source.name.into(),
            text: source.text.into(),
            set,
            common: common_settings(&plan),
            name: plan.name.clone(),
            is_traced,
            node_count: plan.system.nodes() - spared.len(),
            applications: spared.iter().map(NodeId::to_string).collect(),
            load_targets: load_targets(&plan),
            targets: targets.iter().map(NodeId::to_string).collect(),
            min_gap_ms: space.min_gap.map(millis),
            has_leader: plan.system.info().reports_leader,
            kinds: failure_model(&plan, &space, &scheduled, is_traced),
            only_between_services: Vec::new(),
            known_failures: space.known.clone(),
            roles: roles(&plan),
            actions: actions_by_node(&plan, &targets),
            rate_setting,
            lower_rates,
            budget_factor: (2 * millis(longest_wait) / millis(plan.phases.total()).max(1)).max(10),
            beyond_quorum: plan.fault_policy.beyond_quorum,
            ranges: space.settings.clone(),
            has_containers: plan.system.transport() == sut::Transport::Containers,
            has_tests: plan.settings.has("tests"),
            test_services: plan.test_services().into_iter().map(String::from).collect(),
            movable_nodes: virtual_backend::movable_nodes(&plan).iter().map(NodeId::to_string).collect(),
            saved_start_obstacle: match plan.settings.has("virtual.saved_start") {
                true => Some("the plan sets `virtual.saved_start`"),
                false => virtual_backend::saved_start::obstacle(&plan),
            },
            has_steady_load: plan.has_steady_load(),
            may_take_shortcuts: is_traced && root.section("virtual").get("shortcuts") != Some(false),
            load_ms: millis(plan.phases.load),
            recover_ms: millis(root.section("faults").or("recover", Duration::from_secs(3)).min(plan.phases.load / 3)),
            settle_ms: millis(plan.phases.settle),
            needs_convergence: !["linearizable", "serializable", "snapshot-isolation"]
                .iter()
                .any(|it| model.ends_with(it)),
            timeout_ms: millis(plan.client.timeout),
            workload: WorkloadFreedom::from_plan(&plan),
            has_preload: plan.settings.has("workload.preload"),
            has_posix_disk: root.section("virtual").get::<String>("disk").is_some_and(|disk| disk == "posix"),
        };
        if space.faults.is_none() {
            base.add_link_faults();
            base.add_lookup_faults();
        }
        base.check_ranges()?;
        crate::known::check_kinds(&base.known_failures)?;
        Ok(base)
    }

    fn add_link_faults(&mut self) {
        let has_several_roles = self.roles.values().min() != self.roles.values().max();
        if self.is_traced && has_several_roles {
            let kinds = DEFAULT_LINK_FAULTS.into_iter().chain(PROTOCOL_FAULTS);
            self.only_between_services = kinds.filter(|kind| !self.kinds.contains(kind)).collect();
            self.kinds.extend(&self.only_between_services);
        }
    }

    fn add_lookup_faults(&mut self) {
        if !self.is_traced || !self.has_containers || self.roles.len() < 2 {
            return;
        }
        // A test command in a service may have been given a node's address, and would not find it again.
        let kinds: &[&str] = if self.test_services.is_empty() { &lookups::KINDS } else { &["dns"] };
        for kind in kinds {
            if !self.kinds.contains(kind) {
                self.kinds.push(kind);
                self.only_between_services.push(kind);
            }
        }
    }

    /// Whether some runs record their functions. Large programs pay for that at each start.
    pub(crate) fn records_functions(&self) -> bool {
        self.kinds.contains(&"hold")
    }

    /// The plan of a case, with all its settings.
    pub(crate) fn render(&self, case: &Case) -> Result<String, Diagnostics> {
        Ok(self.read_case(case, &|_| {})?.effective)
    }

    /// The plan of a case as a regression test. It has no defaults and no paths of this machine, and
    /// it cannot pass without the faults that had an effect.
    pub(crate) fn render_for_saving(&self, case: &Case, found_with: &RunVersions) -> Result<String, Diagnostics> {
        let mut case = Case { records_functions: false, ..case.clone() };
        for idle in case.faults.iter_mut().filter(|fault| fault.began_ms.is_none()) {
            idle.options.insert("optional".into(), "true".into());
        }
        let written = RefCell::new(Default::default());
        let plan = self.read_case(&case, &|document| *written.borrow_mut() = document.effective_plan())?;
        // The plan that was read has full paths, and placeholders instead of secrets.
        let (mut document, texts) =
            (EffectivePlan::document(&written.borrow()), BTreeMap::from_iter(plan.settings.texts()));
        document
            .edit_strings(&mut |setting, _, text| texts.get(setting).into_iter().for_each(|it| text.clone_from(it)));
        REGISTRY.make_paths_relative(&mut document, &self.file);
        document.remove("faults.optional");
        document.set("faults.required", "true")?;
        if self.is_traced && !found_with.is_empty() {
            document.set(versions::SETTING, &found_with.literal())?;
        }
        Ok(document.effective())
    }

    /// Reads the plan of a case. `inspect` sees its settings before any default is added.
    fn read_case(&self, case: &Case, inspect: &dyn Fn(&Document)) -> Result<RunPlan, Diagnostics> {
        let edit = |document: &mut Document| {
            REPLACED_SETTINGS.iter().chain(&["explore", "security"]).for_each(|path| document.remove(path));
            let objectives = document.root().section("objectives").keys().into_iter();
            let dropped = objectives.filter(|key| !SAFETY_OBJECTIVES.contains(key));
            Vec::from_iter(dropped.map(|key| format!("objectives.{key}")))
                .iter()
                .for_each(|path| document.remove(path));
            self.common.iter().try_for_each(|(key, value)| document.set(key, value))?;
            document.set("faults.recover", &format!("{}ms", self.recover_ms))?;
            document.set("faults.at", &case.faults_toml())?;
            case.settings.iter().try_for_each(|(key, value)| document.set(key, &as_setting(key, value)))?;
            let max_calls = case.max_calls.filter(|_| !document.has("virtual.max_calls"));
            max_calls.iter().try_for_each(|calls| document.set("virtual.max_calls", &calls.to_string()))?;
            if case.records_functions {
                document.set("virtual.functions", "true")?;
            }
            for (setting, is_on) in
                [("virtual.shortcuts", case.takes_shortcuts), ("virtual.saved_start", case.uses_saved_start)]
            {
                if is_on && !document.has(setting) {
                    document.set(setting, "true")?;
                }
            }
            inspect(document);
            Ok(())
        };
        let source = PlanSource { name: &self.file, text: &self.text, set: &self.set, seed: Some(case.seed) };
        REGISTRY.read_plan_with(&source, &edit, &[])
    }

    /// Whether the drawn settings give runs different first starts.
    pub(crate) fn varies_first_start(&self) -> bool {
        let varies = |range: &SettingRange| !matches!(range, SettingRange::OneOf(values) if values.len() == 1);
        self.ranges.iter().any(|(setting, range)| runner::snapshot::depends_on(setting) && varies(range))
    }

    pub(crate) fn runs_tests(&self, node: &str) -> bool {
        self.test_services.iter().any(|service| service == node || self.roles.get(node) == Some(service))
    }

    /// Whether faults may hit any node.
    pub(crate) fn may_hit_all(&self) -> bool {
        self.targets.iter().filter(|node| !self.applications.contains(node)).count() >= self.node_count
    }

    /// Whether the failure model allows one more fault at this moment of a case's run.
    pub(crate) fn may_crash(&self, case: &Case, at: &Occurrence) -> bool {
        let mut earlier = case.faults.iter().filter(|fault| fault.from_start || Some(fault.at_ms) <= at.at_ms);
        // A late fault needs a longer load, in which those that wait for an event would wait longer.
        let (at_ms, load_ms) = (at.at_ms.unwrap_or(0), case.load_ms().unwrap_or(self.load_ms));
        let has_expired = |it: &DrawnFault| it.began_ms.is_none() && at_ms + it.lasts_ms + self.recover_ms >= load_ms;
        self.targets.contains(&at.node)
            && at_ms < load_ms
            && !earlier.clone().any(|fault| fault.trigger.is_some() && !fault.from_start && has_expired(fault))
            && earlier.all(|fault| self.min_gap_ms.is_none() && !EXCLUSIVE_FAULTS.contains(&&*fault.kind))
    }

    /// The descriptions of the search space, today's first. One must match when a search is resumed.
    pub(crate) fn descriptions(&self) -> Result<Vec<String>, Diagnostics> {
        let plan = self.render(&Case::default())?;
        let describe =
            |kinds: Vec<&&str>| format!("# {:?}\n{plan}", (kinds, &self.targets, self.min_gap_ms, &self.ranges));
        let earlier =
            self.kinds.iter().filter(|kind| **kind != "kill-process" && !self.only_between_services.contains(kind));
        let earliest = earlier.clone().filter(|kind| !LATER_FAULTS.contains(kind));
        let previous =
            self.kinds.iter().filter(|kind| !PROTOCOL_FAULTS.contains(kind) && !lookups::KINDS.contains(kind));
        let current =
            [self.kinds.iter().collect(), previous.collect(), earlier.collect(), earliest.collect()].map(describe);
        // Earlier versions had no `workload.padding`, and their products no `client.padded`.
        let is_new = |line: &str| line.starts_with("padding = ") || line.starts_with("padded = ");
        let without_padding =
            current.each_ref().map(|text| String::from_iter(text.split_inclusive('\n').filter(|line| !is_new(line))));
        Ok([current, without_padding].concat())
    }

    /// Sets how long the nodes get to converge after a case's faults, if the model needs that.
    pub(crate) fn set_settle_time(&self, case: &mut Case) {
        if self.needs_convergence && !case.faults.is_empty() {
            case.settings.insert("phases.settle".into(), format!("{}ms", self.settle_ms + 2 * case.longest_fault_ms()));
        }
    }

    /// Tries each listed value and both ends of each range, so that a mistake shows at once.
    fn check_ranges(&self) -> Result<(), Diagnostics> {
        for (key, range) in &self.ranges {
            let values = match range {
                SettingRange::Numbers(range, unit) => [range.start(), range.end()].map(|n| format!("{n}{unit}")).into(),
                SettingRange::OneOf(values) => values.clone(),
                _ => Vec::new(),
            };
            for value in values {
                self.render(&Case { settings: BTreeMap::from([(key.clone(), value)]), ..Case::default() })?;
            }
        }
        Ok(())
    }
}

/// The plan, and the kinds of faults in its own schedule. Only those count, so its times need not fit.
fn read_without_schedule(source: &PlanSource<'_>) -> Result<(RunPlan, Vec<String>), Diagnostics> {
    let scheduled = RefCell::new(Vec::new());
    let without_schedule = |document: &mut Document| {
        document.edit_strings(&mut |setting, _, text| {
            let is_kind = setting.starts_with("faults.random.kinds[")
                || (setting.starts_with("faults.at[") && setting.ends_with("].kind"));
            scheduled.borrow_mut().extend(is_kind.then(|| text.clone()));
        });
        REPLACED_SETTINGS.iter().for_each(|path| document.remove(path));
        Ok(())
    };
    let plan = REGISTRY.read_plan_with(source, &without_schedule, &[])?;
    Ok((plan, scheduled.into_inner()))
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

/// Variables are texts, also if they look like numbers.
fn as_setting(key: &str, value: &str) -> String {
    let is_variable = key.rsplit('.').nth(1).is_some_and(|table| ["env", "vars"].contains(&table));
    if is_variable { value.to_string().literal() } else { value.into() }
}

fn common_settings(plan: &RunPlan) -> Vec<(String, String)> {
    let mut settings = vec![("faults.optional".to_string(), "true".to_string())];
    if !plan.fault_policy.beyond_quorum && plan.fault_policy.max_down.is_none() {
        let minority = (plan.system.nodes().saturating_sub(plan.system.info().spared_nodes.len() + 1) / 2).max(1);
        settings.push(("faults.max_down".into(), minority.to_string()));
    }
    if !plan.settings.has("recovery.timeout") {
        settings.push(("recovery.timeout".into(), plan.recovery.timeout.max(MIN_RECOVERY_TIMEOUT).literal()));
    }
    settings
}

/// The kinds of `explore.faults`, or else the default ones and those of the plan's own schedule.
fn failure_model(plan: &RunPlan, space: &SearchSpace, scheduled: &[String], is_traced: bool) -> Vec<&'static str> {
    let is_default = |kind: &&FaultKind| {
        let is_harmless = !DESTRUCTIVE_FAULTS.contains(&kind.name) && kind.name != fault::LIE.name;
        let is_built_in = !plan.settings.has(&format!("faults.commands.{}", kind.name));
        DEFAULT_FAULTS.contains(&kind.name)
            || (is_traced && DEFAULT_VIRTUAL_FAULTS.contains(&kind.name))
            || (!plan.system.info().spared_nodes.is_empty() && DEFAULT_LINK_FAULTS.contains(&kind.name))
            || (is_harmless && is_built_in && scheduled.iter().any(|name| name == kind.name))
    };
    let kinds = space.faults.clone().unwrap_or_else(|| FAULTS.iter().copied().filter(is_default).collect());
    let has_effect = |kind: &&FaultKind| match kind.name {
        "action" => !plan.system.actions().is_empty(),
        "hold" | "kill-process" | "new-address" => is_traced,
        "reset" | "lost-reply" => true,
        _ => plan.system.nodes() > 1 || !kind.needs.contains(&Requirement::LinkRules),
    };
    kinds.into_iter().filter(has_effect).map(|kind| kind.name).collect()
}

/// The setting that lowers the load, and its values: each has a quarter of the rate of the one before.
fn lower_rates(plan: &RunPlan, rate: Option<Rate>) -> (&'static str, Vec<String>) {
    /// Without think time, a closed loop makes more operations a second than four times this.
    const HIGHEST_CLOSED_RATE: f64 = 400.0;
    let floor = MIN_RATE.max(MIN_OPERATIONS / plan.phases.load.as_secs_f64());
    let from = |highest: f64| (0..4).map(move |step| highest / 4f64.powi(step)).take_while(move |rate| *rate >= floor);
    match (&plan.profile, rate) {
        _ if plan.shape != Default::default() || !plan.generator.steps().is_empty() => ("", Vec::new()),
        (Profile::Closed { processes, think }, _) => {
            let pauses = from(HIGHEST_CLOSED_RATE).map(|rate| (*processes as f64 * 1000.0 / rate).ceil() as u64);
            ("load.think", pauses.filter(|ms| *ms > 2 * millis(*think)).map(|ms| format!("{ms}ms")).collect())
        }
        (_, rate) => {
            ("load.rate", rate.iter().flat_map(|it| from(it.0 / 4.0)).map(|it| format!("{it:.0}/s")).collect())
        }
    }
}

fn millis(span: Duration) -> u64 {
    span.as_millis() as u64
}

fn actions_by_node(plan: &RunPlan, targets: &[NodeId]) -> BTreeMap<String, Vec<String>> {
    let Some(system) = plan.system.deployment.as_administered() else { return BTreeMap::new() };
    let actions = targets.iter().map(|node| (node.to_string(), system.actions_of(*node)));
    actions.filter(|(_, names)| !names.is_empty()).collect()
}
