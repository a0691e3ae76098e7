//! Runs a plan in virtual time: prepares the images, the tracer's world and the disks, and runs the phases in it.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use base::Time;
use base::units::show_duration;
use plan::DurationRange;
use report::NoteKind;
use runner::{Backend, CachedSnapshot, Event, Journal, RunPlan, Stop};
use sut::{RunError, Site, Transport};
use testbed::sandbox::SandboxRules;

use crate::compose::{ProjectImages, VirtualProject};
use crate::connections::SharedState;
use crate::cost::{CostPart, RunCost, Stopwatch};
use crate::host::ProgramHost;
use crate::sandbox::VirtualSandbox;
use crate::settings::{PreparedRun, VirtualSettings};
use crate::stand_ins::VirtualStandIn;
use crate::{
    NAME, checkout, date_hint, environment, network, phases, real_time_hint, records, replays, sandbox, saved_start,
    versions,
};

/// Shorter sleeps are rounded up: runtimes that poll every few microseconds would dominate the run.
const MIN_SLEEP: Duration = Duration::from_millis(1);

impl Backend for VirtualSettings {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let outcome = run(self, plan, stop, journal);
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
        phases::supported_ports(plan)?;
        require_available(plan)?;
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

/// Runs a plan from the start of its nodes to the final reads.
///
/// # Errors
/// If this machine does not allow tracing, the nodes do not come up, or the user stops the run.
fn run(settings: &VirtualSettings, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
    // Traced programs end with this process, so lone tests leave nothing to undo.
    let guard = (!settings.tests.are_alone).then(|| phases::claim(journal)).transpose()?;
    let ports = phases::supported_ports(plan)?;
    begin(settings, plan, journal)?;
    let folder = journal.folder().path().canonicalize()?;
    let (images, mut stopwatch) = load_images(settings, plan, stop, journal)?;
    let stand_in = VirtualStandIn::from_plan(plan)?;
    let prepare = |(images, guard): (&Rc<ProjectImages>, _)| {
        VirtualProject::prepare(plan, images, settings.date, stand_in.as_ref(), guard, journal).map(Rc::new)
    };
    let project = images.as_ref().zip(guard.as_ref()).map(prepare).transpose()?;
    let of_commands = stand_in.as_ref().filter(|_| project.is_none());
    let visible = Path::new(tracer::HOME).join(certificates::trust::FOLDER);
    let trust = of_commands.map(|it| it.install_trust(&folder, &visible)).transpose()?.unwrap_or_default();
    let _names = project.as_ref().map(|project| base::NodeNames::set(&project.machines));
    let rules = SandboxRules::new(plan.system.info(), &plan.settings.texts(), &folder)?;
    let mut world = Box::new(world(settings, plan, project.as_deref(), stand_in, &folder)?);
    install_disks(settings, plan, project.as_deref(), &mut world, journal, &mut stopwatch.cost)?;
    let mut sandbox = None;
    if !settings.tests.are_alone {
        project.is_none().then(|| set_user(plan, &mut world, journal)).transpose()?;
        sandbox = Some(VirtualSandbox::install(plan, rules.clone(), &mut world)?);
    }
    stopwatch.charge(CostPart::Files);
    plan.execution.start_date = Some(world.start_date());
    let layout = project.as_ref().map_or_else(|| phases::layout(plan.system.nodes(), &ports), |it| it.layout.clone());
    let site = Site { layout, folder: tracer::HOME.into(), prefix: String::new(), seed: plan.seed };
    if plan.system.transport() == Transport::Sockets {
        journal.notes(NoteKind::Setup, environment::notes(&plan.system, &site))?;
    }
    let mut shared = phases::shared_state(ProgramHost::Virtual(world), settings, plan, stop);
    shared.project.clone_from(&project);
    shared.sandbox = sandbox;
    shared.trust_variables = trust;
    shared.stopwatch = stopwatch;
    let shared = Rc::new(RefCell::new(shared));
    let outcome = phases::run(settings, plan, stop, journal, &site, &shared);
    end(settings, plan, outcome, &rules, &mut shared.borrow_mut(), journal)
}

/// Leaves out the faults that cannot be injected here, and records the start of the run.
fn begin(settings: &VirtualSettings, plan: &mut RunPlan, journal: &mut Journal<'_>) -> Result<(), RunError> {
    if settings.tests.are_alone && (plan.load.is_sent || !plan.schedule.faults.is_empty()) {
        return Err(RunError::Unavailable("a load or a fault needs the nodes; take `virtual.tests_alone` out".into()));
    }
    let left_out = runner::leave_out(plan, &|injection, plan| network::unsupported(injection, &plan.system))?;
    require_available(plan)?;
    journal.set_now(Time::ZERO);
    journal.started(plan, NAME, &[note_on_time(settings, plan)])?;
    journal.left_out(left_out)?;
    Ok(())
}

/// Adds to the run's error what may have caused it. A run without an error gets its records.
fn end(
    settings: &VirtualSettings,
    plan: &RunPlan,
    outcome: Result<(), RunError>,
    rules: &SandboxRules,
    shared: &mut SharedState,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    let recorded = records::leave_nodes(settings, plan, shared, journal);
    let outcome = if settings.date.is_none() { date_hint::add(outcome, plan, journal) } else { outcome };
    let world = shared.world.world().expect("the run is in virtual time");
    let outcome = outcome.map_err(|error| real_time_hint::add_if_unmodelled(error, plan, world)).and(recorded);
    let denials = sandbox::denials(rules, world, shared.project.is_some());
    denials.report(outcome, |text| journal.note(NoteKind::Denial.note(text)))?;
    if plan.system.fixture.saves_start { Ok(()) } else { records::finish(settings, plan, shared, journal) }
}

fn note_on_time(settings: &VirtualSettings, plan: &RunPlan) -> String {
    if let Some(protocol) = plan.system.driver.stdio_protocol() {
        let latency = show_duration(protocol.latency());
        return format!(
            "virtual time, in which computing takes none: a message takes {latency} between nodes on average"
        );
    }
    let show_range = |range: DurationRange| format!("{} to {}", show_duration(range.min), show_duration(range.max));
    format!(
        "virtual time: latencies and rates are those of the settings (`[virtual]`: {} between nodes, {} a sync), not this machine's; \
         computing takes no time",
        show_range(settings.latency),
        show_range(settings.sync)
    )
}

/// The images of a Compose project, which a saved start may have loaded already, and the time that this has taken.
fn load_images(
    settings: &VirtualSettings,
    plan: &RunPlan,
    stop: &Stop,
    journal: &mut Journal<'_>,
) -> Result<(Option<Rc<ProjectImages>>, Stopwatch), RunError> {
    let mut stopwatch = Stopwatch::default();
    let PreparedRun { mut images, cost } = settings.prepared.take();
    stopwatch.cost = cost;
    if images.is_none() {
        images = ProjectImages::load(plan, stop, &mut |event| drop(journal.emit(event.clone())))?.map(Rc::new);
    }
    stopwatch.charge(CostPart::Preparation);
    Ok((images, stopwatch))
}

/// Fails if this machine cannot provide virtual time, or if a program is missing.
fn require_available(plan: &RunPlan) -> Result<(), RunError> {
    tracer::check_machine().map_err(|error| setup_error(&error, plan))?;
    phases::require_programs(plan)
}

fn setup_error(error: &std::io::Error, plan: &RunPlan) -> RunError {
    real_time_hint::add(RunError::Unavailable(tracer::setup_hint(error)), plan)
}

fn world(
    settings: &VirtualSettings,
    plan: &RunPlan,
    project: Option<&VirtualProject>,
    stand_in: Option<VirtualStandIn>,
    folder: &Path,
) -> Result<tracer::World, RunError> {
    let world = tracer::World::new(tracer::Options {
        seed: plan.seed.derive(NAME),
        nodes: project.map_or(plan.system.nodes(), |project| project.machines.len()),
        folder: folder.to_path_buf(),
        latency: (settings.latency.min, settings.latency.max),
        sync: (settings.sync.min, settings.sync.max),
        shuffle: settings.shuffles_threads,
        shortest_sleep: MIN_SLEEP,
        power_cuts: plan.may_request_faults()
            || plan.schedule.faults.iter().any(|injection| injection.spec.effect.cuts_power()),
    });
    let mut world = world.map_err(|error| setup_error(&error, plan))?;
    stand_in.map(|it| world.set_stand_ins(it.for_world())).transpose()?;
    world.isolate_from_caller();
    checkout::isolate(&mut world, plan, settings.date)?;
    world.set_disk_model(settings.disk);
    if replays::has_recording(plan) {
        world.cache_bytecode();
    }
    if plan.system.fixture.restore.is_some() {
        world.skip_process_ids();
    }
    settings.tests.apply(&mut world, settings.records_functions && plan.settings.has("tests"));
    if settings.stop_at.is_some() {
        world.record_calls();
    }
    plan.schedule
        .regions
        .iter()
        .for_each(|regions| network::place_in_regions(&mut world, regions, plan.system.nodes()));
    settings.date.into_iter().for_each(|date| world.set_start_date(date));
    if plan.system.transport() == Transport::Stdio {
        world.start_as_children();
    }
    if plan.system.fixture.saves_start || settings.records_programs(plan) {
        world.record_host_files();
    }
    Ok(world)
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
