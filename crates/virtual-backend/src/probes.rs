//! Sends probes and other calls to the nodes in the virtual world, without blocking the event loop.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use runner::Cluster as _;
use runner::startup::NotReady;
use sut::{NodeCall, Probe, ProbeError, ReadinessProbe};
use tracer::{Exit, Program, ProgramId};

use crate::cluster::{VirtualCluster, describe_exit};
use crate::connections::{Connection, ConnectionOwner, ConnectionState, SharedState};

/// A probe that has no response yet.
pub(crate) struct PendingProbe<T> {
    probe: Probe<T>,
    connection: Connection,
    sent: bool,
    received: Vec<u8>,
    deadline: Time,
}

impl<T> PendingProbe<T> {
    /// Starts connecting to the node.
    pub(crate) fn new(probe: Probe<T>, shared: &Rc<RefCell<SharedState>>) -> PendingProbe<T> {
        let (id, deadline) = {
            let mut world = shared.borrow_mut();
            // One round trip to connect, and one for the request.
            let deadline = world.world.now() + probe.limit + 2 * world.client_round_trip;
            (world.connect(probe.address, ConnectionOwner::Probe, 0), deadline)
        };
        let connection = Connection::plain(id, shared);
        PendingProbe { deadline, probe, connection, sent: false, received: Vec::new() }
    }

    /// The response or the error; `None` while it is pending.
    pub(crate) fn poll(&mut self) -> Option<Result<T, ProbeError>> {
        let mut shared = self.connection.shared.borrow_mut();
        let address = self.probe.address;
        let id = self.connection.id;
        match shared.state(id) {
            ConnectionState::Refused => {
                return Some(Err(ProbeError::Rejected(format!("{address} refuses connections"))));
            }
            ConnectionState::Connecting if shared.world.now() < self.deadline => return None,
            ConnectionState::Up if shared.world.now() < self.deadline => {}
            _ => return Some(Err(ProbeError::Timeout { address, limit: self.probe.limit })),
        }
        if !self.sent {
            shared.world.send(id, &self.probe.request);
            self.sent = true;
        }
        let mut closed = false;
        let mut buffer = [0; 16 << 10];
        while !closed {
            match shared.world.receive(id, &mut buffer) {
                Ok(None) => break,
                Ok(Some(0)) | Err(_) => closed = true,
                Ok(Some(length)) => self.received.extend_from_slice(&buffer[..length]),
            }
        }
        self.probe.read(&self.received, closed)
    }
}

/// A readiness probe that has no result yet. Its parts are sent one after another.
pub(crate) struct PendingReadiness {
    pub(crate) command_timeout: Duration,
    node: NodeId,
    needs_health: bool,
    /// The parts that are not sent yet, the next one last. `None` if the system has no probe.
    parts: Option<Vec<ReadinessProbe>>,
    current: Option<PendingPart>,
}

enum PendingPart {
    Request(Box<PendingProbe<()>>),
    Command { program: Program, running: ProgramId, log_start: u64, deadline: Time },
}

impl PendingReadiness {
    /// Starts `custom_probe`, or else the node's own readiness probe.
    pub(crate) fn new(
        cluster: &VirtualCluster<'_>,
        node: NodeId,
        custom_probe: Option<ReadinessProbe>,
    ) -> PendingReadiness {
        let needs_health = custom_probe.is_none();
        let probe = custom_probe.or_else(|| cluster.system.deployment.readiness_probe(node, cluster.site));
        let command_timeout = cluster.system.info().start_timeout;
        // A service without an endpoint has only its healthcheck.
        let parts = probe.map(|probe| vec![probe]).or(cluster.supervisor.as_ref().map(|_| Vec::new()));
        PendingReadiness { node, command_timeout, needs_health, parts, current: None }
    }

    /// The result; `None` while it is pending.
    pub(crate) fn poll(&mut self, cluster: &VirtualCluster<'_>) -> Option<Result<(), NotReady>> {
        let failure = |reason: String| NotReady::new(reason, None);
        if let Some(stdio) = &cluster.shared.borrow().stdio {
            return Some(stdio.router.ready(self.node.index()).map_err(failure));
        }
        let Some(parts) = &mut self.parts else { return Some(Err(failure(ReadinessProbe::NONE.into()))) };
        loop {
            if let Some(part) = &mut self.current
                && let Err(why) = part.poll(cluster)?
            {
                return Some(Err(why));
            }
            self.current = match parts.pop() {
                None => {
                    let unhealthy =
                        cluster.supervised(|supervisor, world| supervisor.why_not_ready(self.node, world)).flatten();
                    return Some(unhealthy.filter(|_| self.needs_health).map(failure).map_or(Ok(()), Err));
                }
                Some(ReadinessProbe::Request(probe)) => {
                    Some(PendingPart::Request(Box::new(PendingProbe::new(probe, &cluster.shared))))
                }
                Some(ReadinessProbe::Command(line)) => {
                    match PendingPart::start_command(cluster, line, self.command_timeout) {
                        Ok(part) => Some(part),
                        Err(error) => return Some(Err(failure(tracer::setup_hint(&error)))),
                    }
                }
                Some(ReadinessProbe::Log(probe)) => match cluster.check_log(self.node, probe) {
                    Ok(()) => None,
                    Err(why) => return Some(Err(failure(why))),
                },
                Some(ReadinessProbe::All(all)) => {
                    parts.extend(all.into_iter().rev());
                    None
                }
            };
        }
    }
}

