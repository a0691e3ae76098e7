//! How time passes for everybody: for the servers, for who asks them, and for what the plan lets
//! happen beside the load.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use sut::{MessageRecord, ReadinessProbe};
use tracer::{Exit, Running};

use crate::cluster::{VirtualCluster, told};
use crate::connections::{ConnectionOwner, SharedState};
use crate::console::Console;
use crate::determinism;
use crate::probes::PendingProbe;
use runner::Cluster as _;
use runner::Journal;
use runner::OutputLine;
use runner::Stop;
use runner::folder::Lines;
use runner::{FaultScheduler, POLL_INTERVAL};
use sut::RunError;

/// How long to wait between two looks whether a node serves, at most.
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// Most bytes of messages that are kept of a run: a folder should stay small, however much nodes
/// talk.
const MOST_CARRIED: usize = 64 << 20;

/// How often replicas that run by the real clock are probed for convergence.
const PROBE_INTERVAL: Duration = Duration::from_millis(150);

/// A run under way.
pub(crate) struct VirtualRun<'a, 'j> {
    pub(crate) nodes: VirtualCluster<'a>,
    pub(crate) scheduler: FaultScheduler,
    pub(crate) journal: &'a mut Journal<'j>,
    stop: &'a Stop,
    shared: Rc<RefCell<SharedState>>,
    said: Lines,
    /// What became of messages, if there is a courier; and how many bytes of that may still be
    /// written.
    carried: Option<(Lines, usize)>,
    console: Console,
    /// What ended the run in the middle of a wait.
    pub(crate) trouble: Option<RunError>,
}

impl<'a, 'j> VirtualRun<'a, 'j> {
    pub(crate) fn new(
        nodes: VirtualCluster<'a>,
        scheduler: FaultScheduler,
        journal: &'a mut Journal<'j>,
        stop: &'a Stop,
    ) -> Result<VirtualRun<'a, 'j>, RunError> {
        let said = journal.folder().append(OutputLine::FILE)?;
        let shared = Rc::clone(&nodes.shared);
        let messages = || journal.folder().append(MessageRecord::FILE);
        let has_courier = shared.borrow().stdio.is_some();
        let carried = has_courier.then(messages).transpose()?.map(|lines| (lines, MOST_CARRIED));
        let console = Console::new(nodes.system, journal.folder());
        Ok(VirtualRun { nodes, scheduler, journal, stop, shared, said, carried, console, trouble: None })
    }

    /// Lets time pass until then; if the load listens, only until there is something for it.
    pub(crate) fn pass(&mut self, until: Time, listening: bool) -> Result<(), RunError> {
        loop {
            if self.stop.is_set() {
                let folder = self.journal.folder().path().display().to_string();
                return Err(RunError::Interrupted { folder });
            }
            self.journal.set_now(self.nodes.now());
            self.nodes.watch();
            self.scheduler.run_due(&mut self.nodes, self.journal)?;
            let now = self.nodes.now();
            if now >= until || (listening && self.shared.borrow().has_ready(ConnectionOwner::Load)) {
                self.write_carried()?;
                return self.write_said();
            }
            let next = until.min(self.scheduler.next()).min(self.nodes.next_look()).max(Time(now.0 + 1));
            let mut shared = self.shared.borrow_mut();
            shared.run_until(next)?;
            if let Some(why) = shared.stdio.as_ref().and_then(|stdio| stdio.router.fatal_error()) {
                return Err(RunError::Unavailable(why));
            }
            if let Some(world) = shared.world.world() {
                self.console.warn_of_spinning(world, self.journal)?;
            }
        }
    }

    /// Lets time pass until then. Real time is the user's, so it passes only until all replicas have
    /// converged.
    pub(crate) fn settle(&mut self, until: Time) -> Result<(), RunError> {
        if self.shared.borrow().world.world().is_some() {
            return self.pass(until, false);
        }
        loop {
            let now = self.nodes.now();
            let converged =
                self.shared.borrow_mut().stdio.as_mut().is_some_and(|stdio| stdio.router.probe_convergence(now));
            if converged || now >= until {
                return Ok(());
            }
            self.pass(until.min(now + PROBE_INTERVAL), false)?;
        }
    }

