//! Implements [`NodeLauncher`] for a Compose project. Compose starts the services in the order of
//! their dependencies, while the launcher watches for one that fails.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Child;
use std::time::{Duration, Instant};

use base::{NodeId, Time};
use deployments::compose::{Egress, ImageHealthchecks, StartCondition};
use local_backend::HealthChecks as _;
use runner::Stop;
use runner::fixture::{ServiceLauncher, StepFailure};
use runner::logs::log_ending;
use runner::startup::{NodeLauncher, NotReady};
use sut::{Deployment as _, ReadinessProbe, RunError};

use crate::compose::containers::ComposeNodes;
use crate::compose::engine::{self, ContainerState};
use crate::compose::fixture::FixtureRunner;
use crate::filter::shell::NetworkShell;

/// Each poll of the containers spawns one `docker` process.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct ComposeLauncher<'a> {
    nodes: &'a ComposeNodes<'a>,
    stop: &'a Stop,
    /// When the first container appeared. Pulling and building come earlier, and have no timeout.
    began: Option<Instant>,
    up: Option<Child>,
    healthchecks: ImageHealthchecks,
    fixture: FixtureRunner<'a>,
    /// The services that wait for the fixture, once the others have been started.
    postponed: Option<Vec<String>>,
}

type States = BTreeMap<String, ContainerState>;

impl NodeLauncher for ComposeLauncher<'_> {
    fn now(&self) -> Time {
        Time(self.began.map_or(0, |began| began.elapsed().as_nanos() as u64))
    }

    fn sleep(&mut self, span: Duration) -> Result<(), RunError> {
        std::thread::sleep(span.max(POLL_INTERVAL));
        if self.stop.is_set() {
            return Err(RunError::Interrupted { folder: self.nodes.site.folder.display().to_string() });
        }
        Ok(())
    }

    fn start(&mut self, _nodes: &[NodeId], deadline: Time) -> Result<(), RunError> {
        self.start_services(deadline)
    }

    fn as_service_launcher(&mut self) -> Option<&mut dyn ServiceLauncher> {
        Some(self)
    }

    fn extra_start_time(&self) -> Duration {
        self.nodes.system.extra_start_time(&self.healthchecks)
    }

    fn probe(&mut self, node: NodeId, custom_probe: Option<ReadinessProbe>) -> Result<Result<(), NotReady>, RunError> {
        let system = self.nodes.system;
        let site = &self.nodes.site;
        if let Some(probe) = custom_probe {
            return Ok(probe.run_within(system.info().start_timeout).map_err(NotReady::from));
        }
        Ok(self.nodes.health(node).and_then(|()| system.poll_ready(node, site).map_err(NotReady::from)))
    }

    fn exit_error(&mut self, _awaited: NodeId) -> Option<RunError> {
        self.failure(&self.inspect())
    }

    fn process_ids(&self, node: NodeId) -> Vec<u32> {
        let service = &self.nodes.system.selection.nodes[node.index()];
        Vec::from_iter(self.inspect().get(service).and_then(ContainerState::local_pid))
    }

    fn start_error(&self, node: NodeId, what: &str) -> RunError {
        self.error(&self.nodes.system.selection.nodes[node.index()], what)
    }
}

impl ServiceLauncher for ComposeLauncher<'_> {
    fn start_for_fixture(&mut self, service: &str, deadline: Time) -> Result<(), RunError> {
        let ComposeNodes { system, project, tools, .. } = *self.nodes;
        let postponed = system.services_after_fixture(service);
        let first = Vec::from_iter(project.services.keys().filter(|name| !postponed.contains(name)).cloned());
        self.postponed = Some(postponed);
        self.up(&[], &first, deadline)?;
        let listens = |state: &ContainerState| {
            state.is_up() && tools.network_shell(Some(state)).is_ok_and(NetworkShell::has_listener)
        };
        let end = self.now() + system.fixture_port_timeout(service);
        loop {
            let states = self.inspect();
            self.failure(&states).map_or(Ok(()), Err)?;
            match states.get(service) {
                Some(state) if listens(state) => return Ok(()),
                _ if self.now() < end => self.sleep(POLL_INTERVAL)?,
                Some(state) if state.is_up() => return Ok(()),
                _ => return Err(self.error(service, "keeps ending")),
            }
        }
    }

    fn run_in_service(
        &mut self,
        service: &str,
        line: &str,
        limit: Duration,
    ) -> Result<Result<(), StepFailure>, RunError> {
        self.fixture.run(service, line, limit)
    }

    fn end_fixture(&mut self) -> Result<(), RunError> {
        if self.nodes.system.egress != Egress::Open {
            return Ok(());
        }
        let opened = self.nodes.egress.remove(self.nodes.tools);
        opened.map_err(|why| RunError::Unavailable(format!("the routes out stay closed after the fixture: {why}")))
    }
}

