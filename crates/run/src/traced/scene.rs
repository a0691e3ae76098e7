//! How time passes for everybody: for the servers, for who asks them, and for what the plan lets
//! happen beside the load.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use serde::Serialize;
use system::Readiness;
use tracer::{Exit, Running};

use super::console::Console;
use super::doubt;
use super::ground::{Ground, Party};
use super::nodes::{Nodes, told};
use super::questions::Asking;
use crate::error::RunError;
use crate::folder::Lines;
use crate::journal::Journal;
use crate::messages;
use crate::stop::Stop;
use crate::timetable::{LOOK, Timetable};
use crate::world::World as _;

/// How long to wait between two looks whether a node serves, at most.
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// Most bytes of messages that are kept of a run: a folder should stay small, however much nodes
/// talk.
const MOST_CARRIED: usize = 64 << 20;

/// How often replicas that run by the real clock are probed for convergence.
const PROBE_INTERVAL: Duration = Duration::from_millis(150);

/// A run under way.
pub(super) struct Scene<'a, 'j> {
    pub(super) nodes: Nodes<'a>,
    pub(super) timetable: Timetable,
    pub(super) journal: &'a mut Journal<'j>,
    stop: &'a Stop,
    ground: Rc<RefCell<Ground>>,
    said: Lines,
    /// What became of messages, if there is a courier; and how many bytes of that may still be
    /// written.
    carried: Option<(Lines, usize)>,
    console: Console,
    /// What ended the run in the middle of a wait.
    pub(super) trouble: Option<RunError>,
}

/// A line of [`SAID`](crate::timeline::SAID): what a program wrote, and when.
#[derive(Serialize)]
struct Said<'a> {
    at_ns: u64,
    node: &'a str,
    text: &'a str,
}

impl<'a, 'j> Scene<'a, 'j> {
    pub(super) fn new(
        nodes: Nodes<'a>,
        timetable: Timetable,
        journal: &'a mut Journal<'j>,
        stop: &'a Stop,
    ) -> Result<Scene<'a, 'j>, RunError> {
        let said = journal.folder().append(crate::timeline::SAID)?;
        let ground = Rc::clone(&nodes.ground);
        let messages = || journal.folder().append(messages::FILE);
        let has_courier = ground.borrow().post.is_some();
        let carried = has_courier.then(messages).transpose()?.map(|lines| (lines, MOST_CARRIED));
        let console = Console::new(nodes.system, journal.folder());
        Ok(Scene { nodes, timetable, journal, stop, ground, said, carried, console, trouble: None })
    }

    /// Lets time pass until then; if the load listens, only until there is something for it.
    pub(super) fn pass(&mut self, until: Time, listening: bool) -> Result<(), RunError> {
        loop {
            if self.stop.is_set() {
                let folder = self.journal.folder().path().display().to_string();
                return Err(RunError::Interrupted { folder });
            }
            self.journal.set_now(self.nodes.now());
            self.nodes.watch();
            self.timetable.see_to(&mut self.nodes, self.journal)?;
            let now = self.nodes.now();
            if now >= until || (listening && self.ground.borrow().has_ready(Party::Load)) {
                self.write_carried()?;
                return self.write_said();
            }
            let next = until.min(self.timetable.next()).min(self.nodes.next_look()).max(Time(now.0 + 1));
            let mut ground = self.ground.borrow_mut();
            ground.run_until(next)?;
            if let Some(why) = ground.post.as_ref().and_then(|post| post.courier.endless()) {
                return Err(RunError::Unavailable(why));
            }
            if let Some(world) = ground.world.world() {
                self.console.warn_of_spinning(world, self.journal)?;
            }
        }
    }

    /// Lets time pass until then. Real time is the user's, so it passes only until all replicas have
    /// converged.
    pub(super) fn settle(&mut self, until: Time) -> Result<(), RunError> {
        if self.ground.borrow().world.world().is_some() {
            return self.pass(until, false);
        }
        loop {
            let now = self.nodes.now();
            let converged =
                self.ground.borrow_mut().post.as_mut().is_some_and(|post| post.courier.probe_convergence(now));
            if converged || now >= until {
                return Ok(());
            }
            self.pass(until.min(now + PROBE_INTERVAL), false)?;
        }
    }