    fn write_carried(&mut self) -> Result<(), RunError> {
        let carried = self.shared.borrow_mut().stdio.as_mut().map(|stdio| stdio.router.take_log());
        self.console.print_messages(carried.as_deref().unwrap_or_default(), self.journal)?;
        if let (Some((lines, room)), Some(carried)) = (&mut self.carried, carried.filter(|carried| !carried.is_empty()))
            && *room > 0
        {
            let carried: Vec<_> = carried.into_iter().map(runner::secrets::Redact::redacted).collect();
            *room = room.saturating_sub(lines.push_all(&carried)?);
        }
        Ok(())
    }

    fn write_said(&mut self) -> Result<(), RunError> {
        self.console.print_stderr(self.nodes.now(), self.journal)?;
        let (lines, nodes) = (self.shared.borrow_mut().world.take_said(), self.nodes.nodes());
        for line in lines {
            let node = tracer::name(line.node, nodes);
            self.said.push(&OutputLine::new(line.at, node, &line.text))?;
        }
        Ok(())
    }

    /// Starts every node and waits until all serve.
    pub(crate) fn start_all(&mut self) -> Result<(), RunError> {
        let count = self.nodes.nodes();
        for node in NodeId::all(count) {
            self.nodes.start(node)?;
        }
        let limit = self.nodes.now() + self.nodes.system.info().start_timeout;
        for node in NodeId::all(count) {
            // Each look may start a program, which takes more real time than virtual.
            let mut pause = POLL_INTERVAL;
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
                    let doubt = determinism::of(&self.shared.borrow().world, count);
                    let doubt = doubt.map(|doubt| format!("; {doubt}")).unwrap_or_default();
                    return Err(self.nodes.not_up(node, &format!("did not come up in time: {why}{doubt}")));
                }
                self.pass(self.nodes.now() + pause, false)?;
                pause = LONGEST_PAUSE.min(2 * pause);
            }
        }
        let now = self.nodes.now();
        self.journal.set_now(now);
        self.journal.tell(runner::Event::Ready { seconds: now.seconds() })
    }

    /// Asks a node once whether it serves. Why not, if it does not.
    fn try_ready(&mut self, node: NodeId) -> Result<Result<(), String>, RunError> {
        if let Some(stdio) = &self.shared.borrow().stdio {
            return Ok(stdio.router.ready(node.index()));
        }
        match self.nodes.system.deployment.readiness_probe(node, self.nodes.site) {
            Some(ReadinessProbe::Request(question)) => {
                let mut asking = PendingProbe::new(question, &self.shared);
                loop {
                    if let Some(answer) = asking.poll() {
                        return Ok(answer);
                    }
                    self.pass(self.nodes.now() + POLL_INTERVAL / 10, false)?;
                }
            }
            Some(ReadinessProbe::Command(line)) => {
                let program = self.nodes.bench_program("/bin/sh".into(), vec!["-c".into(), line.clone()], "ready.log");
                let log_start = program.log.metadata().map_or(0, |log| log.len());
                let bench = self.shared.borrow().world.bench();
                let running = self.shared.borrow_mut().world.start(bench, &program)?;
                let exit = self.wait_for(running)?;
                if exit == Exit::Code(0) {
                    return Ok(Ok(()));
                }
                self.write_said()?;
                let output: String = runner::folder::log_tail(&program.log, log_start, 8)
                    .iter()
                    .map(|line| format!("\n{line}"))
                    .collect();
                Ok(Err(format!("`{line}` ended with {}{output}", told(exit))))
            }
            _ => Ok(Err(ReadinessProbe::NONE.into())),
        }
    }

    fn wait_for(&mut self, running: Running) -> Result<Exit, RunError> {
        loop {
            if let Some(exit) = self.shared.borrow().world.exit(running) {
                return Ok(exit);
            }
            self.pass(self.nodes.now() + POLL_INTERVAL / 10, false)?;
        }
    }

    /// Writes down what is left to say of the nodes.
    pub(crate) fn finish(mut self) {
        let _ = self.write_carried();
        let _ = self.write_said();
        self.journal.set_now(self.nodes.now());
        self.journal.metrics.problems = self.nodes.problems();
    }
}
