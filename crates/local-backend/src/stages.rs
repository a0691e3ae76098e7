//! Implements [`Stages`] on the load thread: runs the load engine, and sends its progress to the
//! main thread.

use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

use base::io_error::explain;
use base::{NodeId, Time};
use history::{Answer, Datum, Phase};
use load::agents::{AgentTeam, TeamProgress};
use load::{Control, EngineTeam, Stage, StageReport};
use report::NoteKind;
use runner::startup::NotReady;
use runner::{EndRecord, Stages};
use sut::{RunError, System};

use crate::load_agents::PlanAgents;
use crate::nodes::LocalNodes;
use crate::readiness::PendingReadiness;
use crate::run::{RunMessage, panic_if_requested};
use crate::usage::UsageMeter;

/// The load engine, and its channels to and from the main thread.
pub(crate) struct LocalStages<'a> {
    pub(crate) engine: EngineTeam,
    /// If there are agents, they send the load, and `engine` sends only setup, reads and probes.
    pub(crate) agents: Option<PlanAgents>,
    pub(crate) system: &'a System,
    pub(crate) deployed: &'a dyn LocalNodes,
    pub(crate) epoch: Instant,
    pub(crate) control: &'a Control,
    /// See [`Stages::stop_gracefully`].
    pub(crate) stops_gracefully: bool,
    pub(crate) meter: &'a UsageMeter<'a>,
    pub(crate) sender: &'a Sender<RunMessage>,
    /// Signals that all faults are healed and all admin operations are complete.
    pub(crate) healed: Receiver<()>,
}

impl LocalStages<'_> {
    fn send(&self, message: RunMessage) {
        // If the main thread is gone, it has stopped the engine.
        let _ = self.sender.send(message);
    }

    /// The agents of the plan, which the first call starts.
    fn team(&mut self) -> Result<Option<&mut AgentTeam>, RunError> {
        let Some(agents) = &mut self.agents else { return Ok(None) };
        if agents.team.is_none() {
            agents.team = Some(agents.start(self.system, self.deployed.agents_site(), self.epoch)?);
        }
        Ok(agents.team.as_mut())
    }

    /// Runs a load stage on the agents, if there are any. Other stages run on the engine.
    fn run_stage(&mut self, stage: Stage<'_>) -> Result<StageReport, RunError> {
        let phase = stage.phase;
        let sender = self.sender;
        let control = self.control;
        let on_tick = |tick: &load::Tick| {
            if matches!(phase, Phase::Warmup | Phase::Load) {
                let _ = sender.send(RunMessage::Tick(Box::new(tick.clone())));
            }
        };
        let failed = |error| RunError::Unavailable(format!("the load engine failed: {}", explain(&error)));
        if self.stops_gracefully {
            let was_stopped = control.is_stopped();
            let own_control = Control::with_meter(control.meter().cloned());
            let on_tick = |tick: &load::Tick| {
                on_tick(tick);
                if control.is_stopped() && !was_stopped {
                    own_control.stop();
                }
            };
            return self.engine.run(stage, &own_control, on_tick).map_err(failed);
        }
        let team = if stage.work.profile().is_some() { self.team()? } else { None };
        let Some(team) = team else { return self.engine.run(stage, control, on_tick).map_err(failed) };
        let report = team.run(stage, control, &mut |progress| match progress {
            TeamProgress::Tick(tick) => on_tick(tick),
            TeamProgress::Lost(text) => _ = sender.send(RunMessage::Note(NoteKind::Event.note(text))),
        });
        let next_index = team.next_index();
        let next_process = team.next_process();
        self.engine.set_next_index(next_index);
        self.engine.rename_processes(next_process);
        self.agents.as_ref().map_or(Ok(()), |agents| agents.save_report(phase))?;
        report.map_err(failed)
    }

    /// Closes the recorders.
    pub(crate) fn finish(self) -> Result<(), RunError> {
        let finished = self.engine.finish().into_iter().try_for_each(|recorder| recorder.finish().map(drop));
        finished.map_err(|error| RunError::Unavailable(format!("records were lost: {error}")))
    }
}

impl Stages for LocalStages<'_> {
    fn enter(&mut self, phase: &'static str) -> Result<(), RunError> {
        self.send(RunMessage::Phase(phase));
        Ok(())
    }

    fn begin_load(&mut self) -> Result<(), RunError> {
        let start = self.team()?.map(AgentTeam::next_start);
        self.meter.begin();
        self.send(RunMessage::LoadBegan(start.unwrap_or_else(|| self.engine.now())));
        panic_if_requested("load");
        Ok(())
    }

    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        let phase = stage.phase;
        let report = self.run_stage(stage)?;
        if phase == Phase::Load {
            let usage = self.meter.end(report.machine.cpu);
            let agents = self.team()?.map(|team| team.client_stats());
            let clients = agents.unwrap_or_else(|| self.engine.client_stats());
            self.send(RunMessage::Load(Box::new((report, clients)), usage));
        }
        Ok(self.engine.take_answers())
    }

    fn share_setup(&mut self, values: &Datum) {
        self.agents.iter_mut().for_each(|agents| agents.plan.setup_values = values.to_string());
    }

    fn now(&self) -> Time {
        self.engine.now()
    }

    fn next_index(&self) -> u64 {
        self.engine.next_index()
    }

    fn stop_recording(&mut self) {
        self.engine.stop_recording();
    }

    fn set_recording(&mut self, is_on: bool) -> bool {
        self.engine.set_recording(is_on);
        true
    }

    fn probe_readiness(&mut self, node: NodeId, limit: Duration) -> Result<Result<(), NotReady>, RunError> {
        let probe = PendingReadiness::start(node, self.system, self.deployed);
        let deadline = self.now() + limit;
        while !probe.is_finished() {
            if self.now() >= deadline || self.is_stopped() {
                return Ok(Err(NotReady::new("its readiness probe gets no answer".into(), None)));
            }
            self.idle(runner::POLL_INTERVAL)?;
        }
        Ok(probe.finish(self.deployed))
    }

    fn wait_healed(&mut self) -> Result<(), RunError> {
        // If the main thread is gone, there is nothing to wait for.
        let _ = self.healed.recv();
        Ok(())
    }

    fn idle(&mut self, span: Duration) -> Result<(), RunError> {
        let end = Instant::now() + span;
        while Instant::now() < end && !self.control.is_stopped() {
            std::thread::sleep(Duration::from_millis(20).min(end.saturating_duration_since(Instant::now())));
        }
        Ok(())
    }

    fn read_replica(&mut self, node: NodeId) -> Result<Option<Result<String, String>>, RunError> {
        Ok(self.system.read_replica(node, self.deployed.site()).map(|call| call.run(&mut || self.control.is_stopped())))
    }

    fn run_action(&mut self, name: &str, node: NodeId) -> Result<Option<Result<String, String>>, RunError> {
        let call = self.system.action(name, node, self.deployed.site()).ok();
        Ok(call.map(|call| call.run(&mut || self.control.is_stopped())))
    }

    fn read_replica_log(&mut self, node: NodeId) -> Result<Option<Result<String, String>>, RunError> {
        let call = self.system.read_replica_log(node, self.deployed.site());
        Ok(call.map(|call| call.run(&mut || self.control.is_stopped())))
    }

    fn ended(&mut self, record: EndRecord) -> Result<(), RunError> {
        self.send(RunMessage::Ended(Box::new(record)));
        Ok(())
    }

    fn stop_gracefully(&mut self) {
        self.stops_gracefully = true;
    }

    fn is_stopped(&self) -> bool {
        self.control.is_stopped()
    }
}
