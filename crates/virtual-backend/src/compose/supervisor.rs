//! Does on the virtual clock what Compose and the engine do for services: it starts them in the order
//! of `depends_on`, runs their healthchecks, and applies their restart policies.

use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use deployments::compose::{Healthcheck, StartCondition};
use runner::folder::log_tail;
use runner::logs::log_ending;
use runner::startup::{is_listening, listening_ports};
use runner::{HostCommand, OutputLine, RunningService};
use sut::{RestartBackoff, RunError};
use tracer::{Exit, ProgramId, World};

use super::VirtualProject;
use super::addresses::AddressChanges;
use super::service::ServiceSpec;
use crate::cluster::describe_exit;

/// A service of `system.start_first` may open its port only once another has started.
const MAX_PORT_WAIT: Duration = Duration::from_secs(30);
/// After a reset the first healthcheck comes this early. The pauses then double, up to its interval.
const FIRST_EARLY_CHECK: Duration = Duration::from_millis(250);

pub(crate) struct Supervisor {
    project: Rc<VirtualProject>,
    /// In the order of the project's services.
    states: Vec<ServiceState>,
    /// The folder of the healthchecks' output.
    logs: PathBuf,
    /// Once the nodes are ready, they lose their restart policies, unless the plan keeps them.
    pub is_ready: bool,
    /// The restarts that are not yet on the timeline.
    pub new_restarts: Vec<OutputLine>,
    pub addresses: AddressChanges,
}

#[derive(Default)]
struct ServiceState {
    phase: Phase,
    started: Time,
    backoff: RestartBackoff,
    /// The restarts by its policy: those since it was last started by hand, and all after it was ready.
    restarts: u64,
    late_restarts: u64,
    health: HealthState,
    /// The indices of the project's upgrades that it has had. The last one applies.
    upgrades: Vec<usize>,
    /// Whether it had ended before the disks were saved, so that a reset does not run it again.
    stays_done: bool,
    /// Set from a reset until it is healthy.
    is_checked_early: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    /// For its dependencies.
    #[default]
    Waiting,
    /// Until the fixture has run.
    Postponed,
    /// Its program may have ended since.
    Started(ProgramId),
    Restarting(Time),
    /// A job that has run before the disks were saved.
    Done,
}

#[derive(Default)]
struct HealthState {
    /// `None` while it is starting.
    is_healthy: Option<bool>,
    failures: u64,
    /// When the next check begins, or the running one times out.
    due: Time,
    running: Option<ProgramId>,
    last_failure: String,
}

impl Supervisor {
    pub fn new(project: Rc<VirtualProject>, run_folder: &Path) -> Supervisor {
        let state = |service: &ServiceSpec| {
            let phase = if service.is_job && project.is_restored { Phase::Done } else { Phase::Waiting };
            ServiceState { phase, ..ServiceState::default() }
        };
        let states = project.services.iter().map(state).collect();
        let addresses = AddressChanges::new(Rc::clone(&project));
        Supervisor {
            project,
            states,
            logs: run_folder.join("clients"),
            is_ready: false,
            new_restarts: Vec::new(),
            addresses,
        }
    }

