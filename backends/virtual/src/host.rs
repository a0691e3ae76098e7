//! Where programs run: in virtual time, or by this machine's clock if they are nodes that read and
//! write lines.

use std::io;

use base::Time;
use fault::{LinkRule, MachineRule};
use tracer::{Counts, Doubt, Event, Exit, Line, Mark, Program, Running, Said, Struck, Undone, World};

use crate::pipes::Pipes;

/// One of both. What only virtual time has does nothing by the clock: plans that need it are
/// refused.
pub(crate) enum ProgramHost {
    Virtual(Box<World>),
    Clock { pipes: Pipes, nodes: usize, running: Vec<Option<Running>> },
}

impl ProgramHost {
    /// Such nodes by this machine's clock; `run` is the name under which they are found.
    pub(crate) fn by_the_clock(nodes: usize, run: &str) -> ProgramHost {
        ProgramHost::Clock { pipes: Pipes::new(run), nodes, running: vec![None; nodes] }
    }

    pub(crate) fn now(&self) -> Time {
        match self {
            ProgramHost::Virtual(world) => world.now(),
            ProgramHost::Clock { pipes, .. } => pipes.now(),
        }
    }

    pub(crate) fn bench(&self) -> usize {
        match self {
            ProgramHost::Virtual(world) => world.bench(),
            ProgramHost::Clock { nodes, .. } => *nodes,
        }
    }

    pub(crate) fn stop_when(&mut self, stop: impl Fn() -> bool + 'static) {
        match self {
            ProgramHost::Virtual(world) => world.stop_when(stop),
            ProgramHost::Clock { pipes, .. } => pipes.stop_when(stop),
        }
    }

    pub(crate) fn run_until(&mut self, until: Time) -> io::Result<()> {
        match self {
            ProgramHost::Virtual(world) => world.run_until(until),
            ProgramHost::Clock { pipes, .. } => pipes.run_until(until),
        }
    }

    pub(crate) fn take_event(&mut self) -> Option<Event> {
        match self {
            ProgramHost::Virtual(world) => world.take_event(),
            ProgramHost::Clock { pipes, .. } => pipes.take_event(),
        }
    }

    pub(crate) fn take_said(&mut self) -> Vec<Said> {
        match self {
            ProgramHost::Virtual(world) => world.take_said(),
            ProgramHost::Clock { .. } => Vec::new(),
        }
    }

    pub(crate) fn start(&mut self, node: usize, program: &Program) -> io::Result<Running> {
        match self {
            ProgramHost::Virtual(world) => world.start(node, program),
            ProgramHost::Clock { .. } => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    pub(crate) fn start_spoken_to(&mut self, node: usize, program: &Program) -> io::Result<(Running, Line)> {
        match self {
            ProgramHost::Virtual(world) => world.start_spoken_to(node, program),
            ProgramHost::Clock { pipes, running, .. } => {
                let started = pipes.start_spoken_to(node, program)?;
                running[node] = Some(started.0);
                Ok(started)
            }
        }
    }

    pub(crate) fn say(&mut self, line: Line, bytes: &[u8]) -> bool {
        match self {
            ProgramHost::Virtual(world) => world.say(line, bytes),
            ProgramHost::Clock { pipes, .. } => pipes.say(line, bytes),
        }
    }

    pub(crate) fn hear(&mut self, line: Line, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match self {
            ProgramHost::Virtual(world) => world.hear(line, buffer),
            ProgramHost::Clock { pipes, .. } => Ok(pipes.hear(line, buffer)),
        }
    }

    pub(crate) fn exit(&self, running: Running) -> Option<Exit> {
        match self {
            ProgramHost::Virtual(world) => world.exit(running),
            ProgramHost::Clock { pipes, .. } => pipes.exit(running),
        }
    }

    pub(crate) fn processes(&self, running: Running) -> usize {
        match self {
            ProgramHost::Virtual(world) => world.processes(running),
            ProgramHost::Clock { pipes, .. } => usize::from(pipes.exit(running).is_none()),
        }
    }

    pub(crate) fn kill(&mut self, running: Running) -> usize {
        match self {
            ProgramHost::Virtual(world) => world.kill(running),
            ProgramHost::Clock { pipes, .. } => pipes.kill(running),
        }
    }

    pub(crate) fn pause(&mut self, node: usize, paused: bool) {
        match self {
            ProgramHost::Virtual(world) => world.pause(node, paused),
            ProgramHost::Clock { pipes, running, .. } => {
                running[node].into_iter().for_each(|running| pipes.pause(running, paused));
            }
        }
    }

    /// The world in virtual time, for what only that has.
    pub(crate) fn world(&self) -> Option<&World> {
        match self {
            ProgramHost::Virtual(world) => Some(world),
            ProgramHost::Clock { .. } => None,
        }
    }

    pub(crate) fn world_mut(&mut self) -> Option<&mut World> {
        match self {
            ProgramHost::Virtual(world) => Some(world),
            ProgramHost::Clock { .. } => None,
        }
    }

    pub(crate) fn call(&mut self, to: std::net::SocketAddrV4) -> Line {
        self.world_mut().map_or(Line(u32::MAX), |world| world.call(to))
    }

    pub(crate) fn drop_line(&mut self, line: Line) {
        self.world_mut().into_iter().for_each(|world| world.drop_line(line));
    }

    pub(crate) fn is_over(&self, line: Line) -> bool {
        self.world().is_some_and(|world| world.is_over(line))
    }

    pub(crate) fn set_link(&mut self, from: usize, to: usize, rule: LinkRule) {
        self.world_mut().into_iter().for_each(|world| world.set_link(from, to, rule));
    }

    pub(crate) fn counts(&self, from: usize, to: usize) -> Counts {
        self.world().map_or_else(Counts::default, |world| world.counts(from, to))
    }

    pub(crate) fn set_machine(&mut self, node: usize, rule: MachineRule) -> Option<Struck> {
        self.world_mut()?.set_machine(node, rule)
    }

    pub(crate) fn new_disk(&mut self, node: usize) {
        self.world_mut().into_iter().for_each(|world| world.new_disk(node));
    }

    pub(crate) fn cut_power(&mut self, node: usize) -> Undone {
        self.world_mut().map_or_else(Undone::default, |world| world.cut_power(node))
    }

    pub(crate) fn fail_disk(&mut self, node: usize, fails: bool) {
        self.world_mut().into_iter().for_each(|world| world.fail_disk(node, fails));
    }

    pub(crate) fn disk_errors(&self, node: usize) -> u64 {
        self.world().map_or(0, |world| world.disk_errors(node))
    }

    pub(crate) fn marks(&self) -> (u64, &[Mark]) {
        self.world().map_or((1, &[]), World::marks)
    }

    pub(crate) fn doubt(&self) -> Option<(Time, usize, Doubt)> {
        self.world()?.doubt()
    }
}
