//! The backend that runs unmodified programs in virtual time (`testbed = "virtual"`). The crate
//! `tracer` controls their clock, network and disk, while the plan, clients, faults and checks are
//! those of a real run. One seed gives the same history, byte for byte.
//!
//! The runner, the clients and the tracer take turns on one thread. Whenever the load engine waits
//! (`transport`), the `event_loop` advances the servers and applies each fault at its exact time.
//!
//! [`images`] unpacks container images into folders.

#![forbid(unsafe_code)]

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use base::units::show_duration;
use base::{NodeId, Time};
use history::{ClockDomain, Recorder};
use load::Engine;
use plan::reference::{Section, field};
use plan::{DurationRange, Table};
use report::NoteKind;
use runner::{Backend, BackendKind, CachedSnapshot, Event, FaultScheduler, Journal, PhaseRunner, RunPlan, Stop};
use sut::{Launch, Layout, NodeAddress, PortSpec, RunError, Site, StdioProtocol, System, Transport};
use testbed::sandbox::{MachinePorts, Sandbox, SandboxRules};
use tracer::{DiskModel, Program};

use self::activity::Activity;
use self::cluster::VirtualCluster;
use self::compose::{ProjectImages, VirtualProject};
pub use self::compose::{clean_images, movable_nodes};
use self::connections::{ConnectionOwner, SharedState};
use self::cost::{CostPart, RunCost, Stopwatch};
use self::early_end::EarlyEnd;
pub use self::environment::inherited_variables;
use self::event_loop::VirtualRun;
use self::host::ProgramHost;
pub use self::real_time_hint::REAL_TIME_HINT;
use self::sandbox::VirtualSandbox;
use self::stages::VirtualStages;
use self::stand_ins::VirtualStandIn;
use self::stdio::StdioLinks;
use self::test_threads::TestSettings;
use self::transport::{Dialer, LoadTransport, MakeProgram};
use self::versions::RunVersions;

pub mod activity;
mod call_recorder;
mod checkout;
pub mod checkpoints;
mod cluster;
mod compose;
mod connections;
mod console;
pub mod cost;
mod database_files;
mod date;
mod date_hint;
mod determinism;
pub mod digest;
mod early_end;
mod environment;
mod event_loop;
pub mod events;
mod host;
pub mod images;
mod launcher;
mod livelock;
mod network;
mod noexec;
mod pipes;
mod probes;
mod real_time_hint;
mod replays;
mod reset_data;
mod sandbox;
pub mod saved_start;
mod stages;
mod stand_ins;
mod stdio;
pub mod test_threads;
pub mod thread_order;
mod tls;
mod transport;
pub mod versions;

/// The name of this testbed.
pub const NAME: &str = "virtual";

/// The testbed on which nodes without sockets run by the wall clock.
const WALL_CLOCK_TESTBED: &str = "loopback";

/// The kinds of faults that only a mechanism can inject.
const MECHANISM_FAULTS: &[&fault::FaultKind] = &[
    &fault::HOLD,
    &fault::ACTION,
    &fault::RESET,
    &fault::LOST_REPLY,
    &fault::HTTP_ERROR,
    &fault::KILL_PROCESS,
    &fault::DNS,
    &fault::NEW_ADDRESS,
    &fault::SLOW_CPU,
];

/// The registry entry of `testbed = "virtual"`.
pub const BACKEND: BackendKind = {
    let about = "any programs, unmodified, in virtual time; runs repeat from their seed";
    let mut kind = BackendKind::new(NAME, about, |plan, chosen| {
        let section = if chosen { Some(plan.section(NAME)) } else { plan.table(NAME) };
        Box::new(section.map(|table| VirtualSettings::from_plan(&table)).unwrap_or_default())
    });
    kind.sections = &[SECTION, test_threads::HOLD_SECTION, thread_order::SECTION];
    kind.virtual_time = true;
    kind.supports_regions = true;
    kind.offers = Some(|_, _| true);
    kind.traces_programs = true;
    kind.faults = MECHANISM_FAULTS;
    kind.transports = &[Transport::Sockets, Transport::Stdio, Transport::Containers];
    kind.default_for = Some(Transport::Stdio);
    kind
};

/// The registry entry of `testbed = "loopback"` for nodes without sockets: the same event loop,
/// with ordinary processes and the wall clock.
pub const WALL_CLOCK: BackendKind = {
    let mut kind = BackendKind::new(WALL_CLOCK_TESTBED, "processes with pipes, by the wall clock", |_, _| {
        Box::new(WallClockBackend)
    });
    kind.transports = &[Transport::Stdio];
    kind
};

