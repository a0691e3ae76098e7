//! Implements [`NodeLauncher`] for programs in virtual time.

use std::time::Duration;

use base::{NodeId, Time};
use runner::fixture::ServiceLauncher;
use runner::startup::{NodeLauncher, NotReady};
use runner::{Cluster as _, POLL_INTERVAL};
use sut::{NodeCall, ReadinessProbe, RunError};
use tracer::Exit;

use crate::cluster::{VirtualCluster, describe_exit};
use crate::determinism;
use crate::event_loop::VirtualRun;
use crate::noexec;
use crate::probes::{PendingCall, PendingReadiness};

mod fixture;

/// The polling interval for a pending probe or program.
const STEP: Duration = POLL_INTERVAL.checked_div(10).unwrap();

/// The exit code of a shell that has found a program, but cannot execute it.
const EXIT_NOT_EXECUTABLE: i32 = 126;

const FOREGROUND_HINT: &str =
    "if it went on in the background, let it stay in the foreground: here all that a program has started ends with it";

impl NodeLauncher for VirtualRun<'_, '_> {
    fn now(&self) -> Time {
        self.nodes.now()
    }

    fn sleep(&mut self, span: Duration) -> Result<(), RunError> {
        self.advance(self.nodes.now() + span, false)
    }

    fn start(&mut self, nodes: &[NodeId], deadline: Time) -> Result<(), RunError> {
        if self.nodes.supervisor.is_some() {
            return self.start_services(deadline + self.extra_start_time());
        }
        nodes.iter().try_for_each(|node| self.nodes.start(*node))?;
        while let Some(&node) = nodes.iter().find(|node| self.nodes.is_in_setup(**node)) {
            if let Some((_, exit)) = self.nodes.unexpected_exit(node) {
                let what = format!("was not set up: `setup` ended with {}", describe_exit(exit));
                return Err(self.start_error(node, &what));
            }
            if self.nodes.now() >= deadline {
                return Err(self.start_error(node, "was not set up: `setup` takes longer than `system.start_limit`"));
            }
            self.sleep(POLL_INTERVAL)?;
        }
        Ok(())
    }

    fn extra_start_time(&self) -> Duration {
        self.nodes.shared.borrow().project.as_ref().map_or(Duration::ZERO, |project| project.extra_start_time)
    }

    fn probe(&mut self, node: NodeId, custom_probe: Option<ReadinessProbe>) -> Result<Result<(), NotReady>, RunError> {
        self.wait_for_probe(PendingReadiness::new(&self.nodes, node, custom_probe))
    }

    fn run_command(&mut self, line: &str, limit: Duration) -> Result<Result<(), String>, RunError> {
        self.is_in_fixture = true;
        let mut pending = PendingReadiness::new(&self.nodes, NodeId(0), Some(ReadinessProbe::Command(line.into())));
        pending.command_timeout = limit;
        Ok(self.wait_for_probe(pending)?.map_err(|failure| failure.reason))
    }

    fn call(&mut self, call: NodeCall) -> Result<Result<String, String>, RunError> {
        let mut call = PendingCall::new(&self.nodes, call);
        self.wait_for(|nodes| call.poll(nodes))
    }

    fn exit_error(&mut self, _awaited: NodeId) -> Option<RunError> {
        let (node, (program, exit)) =
            NodeId::all(self.nodes.nodes()).find_map(|node| Some((node, self.nodes.unexpected_exit(node)?)))?;
        let subject = program.map(|name| format!("lost its program `{name}`, which ")).unwrap_or_default();
        let hint = match exit {
            Exit::Code(0) => Some(FOREGROUND_HINT.to_string()),
            Exit::Code(EXIT_NOT_EXECUTABLE) => {
                noexec::project_hint().or_else(|| noexec::node_folder_hint(&self.nodes.node_folder(node)))
            }
            _ => None,
        };
        let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
        Some(self.nodes.start_error(node, &format!("{subject}ended with {}{hint}", describe_exit(exit))))
    }

    /// The start error, with any likely reason why the program makes no progress in virtual time.
    fn start_error(&self, node: NodeId, what: &str) -> RunError {
        let host = &self.nodes.shared.borrow().world;
        let spins = host.world().is_some_and(|world| world.stats().forced > 0);
        let cause = determinism::describe(host, host.client_node());
        let cause = cause.or(spins.then(|| "a thread loops without making a system call".into()));
        self.nodes.start_error(node, &format!("{what}{}", cause.map(|cause| format!("; {cause}")).unwrap_or_default()))
    }

    fn note_late(&mut self, node: NodeId) {
        self.late_node.set(Some(node));
    }

    fn process_ids(&self, node: NodeId) -> Vec<u32> {
        self.nodes.shared.borrow().world.world().map(|world| world.process_ids(node.index())).unwrap_or_default()
    }

    fn as_service_launcher(&mut self) -> Option<&mut dyn ServiceLauncher> {
        Some(self)
    }

    fn sync_disks(&mut self) -> Result<(), RunError> {
        let program = self.nodes.helper_program("/bin/sh".into(), vec!["-c".into(), "sync".into()], "ready.log");
        for node in 0..self.nodes.nodes() {
            let running = self.nodes.shared.borrow_mut().world.start(node, &program)?;
            while self.nodes.shared.borrow().world.exit(running).is_none() {
                self.sleep(STEP)?;
            }
        }
        self.is_in_fixture = false;
        Ok(())
    }
}

impl VirtualRun<'_, '_> {
    fn start_services(&mut self, deadline: Time) -> Result<(), RunError> {
        loop {
            self.sleep(POLL_INTERVAL)?;
            if self
                .nodes
                .supervised(|supervisor, world| supervisor.is_up(world, world.now() >= deadline))
                .unwrap_or(Ok(true))?
            {
                return Ok(());
            }
        }
    }

    fn wait_for_probe(&mut self, mut pending: PendingReadiness) -> Result<Result<(), NotReady>, RunError> {
        self.wait_for(|nodes| pending.poll(nodes))
    }

    /// Advances time until `poll` has a result.
    pub(crate) fn wait_for<T>(
        &mut self,
        mut poll: impl FnMut(&VirtualCluster<'_>) -> Option<T>,
    ) -> Result<T, RunError> {
        loop {
            match poll(&self.nodes) {
                Some(result) => return Ok(result),
                None => self.sleep(STEP)?,
            }
        }
    }
}
