//! Implements [`NodeLauncher`] for processes on this machine.

use std::time::{Duration, Instant};

use base::{NodeId, Time};
use runner::Stop;
use runner::logs::NodeExit;
use runner::startup::{NodeLauncher, NotReady, write_files};
use sut::{ReadinessProbe, RunError, System};
use testbed::Exit;

use crate::deploy::DeployedSystem;

/// The exit of a node, or of the one of its programs that is named.
pub fn node_exit(exit: Exit, program: Option<&str>) -> NodeExit {
    let signal = match exit {
        Exit::Signal(signal) => Some(signal),
        Exit::Code(_) => None,
    };
    let mut described = NodeExit::new(exit.to_string(), signal).with_program(program);
    described.is_success = matches!(exit, Exit::Code(0));
    described
}

/// Starts local processes. Call it from the clients' network namespace.
pub(crate) struct LocalLauncher<'a> {
    pub(crate) system: &'a System,
    pub(crate) deployed: &'a DeployedSystem,
    pub(crate) stop: &'a Stop,
    pub(crate) epoch: Instant,
}

impl NodeLauncher for LocalLauncher<'_> {
    fn now(&self) -> Time {
        Time(self.epoch.elapsed().as_nanos() as u64)
    }

    fn sleep(&mut self, span: Duration) -> Result<(), RunError> {
        if self.stop.is_set() {
            return Err(RunError::Interrupted { folder: self.deployed.site.folder.display().to_string() });
        }
        // Startup time is measured, so cap the pause between readiness probes.
        std::thread::sleep(span.min(Duration::from_millis(100)));
        Ok(())
    }

    fn start(&mut self, nodes: &[NodeId], deadline: Time) -> Result<(), RunError> {
        let mut in_setup = Vec::new();
        for &node in nodes {
            in_setup.extend(self.begin_setup(node)?.then_some(node));
        }
        in_setup.into_iter().try_for_each(|node| self.finish_setup(node, deadline))?;
        nodes.iter().try_for_each(|node| self.deployed.start(self.system, *node).map(drop))
    }

    fn probe(&mut self, node: NodeId, custom_probe: Option<ReadinessProbe>) -> Result<Result<(), NotReady>, RunError> {
        let result = match custom_probe {
            Some(ReadinessProbe::Command(line)) => {
                sut::run_command_until(&line, self.system.info().start_timeout, &mut || self.stop.is_set()).map(drop)
            }
            Some(probe) => probe.run_within(self.system.info().start_timeout),
            None => self.system.deployment.poll_ready(node, &self.deployed.site),
        };
        Ok(result.map_err(NotReady::from))
    }

    /// Another node whose main process has exited may still serve from a background process.
    fn exit_error(&mut self, awaited: NodeId) -> Option<RunError> {
        let mut testbed = self.deployed.testbed()?;
        let mut describe = |node: NodeId| {
            if let Some((name, exit)) = testbed.nodes().ended_program(node) {
                return Some(format!("lost its program `{name}`, which ended with {exit}{}", exit_hint(exit)));
            }
            let exit = testbed.exit_status(node).filter(|_| node == awaited || !testbed.is_running(node))?;
            Some(format!("ended with {exit}{}", exit_hint(exit)))
        };
        let mut nodes = std::iter::once(awaited).chain(NodeId::all(self.system.nodes()));
        nodes.find_map(|node| Some(self.start_error(node, &describe(node)?)))
    }

    fn process_ids(&self, node: NodeId) -> Vec<u32> {
        self.deployed.testbed().map(|mut testbed| testbed.nodes().process_ids(node)).unwrap_or_default()
    }

    fn start_error(&self, node: NodeId, what: &str) -> RunError {
        if self.deployed.is_attached() {
            RunError::Unavailable(format!("{node} {what}"))
        } else {
            runner::logs::start_error(node, what, &self.deployed.site.node_folder(node).join("log"))
        }
    }
}

impl LocalLauncher<'_> {
    /// Creates a node's data folder with its files. Returns whether a setup command was started.
    fn begin_setup(&self, node: NodeId) -> Result<bool, RunError> {
        let Some(mut testbed) = self.deployed.testbed() else { return Ok(false) };
        let setup = self.system.node_setup(node, &self.deployed.site);
        for path in write_files(&self.deployed.site.node_folder(node).join("data"), &setup.files)? {
            let chowned = self.deployed.user.iter().try_for_each(|user| user.give(&path));
            chowned.map_err(|error| base::io_error::at(&path, error))?;
        }
        Ok(setup.command.map(|command| testbed.nodes().start_setup(node, &command)).transpose()?.is_some())
    }

    /// Waits for a node's setup command, and kills any background processes that it leaves.
    fn finish_setup(&mut self, node: NodeId, deadline: Time) -> Result<(), RunError> {
        loop {
            let Some(mut testbed) = self.deployed.testbed() else { return Ok(()) };
            match testbed.exit_status(node) {
                Some(Exit::Code(0)) => return Ok(testbed.kill(node).map(drop)?),
                Some(exit) => return Err(self.start_error(node, &format!("was not set up: `setup` ended with {exit}"))),
                None if self.now() >= deadline => {
                    return Err(
                        self.start_error(node, "was not set up: `setup` takes longer than `system.start_limit`")
                    );
                }
                None => drop(testbed),
            }
            self.sleep(Duration::from_millis(10))?;
        }
    }
}

/// A hint for exit codes that have a special meaning in the shell.
pub fn exit_hint(exit: Exit) -> &'static str {
    match exit {
        Exit::Code(127) => " (the program of `system.start` was not found: is it installed, and on PATH?)",
        Exit::Code(126) => " (the program of `system.start` cannot be executed: is it `chmod +x`?)",
        Exit::Code(0) => " (it must stay in the foreground: leave out `&`, `--daemon` and the like)",
        _ => "",
    }
}