const SECTION: Section = Section {
    when: None,
    path: NAME,
    about: "How the world of real programs in virtual time behaves where no fault says otherwise (`testbed = \"virtual\"`).",
    fields: &[
        field("latency", "range of durations", "`\"50us..500us\"`", "how long bytes take from one node to another"),
        field("sync", "range of durations", "`\"200us..2ms\"`", "how long a disk takes to make writes durable"),
        field(
            "disk",
            "`ext4` or `posix`",
            "`\"ext4\"`",
            "what a power cut may undo: only what ext4 may with its default options, or all that POSIX allows",
        ),
        field(
            "date",
            "`today`, a date or a time",
            "15 June 2030",
            "what the nodes' clocks show at the start: `\"2027-01-31\"`, `\"2027-01-31T12:00:00Z\"`. `today` is 23:00 UTC, or now if that \
             is later; the stored plan has that time",
        ),
        field(
            "threads",
            "`in-turn` or `drawn`",
            "`\"in-turn\"`",
            "whether threads take turns, or the seed chooses after every call which thread continues, which finds races",
        ),
        field(
            "max_calls",
            "whole number",
            "no limit",
            "more system calls than this, while no fault is in force and no write succeeds, are a livelock and fail the run",
        ),
        field(
            "functions",
            "`true` or `false`",
            "`false`",
            "whether `activity.json` lists the functions that ran during the load",
        ),
        field(
            "tests_inherit",
            "`true` or `false`",
            "`false`",
            "whether test commands beside the clients get your environment and the project's real path, and all programs two \
             processors; [`assize explore -- COMMAND`](../guides/flaky-tests.md) sets it",
        ),
        field(
            "tests_alone",
            "`true` or `false`",
            "`false`",
            "whether the nodes stay down, for test commands that need none; `assize explore -- COMMAND` sets it",
        ),
        field(
            "test_stacks",
            "`true` or `false`",
            "`false`",
            "whether `test-threads.json` has the stacks of the first threads that `[virtual.test_hold]` or `[virtual.thread_order]` has held",
        ),
        field(
            "saved_start",
            "`true` or `false`",
            "`false`, but a search decides",
            "whether the nodes begin with the disks that an earlier, [cached first start](../guides/exploring.md#slow-first-starts) has left",
        ),
        field(
            "shortcuts",
            "`true` or `false`",
            "`false`, but a search decides",
            "whether the run [saves work](../../crates/explore/COST.md#shortcuts): the load ends early, the leader is probed less, and tests \
             that poll are slowed down",
        ),
        field(
            "stop_at",
            "duration",
            "none",
            "ends the run at this time, and keeps each node's files and latest system calls; `assize replay --until` sets it",
        ),
        field(
            "core_files",
            "`true` or `false`",
            "`false`",
            "whether `stop_at` also writes core files; `assize replay --core` sets it",
        ),
        field(
            "fork_at",
            "duration",
            "none",
            "from this time on, latencies, threads and the programs' randomness follow `fork_seed`, and faults come a little after their \
             events; `assize replay --cause` sets it",
        ),
        field("fork_seed", "whole number", "none", "see `fork_at`"),
        field(
            "failover",
            "duration",
            "none",
            "how long the system may take to fail over, which the `shortcuts` and [waits for writes](search.md#sequences-of-faults) allow for; a search measures and sets it",
        ),
        field(
            "found_with",
            "a table of texts",
            "none",
            "what a [saved failure](search.md#saved-failures) knows of its run, such as the programs and the kernel; a run notes what differs",
        ),
    ],
};

/// The backend of [`WALL_CLOCK`].
pub struct WallClockBackend;

impl Backend for WallClockBackend {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        run(&VirtualSettings::default(), true, plan, stop, journal)
    }
}

impl Backend for VirtualBackend {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        VirtualSettings { base: self.clone(), ..VirtualSettings::default() }.run(plan, stop, journal)
    }
}

