//! Implements [`ServiceLauncher`]. No service has a route out here, so none needs to be closed.

use std::time::Duration;

use base::Time;
use deployments::compose::ComposeSystem;
use runner::fixture::{ServiceLauncher, ServiceStep, StepFailure};
use runner::logs::log_ending;
use runner::startup::NodeLauncher as _;
use runner::{CommandHost as _, POLL_INTERVAL};
use sut::RunError;

use crate::event_loop::VirtualRun;

const PORT_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl ServiceLauncher for VirtualRun<'_, '_> {
    fn start_for_fixture(&mut self, service: &str, deadline: Time) -> Result<(), RunError> {
        let system = ComposeSystem::from_deployment(&*self.nodes.system.deployment);
        let (system, supervisor) = system.zip(self.nodes.supervisor.as_mut()).expect("the plan has a Compose project");
        supervisor.postpone(&system.services_after_fixture(service));
        let deadline = deadline + self.extra_start_time();
        self.start_services(deadline)?;
        let end = self.now() + system.fixture_port_timeout(service);
        loop {
            match self.nodes.supervised(|supervisor, world| supervisor.open_ports(service, world)).flatten() {
                Some(ports) if !ports.is_empty() || self.now() >= end => return Ok(()),
                None if self.now() >= end => {
                    let log = self.journal.folder().file("nodes").join(service).join("log");
                    return Err(RunError::Unavailable(format!("{service} keeps ending{}", log_ending(&log))));
                }
                _ => self.sleep(PORT_POLL_INTERVAL)?,
            }
            self.nodes.supervised(|supervisor, world| supervisor.is_up(world, false)).transpose()?;
        }
    }

    fn run_in_service(
        &mut self,
        service: &str,
        line: &str,
        limit: Duration,
    ) -> Result<Result<(), StepFailure>, RunError> {
        self.is_in_fixture = true;
        let step = ServiceStep::new(service, line, &self.journal.folder().path().canonicalize()?)?;
        let cannot_start = |why| RunError::Unavailable(format!("the fixture cannot run in `{service}`: {why}"));
        // A migration is no test that polls, however alike its statements are.
        let limits_polling = std::mem::take(&mut self.nodes.limits_polling);
        let started = self.nodes.start_command(&step.command);
        self.nodes.limits_polling = limits_polling;
        let id = started.map_err(cannot_start)?;
        let deadline = self.now() + limit;
        while self.nodes.exit_code(id).is_none() && self.now() < deadline {
            self.sleep(POLL_INTERVAL)?;
        }
        let code = self.nodes.exit_code(id);
        if code.is_none() {
            self.nodes.kill_command(id);
        }
        Ok(step.result(code))
    }

    fn end_fixture(&mut self) -> Result<(), RunError> {
        if let Some(supervisor) = &mut self.nodes.supervisor {
            supervisor.end_fixture();
        }
        Ok(())
    }
}