    fn write_carried(&mut self) -> Result<(), RunError> {
        let carried = self.ground.borrow_mut().post.as_mut().map(|post| post.courier.take_carried());
        self.console.print_messages(carried.as_deref().unwrap_or_default(), self.journal)?;
        if let (Some((lines, room)), Some(carried)) = (&mut self.carried, carried.filter(|carried| !carried.is_empty()))
            && *room > 0
        {
            let carried: Vec<_> = carried.into_iter().map(crate::secrets::Redact::redacted).collect();
            *room = room.saturating_sub(lines.push_all(&carried)?);
        }
        Ok(())
    }

    fn write_said(&mut self) -> Result<(), RunError> {
        self.console.print_stderr(self.nodes.now(), self.journal)?;
        let (lines, nodes) = (self.ground.borrow_mut().world.take_said(), self.nodes.nodes());
        for line in lines {
            let node = tracer::name(line.node, nodes);
            self.said.push(&Said { at_ns: line.at.0, node: &node, text: &plan::secret::redact(&line.text) })?;
        }
        Ok(())
    }

    /// Starts every node and waits until all serve.
    pub(super) fn start_all(&mut self) -> Result<(), RunError> {
        let count = self.nodes.nodes();
        for node in NodeId::all(count) {
            self.nodes.start(node)?;
        }
        let limit = self.nodes.now() + self.nodes.system.start_limit();
        for node in NodeId::all(count) {
            // Each look may start a program, which takes more real time than virtual.
            let mut pause = LOOK;
            while let Err(why) = self.try_ready(node)? {
                if let Some((node, exit)) = self.nodes.ended() {
                    let background = match exit {
                        Exit::Code(0) => {
                            "; if it went on in the background, let it stay in the foreground: here all that a program has started ends with it"
                        }
                        _ => "",
                    };
                    return Err(self.nodes.not_up(node, &format!("ended with {}{background}", told(exit))));
                }
                if self.nodes.now() >= limit {
                    let doubt = doubt::of(&self.ground.borrow().world, count);
                    let doubt = doubt.map(|doubt| format!("; {doubt}")).unwrap_or_default();
                    return Err(self.nodes.not_up(node, &format!("did not come up in time: {why}{doubt}")));
                }
                self.pass(self.nodes.now() + pause, false)?;
                pause = LONGEST_PAUSE.min(2 * pause);
            }
        }
        let now = self.nodes.now();
        self.journal.set_now(now);
        self.journal.tell(crate::Event::Ready { seconds: now.seconds() })
    }

    /// Asks a node once whether it serves. Why not, if it does not.
    fn try_ready(&mut self, node: NodeId) -> Result<Result<(), String>, RunError> {
        if let Some(post) = &self.ground.borrow().post {
            return Ok(post.courier.ready(node.index()));
        }
        match self.nodes.system.readiness(node, self.nodes.site) {
            Readiness::Ask(question) => {
                let mut asking = Asking::new(question, &self.ground);
                loop {
                    if let Some(answer) = asking.poll() {
                        return Ok(answer);
                    }
                    self.pass(self.nodes.now() + LOOK / 10, false)?;
                }
            }
            Readiness::Command(line) => {
                let program = self.nodes.bench_program("/bin/sh".into(), vec!["-c".into(), line.clone()], "ready.log");
                let log_start = program.log.metadata().map_or(0, |log| log.len());
                let bench = self.ground.borrow().world.bench();
                let running = self.ground.borrow_mut().world.start(bench, &program)?;
                let exit = self.wait_for(running)?;
                if exit == Exit::Code(0) {
                    return Ok(Ok(()));
                }
                self.write_said()?;
                let output: String = crate::deploy::log_tail(&program.log, log_start, 8)
                    .iter()
                    .map(|line| format!("\n{line}"))
                    .collect();
                Ok(Err(format!("`{line}` ended with {}{output}", told(exit))))
            }
            Readiness::Unknown => Ok(Err("the system does not say how to see whether it is ready".into())),
        }
    }

    fn wait_for(&mut self, running: Running) -> Result<Exit, RunError> {
        loop {
            if let Some(exit) = self.ground.borrow().world.exit(running) {
                return Ok(exit);
            }
            self.pass(self.nodes.now() + LOOK / 10, false)?;
        }
    }

    /// Writes down what is left to say of the nodes.
    pub(super) fn finish(mut self) {
        let _ = self.write_carried();
        let _ = self.write_said();
        self.journal.set_now(self.nodes.now());
        self.journal.metrics.problems = self.nodes.problems();
    }
}