impl Backend for VirtualSettings {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let outcome = run(self, false, plan, stop, journal);
        let changes = versions::changes_since(&self.found_with, journal.folder());
        outcome.and(journal.notes(NoteKind::Repeatability, changes))
    }

    fn saved_start(
        &self,
        plan: &mut RunPlan,
        stop: &Stop,
        emit: &mut dyn FnMut(&Event),
    ) -> Result<Option<CachedSnapshot>, RunError> {
        if !self.uses_saved_start || saved_start::obstacle(plan).is_some() {
            return Ok(None);
        }
        supported_ports(plan)?;
        require_available(plan, false)?;
        let mut stopwatch = Stopwatch::default();
        let images = match ProjectImages::load(plan, stop, emit) {
            // The run has no folder yet. It gets one, and ends at once as interrupted.
            Err(_) if stop.is_set() => return Ok(None),
            images => images?.map(Rc::new),
        };
        let project = images.as_ref().map(|images| images.fingerprint(plan)).transpose()?;
        let first_start = VirtualSettings { date: self.date, ..VirtualSettings::default() };
        first_start.prepared.borrow_mut().images.clone_from(&images);
        let saved =
            saved_start::find_or_make(saved_start::key(plan, self.date, project), plan, &first_start, stop, emit)?;
        stopwatch.charge(CostPart::Preparation);
        self.prepared.replace(PreparedRun { images, cost: stopwatch.cost });
        Ok(Some(saved))
    }
}

/// All settings of `[virtual]`. The public [`VirtualBackend`] cannot get more fields.
#[derive(Default)]
struct VirtualSettings {
    base: VirtualBackend,
    disk: DiskModel,
    date: Option<SystemTime>,
    stop_at: Option<Duration>,
    writes_core_files: bool,
    fork: Option<(Duration, u64)>,
    max_calls: Option<u64>,
    records_functions: bool,
    uses_saved_start: bool,
    takes_shortcuts: bool,
    failover: Duration,
    tests: TestSettings,
    found_with: RunVersions,
    prepared: RefCell<PreparedRun>,
}

/// What the search for a saved start leaves to the run.
#[derive(Default)]
struct PreparedRun {
    images: Option<Rc<ProjectImages>>,
    cost: RunCost,
}

impl VirtualSettings {
    fn from_plan(table: &Table<'_>) -> VirtualSettings {
        VirtualSettings {
            base: VirtualBackend::from_plan(table),
            disk: table.choice_or_declared(
                SECTION.fields,
                "disk",
                &[("ext4", DiskModel::Ext4), ("posix", DiskModel::Posix)],
            ),
            date: date::read(table),
            stop_at: table.get("stop_at"),
            writes_core_files: table.get("core_files").unwrap_or(false),
            fork: table.get("fork_at").zip(table.get("fork_seed")),
            max_calls: table.get("max_calls"),
            records_functions: table.get_or_declared(SECTION.fields, "functions"),
            uses_saved_start: table.get("saved_start").unwrap_or(false),
            takes_shortcuts: table.get("shortcuts").unwrap_or(false),
            failover: table.get("failover").unwrap_or_default(),
            tests: TestSettings::from_plan(table),
            found_with: table.get("found_with").unwrap_or_default(),
            prepared: RefCell::default(),
        }
    }

    /// Whether the run may become a saved failure, or repeats one. Containers have their images instead.
    fn records_programs(&self, plan: &RunPlan) -> bool {
        let is_compared = sut::memo::is_run_of_search() || !self.found_with.is_empty();
        is_compared && plan.system.transport() != Transport::Containers
    }
}

/// The virtual backend, with the settings of `[virtual]`: network and disks without faults.
#[derive(Clone, Debug, PartialEq)]
pub struct VirtualBackend {
    /// How long bytes take from one node to another.
    pub latency: DurationRange,
    /// How long a disk takes to make writes durable.
    pub sync: DurationRange,
    /// Whether the seed picks the next thread after each system call; otherwise threads take turns.
    pub shuffle: bool,
}

impl Default for VirtualBackend {
    /// Defaults that resemble a data centre, as in the simulated backend.
    fn default() -> Self {
        VirtualBackend::from_plan(&plan::EffectivePlan::default().document().root())
    }
}

impl VirtualBackend {
    /// Reads the section, and reports errors to the table.
    pub fn from_plan(table: &Table<'_>) -> VirtualBackend {
        VirtualBackend {
            latency: table.or_declared(SECTION.fields, "latency"),
            sync: table.or_declared(SECTION.fields, "sync"),
            shuffle: table.choice_or_declared(SECTION.fields, "threads", &[("in-turn", false), ("drawn", true)]),
        }
    }

