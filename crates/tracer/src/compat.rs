//! Released names, kept so that existing programs compile.

use std::io;
use std::net::SocketAddrV4;

pub use crate::{
    Checkpoint as Mark, ConnectionId as Line, LinkStats as Counts, LogLine as Said, MachineFaultStats as Struck,
    Nondeterminism as Doubt, PowerCutStats as Undone, ProgramId as Running, TracerStats as Effort,
    setup_hint as way_out,
};
use crate::{Program, World};

#[doc(hidden)]
impl World {
    pub fn bench(&self) -> usize {
        self.client_node()
    }

    pub fn effort(&self) -> Effort {
        self.stats()
    }

    pub fn marks(&self) -> (u64, &[Mark]) {
        self.checkpoints()
    }

    pub fn doubt(&self) -> Option<(base::Time, usize, Doubt)> {
        self.nondeterminism()
    }

    pub fn take_said(&mut self) -> Vec<Said> {
        self.take_log_lines()
    }

    pub fn call(&mut self, to: SocketAddrV4) -> Line {
        self.connect(to)
    }

    pub fn say(&mut self, line: Line, bytes: &[u8]) -> bool {
        self.send(line, bytes)
    }

    pub fn hear(&mut self, line: Line, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.receive(line, buffer)
    }

    pub fn is_over(&self, line: Line) -> bool {
        self.is_closed(line)
    }

    pub fn drop_line(&mut self, line: Line) {
        self.close(line);
    }

    pub fn counts(&self, from: usize, to: usize) -> Counts {
        self.link_stats(from, to)
    }

    pub fn start_spoken_to(&mut self, node: usize, program: &Program) -> io::Result<(Running, Line)> {
        self.start_piped(node, program)
    }
}
