//! Runs a step of the fixture inside a service, behind the [`EgressFilter`].

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use local_backend::Services as _;
use runner::fixture::{ServiceStep, StepFailure};
use runner::{POLL_INTERVAL, Stop};
use sut::RunError;

use crate::containers::ComposeNodes;
use crate::egress::EgressFilter;

/// The shell prints an empty line and waits, and only then are the rules installed. So a restart of
/// the container, which takes the rules away, always ends the command too.
const WAIT_FOR_RULES: &str = "echo; read -r _ || exit; exec >&2\n";
/// No test command has it.
const COMMAND_ID: usize = usize::MAX;

pub(crate) struct FixtureRunner<'a> {
    nodes: &'a ComposeNodes<'a>,
    stop: &'a Stop,
    pub egress: EgressFilter,
}

impl<'a> FixtureRunner<'a> {
    pub fn new(nodes: &'a ComposeNodes<'a>, stop: &'a Stop) -> FixtureRunner<'a> {
        FixtureRunner { nodes, stop, egress: EgressFilter::default() }
    }

    pub fn run(&mut self, service: &str, line: &str, limit: Duration) -> Result<Result<(), StepFailure>, RunError> {
        let mut step = ServiceStep::new(service, line, &self.nodes.site.folder)?;
        if let Some(script) = step.command.words.last_mut() {
            script.insert_str(0, WAIT_FOR_RULES);
        }
        let output = File::options().append(true).open(&step.command.output)?;
        let mut exec = self.nodes.exec_with(&["--interactive"], service, COMMAND_ID, &step.command);
        let mut child = exec.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(output.try_clone()?).spawn()?;
        let code = self.release(service, &mut child, output).and_then(|()| self.wait(&mut child, limit));
        if matches!(code, Ok(None)) {
            self.nodes.kill(service, COMMAND_ID);
        }
        let _ = child.kill().and_then(|()| child.wait());
        Ok(step.result(code?))
    }

    /// Lets the waiting shell go on, once the rules are installed.
    fn release(&mut self, service: &str, child: &mut Child, mut output: File) -> Result<(), RunError> {
        let (mut input, printed) = child.stdin.take().zip(child.stdout.as_mut()).expect("both are pipes");
        let mut buffer = [0; 4096];
        let length = printed.read(&mut buffer)?;
        if buffer[..length] != *b"\n" {
            // The engine says why it has started no shell.
            return Ok(output.write_all(&buffer[..length])?);
        }
        self.egress.close(self.nodes, service).map_err(|why| {
            RunError::Unavailable(format!("the fixture was not run, because its routes out cannot be closed: {why}"))
        })?;
        // If the shell is gone, its exit code says why.
        let _ = writeln!(input);
        Ok(())
    }

    /// The exit code; `None` after a timeout.
    fn wait(&self, child: &mut Child, limit: Duration) -> Result<Option<i32>, RunError> {
        let start = Instant::now();
        while start.elapsed() < limit {
            if self.stop.is_set() {
                return Err(RunError::Interrupted { folder: self.nodes.site.folder.display().to_string() });
            }
            if let Some(status) = child.try_wait()? {
                return Ok(Some(status.code().unwrap_or(1)));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(None)
    }
}