    /// A note for the report.
    fn note(&self, protocol: Option<&dyn StdioProtocol>, wall_clock: bool) -> String {
        if let Some(protocol) = protocol {
            let clock =
                if wall_clock { "by this machine's clock" } else { "virtual time, in which computing takes none" };
            return format!("{clock}: a message takes {} between nodes on average", show_duration(protocol.latency()));
        }
        let show_range = |range: DurationRange| format!("{} to {}", show_duration(range.min), show_duration(range.max));
        format!(
            "virtual time: latencies and rates are those of the settings (`[virtual]`: {} between nodes, {} a sync), not this machine's; \
             computing takes no time",
            show_range(self.latency),
            show_range(self.sync)
        )
    }
}

/// Tests whether programs can run in virtual time on this machine. The calling process is unusable
/// afterwards.
///
/// # Errors
/// What is missing, with a hint.
pub fn check_support(folder: &Path) -> Result<(), String> {
    tracer::try_world(folder).map_err(|error| tracer::setup_hint(&error))
}

/// Shorter sleeps are rounded up: runtimes that poll every few microseconds would dominate the run.
const MIN_SLEEP: Duration = Duration::from_millis(1);

/// Runs a plan from the start of its nodes to the final reads.
///
/// # Errors
/// If this machine does not allow tracing, the nodes do not come up, or the user stops the run.
fn run(
    settings: &VirtualSettings,
    wall_clock: bool,
    plan: &mut RunPlan,
    stop: &Stop,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    // Traced programs end with this process, so lone tests leave nothing to undo.
    let claim = || testbed::claim(journal.folder().path().to_owned(), |text| journal.note(NoteKind::Setup.note(text)));
    let guard = (!settings.tests.are_alone).then(claim).transpose()?;
    let ports = supported_ports(plan)?;
    begin(settings, wall_clock, plan, journal)?;
    let folder = journal.folder().path().canonicalize()?;
    let mut stopwatch = Stopwatch::default();
    let PreparedRun { mut images, cost } = settings.prepared.take();
    stopwatch.cost = cost;
    if images.is_none() {
        images = ProjectImages::load(plan, stop, &mut |event| drop(journal.emit(event.clone())))?.map(Rc::new);
    }
    stopwatch.charge(CostPart::Preparation);
    let stand_in = VirtualStandIn::from_plan(plan)?;
    let project = images
        .as_ref()
        .zip(guard.as_ref())
        .map(|(it, guard)| {
            VirtualProject::prepare(plan, it, settings.date, stand_in.as_ref(), guard, journal).map(Rc::new)
        })
        .transpose()?;
    let of_commands = stand_in.as_ref().filter(|_| project.is_none());
    let visible = Path::new(tracer::HOME).join(certificates::trust::FOLDER);
    let trust = of_commands.map(|it| it.install_trust(&folder, &visible)).transpose()?.unwrap_or_default();
    let _names = project.as_ref().map(|project| base::NodeNames::set(&project.machines));
    let rules = SandboxRules::new(plan.system.info(), &plan.settings.texts(), &folder)?;
    let mut world = match &guard {
        Some(guard) if wall_clock => wall_clock_host(plan, &rules, guard, journal)?,
        _ => ProgramHost::Virtual(Box::new(world(settings, plan, project.as_deref(), stand_in, &folder)?)),
    };
    let mut sandbox = None;
    if let Some(world) = world.world_mut() {
        install_disks(settings, plan, project.as_deref(), world, journal, &mut stopwatch.cost)?;
        if !settings.tests.are_alone {
            project.is_none().then(|| set_user(plan, world, journal)).transpose()?;
            sandbox = Some(VirtualSandbox::install(plan, rules.clone(), world)?);
        }
    }
    stopwatch.charge(CostPart::Files);
    plan.execution.start_date = world.world().map(tracer::World::start_date);
    let site = Site {
        layout: project.as_ref().map_or_else(|| layout(plan.system.nodes(), &ports), |project| project.layout.clone()),
        folder: if wall_clock { folder.clone() } else { tracer::HOME.into() },
        prefix: String::new(),
        seed: plan.seed,
    };
    if plan.system.transport() == Transport::Sockets {
        journal.notes(NoteKind::Setup, environment::notes(&plan.system, &site))?;
    }
    let clock = ClockDomain { name: NAME.into(), ..ClockDomain::default() };
    let recorder = Recorder::for_virtual_time(&journal.folder().file("history"), 0, &clock)?;
    let shared = Rc::new(RefCell::new(shared_state(world, settings, plan, stop)));
    shared.borrow_mut().project.clone_from(&project);
    shared.borrow_mut().sandbox = sandbox;
    shared.borrow_mut().trust_variables = trust;
    shared.borrow_mut().stopwatch = stopwatch;
    shared.borrow_mut().record_calls(journal.folder())?;
    let outcome = run_phases(settings, plan, stop, journal, &site, &shared, recorder);
    let shared = &mut *shared.borrow_mut();
    let recorded = leave_nodes(settings, plan, shared, journal);
    let has_default_date = !wall_clock && settings.date.is_none();
    let outcome = if has_default_date { date_hint::add(outcome, plan, journal) } else { outcome };
    let outcome = outcome.map_err(|error| real_time_hint::add_if_unmodelled(error, shared.world.world())).and(recorded);
    match shared.world.world() {
        Some(world) => sandbox::denials(&rules, world, project.is_some())
            .report(outcome, |text| journal.note(NoteKind::Denial.note(text)))?,
        None => outcome?,
    }
    if wall_clock || plan.system.fixture.saves_start {
        return Ok(());
    }
    shared.world.world_mut().map(|world| settings.tests.record(world, journal)).transpose()?;
    if let Some(entry) = shared.world.world().and_then(|it| cluster::power_cut::unreached_data(it, plan.system.nodes()))
    {
        journal.untested(entry)?;
    }
    record_versions(settings, plan, shared, journal)?;
    write_records(shared, plan, journal.folder())
}

