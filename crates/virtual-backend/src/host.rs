//! Hosts the programs of a run: under the tracer in virtual time, or, for nodes without sockets, as
//! ordinary processes by the wall clock.

use std::io;

use base::Time;
use tracer::{ConnectionId, Event, Exit, Program, ProgramId, ProjectView, World};

use crate::pipes::PipedProcesses;

/// One interface to both hosts. Features of the tracer do nothing by the wall clock, where plans
/// that need them are refused.
pub(crate) enum ProgramHost {
    Virtual(Box<World>),
    WallClock { pipes: Box<PipedProcesses>, nodes: usize, running: Vec<Option<ProgramId>> },
}

impl ProgramHost {
    /// A host with ordinary processes, which are tagged with `run` for the clean-up.
    pub(crate) fn wall_clock(nodes: usize, run: testbed::RunTag, sandbox: testbed::sandbox::Sandbox) -> ProgramHost {
        let pipes = Box::new(PipedProcesses::new(run, sandbox));
        ProgramHost::WallClock { pipes, nodes, running: vec![None; nodes] }
    }

    pub(crate) fn now(&self) -> Time {
        match self {
            ProgramHost::Virtual(world) => world.now(),
            ProgramHost::WallClock { pipes, .. } => pipes.now(),
        }
    }

    pub(crate) fn client_node(&self) -> usize {
        match self {
            ProgramHost::Virtual(world) => world.client_node(),
            ProgramHost::WallClock { nodes, .. } => *nodes,
        }
    }

    pub(crate) fn stop_when(&mut self, stop: impl Fn() -> bool + 'static) {
        match self {
            ProgramHost::Virtual(world) => world.stop_when(stop),
            ProgramHost::WallClock { pipes, .. } => pipes.stop_when(stop),
        }
    }

    pub(crate) fn run_until(&mut self, until: Time) -> io::Result<()> {
        match self {
            ProgramHost::Virtual(world) => world.run_until(until),
            ProgramHost::WallClock { pipes, .. } => pipes.run_until(until),
        }
    }

    pub(crate) fn take_event(&mut self) -> Option<Event> {
        match self {
            ProgramHost::Virtual(world) => world.take_event(),
            ProgramHost::WallClock { pipes, .. } => pipes.take_event(),
        }
    }

    pub(crate) fn start(&mut self, node: usize, program: &Program) -> io::Result<ProgramId> {
        match self {
            ProgramHost::Virtual(world) => world.start(node, program),
            ProgramHost::WallClock { .. } => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    pub(crate) fn start_test(&mut self, program: &Program, view: ProjectView) -> io::Result<ProgramId> {
        self.world_mut().ok_or(io::ErrorKind::Unsupported)?.start_test(program, view)
    }

    pub(crate) fn start_piped(&mut self, node: usize, program: &Program) -> io::Result<(ProgramId, ConnectionId)> {
        match self {
            ProgramHost::Virtual(world) => world.start_piped(node, program),
            ProgramHost::WallClock { pipes, running, .. } => {
                let started = pipes.start_piped(node, program)?;
                running[node] = Some(started.0);
                Ok(started)
            }
        }
    }

    pub(crate) fn send(&mut self, id: ConnectionId, bytes: &[u8]) -> bool {
        match self {
            ProgramHost::Virtual(world) => world.send(id, bytes),
            ProgramHost::WallClock { pipes, .. } => pipes.send(id, bytes),
        }
    }

    pub(crate) fn receive(&mut self, id: ConnectionId, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match self {
            ProgramHost::Virtual(world) => world.receive(id, buffer),
            ProgramHost::WallClock { pipes, .. } => Ok(pipes.receive(id, buffer)),
        }
    }

    pub(crate) fn exit(&self, running: ProgramId) -> Option<Exit> {
        match self {
            ProgramHost::Virtual(world) => world.exit(running),
            ProgramHost::WallClock { pipes, .. } => pipes.exit(running),
        }
    }

    pub(crate) fn processes(&self, running: ProgramId) -> usize {
        match self {
            ProgramHost::Virtual(world) => world.processes(running),
            ProgramHost::WallClock { pipes, .. } => usize::from(pipes.exit(running).is_none()),
        }
    }

    pub(crate) fn kill(&mut self, running: ProgramId) -> usize {
        match self {
            ProgramHost::Virtual(world) => world.kill(running),
            ProgramHost::WallClock { pipes, .. } => pipes.kill(running),
        }
    }

    /// Sends SIGTERM. By the wall clock it kills the program instead.
    pub(crate) fn terminate(&mut self, running: ProgramId) -> usize {
        match self {
            ProgramHost::Virtual(world) => world.terminate(running),
            ProgramHost::WallClock { pipes, .. } => pipes.kill(running),
        }
    }

    pub(crate) fn pause(&mut self, node: usize, paused: bool) {
        match self {
            ProgramHost::Virtual(world) => world.pause(node, paused),
            ProgramHost::WallClock { pipes, running, .. } => {
                running[node].into_iter().for_each(|running| pipes.pause(running, paused));
            }
        }
    }

    /// The tracer's world, if the run is in virtual time.
    pub(crate) fn world(&self) -> Option<&World> {
        match self {
            ProgramHost::Virtual(world) => Some(world),
            ProgramHost::WallClock { .. } => None,
        }
    }

    pub(crate) fn world_mut(&mut self) -> Option<&mut World> {
        match self {
            ProgramHost::Virtual(world) => Some(world),
            ProgramHost::WallClock { .. } => None,
        }
    }

    pub(crate) fn connect(&mut self, to: std::net::SocketAddrV4) -> ConnectionId {
        self.world_mut().map_or(ConnectionId(u32::MAX), |world| world.connect(to))
    }
}
