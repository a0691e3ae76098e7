//! Starts test commands on the clients' node, and holds their threads.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use fault::Hold;

use super::World;
use crate::control::signals::signal_process;
use crate::data::{HoldStats, Program, ProgramId, ProjectView};
use crate::ids::{NodeIndex, Pid, ThreadId};
use crate::inspect::{HoldDraws, stacks};
use crate::kernel::signals;
use crate::scheduler::LanguageRuntime;
use crate::spawn::{Streams, inherited_environment};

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
    pub fn start_test(&mut self, program: &Program, view: ProjectView) -> io::Result<ProgramId> {
        let node = NodeIndex(self.client_node());
        let streams = Streams::logged(&program.log)?;
        let id = if self.starts_tests_as_children {
            let mut sandbox = self.child_sandbox(node, program, &inherited_environment())?.isolated();
            sandbox.choose_view(&self.options.folder, self.writable_files.as_ref(), view);
            self.spawn(node, program, &sandbox, &streams)?
        } else {
            let mut sandbox = self.host_sandbox(node, program)?;
            sandbox.choose_view(&self.options.folder, self.writable_files.as_ref(), view);
            sandbox.show_callers_home();
            self.start_in_sandbox(node, program, sandbox, &streams)?
        };
        if view == ProjectView::Original {
            self.network.outside.exempt(id);
        }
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
        let has_outlasted_timeout = self.inspection.timeouts.has_run_out();
        HoldStats { stacks, has_outlasted_timeout, ..self.end_hold(HOLD_ID, self.client_node()) }
    }

    /// Makes the Go tests of a command print their stacks and exit. Returns whether it has any.
    pub fn quit_go_tests(&mut self, command: ProgramId) -> bool {
        let threads = self.processes.live_threads_on(NodeIndex(self.client_node()));
        let tested = threads.filter(|it| it.program == command && self.inspection.functions.tests.is_tested(it));
        let in_go = tested.filter(|it| it.is_main() && self.scheduler[it.id].runtime == LanguageRuntime::Go);
        let processes = Vec::from_iter(in_go.map(|thread| thread.process).filter(|process| has_go_tests(*process)));
        for &process in &processes {
            signals::send(process, libc::SIGQUIT);
            signal_process(&mut self.processes, &mut self.scheduler, process, libc::SIGQUIT);
        }
        !processes.is_empty()
    }

    /// From now on, records where the threads of test commands could be held.
    pub fn record_test_places(&mut self) {
        self.inspection.functions.tests.is_recording = true;
    }

    /// Those functions, by executable or library. The system calls have the empty name.
    pub fn test_places(&self) -> BTreeMap<String, BTreeSet<String>> {
        self.inspection.functions.test_places()
    }

    /// Keeps the frames of a waiting thread for the report, or its `line` if that is known.
    pub(super) fn keep_stack(&mut self, held: ThreadId, line: Option<&str>) {
        if let Some(kept) = &mut self.inspection.held_stacks
            && kept.len() < MAX_STACKS
        {
            kept.push(match line {
                Some(line) => vec![format!("#0 {line}")],
                None => stacks::of_thread(&self.processes[held], &mut self.processor),
            });
        }
    }
}

/// A test may also have started a server in Go, whose stacks would mislead.
fn has_go_tests(process: Pid) -> bool {
    const FUNCTION: &[u8] = b"testing.tRunner\0";
    let program = std::fs::read(format!("/proc/{process}/exe")).unwrap_or_default();
    program.windows(FUNCTION.len()).any(|bytes| bytes == FUNCTION)
}