/// Starts programs with pipes, in the sandbox of loopback.
fn wall_clock_host(
    plan: &RunPlan,
    rules: &SandboxRules,
    guard: &testbed::Guard,
    journal: &mut Journal<'_>,
) -> Result<ProgramHost, RunError> {
    // With it, the nodes get private copies.
    let _ = testbed::Namespaces::acquire_privilege();
    let sandbox = Sandbox::on_loopback(rules.clone(), None, &MachinePorts::read(), &guard.tag())?;
    journal.notes(NoteKind::Setup, sandbox.note().map(String::from))?;
    Ok(ProgramHost::wall_clock(plan.system.nodes(), guard.tag(), sandbox))
}

/// Leaves out the faults that cannot be injected here, and records the start of the run.
fn begin(
    settings: &VirtualSettings,
    wall_clock: bool,
    plan: &mut RunPlan,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    if settings.tests.are_alone && (plan.load.is_sent || !plan.schedule.faults.is_empty()) {
        return Err(RunError::Unavailable("a load or a fault needs the nodes; take `virtual.tests_alone` out".into()));
    }
    let left_out = runner::leave_out(plan, &|injection, plan| network::unsupported(injection, &plan.system))?;
    require_available(plan, wall_clock)?;
    journal.set_now(Time::ZERO);
    journal.started(
        plan,
        if wall_clock { WALL_CLOCK_TESTBED } else { NAME },
        &[settings.base.note(plan.system.driver.stdio_protocol(), wall_clock)],
    )?;
    journal.left_out(left_out)?;
    Ok(())
}

/// Applies `system.user`.
fn set_user(plan: &RunPlan, world: &mut tracer::World, journal: &mut Journal<'_>) -> Result<(), RunError> {
    if let Some(user) = plan.system.info().user.as_deref().filter(|user| !["root", "0"].contains(user))
        && !world.run_nodes_as(user)?
    {
        journal.note(NoteKind::Setup.note(format!(
            "only root can run nodes as `{user}`: they have the rights of the user who started assize"
        )))?;
    }
    Ok(())
}

/// Records what a saved failure compares with its own run.
fn record_versions(
    settings: &VirtualSettings,
    plan: &RunPlan,
    shared: &SharedState,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    versions::failed_calls::record(&shared.events.borrow().failed_calls, &settings.found_with, plan, journal)?;
    if settings.records_programs(plan)
        && let Some(world) = shared.world.world()
    {
        versions::programs::record(world, journal.folder())?;
    }
    Ok(())
}

