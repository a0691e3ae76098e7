//! Reads a plan file into a [`RunPlan`]. Each part of assize reads its own section, and all errors
//! are reported at once.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;

use base::Seed;
use fault::{Injection, Regions, Topology};
use history::Function;
use load::TargetPolicy;
use measure::{GrowthMetric, Objective};
use plan::reference::{Field, Section, default_of, field};
use plan::{Diagnostics, Document, EffectivePlan, Growth, Rate, Share, Table};
use sut::{System, SystemKind, Transport, WorkloadNeeds};
use workload::{Arrivals, Generator, LoadShape, Profile, Shape, Spacing, Workload};

use self::reference::{CHECK, PHASES};
use crate::extension::fault_settings::{FaultCatalog, check_faults};
use crate::extension::interface::{AnySettings, Extension, ExtensionInput, ExtensionSettings, TextKind};
use crate::plan::accepted::{AcceptedGaps, LossLimit};
use crate::plan::call_limits::{self, CallLimit};
use crate::plan::tasks::TaskSettings;
use crate::plan::{
    AdminStep, ExecutionState, FaultPolicy, FixtureSettings, OnlineCheck, OracleSettings, PhaseSettings, PlannedChecks,
    PlannedLoad, PlannedSchedule, RecoverySettings, RunPlan, model, online_checker_for,
};
use crate::reading::sessions;
use crate::reading::threads;
use crate::registry::{BackendKind, Registry};
use crate::run_folder::secrets::{self, Redact};

mod agent;
mod checkout;
mod custom;
mod files;
mod fixture;
mod forgotten_kind;
mod generated;
mod init_output;
mod oracles;
mod padding;
mod paths;
mod reference;
mod stored_data;
mod testbed_choice;
mod workload_override;

pub use agent::PortablePlan;

/// The setting `name` at the top of a plan.
pub const NAME_FIELD: Field = field("name", "text", "`unnamed`", "names the run folder and the report");

/// Where a plan comes from, and what the command line changes in it.
#[derive(Clone, Debug, Default)]
pub struct PlanSource<'a> {
    /// The file's name, for messages.
    pub name: &'a str,
    /// Its text.
    pub text: &'a str,
    /// Overrides: dotted path and value.
    pub set: &'a [(String, String)],
    /// The seed, if it is given on the command line.
    pub seed: Option<u64>,
}

impl Registry {
    /// Reads a plan and the files that it names.
    ///
    /// # Errors
    /// All errors in the plan.
    pub fn read_plan(&self, source: &PlanSource<'_>) -> Result<RunPlan, Diagnostics> {
        let redact = |document: &mut Document| {
            self.redact_passwords(document);
            Ok(())
        };
        self.read_plan_with(source, &redact, &[])
    }

