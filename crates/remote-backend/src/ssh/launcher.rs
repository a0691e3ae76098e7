//! Implements [`NodeLauncher`] for nodes on other hosts.

use std::time::{Duration, Instant};

use base::{NodeId, Time};
use local_backend::exit_hint;
use runner::Stop;
use runner::startup::{NodeLauncher, NotReady, write_files};
use sut::{NodeProgram, ReadinessProbe, RunError};
use testbed::Exit;

use crate::ssh::deployment::poll_ready;
use crate::ssh::nodes::RemoteNodes;
use crate::ssh::protocol::{FetchScope, ProcessAction, Request};

/// The "file not found" messages of the C library, the shell, Python, Node and Java.
const MISSING_FILE: [&str; 5] =
    ["No such file", "can't cd", "No module named", "Cannot find module", "ClassNotFoundException"];

pub(crate) struct RemoteLauncher<'a> {
    pub nodes: &'a RemoteNodes,
    pub stop: &'a Stop,
    pub epoch: Instant,
}

impl NodeLauncher for RemoteLauncher<'_> {
    fn now(&self) -> Time {
        Time(self.epoch.elapsed().as_nanos() as u64)
    }

    fn sleep(&mut self, span: Duration) -> Result<(), RunError> {
        if self.stop.is_set() {
            return Err(RunError::Interrupted { folder: self.nodes.site.folder.display().to_string() });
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
        let failure = nodes.iter().map(|node| self.nodes.start(*node)).find(|started| !started.holds);
        failure.map_or(Ok(()), |failure| Err(RunError::Unavailable(failure.text)))
    }

    /// `system.init` runs on the first node's host, where the system's programs are installed.
    fn probe(&mut self, node: NodeId, custom_probe: Option<ReadinessProbe>) -> Result<Result<(), NotReady>, RunError> {
        let host = self.nodes.host(node);
        let limit = self.nodes.system.info().start_timeout;
        let init = |site| self.nodes.system.lifecycle().cluster_init(site);
        Ok(match (custom_probe, init(&self.nodes.site).zip(init(&host.site))) {
            (Some(ReadinessProbe::Command(line)), Some((local_init, remote_init))) if line == local_init => {
                host.run(&remote_init, limit)
            }
            (Some(probe), _) => probe.run_within(limit).map_err(NotReady::from),
            (None, _) => poll_ready(self.nodes, node).map_err(NotReady::from),
        })
    }

    fn exit_error(&mut self, awaited: NodeId) -> Option<RunError> {
        let describe = |node: NodeId| {
            let state = self.nodes.inspect(node).ok()?;
            if let Some((name, exit)) = state.ended_program {
                return Some(format!("lost its program `{name}`, which ended with {exit}{}", exit_hint(exit)));
            }
            let exit = state.exit.filter(|_| node == awaited || !state.is_running)?;
            Some(format!("ended with {exit}{}", exit_hint(exit)))
        };
        let mut nodes = std::iter::once(awaited).chain(NodeId::all(self.nodes.system.nodes()));
        nodes.find_map(|node| Some(self.start_error(node, &describe(node)?)))
    }

    fn start_error(&self, node: NodeId, what: &str) -> RunError {
        let host = self.nodes.host(node);
        // If the fetch fails, the error quotes an older part of the log.
        let _ = host.call::<()>(&Request::Fetch(FetchScope::Logs));
        let what = format!("on `{}` {what}", host.connection.name);
        let error = runner::logs::start_error(node, &what, &self.nodes.site.node_folder(node).join("log"));
        match error.to_string() {
            text if MISSING_FILE.iter().any(|words| text.contains(words)) => RunError::Unavailable(format!(
                "{text}\na host gets only the files that `[system]` names; list other files and folders in `ssh.copy`"
            )),
            _ => error,
        }
    }
}

impl RemoteLauncher<'_> {
    /// Creates a node's data folder with its files. Returns whether a setup command was started.
    fn begin_setup(&self, node: NodeId) -> Result<bool, RunError> {
        let host = self.nodes.host(node);
        let system = &self.nodes.system;
        let folder = self.nodes.site.node_folder(node);
        // Keep a copy on the controller, where clients read certificates and scripts.
        write_files(&folder.join("data"), &system.node_setup(node, &self.nodes.site).files)?;
        let folders = folder.read_dir()?.flatten().filter(|entry| entry.path().is_dir());
        let folders = folders.map(|entry| entry.file_name().display().to_string()).collect();
        let mut setup = system.node_setup(node, &host.site);
        let root = host.files_root();
        setup.files.iter_mut().for_each(|(_, text)| *text = host.files.relocate_text(text, &root));
        let command = setup.command.map(|spec| host.program(NodeProgram::only(spec)));
        let has_command = command.is_some();
        let request = Request::SetUp { node: node.0, folders, files: setup.files, command };
        host.call::<()>(&request).map(|()| has_command).map_err(RunError::Unavailable)
    }

    /// Waits for a node's setup command, and kills any background processes that it leaves.
    fn finish_setup(&mut self, node: NodeId, deadline: Time) -> Result<(), RunError> {
        let why = loop {
            match self.nodes.inspect(node).map_err(RunError::Unavailable)?.exit {
                Some(Exit::Code(0)) => {
                    self.nodes.control(node, ProcessAction::Kill);
                    return Ok(());
                }
                Some(exit) => break format!("ended with {exit}"),
                None if self.now() >= deadline => break "takes longer than `system.start_limit`".into(),
                None => self.sleep(Duration::from_millis(50))?,
            }
        };
        Err(self.start_error(node, &format!("was not set up: `setup` {why}")))
    }
}