/// Gives the nodes the files of their images and of a saved start.
fn install_disks(
    settings: &VirtualSettings,
    plan: &RunPlan,
    project: Option<&VirtualProject>,
    world: &mut tracer::World,
    journal: &mut Journal<'_>,
    cost: &mut RunCost,
) -> Result<(), RunError> {
    cost.is_restored = plan.system.fixture.is_saved_start;
    if cost.is_restored
        && let Some(saved) = &plan.system.fixture.restore
    {
        saved_start::restore(saved, plan, world, journal.folder())?;
        journal.note(NoteKind::Setup.note("the nodes begin with the disks that an earlier first start has left"))?;
    } else if settings.uses_saved_start
        && let Some(obstacle) = saved_start::obstacle(plan)
    {
        journal.note(NoteKind::Setup.note(format!("`virtual.saved_start` has no effect, because {obstacle}")))?;
    }
    if let Some(project) = project
        && let Some(error) = project.enter(world)?
    {
        journal
            .note(NoteKind::Setup.note(format!(
                "the images are copied, because no overlay can be mounted in the run folder: {error}"
            )))?;
        cost.overlay_error = Some(error.to_string());
    }
    Ok(())
}

/// Keeps what is useful of the nodes, however the run has ended.
fn leave_nodes(
    settings: &VirtualSettings,
    plan: &RunPlan,
    shared: &mut SharedState,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    if let Some(calls) = shared.calls.take()
        && let Some(world) = shared.world.world_mut()
    {
        calls.finish(world)?;
    }
    shared.stopwatch.charge(CostPart::End);
    if settings.stop_at.is_some()
        && let Some(world) = shared.world.world()
    {
        write_states(world, settings.writes_core_files, journal.folder())?;
    }
    if let Some(project) = &shared.project {
        if !sut::memo::is_run_of_search() || plan.settings.has("check.command") {
            project.keep_saved_files();
        }
        project.tidy();
    }
    shared.reset_data = None;
    if let Some(sandbox) = shared.sandbox.take()
        && plan.makes_snapshot()
    {
        // That folder becomes the snapshot.
        sandbox.save(&journal.folder().file("nodes"))?;
    }
    shared.stopwatch.charge(CostPart::Files);
    determinism::record(&shared.world, shared.world.client_node(), journal)
}

/// Writes what a search reads, and the digest.
fn write_records(shared: &mut SharedState, plan: &RunPlan, folder: &runner::Folder) -> Result<(), RunError> {
    shared.events.borrow().write(folder)?;
    let load_start = shared.events.borrow().load_start.unwrap_or_default();
    folder.write_json(Activity::FILE, &shared.world.world().map(|world| Activity::from_world(world, load_start)))?;
    if plan.settings.has("virtual.shortcuts")
        && let Some(world) = shared.world.world()
    {
        let calls = |node| (tracer::name(node, world.client_node()), world.node_calls(node));
        shared.stopwatch.cost.calls = (0..=world.client_node()).map(calls).collect();
        folder.write_json(RunCost::FILE, &shared.stopwatch.cost)?;
    }
    digest::write(plan, shared.received, folder)
}

/// The ports of the nodes, or which part of the plan this backend cannot run.
fn supported_ports(plan: &RunPlan) -> Result<Vec<PortSpec>, RunError> {
    let (what, hint) = match &plan.system.info().launch {
        Launch::Attached(_) => ("a system that runs already", "let the run start it (`kind = \"command\"`)"),
        _ if plan.checks.online.stop => ("`check.stop`: it checks when the load is over, which is soon", "take it out"),
        _ if plan.schedule.regions.is_some() && plan.system.transport() == Transport::Stdio => {
            ("regions for nodes without sockets", "take `[regions]` out")
        }
        Launch::Processes { ports, .. } => return Ok(ports.clone()),
    };
    Err(real_time_hint::add(RunError::Unavailable(format!("testbed `{NAME}` cannot do {what}; {hint}"))))
}

/// Fails if a fault needs virtual time and the run has none, if this machine cannot provide it, or if a
/// program is missing.
fn require_available(plan: &RunPlan, wall_clock: bool) -> Result<(), RunError> {
    const MACHINE_FAULTS: &[&str] =
        &["clock", "full-disk", "slow-disk", "failing-disk", "power-cut", "flip-bit", "truncate-file"];
    let mut names = plan.schedule.faults.iter().map(|injection| injection.spec.kind.name);
    if let Some(name) = names.find(|name| wall_clock && MACHINE_FAULTS.contains(name)) {
        let text = format!("`{name}` needs virtual time; take `testbed = \"{WALL_CLOCK_TESTBED}\"` out");
        return Err(RunError::Unavailable(text));
    }
    if !wall_clock {
        tracer::check_machine().map_err(|error| setup_error(&error))?;
    }
    let missing = plan.system.missing();
    if missing.is_empty() { Ok(()) } else { Err(RunError::Unavailable(missing.join("\n"))) }
}

