//! The record of a program that was started.

use super::console::ContainerConsole;
use crate::data::{Container, Exit, ProgramId};
use crate::ids::{NodeIndex, Pid};
use crate::kernel::FileId;

pub(crate) struct StartedProgram {
    pub id: ProgramId,
    pub node: NodeIndex,
    /// Process 1 of its namespace. Killing it kills all others.
    pub init: Pid,
    /// The process whose exit ends the program: `init` or its child.
    pub main: Pid,
    /// The program whose pid namespace it is in: itself, unless it has joined a container.
    pub namespace: ProgramId,
    pub container: Option<Container>,
    pub log: FileId,
    pub console: Option<ContainerConsole>,
    /// Whether it has been executed. Until then it is a copy of the tracer that sets up namespaces.
    pub has_begun: bool,
    /// When it has ended by itself.
    pub exit_time: Option<base::Time>,
    /// Set if it has left processes behind. The kernel may then give the id `main` to one of them.
    pub is_main_reaped: bool,
    pub exit: Option<Exit>,
}

impl StartedProgram {
    pub fn ends_with(&self, process: Pid) -> bool {
        process == self.main && !self.is_main_reaped
    }

    pub fn owns_namespace(&self) -> bool {
        self.namespace == self.id
    }

    /// Whether its main process is process 1 of a container, which gets only the signals that it handles.
    pub fn is_container_init(&self) -> bool {
        self.container.is_some() && self.owns_namespace() && self.init == self.main
    }
}