    /// Like [`read_plan`](Self::read_plan), with an `edit` that is applied after the overrides.
    /// Each of `readers` replaces the registry's extension of that name. Passwords are not
    /// redacted.
    ///
    /// # Errors
    /// All errors in the plan.
    pub fn read_plan_with(
        &self,
        source: &PlanSource<'_>,
        edit: &dyn Fn(&mut Document) -> Result<(), Diagnostics>,
        readers: &[Extension],
    ) -> Result<RunPlan, Diagnostics> {
        let read_section = |extension: &Extension, input: &ExtensionInput<'_>| {
            read_extension(readers.iter().find(|reader| reader.name == extension.name).unwrap_or(extension), input)
        };
        let attach = |document: &mut Document, name: &str| {
            edit(document)?;
            secrets::read_environment(document, &self.sections_with_secrets(), &|name| std::env::var(name).ok());
            checkout::relocate(document, name, self);
            paths::resolve(document, name, self);
            if let Some(kind) = self.named_system(&document.root()) {
                (kind.attach)(document);
            }
            files::attach(document, name)
        };
        let read = |source: &PlanSource<'_>| self.read_with(source, &attach, &read_section);
        let plan = read(source).map_err(Redact::redacted)?;
        let plan = testbed_choice::improve(self, plan, source, &read);
        // In virtual time only nodes without sockets inherit variables, so other searches need not pay for redacting.
        let is_virtual = self.backends.iter().any(|backend| backend.name == plan.backend.name && backend.virtual_time);
        let has_own_commands = ["tests", "build", "api.token_command"].iter().any(|it| plan.settings.has(it));
        if !is_virtual || has_own_commands || plan.system.transport() == Transport::Stdio {
            secrets::register_inherited(&plan.effective);
        }
        secrets::register_dotenv(source.name, &plan.settings, &plan.effective);
        if secrets::has_placeholder(&plan.settings, &["env"]) {
            // The run is checked by its stored plan, in which variables have no values.
            self.read_stored_plan(&plan.effective)?;
        }
        Ok(plan)
    }

    /// Redacts the literal values of the settings of kind [`TextKind::Password`].
    pub fn redact_passwords(&self, document: &mut Document) {
        secrets::redact_passwords(document, &|it| paths::kind_of(it, self) == Some(TextKind::Password));
    }

    /// Takes the secrets out of `--set` options, wherever a plan may use `{env.NAME}` instead.
    pub fn override_secrets(&self) -> plan::OverrideSecrets {
        secrets::override_secrets(&self.sections_with_secrets())
    }

    /// Reads the plan of a finished run, without the files that it names: they may be gone, and the
    /// operations are in the history.
    ///
    /// # Errors
    /// All errors in the plan.
    pub fn read_stored_plan(&self, text: &str) -> Result<RunPlan, Diagnostics> {
        let text = &files::without_trace(text)?;
        let source = PlanSource { name: "plan.toml", text, ..PlanSource::default() };
        self.read_with(&source, &|_, _| Ok(Vec::new()), &read_extension)
    }

    /// The name and text of a file that the plan `from` names, such as the plan that it extends.
    ///
    /// # Errors
    /// Why it cannot be read.
    pub fn load_file(&self, from: &str, name: &str) -> Result<(String, String), String> {
        (self.load_plan)(from, name)
    }

    /// Parses a file with those that it extends.
    ///
    /// # Errors
    /// If a file cannot be read, or is not TOML.
    pub fn parse_document(&self, name: &str, text: &str) -> Result<Document, Diagnostics> {
        Document::parse_with(name, text, &|from: &str, base: &str| self.load_file(from, base))
    }

    /// The reference of every section below the top level, in the order of the flow.
    pub fn sections(&self) -> Vec<Section> {
        let mut sections: Vec<Section> = self.systems.iter().flat_map(|kind| (kind.sections)()).collect();
        sections.extend(self.drivers.iter().flat_map(|kind| (kind.sections)()));
        sections.push(load::CLIENT);
        sections.extend(workload::sections());
        sections.extend(workload::LOAD.iter().copied());
        sections.extend(fault::reference());
        sections.push(Regions::SECTION);
        sections.extend(self.backends.iter().flat_map(|kind| kind.sections));
        sections.extend(reference::SECTIONS);
        sections.extend(self.all_extensions().flat_map(|extension| extension.sections));
        sections
    }

    fn sections_with_secrets(&self) -> Vec<&'static str> {
        self.all_extensions().filter(|it| it.takes_secrets).map(|it| it.name).collect()
    }

    fn read_with(
        &self,
        source: &PlanSource<'_>,
        attach: Attach<'_>,
        read_extension: ReadExtension<'_>,
    ) -> Result<RunPlan, Diagnostics> {
        // Inherited settings of another kind show as errors. The plan is then read again without them.
        let mut inherited: Vec<String> = Vec::new();
        for _ in 0..MAX_REREADS {
            let count_before = inherited.len();
            let read = self.read_without(source, &mut inherited, attach, read_extension);
            if inherited.len() == count_before {
                return read;
            }
        }
        self.read_without(source, &mut inherited, attach, read_extension)
    }

    /// Reads the plan without the settings in `inherited`. After an error, adds to `inherited` the
    /// settings that belong to another kind.
    fn read_without(
        &self,
        source: &PlanSource<'_>,
        inherited: &mut Vec<String>,
        attach: Attach<'_>,
        read_extension: ReadExtension<'_>,
    ) -> Result<RunPlan, Diagnostics> {
        let mut document = self.parse_document(source.name, source.text)?;
        inherited.iter().for_each(|path| document.remove(path));
        let kind = source.set.iter().rev().find(|(key, _)| key.trim() == "workload.kind");
        let mut left_out =
            kind.map_or(Vec::new(), |(_, kind)| workload_override::drop_foreign_settings(&mut document, kind));
        for (key, value) in source.set {
            document.set(key, value)?;
        }
        if let Some(seed) = source.seed {
            document.set("seed", &seed.to_string())?;
        }
        let files = attach(&mut document, source.name)?;
        TaskSettings::add_defaults(&mut document)?;
        custom::add_defaults(&mut document)?;
        let with_secrets = generated::fill(&mut document, &self.sections_with_secrets());
        let plan = self.read_run_sections(&document, read_extension);
        secrets::register(&mut document);
        generated::restore(&mut document, with_secrets);
        document
            .finish()
            .inspect_err(|_| inherited.extend(document.settings_of_other_kinds(&[("client", "system")])))
            .map_err(|errors| forgotten_kind::explain(self, &document, errors))?;
        if !inherited.is_empty() {
            let list = format!("`remove = ['{}']`", inherited.join("', '"));
            left_out.push(format!("inherited settings of another kind are left out; to confirm that, write {list}"));
        }
        let warnings = document.warnings().redacted();
        for (setting, file) in files {
            document.set(&setting, &file)?;
        }
        let plan = plan.unwrap_or_else(|| panic!("a reader gave up on `{}` without saying why", source.name));
        let warnings = warnings.list.iter().map(|warning| format!("{}; {}", warning.message, warning.help));
        Ok(RunPlan {
            effective: document.effective(),
            settings: document.effective_plan(),
            warnings: left_out.into_iter().chain(warnings).collect(),
            ..plan
        })
    }

    fn named_system(&self, root: &Table<'_>) -> Option<&'static SystemKind> {
        let kind = root.table("system")?.get::<String>("kind")?;
        self.systems.iter().find(|system| system.name == kind)
    }

    /// Reads `testbed`, and the settings of all backends: they may stay in a plan that runs
    /// elsewhere.
    fn read_backend(&self, root: &Table<'_>) -> &'static BackendKind {
        let kind = root.section("system").get::<String>("kind");
        let system = self.systems.iter().find(|system| kind.as_deref() == Some(system.name));
        let transport = system.map_or(Transport::Sockets, |system| system.transport);
        let suitable: Vec<_> = self.backends.iter().filter(|backend| backend.transports.contains(&transport)).collect();
        let default = suitable.iter().find(|backend| backend.default_for == Some(transport)).or(suitable.first());
        let names: Vec<(&str, &BackendKind)> = self.listed_backends().map(|backend| (backend.name, backend)).collect();
        let named = root.choice_or("testbed", &names, default.map_or(names[0].0, |backend| backend.name));
        let chosen = self.find_backend(named.name, transport).unwrap_or_else(|| {
            let names: Vec<String> = suitable.iter().map(|backend| format!("`{}`", backend.name)).collect();
            let message = format!("`{}` cannot run on testbed `{}`", kind.unwrap_or_default(), named.name);
            root.error("testbed", message, format!("take it out, or write {}", names.join(" or ")));
            named
        });
        self.backends.iter().for_each(|backend| drop((backend.read)(root, std::ptr::eq(backend, chosen))));
        chosen
    }

    fn read_regions(&self, table: &Table<'_>, backend: &BackendKind, nodes: usize) -> Option<Regions> {
        if !backend.supports_regions {
            let capable =
                self.backends.iter().filter(|kind| kind.supports_regions).map(|kind| format!("`{}`", kind.name));
            let help =
                format!("take `[regions]` out, or set `testbed` to one of {}", Vec::from_iter(capable).join(", "));
            table.error("", format!("testbed `{}` cannot place nodes in regions", backend.name), help);
        }
        Regions::from_plan(table, nodes)
    }

    /// Reads every section, also after an error. Errors are collected in the document.
    pub fn read_sections(&self, document: &Document) -> Option<RunPlan> {
        self.read_run_sections(document, &read_extension)
    }

    fn read_run_sections(&self, document: &Document, read_extension: ReadExtension<'_>) -> Option<RunPlan> {
        self.read_each_section(document, read_extension)?.into_plan(document)
    }

    /// The order of the reads determines the order of the defaults in the effective plan.
    fn read_each_section(&self, document: &Document, read_extension: ReadExtension<'_>) -> Option<PlanSections> {
        let root = document.root();
        DEPENDENCIES.iter().for_each(|(section, on)| document.depends(section, on));
        let name = root.or_declared::<String>(&[NAME_FIELD], "name");
        // A seed that is drawn becomes part of the effective plan, so that the run can be repeated.
        let seed = Seed(root.or("seed", fresh_seed()));
        let backend = self.read_backend(&root);
        let mut system =
            SystemKind::read(self.systems, self.drivers, &root.section("system"), Some(&root.section("client")));
        // Faults name nodes.
        let _names = system.as_ref().map(System::use_node_names);
        let fixture = fixture::read(&root, system.as_mut(), backend);
        let mut load = LoadSections::read(&root, seed, system.as_mut(), backend);
        // An unknown system may have any number of nodes, so its faults get no errors for that.
        let topology = system.as_ref().map_or(Topology::new(MANY_NODES), |system| system.info().topology());
        let schedule = self.read_schedule(&root, seed, &topology, &mut load, backend);
        let checks = CheckSections::read(&root, system.as_ref(), &load, backend);
        let fault_policy = FaultPolicy::from_plan(&root.section("faults"));
        let extensions = self.read_extensions(&root, system.as_ref(), topology.nodes, backend, read_extension);
        Some(PlanSections {
            name,
            seed,
            backend,
            system: system?,
            fixture,
            load,
            schedule,
            checks,
            fault_policy,
            extensions,
        })
    }

    /// Reads faults, regions and admin operations. With `phases.until`, the schedule is drawn for
    /// the full load and then truncated.
    fn read_schedule(
        &self,
        root: &Table<'_>,
        seed: Seed,
        topology: &Topology,
        load: &mut LoadSections,
        backend: &BackendKind,
    ) -> ScheduleSections {
        let section = root.section("faults");
        let length = load.phases.load;
        let nodes = topology.nodes;
        let fault::Schedule { injections: mut faults, lacks_random_faults } =
            fault::Schedule::from_plan(&self.fault_kinds(), &section, seed.derive("faults"), length, topology);
        let fault::MoveSchedule { moves, injections, .. } =
            fault::MoveSchedule::from_plan(&self.fault_kinds(), &section, seed.derive("faults"), length, topology);
        let written = Vec::from_iter(section.tables("at").iter().map(|entry| entry.get("at").unwrap_or_default()));
        let drawn = faults.iter().filter(|fault| !written.contains(&fault.at)).chain(&injections);
        let drawn = Vec::from_iter(drawn.map(|fault| fault.id));
        faults.extend(injections);
        if !moves.is_empty() {
            check_moves(root, backend.simulates_nodes || load.agents.is_some());
        }
        let catalog = FaultCatalog::new(self.fault_kinds(), &section, &faults, seed);
        let failovers = fault::Schedule::failovers(&section, &faults);
        let regions = root.table("regions").and_then(|table| self.read_regions(&table, backend, nodes));
        let mut admin = AdminStep::from_plan(&root.section("admin"), length, nodes);
        if let Some(until) = root.section("phases").get::<Duration>("until") {
            load.phases.load = length.min(until);
            faults.retain(|injection| injection.at < until);
            admin.retain(|planned| planned.at < until);
        }
        let generator = load.workload.as_ref().map(|(_, generator)| &**generator);
        if crate::plan::ends_by_count(&load.shape, generator) && !(faults.is_empty() && admin.is_empty()) {
            let message = "faults and admin operations come at fixed times, and this load has no fixed length";
            root.error("load", message, "take `count` and `iterations` out, and set `phases.load`");
        }
        ScheduleSections { faults, drawn, lacks_random_faults, moves, catalog, failovers, regions, admin }
    }

    fn read_extensions(
        &self,
        root: &Table<'_>,
        system: Option<&System>,
        nodes: usize,
        backend: &BackendKind,
        read: ReadExtension<'_>,
    ) -> ExtensionSettings {
        let input = |name| ExtensionInput {
            section: root.section(name),
            root: root.clone(),
            nodes,
            system,
            simulates_nodes: backend.simulates_nodes,
        };
        ExtensionSettings(self.all_extensions().map(|it| (it, read(it, &input(it.name)))).collect())
    }
}

/// Reports what does not go together with moves, which follow and skip the operations of the load.
fn check_moves(root: &Table<'_>, hides_operations: bool) {
    if hides_operations {
        let message = "moves cannot see the operations of load agents, or of simulated nodes";
        root.section("faults").error("moves", message, "use `faults.at`, or another testbed without agents");
    }
    let Some(objectives) = root.table("objectives") else { return };
    for key in objectives.keys().into_iter().filter(|key| !["model", "other_models", "lost_writes"].contains(key)) {
        let message = format!("`objectives.{key}` cannot be measured, because moves skip operations");
        objectives.error(key, message, format!("take it out, or add `remove = [\"objectives.{key}\"]`"));
    }
}

/// The sections of a plan, each read by itself.
struct PlanSections {
    name: String,
    seed: Seed,
    backend: &'static BackendKind,
    system: System,
    fixture: FixtureSettings,
    load: LoadSections,
    schedule: ScheduleSections,
    checks: CheckSections,
    fault_policy: FaultPolicy,
    extensions: ExtensionSettings,
}

impl PlanSections {
    /// Checks that the sections fit each other, and joins them.
    fn into_plan(self, document: &Document) -> Option<RunPlan> {
        let PlanSections { seed, backend, mut system, mut load, schedule, checks, extensions, .. } = self;
        let root = document.root();
        let _names = system.use_node_names();
        let (workload, generator) = load.workload.take()?;
        init_output::read(document, &system);
        load.fit_system(&root, &mut system, workload, &*generator, backend);
        check_faults(&root.section("faults"), &system, &schedule.faults);
        let has_nothing_to_read = load.drop_impossible_final_reads(&root, &system, workload, &*generator);
        stored_data::read(&root.section("workload"), workload, &mut system, load.phases.final_reads);
        let check = checks.online.for_workload(&root.section("check"), workload, &checks.objectives);
        let client = load.client?;
        let may_have_agents = load.agents.is_some() || system.transport() == Transport::Pods;
        let make_generator = || Some(read_workload(&root, seed, backend)?.1);
        Some(RunPlan {
            name: self.name,
            seed,
            system,
            backend: backend.planned(root.keys().contains(&"testbed")),
            load: PlannedLoad {
                generator: threads::generator(generator, client.threads, make_generator),
                client,
                initial: load.initial,
                workload,
                profile: load.profile?,
                is_sent: load.is_sent,
                has_nothing_to_read,
                attached: if may_have_agents { agent::attached_files(&root) } else { Default::default() },
                agents: load.agents,
                shape: load.shape,
            },
            schedule: PlannedSchedule {
                faults: schedule.faults,
                moves: schedule.moves,
                fault_catalog: schedule.catalog,
                optional_faults: Vec::new(),
                drawn_faults: schedule.drawn,
                failovers: schedule.failovers,
                lacks_random_faults: schedule.lacks_random_faults,
                fault_policy: self.fault_policy,
                regions: schedule.regions,
                admin: schedule.admin,
            },
            phases: load.phases,
            checks: PlannedChecks {
                online: check,
                objectives: checks.objectives,
                recovery: checks.recovery,
                tasks: checks.tasks,
                oracles: checks.oracles,
                shows_logs: checks.shows_logs,
                wants_diagnosis: checks.wants_diagnosis,
                call_limits: checks.call_limits,
                accepted: checks.accepted,
                untranslated_assertions: checks.untranslated_assertions,
                stops_early: checks.stops_early,
            },
            extensions,
            fixture: self.fixture,
            effective: String::new(),
            settings: EffectivePlan::default(),
            warnings: Vec::new(),
            execution: ExecutionState::default(),
        })
    }
}

/// A plan with one of these sections sends operations, also if it has tests.
const OPERATION_SECTIONS: [&str; 3] = ["load", "workload", "objectives"];

/// The errors of a section are not reported while a section that it depends on has one.
const DEPENDENCIES: [(&str, &[&str]); 4] = [
    ("faults", &["system", "phases"]),
    ("regions", &["system"]),
    ("admin", &["system", "phases"]),
    ("workload", &["client", "system"]),
];

type ChosenWorkload = (&'static Workload, Box<dyn Generator>);

/// `[load]`, `[phases]`, `[workload]` and `[client]`. A part with an error is `None`.
struct LoadSections {
    /// False if the plan has only test commands.
    is_sent: bool,
    shape: LoadShape,
    phases: PhaseSettings,
    workload: Option<ChosenWorkload>,
    initial: Option<u64>,
    profile: Option<Profile>,
    client: Option<load::Settings>,
    agents: Option<load::agents::AgentSettings>,
}

impl LoadSections {
    fn read(root: &Table<'_>, seed: Seed, system: Option<&mut System>, backend: &BackendKind) -> LoadSections {
        let shape = root.table("load").map(|load| LoadShape::from_plan(&load)).unwrap_or_default();
        let has_own_loads = sessions::has_own_loads(root);
        let read_phases = |length| PhaseSettings::from_plan(&root.section("phases"), system.as_deref(), length);
        let early_phases = (!has_own_loads).then(|| read_phases(shape.default_length()));
        let has_tests = root.table("tests").is_some_and(|tests| !tests.keys().is_empty());
        let is_sent = !has_tests
            || root.keys().iter().any(|key| OPERATION_SECTIONS.contains(key))
            || default_profile(root, system.as_deref()).is_some();
        // The defaults of a workload that is not sent stay out of the effective plan.
        let empty = EffectivePlan::default().document();
        let workload = read_workload(&if is_sent { root.clone() } else { empty.root() }, seed, backend);
        let sessions = workload.as_ref().and_then(|(_, generator)| generator.sessions());
        let own_loads = sessions.map_or(&[][..], |sessions| sessions.loads());
        let mut phases = early_phases.unwrap_or_else(|| {
            let ends = sessions::ends(own_loads, default_of(PHASES.fields, "load"));
            read_phases(ends.into_iter().chain(shape.default_length()).max())
        });
        let initial = initial(&root.section("workload"), system.as_deref());
        let profile = match workload.as_ref().and_then(|(_, generator)| generator.arrivals()) {
            None if has_own_loads && sessions.is_some_and(|sessions| !sessions.has_shared_load()) => {
                sessions::representative_profile(root, own_loads, agent::has_profile(root))
            }
            Some(arrivals) => files::profile(root, arrivals, phases.warmup),
            None if is_sent => default_profile(root, system.as_deref())
                .or_else(|| Profile::from_plan(&root.section("load"), seed.derive("load"))),
            None => {
                phases.warmup = Duration::ZERO;
                let shape = Shape::Stages(Vec::new());
                Some(Profile::Open(Arrivals { shape, spacing: Spacing::Even }))
            }
        };
        let mut client = client(&root.section("client"), profile.as_ref(), system.as_deref());
        if let (Some((_, generator)), Some(client)) = (&workload, &mut client) {
            check_users(root, &**generator, client, profile.as_ref());
            sessions::check(root, &**generator, profile.as_ref(), system, backend);
            let shared = if sessions.is_none_or(|sessions| sessions.has_shared_load()) { client.processes } else { 0 };
            client.processes = own_loads.iter().fold(shared, |sum, load| sum.saturating_add(load.processes));
            threads::check(&root.section("client"), client, backend.virtual_time);
        }
        let agents = agent::read(root, backend, client.as_ref());
        let engines = client.map_or(1, |client| client.threads) * agents.as_ref().map_or(1, |it| it.agents.len());
        sessions::check_own_loads(root, own_loads, phases.load, engines);
        LoadSections { is_sent, shape, phases, workload, initial, profile, client, agents }
    }

    /// Checks that the system can take this load, and gives it the driver and the padding for it.
    fn fit_system(
        &self,
        root: &Table<'_>,
        system: &mut System,
        workload: &Workload,
        generator: &dyn Generator,
        backend: &BackendKind,
    ) {
        crate::plan::test_commands::check_endpoints(root, system, self.is_sent);
        if self.is_sent {
            check_functions(root, system, workload, generator)
        } else {
            check_without_load(root, system)
        }
        system.padding = padding::read(&root.section("workload"), system, generator, backend);
        system.padding.initial = self.initial;
    }

    /// Returns whether the plan has asked for final reads although there is nothing to read.
    fn drop_impossible_final_reads(
        &mut self,
        root: &Table<'_>,
        system: &System,
        workload: &Workload,
        generator: &dyn Generator,
    ) -> bool {
        let has_reads = self.is_sent && (!workload.is_of_registers() || can_read(root, system, generator));
        let were_wanted = self.phases.final_reads;
        self.phases.final_reads &= has_reads;
        were_wanted && !has_reads
    }
}

fn read_workload(root: &Table<'_>, seed: Seed, backend: &BackendKind) -> Option<ChosenWorkload> {
    sessions::read_workload(root, seed.derive("workload"), backend)
}

/// `[faults]`, `[regions]` and `[admin]`.
struct ScheduleSections {
    faults: Vec<Injection>,
    drawn: Vec<u32>,
    lacks_random_faults: bool,
    moves: Vec<fault::FaultMove>,
    catalog: FaultCatalog,
    failovers: Vec<u32>,
    regions: Option<Regions>,
    admin: Vec<AdminStep>,
}

/// `[recovery]`, `[tasks]`, `[check]` and `[objectives]`.
struct CheckSections {
    recovery: RecoverySettings,
    tasks: Option<TaskSettings>,
    online: OnlineCheck,
    objectives: Vec<Objective>,
    accepted: AcceptedGaps,
    untranslated_assertions: Vec<String>,
    stops_early: bool,
    oracles: OracleSettings,
    shows_logs: bool,
    wants_diagnosis: bool,
    call_limits: Vec<CallLimit>,
}

impl CheckSections {
    fn read(root: &Table<'_>, system: Option<&System>, load: &LoadSections, backend: &BackendKind) -> Self {
        // The limit of a start on Kubernetes is long because images must be pulled, and a recovery needs none.
        let start_timeout = system.map(|system| match system.transport() {
            Transport::Pods => system.info().start_timeout.min(Duration::from_secs(90)),
            _ => system.info().start_timeout,
        });
        let steps = load.workload.as_ref().map(|(_, generator)| generator.steps()).unwrap_or_default();
        let losses = root.table("objectives").filter(|_| load.is_sent).and_then(|table| table.get("lost_writes"));
        CheckSections {
            recovery: RecoverySettings::from_plan(root, start_timeout.unwrap_or_default()),
            tasks: TaskSettings::from_plan(root),
            online: OnlineCheck::from_plan(&root.section("check")),
            objectives: if load.is_sent {
                objectives(&root.section("objectives"), load.workload.as_ref())
            } else {
                Vec::new()
            },
            accepted: AcceptedGaps::from_plan(root, losses),
            untranslated_assertions: root.unexpanded().get("untranslated_assertions").unwrap_or_default(),
            stops_early: root.table("objectives").and_then(|table| table.get("stop_early")).unwrap_or(false),
            oracles: oracles::read(&root.section("check"), system, backend),
            shows_logs: root.table("report").and_then(|report| report.get("logs")).unwrap_or(true),
            wants_diagnosis: root.table("report").and_then(|report| report.get("diagnosis")).unwrap_or(true),
            call_limits: root.table("objectives").map(|it| call_limits::from_plan(&it, &steps)).unwrap_or_default(),
        }
    }
}

/// Reads the section of an extension, usually as [`read_extension`] does.
type ReadExtension<'a> = &'a dyn Fn(&Extension, &ExtensionInput<'_>) -> AnySettings;

fn read_extension(extension: &Extension, input: &ExtensionInput<'_>) -> AnySettings {
    (extension.read)(input)
}

/// Reads the files that a plan names. Returns the settings that name them, with their full paths.
type Attach<'a> = &'a dyn Fn(&mut Document, &str) -> Result<Vec<(String, String)>, Diagnostics>;

/// One error can hide another, so leaving out inherited settings may take several readings.
const MAX_REREADS: usize = 4;

/// The node count assumed for an unknown system: more than any plan has.
const MANY_NODES: usize = 255;

/// A fresh seed, short enough to be typed again.
fn fresh_seed() -> u64 {
    RandomState::new().build_hasher().finish() % 1_000_000_000
}

/// Fits the driver to the workload, and reports the functions that it does not support.
fn check_functions(root: &Table<'_>, system: &mut System, workload: &Workload, generator: &dyn Generator) {
    let invoked: Vec<Function> = workload.functions.iter().copied().filter(|it| generator.invokes(*it)).collect();
    let section = root.section("workload");
    if workload.needs_watches() && !system.driver_properties().can_watch {
        let help = "use etcd without `client.user`, or a client program: `client.kind = \"python\"` or `\"stdio\"`";
        return section.error("kind", "the workload watches keys, and this client cannot", help);
    }
    if let Some(setting) = generator.needs_client_program()
        && system.driver.as_programs().is_none()
    {
        let help = "take it out, or write `client.kind = \"python\"` or `\"stdio\"`";
        return section.error(setting, "only a client program can send these operations", help);
    }
    if workload.is_custom() && !custom::check_client(root) {
        return;
    }
    let mut needs = WorkloadNeeds::new(workload.object, &invoked, false);
    needs.workload = workload.name;
    needs.attached = matches!(system.info().launch, sut::Launch::Attached(_));
    needs.by_element = workload.name == workload::set::SET.name && section.get::<bool>("by_element") == Some(true);
    needs.accounts = workload.accounts(generator);
    if let Some(driver) = system.driver.for_workload(&root.section("client"), &needs) {
        system.driver = driver;
        return;
    }
    if workload.has_own_driver() && system.driver_properties().only_workload.is_none() {
        let message = format!("the workload `{}` needs a client of its own", workload.name);
        return section.error("kind", message, format!("write `client.kind = \"{}\"`", workload.name));
    }
    if system.driver_properties().is_user_defined {
        needs.one_key = section.get::<u64>("keys") == Some(1);
        return system.driver.check_client(&root.section("client"), &needs);
    }
    if let Some((only, served)) = system.driver_properties().only_workload.filter(|(only, _)| *only != workload.name) {
        let message = format!("nodes that serve `{served}` cannot run the workload `{}`", workload.name);
        return section.error("kind", message, format!("write `workload.kind = \"{only}\"`"));
    }
    let supported = system.driver.functions();
    let missing: Vec<String> =
        invoked.iter().filter(|it| !supported.contains(it)).map(|it| format!("`{it}`")).collect();
    if !missing.is_empty() {
        let message =
            format!("the workload needs {}, which `{}` does not serve", missing.join(" and "), system.info().name);
        let help = match workload.name {
            workload::scenario::OBJECT => {
                "users need a web application: `system.kind = \"command\"`, or `system.endpoints`"
            }
            _ if workload.is_custom() => "this system takes no client program; `system.kind = \"command\"` does",
            _ => "choose another workload, or another system: `raft-kv` serves this one",
        };
        section.error("kind", message, help);
    }
}

/// Reports the settings that need operations, in a plan that has only test commands.
fn check_without_load(root: &Table<'_>, system: &System) {
    let help = "add `load.rate = \"20/s\"`";
    if root.section("client").keys().into_iter().any(|key| root.section("client").has_tables(key))
        && system.driver_properties().is_user_defined
    {
        root.warning("client", "the plan has no `[load]`, so the client sends nothing", help);
    }
}

/// Each virtual user needs its own row of data, so there must be enough rows.
fn check_users(root: &Table<'_>, generator: &dyn Generator, client: &load::Settings, profile: Option<&Profile>) {
    let users = match profile {
        Some(Profile::Closed { processes, .. }) => *processes,
        _ => client.processes,
    };
    let demands = generator.sessions().map_or(Vec::new(), |sessions| sessions.row_demands(users));
    if let Some((name, rows, users)) = demands.into_iter().filter(|(_, rows, users)| rows < users).min_by_key(|it| it.1)
    {
        let data = root.section("workload").section("data").section(&name);
        let message = format!("`{name}` has rows for {rows} users, and there may be {users} at once");
        let setting = if profile.is_some_and(is_closed) { "load.processes" } else { "client.processes" };
        data.error(
            "file",
            message,
            format!("set `{setting} = {rows}`, or `share = true` if users may have the same row"),
        );
    }
}

/// The driver's own load profile, if it has one and the plan has none.
fn default_profile(root: &Table<'_>, system: Option<&System>) -> Option<Profile> {
    let system = system.filter(|_| !agent::has_profile(root))?;
    system.driver.default_processes(system.info().serving_nodes()).map(Profile::closed)
}

fn is_closed(profile: &Profile) -> bool {
    matches!(profile, Profile::Closed { .. })
}

/// Whether the driver can read. A write-only plan has no final reads.
fn can_read(root: &Table<'_>, system: &System, generator: &dyn Generator) -> bool {
    let supported = system.driver.functions().contains(&Function::Read);
    let client = root.section("client");
    // If the workload needs reads, that is reported as an error elsewhere.
    if !supported
        && !generator.invokes(Function::Read)
        && !["get", "read"].iter().any(|name| client.keys().contains(name))
    {
        let help = "describe `[client.get]`, so that every key is read at the end";
        client.warning("get", "nothing is read, so nothing can be found wrong", help);
    }
    supported
}

impl PhaseSettings {
    fn from_plan(table: &Table<'_>, system: Option<&System>, length: Option<Duration>) -> PhaseSettings {
        let settle = system.map_or(Duration::from_secs(1), |system| system.info().settle);
        let declared = |key| default_of::<Duration>(PHASES.fields, key);
        PhaseSettings {
            warmup: table.or("warmup", length.map_or_else(|| declared("warmup"), |_| Duration::ZERO)),
            load: table.or("load", length.unwrap_or_else(|| declared("load"))),
            settle: table.or("settle", settle),
            final_reads: table.or_declared(PHASES.fields, "final_reads"),
        }
    }
}

impl OnlineCheck {
    /// Turns the online checker off for a model that needs the whole history.
    fn for_workload(self, table: &Table<'_>, workload: &Workload, objectives: &[Objective]) -> OnlineCheck {
        if !self.online || online_checker_for(workload, objectives).is_some() {
            return self;
        }
        if self.stop {
            let workload = workload.name;
            let model = model(objectives);
            let message =
                format!("`{model}` of `{workload}` is checked when the load is over, so no violation ends the run");
            table.warning("stop", message, "take it out, or set `check.stop = \"never\"`");
        }
        OnlineCheck { online: false, stop: false }
    }

    fn from_plan(table: &Table<'_>) -> OnlineCheck {
        let online = table.or_declared::<bool>(CHECK.fields, "online");
        let stop = table.choice_or_declared(CHECK.fields, "stop", &[("never", false), ("first-violation", true)]);
        if stop && !online {
            let help = "set `check.online = true`, or `check.stop = \"never\"`";
            table.error("stop", "nothing is checked while the load runs, so no violation can end the run", help);
        }
        OnlineCheck { online, stop }
    }
}

/// The initial value of registers. Only user-defined systems may have one; the others get fresh
/// keys in every run.
fn initial(table: &Table<'_>, system: Option<&System>) -> Option<u64> {
    let initial = table.get("initial")?;
    match system {
        Some(system) if !system.driver_properties().is_user_defined => {
            let message = format!("the keys of `{}` hold nothing at first", system.info().name);
            table.error("initial", message, "take it out");
            None
        }
        _ => Some(initial),
    }
}

/// Reads `[client]`. A closed loop sets the number of processes itself.
fn client(table: &Table<'_>, profile: Option<&Profile>, system: Option<&System>) -> Option<load::Settings> {
    let default = system.and_then(|system| system.driver_properties().default_target);
    // The first read of a setting decides which default the effective plan gets.
    let target = default
        .filter(|_| !table.keys().contains(&"target"))
        .map(|default| table.choice_or("target", TargetPolicy::NAMES, default));
    let timeout = system
        .and_then(|system| system.driver_properties().default_timeout)
        .map(|default| table.or("timeout", default));
    let mut settings = load::Settings::from_plan(table)?;
    if settings.connection_lifetime.is_some() && system.is_some_and(|system| system.driver.as_programs().is_some()) {
        let help = "set the lifetime in the program's own client library";
        table.error("connection_lifetime", "a client program manages its own connections", help);
    }
    settings.timeout = timeout.unwrap_or(settings.timeout);
    settings.target = target.unwrap_or(settings.target);
    if let Some(Profile::Closed { processes, .. }) = profile {
        settings.processes = settings.processes.max(*processes);
    }
    Some(settings)
}

/// The models that a workload can be checked against, the default first.
fn models(workload: &Workload, generator: &dyn Generator) -> Vec<&'static str> {
    let supported = check::Workload::find(workload.checked_as()).map_or(&[][..], |workload| workload.models);
    let first = generator.model().or(supported.first().copied());
    first.into_iter().chain(supported.iter().copied().filter(|name| Some(*name) != first)).collect()
}

fn objectives(table: &Table<'_>, chosen: Option<&ChosenWorkload>) -> Vec<Objective> {
    let mut all = Vec::new();
    let names = chosen.map_or_else(
        || check::WORKLOADS.iter().flat_map(|workload| workload.models.iter().copied()).collect(),
        |(workload, generator)| models(workload, &**generator),
    );
    let model: String = table.or("model", names.first().copied().unwrap_or(check::LINEARIZABLE.name).to_string());
    let others = table.get::<Vec<String>>("other_models").into_iter().flatten().map(|other| ("other_models", other));
    for (key, model) in std::iter::once(("model", model)).chain(others) {
        if !names.contains(&model.as_str()) {
            let help = plan::did_you_mean(&model, names.iter().copied())
                .unwrap_or_else(|| format!("known: {}", names.join(", ")));
            table.error(key, format!("there is no model `{model}`"), help);
        }
        all.push(Objective::Model(model));
    }
    if let Some(LossLimit::AtMost(count)) = table.get("lost_writes") {
        all.push(Objective::LostWrites(count));
    }
    all.extend(workload::percentiles::latency_limits(table).iter().map(crate::plan::latency_objective));
    all.extend(table.get("errors").map(Objective::ErrorCount));
    all.extend(table.get::<Rate>("rate").map(|rate| Objective::Rate(rate.0)));
    all.extend(table.get::<Share>("error_share").map(|share| Objective::ErrorShare(share.0)));
    all.extend(table.get("recovery").map(Objective::Recovery));
    let growth = |figure| move |limit: Growth| Objective::Growth(figure, limit.0);
    all.extend(table.get("memory_growth").map(growth(GrowthMetric::Memory)));
    all.extend(table.get("disk_growth").map(growth(GrowthMetric::Disk)));
    all.extend(table.get::<Rate>("files_growth").map(|limit| Objective::Growth(GrowthMetric::Files, limit.0)));
    all.extend(table.get::<Share>("slowdown").map(|share| Objective::Slowdown(share.0)));
    all
}
