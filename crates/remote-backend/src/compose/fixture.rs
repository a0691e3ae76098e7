//! Runs a step of the fixture inside a service. Migrations and seed scripts destroy data, so they run
//! behind the egress filter even if `system.offline` is false.

use std::fs::File;
use std::process::Child;
use std::time::Duration;

use local_backend::Services as _;
use runner::Stop;
use runner::fixture::{ServiceStep, StepFailure};
use sut::RunError;

use crate::compose::containers::ComposeNodes;

/// No test command has it.
const COMMAND_ID: usize = usize::MAX;

pub(crate) struct FixtureRunner<'a> {
    nodes: &'a ComposeNodes<'a>,
    stop: &'a Stop,
}

impl<'a> FixtureRunner<'a> {
    pub fn new(nodes: &'a ComposeNodes<'a>, stop: &'a Stop) -> FixtureRunner<'a> {
        FixtureRunner { nodes, stop }
    }

    pub fn run(&self, service: &str, line: &str, limit: Duration) -> Result<Result<(), StepFailure>, RunError> {
        self.nodes.egress.install(self.nodes.tools).map_err(|why| {
            RunError::Unavailable(format!("commands in `fixture.service` must not reach outside hosts, but {why}"))
        })?;
        let step = ServiceStep::new(service, line, &self.nodes.site.folder)?;
        let output = File::options().append(true).open(&step.command.output)?;
        let mut exec = self.nodes.exec(service, COMMAND_ID, &step.command);
        let mut child = exec.stdout(output.try_clone()?).stderr(output).spawn()?;
        let code = self.wait(&mut child, limit);
        if matches!(code, Ok(None)) {
            self.nodes.kill(service, COMMAND_ID);
        }
        let _ = child.kill().and_then(|()| child.wait());
        Ok(step.result(code?))
    }

    /// The exit code; `None` after a timeout.
    fn wait(&self, child: &mut Child, limit: Duration) -> Result<Option<i32>, RunError> {
        let status = sut::wait_for_child(child, limit, &mut || self.stop.is_set())?;
        if self.stop.is_set() {
            return Err(RunError::Interrupted { folder: self.nodes.site.folder.display().to_string() });
        }
        Ok(status.map(|status| status.code().unwrap_or(1)))
    }
}