impl PendingPart {
    fn start_command(cluster: &VirtualCluster<'_>, line: String, limit: Duration) -> std::io::Result<PendingPart> {
        let program = cluster.helper_program("/bin/sh".into(), vec!["-c".into(), line], "ready.log");
        let log_start = program.log.metadata().map_or(0, |log| log.len());
        let deadline = cluster.now() + limit;
        let world = &mut cluster.shared.borrow_mut().world;
        let running = world.start(world.client_node(), &program)?;
        Ok(PendingPart::Command { program, running, log_start, deadline })
    }

    fn poll(&mut self, cluster: &VirtualCluster<'_>) -> Option<Result<(), NotReady>> {
        let (program, running, log_start, deadline) = match self {
            PendingPart::Request(probe) => return Some(probe.poll()?.map_err(NotReady::from)),
            PendingPart::Command { program, running, log_start, deadline } => {
                (program, *running, *log_start, *deadline)
            }
        };
        let world = &mut cluster.shared.borrow_mut().world;
        let (how, code) = match world.exit(running) {
            Some(Exit::Code(0)) => return Some(Ok(())),
            Some(exit @ Exit::Code(code)) => (describe_exit(exit), Some(code)),
            Some(exit) => (describe_exit(exit), None),
            None if world.now() < deadline => return None,
            None => {
                world.kill(running);
                ("a timeout".to_string(), None)
            }
        };
        let output = runner::folder::log_tail(&program.log, log_start, 8).join("\n");
        let reason = format!("`{}` ended with {how}\n{output}", program.args[1]);
        Some(Err(NotReady::new(reason.trim_end().to_string(), code)))
    }
}

/// A [`NodeCall`] that has no result yet. Dropping it ends it.
pub(crate) enum PendingCall {
    /// With the limit of each further step.
    Request(Box<PendingProbe<NodeCall>>, Duration),
    Command(Box<PipedCommand>),
    Done(Result<String, String>),
}

/// A command whose standard output is read.
pub(crate) struct PipedCommand {
    part: PendingPart,
    running: ProgramId,
    pipe: Connection,
    output: Vec<u8>,
}

impl PendingCall {
    pub(crate) fn new(cluster: &VirtualCluster<'_>, call: NodeCall) -> PendingCall {
        PendingCall::within(cluster, call, NodeCall::TIMEOUT)
    }

    /// Starts a call in which each command or request may take as long as `limit`.
    pub(crate) fn within(cluster: &VirtualCluster<'_>, call: NodeCall, limit: Duration) -> PendingCall {
        match call {
            NodeCall::Request(mut probe) => {
                probe.limit = limit;
                PendingCall::Request(Box::new(PendingProbe::new(probe, &cluster.shared)), limit)
            }
            NodeCall::Command(line) => match PipedCommand::start(cluster, &line, limit) {
                Ok(command) => PendingCall::Command(Box::new(command)),
                Err(error) => PendingCall::Done(Err(tracer::setup_hint(&error))),
            },
            NodeCall::Done(text) => PendingCall::Done(Ok(text)),
        }
    }

    /// The result; `None` while it is pending.
    pub(crate) fn poll(&mut self, cluster: &VirtualCluster<'_>) -> Option<Result<String, String>> {
        match self {
            PendingCall::Request(probe, limit) => {
                *self = match probe.poll()? {
                    Ok(next) => PendingCall::within(cluster, next, *limit),
                    Err(error) => PendingCall::Done(Err(error.to_string())),
                };
                self.poll(cluster)
            }
            PendingCall::Command(command) => command.poll(cluster),
            PendingCall::Done(result) => Some(result.clone()),
        }
    }
}

impl PipedCommand {
    fn start(cluster: &VirtualCluster<'_>, line: &str, limit: Duration) -> std::io::Result<PipedCommand> {
        // The pipe is its standard input too.
        let arguments = vec!["-c".into(), format!("exec </dev/null; {line}")];
        let program = cluster.helper_program("/bin/sh".into(), arguments, "calls.log");
        let log_start = program.log.metadata().map_or(0, |log| log.len());
        let deadline = cluster.now() + limit;
        let world = &mut cluster.shared.borrow_mut().world;
        let (running, id) = world.start_piped(world.client_node(), &program)?;
        let part = PendingPart::Command { program, running, log_start, deadline };
        Ok(PipedCommand { part, running, pipe: Connection::plain(id, &cluster.shared), output: Vec::new() })
    }

    fn poll(&mut self, cluster: &VirtualCluster<'_>) -> Option<Result<String, String>> {
        let mut buffer = [0; 16 << 10];
        let is_open = loop {
            match self.pipe.receive(&mut buffer) {
                Ok(Some(length @ 1..)) => self.output.extend_from_slice(&buffer[..length]),
                end => break matches!(end, Ok(None)),
            }
        };
        match self.part.poll(cluster) {
            Some(Err(failure)) => Some(Err(failure.reason)),
            Some(Ok(())) if !is_open => Some(NodeCall::text(&self.output)),
            _ => (self.output.len() > NodeCall::MAX_OUTPUT_BYTES).then(|| NodeCall::text(&self.output)),
        }
    }
}

impl Drop for PipedCommand {
    fn drop(&mut self) {
        self.pipe.shared.borrow_mut().world.kill(self.running);
    }
}