fn setup_error(error: &std::io::Error) -> RunError {
    real_time_hint::add(RunError::Unavailable(tracer::setup_hint(error)))
}

fn shared_state(mut world: ProgramHost, settings: &VirtualSettings, plan: &RunPlan, stop: &Stop) -> SharedState {
    let requested = stop.clone();
    world.stop_when(move || requested.is_set());
    let router =
        plan.system.driver.stdio_protocol().map(|protocol| protocol.router(plan.load.client.timeout, plan.seed));
    let mut shared = SharedState::new(world, router.map(StdioLinks::new));
    shared.events.borrow_mut().nodes = plan.system.nodes();
    shared.events.borrow_mut().spared.clone_from(&plan.system.info().spared_nodes);
    shared.fork = settings.fork.map(|(at, seed)| (Time::ZERO + at, base::Seed(seed)));
    shared.client_round_trip = plan.client_round_trip();
    shared.stop_at = settings.stop_at.map_or(Time::MAX, |span| Time::ZERO + span);
    shared
}

/// The file in a node's folder that has its last system calls before `virtual.stop_at`.
pub const RECENT_CALLS_FILE: &str = "syscalls.txt";

/// Writes each node's latest system calls and its stacks.
fn write_states(world: &tracer::World, with_cores: bool, folder: &runner::Folder) -> std::io::Result<()> {
    for node in NodeId::all(world.client_node()) {
        let index = node.index();
        let folder = folder.node(node);
        std::fs::create_dir_all(&folder)?;
        plan::secret::write_file(&folder.join(RECENT_CALLS_FILE), world.recent_calls(index).join("\n") + "\n")?;
        plan::secret::write_file(
            &folder.join(runner::logs::STACKS_FILE),
            world.thread_stacks(index).join("\n") + "\n",
        )?;
        with_cores.then(|| world.write_core_files(index, &folder)).transpose()?;
    }
    Ok(())
}

fn world(
    all: &VirtualSettings,
    plan: &RunPlan,
    project: Option<&VirtualProject>,
    stand_in: Option<VirtualStandIn>,
    folder: &Path,
) -> Result<tracer::World, RunError> {
    let settings = &all.base;
    let world = tracer::World::new(tracer::Options {
        seed: plan.seed.derive(NAME),
        nodes: project.map_or(plan.system.nodes(), |project| project.machines.len()),
        folder: folder.to_path_buf(),
        latency: (settings.latency.min, settings.latency.max),
        sync: (settings.sync.min, settings.sync.max),
        shuffle: settings.shuffle,
        shortest_sleep: MIN_SLEEP,
        power_cuts: plan.may_request_faults()
            || plan.schedule.faults.iter().any(|injection| injection.spec.effect.cuts_power()),
    });
    let mut world = world.map_err(|error| setup_error(&error))?;
    stand_in.map(|it| world.set_stand_ins(it.for_world())).transpose()?;
    world.isolate_from_caller();
    checkout::isolate(&mut world, plan, all.date)?;
    world.set_disk_model(all.disk);
    if replays::has_recording(plan) {
        world.cache_bytecode();
    }
    if plan.system.fixture.restore.is_some() {
        world.skip_process_ids();
    }
    all.tests.apply(&mut world, all.records_functions && plan.settings.has("tests"));
    if all.stop_at.is_some() {
        world.record_calls();
    }
    plan.schedule
        .regions
        .iter()
        .for_each(|regions| network::place_in_regions(&mut world, regions, plan.system.nodes()));
    all.date.into_iter().for_each(|date| world.set_start_date(date));
    if plan.system.transport() == Transport::Stdio {
        world.start_as_children();
    }
    if plan.system.fixture.saves_start || all.records_programs(plan) {
        world.record_host_files();
    }
    Ok(world)
}