impl<'a> ComposeLauncher<'a> {
    pub fn new(nodes: &'a ComposeNodes<'a>, stop: &'a Stop) -> ComposeLauncher<'a> {
        ComposeLauncher {
            nodes,
            stop,
            began: None,
            up: None,
            healthchecks: ImageHealthchecks::new(),
            fixture: FixtureRunner::new(nodes, stop),
            postponed: None,
        }
    }

    fn start_services(&mut self, deadline: Time) -> Result<(), RunError> {
        let Some(postponed) = self.postponed.take() else { return self.up(&[], &[], deadline) };
        if postponed.is_empty() {
            return Ok(());
        }
        // Compose would run the jobs again, and give up on a service that was unhealthy before the fixture.
        self.wait_for_dependencies(&postponed, deadline + self.extra_start_time())?;
        self.began = None;
        self.up(&["--no-deps"], &postponed, deadline)
    }

    /// Starts these services, or all if none is named. Returns when Compose is done and every job has succeeded.
    fn up(&mut self, options: &[&str], services: &[String], deadline: Time) -> Result<(), RunError> {
        let is_wanted = |name: &String| services.is_empty() || services.contains(name);
        log::debug!(target: "compose_backend", "starting the containers");
        self.up = Some(self.nodes.spawn_up(&self.nodes.compose_file, options, services, &self.raw_output())?);
        loop {
            let compose_exit = self.up.as_mut().map(Child::try_wait).transpose()?.flatten();
            // Ctrl-C also ends Compose, so check for a stop request before its exit code.
            self.sleep(POLL_INTERVAL)?;
            let states = self.inspect();
            self.began = self.began.or_else(|| states.keys().any(is_wanted).then(Instant::now));
            self.healthchecks.extend(states.iter().map(|(name, state)| (name.clone(), state.healthcheck.clone())));
            if let Some(error) = self.failure(&states) {
                return Err(error);
            }
            let mut jobs = self.nodes.system.selection.jobs.iter().filter(|job| is_wanted(job));
            let running_job = jobs.find(|job| states.get(*job).is_none_or(|state| state.exit().is_none()));
            match (compose_exit, running_job) {
                (Some(status), _) if !status.success() => return Err(self.stalled(&states, "failed")),
                (Some(_), None) => return Ok(()),
                _ if self.now() < deadline + self.extra_start_time() => {}
                (Some(_), Some(job)) => {
                    return Err(self.error(job, "is a job, and did not end within `system.start_limit`"));
                }
                (None, _) => return Err(self.stalled(&states, "did not end within `system.start_limit`")),
            }
        }
    }

    /// Waits until the running services are healthy, as far as these depend on that.
    fn wait_for_dependencies(&mut self, services: &[String], deadline: Time) -> Result<(), RunError> {
        let mut awaited = Vec::from_iter(services.iter().flat_map(|service| self.nodes.project.dependencies(service)));
        awaited.retain(|it| it.is_required && it.condition == StartCondition::Healthy);
        loop {
            let states = self.inspect();
            let unready = awaited.iter().find_map(|it| Some((&it.service, states.get(&it.service)?.why_not_ready()?)));
            let Some((service, reason)) = unready else { return Ok(()) };
            if self.now() >= deadline {
                return Err(self.error(service, &format!("is not ready: {reason}")));
            }
            self.failure(&states).map_or(Ok(()), Err)?;
            self.sleep(POLL_INTERVAL)?;
        }
    }

    fn inspect(&self) -> States {
        engine::inspect(self.nodes.tools.docker, self.nodes.project.services.keys())
    }

    /// The error for a node that has ended, or for another service that has failed.
    fn failure(&self, states: &States) -> Option<RunError> {
        let selection = &self.nodes.system.selection;
        states.iter().find_map(|(service, state)| {
            let hint = match (state.exit_code, selection.nodes.contains(service)) {
                (0, true) => " (if it is meant to, move it from `system.services` to `system.jobs`)",
                (0, false) => return None,
                (_, false) if self.nodes.project.is_optional(service) => return None,
                (_, false) if !selection.jobs.contains(service) => " (`system.skip` can leave it out)",
                _ => "",
            };
            Some(self.error(service, &format!("ended with {}{hint}", state.exit()?)))
        })
    }

    /// The error when Compose does not succeed: its output, and a service that it may wait for.
    fn stalled(&self, states: &States, what: &str) -> RunError {
        let program = self.nodes.project.source.program.name();
        let mut text = format!("`{program} up` {what}{}", log_ending(&self.save_output()));
        let started = states.iter().filter(|(_, state)| state.status != "created" && state.exit().is_none());
        let mut unready = started.filter_map(|(service, state)| Some((service, state.why_not_ready()?)));
        if let Some((service, reason)) = unready.next() {
            text += &format!("\n{}", self.error(service, &format!("is not ready: {reason}")));
        }
        RunError::Unavailable(text)
    }

    fn error(&self, service: &str, what: &str) -> RunError {
        RunError::Unavailable(format!("{service} {what}{}", log_ending(&self.nodes.save_log(service))))
    }

    /// Compose's output may contain secrets, so it goes to the project's folder until redacted.
    fn raw_output(&self) -> PathBuf {
        self.nodes.tools.docker.folder().join("compose.log")
    }

    fn save_output(&self) -> PathBuf {
        let file = self.nodes.site.folder.join("compose.log");
        let _ = File::open(self.raw_output()).and_then(|output| engine::write_redacted(output, &file));
        file
    }
}

impl Drop for ComposeLauncher<'_> {
    fn drop(&mut self) {
        if let Some(mut up) = self.up.take() {
            // The registry finds its children by their environment.
            let _ = up.kill().and_then(|()| up.wait());
            self.save_output();
        }
    }
}

/// The proxy of a published port accepts every connection, and closes it if nothing listens behind.
pub(crate) fn stays_connected(address: SocketAddr) -> Result<(), NotReady> {
    let read = TcpStream::connect(address).and_then(|mut stream| {
        stream.set_read_timeout(Some(POLL_INTERVAL))?;
        stream.read(&mut [0])
    });
    match read.map_err(|error| error.kind()) {
        Ok(1..) | Err(std::io::ErrorKind::WouldBlock) => Ok(()),
        _ => Err(NotReady::new(format!("nothing listens behind {address}"), None)),
    }
}