    /// Does what is due. `is_held`: a fault has stopped or paused this machine.
    pub fn poll(&mut self, world: &mut World, is_held: &dyn Fn(usize) -> bool) -> Result<(), RunError> {
        let project = Rc::clone(&self.project);
        let now = world.now();
        let free = Vec::from_iter(project.services.iter().enumerate().filter(|(_, it)| !is_held(it.machine)));
        // First, so that nobody takes a dependency that will be restarted for one that has ended.
        for &(index, _) in &free {
            if let Some(exit) = self.program(index).and_then(|program| world.exit(program)) {
                self.apply_policy(index, exit, now);
            }
        }
        for (index, service) in free {
            match (self.states[index].phase, &self.states[index].spec(&project, index).healthcheck) {
                (Phase::Waiting, _) if self.awaited_by(service, world).is_none() => self.start_service(index, world)?,
                (Phase::Restarting(at), _) if now >= at => self.start_service(index, world)?,
                (Phase::Started(program), Some(check)) if world.exit(program).is_none() => {
                    self.check_health(index, check, program, world);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Starts the services of a node again. As after `docker start`, their policies count from 0.
    pub fn restart(&mut self, node: NodeId, world: &mut World) -> Result<(), RunError> {
        self.addresses.before_start(node.index(), world)?;
        for index in Vec::from_iter(self.services_of(node).map(|(index, _)| index)) {
            self.states[index].restarts = 0;
            self.states[index].backoff = RestartBackoff::default();
            self.start_service(index, world)?;
        }
        Ok(())
    }

    /// These services start only after [`end_fixture`](Self::end_fixture).
    pub fn postpone(&mut self, names: &[String]) {
        for (service, state) in self.project.services.iter().zip(&mut self.states) {
            if names.contains(&service.name) {
                state.phase = Phase::Postponed;
            }
        }
    }

    /// Also forgets the healthchecks that have failed, because they may have needed the fixture.
    pub fn end_fixture(&mut self) {
        for state in &mut self.states {
            if state.phase == Phase::Postponed {
                state.phase = Phase::Waiting;
            }
            state.health.failures = 0;
            state.health.is_healthy.take_if(|is_healthy| !*is_healthy);
        }
    }

    /// Saves the disks for [`reset`](Self::reset) into `folder`, unless they are those of a saved start.
    pub fn prepare_resets(&mut self, world: &mut World, folder: &Path) -> io::Result<()> {
        for index in 0..self.states.len() {
            let has_ended = self.program(index).is_some_and(|program| world.exit(program).is_some());
            let state = &mut self.states[index];
            state.stays_done = if self.project.is_restored { state.phase == Phase::Done } else { has_ended };
        }
        if self.project.is_restored { Ok(()) } else { self.project.rebase(world, folder) }
    }

    /// Gives the killed services those disks. The next polls start them in the order of their dependencies.
    pub fn reset(&mut self, world: &mut World) -> io::Result<()> {
        self.is_ready = false;
        for state in &mut self.states {
            *state = ServiceState {
                phase: if state.stays_done { Phase::Done } else { Phase::Waiting },
                stays_done: state.stays_done,
                late_restarts: state.late_restarts,
                is_checked_early: true,
                ..ServiceState::default()
            };
        }
        for machine in NodeId::all(self.project.machines.len()) {
            self.reinstall(machine, world)?;
            self.addresses.before_start(machine.index(), world)?;
        }
        Ok(())
    }

    /// The TCP ports on which a service listens; `None` if it is not running.
    pub fn open_ports(&self, service: &str, world: &World) -> Option<Vec<u16>> {
        let container = self.container(service).filter(|program| world.exit(*program).is_none())?;
        Some(listening_ports(&world.process_ids_of(container)))
    }

    pub fn running_services(&self, world: &World) -> Vec<RunningService> {
        let describe = |(index, state): (usize, &ServiceState)| {
            let spec = state.spec(&self.project, index);
            let mut service = RunningService::default();
            service.name.clone_from(&spec.name);
            service.ports = self.open_ports(&spec.name, world)?;
            service.env = spec.resolved_environment(self.program(index)?, world);
            service.command = format!("{} {}", spec.program.program.display(), spec.program.args.join(" "));
            Some(service)
        };
        self.states.iter().enumerate().filter_map(describe).collect()
    }

    /// From its next start on, a node has a new container of this image.
    pub fn upgrade(&mut self, node: NodeId, image: &str) -> Result<(), String> {
        for (index, upgrade) in self.project.upgrades.iter().enumerate() {
            let used = &mut self.states[upgrade.service].upgrades;
            if upgrade.spec.machine == node.index() && upgrade.image == image && !used.contains(&index) {
                used.push(index);
                return Ok(());
            }
        }
        Err(format!("{node} keeps its container: in virtual time, each upgrade to `{image}` needs a fault in the plan"))
    }

    /// Whether a service of a node waits for its restart policy, after several quick exits.
    pub fn keeps_exiting(&self, node: NodeId) -> bool {
        let mut states = self.services_of(node).map(|(index, _)| &self.states[index]);
        states.any(|state| matches!(state.phase, Phase::Restarting(_)) && state.backoff.keeps_exiting())
    }

    /// Gives a node that is not running its first files again.
    pub fn reinstall(&self, node: NodeId, world: &mut World) -> io::Result<()> {
        let disk = &self.project.disks[node.index()];
        disk.detach();
        std::fs::remove_dir_all(&disk.data)?;
        disk.create_files()?;
        disk.attach(node.index(), world).map(drop)
    }

    /// The running services on which no other running one depends. Compose stops those first.
    pub fn next_to_stop(&self, world: &World) -> Vec<ProgramId> {
        let services = self.project.services.iter().enumerate();
        let started = services.filter_map(|(index, service)| Some((service, self.program(index)?)));
        let running = Vec::from_iter(started.filter(|(_, program)| world.exit(*program).is_none()));
        let needed = Vec::from_iter(running.iter().flat_map(|(it, _)| &it.dependencies).map(|it| &it.service));
        running.iter().filter(|(service, _)| !needed.contains(&&service.name)).map(|(_, program)| *program).collect()
    }

    /// The programs of a node, with the names of those that share its network.
    pub fn programs(&self, node: NodeId) -> Vec<(Option<String>, ProgramId)> {
        let program = |(index, service): (usize, &ServiceSpec)| {
            Some((
                Some(service.name.clone()).filter(|name| *name != self.project.machines[node.index()]),
                self.program(index)?,
            ))
        };
        self.services_of(node).filter_map(program).collect()
    }

    pub fn restarts_by_policy(&self, node: NodeId) -> u64 {
        self.services_of(node).map(|(index, _)| self.states[index].late_restarts).sum()
    }

    pub fn node_of(&self, service: &str) -> Option<NodeId> {
        let machine = self.machine_of(service)?;
        (machine < self.project.nodes).then_some(NodeId(machine as u16))
    }

    /// The tracer's node on which a service runs.
    pub fn machine_of(&self, service: &str) -> Option<usize> {
        Some(self.project.services[self.find(service)?].machine)
    }

    /// Why a node is not ready by its healthchecks, if it is not.
    pub fn why_not_ready(&self, node: NodeId, world: &World) -> Option<String> {
        self.services_of(node).find_map(|(index, _)| self.unmet(index, StartCondition::Healthy, world))
    }

    /// Whether all services have started and all jobs have succeeded.
    ///
    /// # Errors
    /// If a service has failed, or `is_late` and one is still awaited.
    pub fn is_up(&self, world: &World, is_late: bool) -> Result<bool, RunError> {
        let error = |index: usize, what: &str| {
            let service = &self.project.services[index];
            Err(RunError::Unavailable(format!("{} {what}{}", service.name, log_ending(&service.program.log))))
        };
        let mut awaited = None;
        for (index, service) in self.project.services.iter().enumerate() {
            let exit = self.program(index).and_then(|it| world.exit(it));
            let is_node = service.machine < self.project.nodes && !service.is_job;
            match exit {
                Some(Exit::Code(0)) if is_node => {
                    return error(
                        index,
                        "ended with exit code 0 (if it is meant to, move it from `system.services` to `system.jobs`)",
                    );
                }
                Some(_) if service.is_optional && !is_node => {}
                Some(Exit::Code(127)) => {
                    return error(
                        index,
                        &format!(
                            "ended with exit code 127: does its image have `{}`?",
                            service.program.program.display()
                        ),
                    );
                }
                Some(exit) if exit != Exit::Code(0) => {
                    return error(index, &format!("ended with {}", describe_exit(exit)));
                }
                None if self.states[index].phase == Phase::Waiting => {
                    awaited = self.awaited_by(service, world).or(awaited).or(Some((index, "it has not started".into())))
                }
                None if matches!(self.states[index].phase, Phase::Done | Phase::Postponed) => {}
                None if service.is_job => awaited = awaited.or(Some((index, "it is a job, and has not ended".into()))),
                _ => {}
            }
        }
        match awaited {
            Some((index, why)) if is_late || self.states[index].health.is_healthy == Some(false) => {
                error(index, &format!("did not come up in time: {why}"))
            }
            awaited => Ok(awaited.is_none()),
        }
    }

    /// Starts a command inside a service.
    pub fn exec(&self, command: &HostCommand, service: &str, world: &mut World) -> io::Result<ProgramId> {
        let (index, container) = self
            .find(service)
            .and_then(|index| Some((index, self.program(index)?)))
            .ok_or(io::Error::other("its service is not running"))?;
        let mut program = self.states[index].spec(&self.project, index).program_inside(&command.words, &command.output);
        program.env.extend(command.env.iter().cloned());
        world.exec_in(container, &program)
    }

    /// The program of a service that has started.
    pub fn container(&self, service: &str) -> Option<ProgramId> {
        self.program(self.find(service)?)
    }

    /// The services beside the nodes that have failed, each with its exit.
    pub fn failed_helpers(&self, world: &World) -> Vec<(String, String)> {
        let helpers = self.project.services.iter().enumerate().filter(|(_, it)| it.machine >= self.project.nodes);
        let failure = |(index, service): (usize, &ServiceSpec)| {
            let exit = world.exit(self.program(index)?).filter(|exit| *exit != Exit::Code(0))?;
            Some((service.name.clone(), describe_exit(exit)))
        };
        helpers.filter_map(failure).collect()
    }

    /// Notes on the restart policies.
    pub fn notes(&self, world: &World) -> Vec<String> {
        let note = |(index, service): (usize, &ServiceSpec)| match (
            self.program(index).and_then(|it| world.exit(it)),
            &service.restart_policy,
        ) {
            (Some(exit), _) if exit != Exit::Code(0) && service.machine >= self.project.nodes => None,
            (Some(_), Some(policy)) if self.has_lost_policy(service, policy) => Some(format!(
                "`{}` has ended with exit code 0; `system.keep_restart_policy = true` would restart it",
                service.name
            )),
            (_, Some(policy)) if service.machine < self.project.nodes => Some(if self.project.keeps_restart_policy {
                format!(
                    "restarts of `{}` by its restart policy `{policy}`: {}",
                    service.name, self.states[index].late_restarts
                )
            } else {
                format!(
                    "the restart policy `{policy}` of {} is removed; `system.keep_restart_policy = true` keeps it",
                    service.name
                )
            }),
            _ => None,
        };
        self.project.services.iter().enumerate().filter_map(note).collect()
    }

    /// Whether it is a service beside the nodes whose `always` has become `on-failure`.
    fn has_lost_policy(&self, service: &ServiceSpec, policy: &str) -> bool {
        let is_beside_nodes = service.machine >= self.project.nodes && !service.is_job;
        is_beside_nodes && !self.project.keeps_restart_policy && !policy.starts_with("on-failure")
    }

    fn services_of(&self, node: NodeId) -> impl Iterator<Item = (usize, &ServiceSpec)> {
        self.project
            .services
            .iter()
            .enumerate()
            .filter(move |(_, service)| service.machine == node.index() && !service.is_job)
    }

    fn find(&self, name: &str) -> Option<usize> {
        self.project.services.iter().position(|service| service.name == name)
    }

    fn program(&self, index: usize) -> Option<ProgramId> {
        if let Phase::Started(program) = self.states[index].phase { Some(program) } else { None }
    }

    /// A dependency that is not met, and why. One that has started is preferred, as the cause.
    fn awaited_by(&self, service: &ServiceSpec, world: &World) -> Option<(usize, String)> {
        let unmet = service.dependencies.iter().filter_map(|dependency| {
            let index = self.find(&dependency.service)?;
            if !dependency.is_required && self.has_failed(index, dependency.condition, world) {
                return None;
            }
            Some((index, self.unmet(index, dependency.condition, world)?))
        });
        let unmet = unmet.min_by_key(|(index, _)| self.states[*index].phase == Phase::Waiting);
        unmet.or_else(|| service.awaited_ports.iter().find_map(|(name, port)| self.closed_port(name, *port, world)))
    }

    /// The index of a service whose port is still worth waiting for, and the reason.
    fn closed_port(&self, name: &str, port: u16, world: &World) -> Option<(usize, String)> {
        let index = self.find(name)?;
        let state = &self.states[index];
        let is_awaited = match state.phase {
            Phase::Waiting => true,
            Phase::Started(program) if world.exit(program).is_none() => {
                let processes = world.process_ids(self.project.services[index].machine);
                world.now().since(state.started) < MAX_PORT_WAIT && !is_listening(&processes, port)
            }
            _ => false,
        };
        is_awaited.then(|| (index, format!("{name}:{port} refuses connections")))
    }

    /// Explains a failed start, if a service that has ended or is `late` did not wait for one that it has called.
    pub fn start_order_hint(&self, world: &World, late: Option<NodeId>) -> Option<String> {
        let has_failed = |(index, service): &(usize, &ServiceSpec)| {
            let exit = self.program(*index).and_then(|program| world.exit(program));
            exit.is_some_and(|exit| exit != Exit::Code(0)) || late.is_some_and(|node| node.index() == service.machine)
        };
        let (_, service) = self.project.services.iter().enumerate().find(has_failed)?;
        let was_awaited = |name: &String| {
            let mut conditions = service.dependencies.iter().filter(|it| it.service == *name).map(|it| it.condition);
            service.awaited_ports.contains_key(name) || conditions.any(|it| it != StartCondition::Started)
        };
        let calls = world.lookups().into_iter().chain(world.used_links());
        let called = calls.filter(|(from, to)| *from == service.machine && from != to);
        let other = called.filter_map(|(_, to)| self.project.machines.get(to)).find(|name| !was_awaited(name))?;
        Some(format!(
            "`{}` may have called `{other}` too early, because loading a program takes no virtual time. Add \
             \"{other}:PORT\" to `system.start_first`, or use `depends_on` with `condition: service_healthy`",
            service.name
        ))
    }

    /// Whether Compose would stop waiting for a service that has not met this condition.
    fn has_failed(&self, index: usize, condition: StartCondition, world: &World) -> bool {
        let state = &self.states[index];
        let has_ended = self.program(index).is_some_and(|program| world.exit(program).is_some());
        // The engine marks a container as unhealthy when it exits.
        let was_unhealthy = state.health.is_healthy == Some(false) || state.restarts > 0;
        has_ended || (condition == StartCondition::Healthy && was_unhealthy)
    }

    fn unmet(&self, index: usize, condition: StartCondition, world: &World) -> Option<String> {
        let state = &self.states[index];
        let has_check = state.spec(&self.project, index).healthcheck.is_some();
        match (state.phase, condition) {
            (Phase::Done, _) => None,
            (Phase::Waiting, _) => Some("it waits for its dependencies".into()),
            (Phase::Restarting(_), StartCondition::Healthy | StartCondition::Completed) => {
                Some("it keeps ending".into())
            }
            (Phase::Started(program), StartCondition::Completed) if world.exit(program) != Some(Exit::Code(0)) => {
                Some("it has not ended".into())
            }
            (_, StartCondition::Healthy) if has_check && state.health.is_healthy != Some(true) => {
                Some(match &*state.health.last_failure {
                    "" => "its healthcheck has not run yet".into(),
                    failure => format!("its healthcheck ends with {failure}"),
                })
            }
            _ => None,
        }
    }

    fn start_service(&mut self, index: usize, world: &mut World) -> Result<(), RunError> {
        let state = &mut self.states[index];
        let service = state.spec(&self.project, index);
        super::replay_mounts::remove_pid_files(&self.project.disks[service.machine], service, world);
        let started = world.start_container(service.machine, &service.container, &service.program);
        let program = started.map_err(|error| {
            RunError::Unavailable(format!("{} does not start: {}", service.name, tracer::setup_hint(&error)))
        })?;
        state.phase = Phase::Started(program);
        state.started = world.now();
        state.health = HealthState::default();
        state.health.due = service.healthcheck.as_ref().map_or(Time::MAX, |check| state.next_check(check, world.now()));
        Ok(())
    }

    /// As in a run under Docker, `always` is `on-failure` unless the plan keeps the policies.
    fn apply_policy(&mut self, index: usize, exit: Exit, now: Time) {
        let service = &self.project.services[index];
        let state = &mut self.states[index];
        let is_final = self.is_ready && service.machine < self.project.nodes && !service.is_job;
        let Some(policy) = service.restart_policy.as_ref().filter(|_| !is_final || self.project.keeps_restart_policy)
        else {
            return;
        };
        let limit =
            policy.split_once(':').and_then(|(_, count)| count.parse().ok()).filter(|it| *it > 0).unwrap_or(u64::MAX);
        if state.restarts < limit && (exit != Exit::Code(0) || service.restarts_after_success) {
            state.restarts += 1;
            state.late_restarts += u64::from(self.is_ready);
            state.phase = Phase::Restarting(state.backoff.after_exit(state.started, now));
            let how = describe_exit(exit);
            self.new_restarts.push(if is_final && exit != Exit::Code(0) {
                OutputLine::restart_after_failure(now, service.name.clone(), how)
            } else {
                OutputLine::policy_restart(now, service.name.clone(), Some(format!("with {how}")))
            });
        }
    }

    fn check_health(&mut self, index: usize, check: &Healthcheck, container: ProgramId, world: &mut World) {
        let state = &mut self.states[index];
        let service = state.spec(&self.project, index);
        let now = world.now();
        let exit = state.health.running.and_then(|program| world.exit(program));
        if exit.is_none() && now < state.health.due {
            return;
        }
        let log = self.logs.join(format!("health-{}.log", service.name));
        let failure = match (state.health.running.take(), exit) {
            (_, Some(Exit::Code(0))) => None,
            (_, Some(exit)) => Some(format!("{}: {}", describe_exit(exit), log_tail(&log, 0, 2).join("; "))),
            (Some(program), None) => {
                world.kill_first_process(program);
                Some("a timeout".into())
            }
            (None, None) => match world.exec_in(container, &service.program_inside(&check.words, &log)) {
                Ok(program) => return (state.health.running, state.health.due) = (Some(program), now + check.timeout),
                Err(error) => Some(error.to_string()),
            },
        };
        // It may have secrets.
        let _ = std::fs::remove_file(log);
        match failure {
            None => {
                (state.health.is_healthy, state.health.failures) = (Some(true), 0);
                state.is_checked_early = false;
            }
            Some(failure) => {
                state.health.failures += u64::from(!state.is_starting(check, now) && !state.is_checked_early);
                state.health.is_healthy =
                    if state.health.failures >= check.retries { Some(false) } else { state.health.is_healthy };
                state.health.last_failure = failure.trim_end_matches([':', ' ']).into();
            }
        }
        state.health.due = state.next_check(check, now);
    }
}

impl ServiceState {
    /// What the service with this index runs now.
    fn spec<'a>(&self, project: &'a VirtualProject, index: usize) -> &'a ServiceSpec {
        self.upgrades.last().map_or(&project.services[index], |upgrade| &project.upgrades[*upgrade].spec)
    }

    /// Failures in the start period do not count.
    fn is_starting(&self, check: &Healthcheck, now: Time) -> bool {
        self.health.is_healthy.is_none() && now.since(self.started) < check.start_period
    }

    fn next_check(&self, check: &Healthcheck, now: Time) -> Time {
        if self.is_checked_early {
            return now + now.since(self.started).max(FIRST_EARLY_CHECK).min(check.interval);
        }
        now + if self.is_starting(check, now) { check.start_interval } else { check.interval }
    }
}