/// Starts the nodes and the load engine, and runs the phases.
fn run_phases(
    settings: &VirtualSettings,
    plan: &mut RunPlan,
    stop: &Stop,
    journal: &mut Journal<'_>,
    site: &Site,
    shared: &Rc<RefCell<SharedState>>,
    recorder: Recorder,
) -> Result<(), RunError> {
    let folder = journal.folder().path().canonicalize()?;
    let scheduler = FaultScheduler::from_plan(plan);
    let options = plan.engine_options(site);
    // Such a fault does not wait until the leader is known.
    let hits_follower = plan.schedule.faults.iter().any(|fault| fault.spec.target == fault::FaultTarget::Follower);
    let early_end = settings.takes_shortcuts.then(|| EarlyEnd::from_plan(plan, settings.failover));
    let (mut phases, system) = PhaseRunner::new(plan);
    let mut nodes = VirtualCluster::new(system, site, &folder, Rc::clone(shared));
    nodes.probes_on_demand = settings.takes_shortcuts && !hits_follower;
    nodes.limits_polling = settings.takes_shortcuts;
    nodes.test_variables = settings.tests.variables();
    let run_state = RefCell::new(VirtualRun::new(nodes, scheduler, journal, stop.clone(), settings.max_calls)?);
    run_state.borrow_mut().early_end = early_end;
    if settings.takes_shortcuts
        && let Some(world) = shared.borrow_mut().world.world_mut()
    {
        world.limit_reconnects();
    }
    let started = if settings.tests.are_alone { Ok(()) } else { run_state.borrow_mut().start_all() };
    shared.borrow_mut().stopwatch.charge(CostPart::Boot);
    if let Err(error) = started {
        let mut run_state = run_state.into_inner();
        run_state.blame_fault(error).and(run_state.tear_down())?;
        run_state.finish();
        return recorder.finish().map(drop).map_err(|error| RunError::Unavailable(error.to_string()));
    }
    if system.fixture.saves_start && system.fixture.preloaded_keys == 0 {
        let run_state = run_state.into_inner();
        return saved_start::save(&run_state.nodes, run_state.journal.folder());
    }
    if settings.takes_shortcuts
        && let Some(world) = shared.borrow_mut().world.world_mut()
    {
        world.limit_local_loops();
    }
    let tls = system.tls().settings(&system.servers(site));
    let dialer = Dialer {
        shared: Rc::clone(shared),
        owner: ConnectionOwner::Load,
        endpoints: options.endpoints.clone(),
        tls: tls.map(|settings| tls::handshake(&mut run_state.borrow_mut(), &settings)).transpose()?,
    };
    let programs = client_programs(system, site, &folder);
    let transport =
        LoadTransport { run_state: &run_state, dialer, programs, started: BTreeMap::new(), answered: false };
    let engine = Engine::with_transport(transport, options, recorder)?;
    let mut stages = VirtualStages { engine, run_state: &run_state, answered: 0, settling: false, settings };
    let outcome = phases.run_phases(&mut stages).or_else(|error| run_state.borrow_mut().blame_fault(error));
    let answered = stages.answered;
    let finished = stages.finish();
    let mut run_state = run_state.into_inner();
    if system.fixture.saves_start {
        outcome.and(finished)?;
        return saved_start::save(&run_state.nodes, run_state.journal.folder());
    }
    run_state.tear_down()?;
    if let (Some(stdio), true) = (&shared.borrow().stdio, outcome.is_ok()) {
        run_state.journal.notes(NoteKind::Figure, stdio.router.statistics(answered))?;
    }
    run_state.finish();
    outcome.and(finished)
}

/// Builds the client programs, if the driver uses any. They run on the clients' node.
fn client_programs<'s>(system: &'s System, site: &'s Site, folder: &'s Path) -> Option<MakeProgram<'s>> {
    let servers = system.servers(site);
    let command = move |group, node| system.programs().command(group, node, &servers);
    command(0, NodeId(0))?;
    Some(Box::new(move |group, node| Program {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), command(group, node).unwrap_or_default()],
        env: runner::secrets::required_variables(command(group, node).as_slice()),
        dir: std::env::current_dir().unwrap_or_else(|_| "/".into()),
        log: folder.join("clients").join(format!("p{group}-{node}.log")),
    }))
}

/// Gives every node its own address, with the system's conventional ports.
fn layout(nodes: usize, ports: &[PortSpec]) -> Layout {
    let port = |(index, spec): (usize, &PortSpec)| (spec.name.clone(), spec.usual.unwrap_or(8000 + index as u16));
    let mut layout = Layout::default();
    layout.nodes = NodeId::all(nodes)
        .map(|node| NodeAddress {
            node,
            ip: (*tracer::address(node.index(), 0).ip()).into(),
            ports: ports.iter().enumerate().map(port).collect(),
        })
        .collect();
    layout
}
