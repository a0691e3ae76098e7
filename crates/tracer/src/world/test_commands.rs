//! Starts test commands on the clients' node, and holds their threads.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use fault::Hold;

use super::World;
use crate::data::{HoldStats, Program, ProgramId, name};
use crate::ids::{NodeIndex, ThreadId};
use crate::inspect::{HoldDraws, stacks};
use crate::spawn::{Sandbox, Streams, inherited_environment};

/// The clients' node has no other hold.
const HOLD_ID: u32 = 0;
/// Each reads the debug information again.
const MAX_STACKS: usize = 8;

impl World {
    /// From now on test commands get our environment and the project's real path, so build tools find
    /// what they have built. All programs see two processors, or runtimes would have one worker.
    pub fn start_tests_as_children(&mut self) {
        self.starts_tests_as_children = true;
        self.machine.set_processors(2);
    }

    /// Starts a program on the clients' node, whose threads [can be held](World::begin_test_hold).
    ///
    /// # Errors
    /// As [`start`](World::start).
    pub fn start_test(&mut self, program: &Program) -> io::Result<ProgramId> {
        let node = self.client_node();
        let id =
            if self.starts_tests_as_children { self.start_child(node, program) } else { self.start(node, program) }?;
        if let Some(first) = self.processes.live_thread(self.processes.program(id).main) {
            self.inspection.functions.tests.add_program(first);
        }
        Ok(id)
    }

    /// From now on the threads of test commands may be held, while they have others to race with.
    pub fn begin_test_hold(&mut self, options: &Hold, keeps_stacks: bool) {
        let node = NodeIndex(self.client_node());
        let draws = HoldDraws::ByCall(self.options.seed.derive("test hold"));
        self.inspection.functions.begin_hold(HOLD_ID, node, options, draws, &self.processes);
        self.inspection.held_stacks = keeps_stacks.then(Vec::new);
    }

    /// Ends that hold.
    pub fn end_test_hold(&mut self) -> HoldStats {
        let stacks = self.inspection.held_stacks.take().unwrap_or_default();
        HoldStats { stacks, ..self.end_hold(HOLD_ID, self.client_node()) }
    }

    /// From now on, records where the threads of test commands could be held.
    pub fn record_test_places(&mut self) {
        self.inspection.functions.tests.is_recording = true;
    }

    /// Those functions, by executable or library. The system calls have the empty name.
    pub fn test_places(&self) -> BTreeMap<String, BTreeSet<String>> {
        self.inspection.functions.test_places()
    }

    pub(super) fn keep_stack_of_test(&mut self, held: ThreadId) {
        let thread = &self.processes[held];
        if let Some(kept) = &mut self.inspection.held_stacks
            && kept.len() < MAX_STACKS
            && self.inspection.functions.tests.contains(thread)
        {
            kept.push(stacks::of_thread(thread, &mut self.processor));
        }
    }

    fn start_child(&mut self, node: usize, program: &Program) -> io::Result<ProgramId> {
        self.storage.prepare(NodeIndex(node), &self.clock)?;
        let host = name(node, self.options.nodes);
        let sandbox = Sandbox::on_host(&self.options.folder, host, program, &inherited_environment())?;
        let sandbox = sandbox.with_distinct_pid(self.processes.programs().len()).isolated();
        self.spawn(NodeIndex(node), program, &sandbox, &Streams::logged(&program.log)?)
    }
}
