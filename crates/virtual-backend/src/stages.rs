//! Implements [`Stages`] for a virtual run: the load engine of real runs, over virtual connections
//! and the virtual clock.

use std::cell::RefCell;
use std::time::Duration;

use base::io_error::explain;
use base::{NodeId, Time};
use history::{Answer, Phase, Recorder};
use load::{Control, Engine, Stage};
use runner::startup::NotReady;
use runner::{Cluster as _, EndRecord, POLL_INTERVAL, Stages};
use sut::{NodeCall, RunError, Site, System};

use crate::cost::CostPart;
use crate::early_end::EndReason;
use crate::event_loop::VirtualRun;
use crate::probes::{PendingCall, PendingReadiness};
use crate::transport::LoadTransport;

/// The load engine and the run that it drives.
pub(crate) struct VirtualStages<'s, 'a, 'j> {
    pub(crate) engine: Engine<LoadTransport<'s, 'a, 'j>>,
    pub(crate) run_state: &'s RefCell<VirtualRun<'a, 'j>>,
    /// Operations of the load that were answered.
    pub(crate) answered: u64,
    /// Whether the phase is the one between the load and the final reads.
    pub(crate) settling: bool,
    pub(crate) settings: &'s crate::settings::VirtualSettings,
}

/// `None` if the system has no such call. A call that has failed is the inner `Err`.
type CallResult = Result<Option<Result<String, String>>, RunError>;

impl VirtualStages<'_, '_, '_> {
    fn call(&mut self, choose: &dyn Fn(&System, &Site) -> Option<NodeCall>) -> CallResult {
        let run_state = &mut *self.run_state.borrow_mut();
        let Some(call) = choose(run_state.nodes.system, run_state.nodes.site) else { return Ok(None) };
        let mut call = PendingCall::new(&run_state.nodes, call);
        run_state.wait_for(|nodes| call.poll(nodes)).map(Some)
    }

    /// Closes the recorder.
    pub(crate) fn finish(self) -> Result<(), RunError> {
        let finished = self.engine.finish().map_or(Ok(0), Recorder::finish);
        finished.map(drop).map_err(|error| RunError::Unavailable(format!("records were lost: {error}")))
    }
}

impl Stages for VirtualStages<'_, '_, '_> {
    fn enter(&mut self, phase: &'static str) -> Result<(), RunError> {
        self.settling = phase == "settle";
        let run_state = &mut *self.run_state.borrow_mut();
        if self.settling {
            let shared = &mut *run_state.nodes.shared.borrow_mut();
            shared.events.borrow_mut().load_is_over = true;
            shared.world.world_mut().into_iter().for_each(|world| world.record_functions(false));
        }
        run_state.journal.set_now(run_state.nodes.now());
        run_state.journal.phase(phase)
    }

    fn begin_load(&mut self) -> Result<(), RunError> {
        let run_state = &mut *self.run_state.borrow_mut();
        let now = run_state.nodes.now();
        run_state.scheduler.begin(now);
        let shared = &mut *run_state.nodes.shared.borrow_mut();
        shared.stopwatch.charge(CostPart::WarmUp);
        shared.events.borrow_mut().load_start = Some(now);
        if let Some(world) = shared.world.world_mut() {
            shared.stopwatch.cost.calls_before_load = crate::activity::node_calls(world);
            self.settings.tests.begin_load(world);
            world.record_functions(self.settings.records_functions);
        }
        run_state.journal.set_now(now);
        run_state.journal.load_began(now)
    }

    /// As in a saved start, no crash point interrupts the preload, and the disks are durable after it.
    fn set_preloading(&mut self, is_on: bool) {
        let run_state = &mut *self.run_state.borrow_mut();
        run_state.is_in_fixture = is_on;
        if is_on {
            return;
        }
        let shared = &mut *run_state.nodes.shared.borrow_mut();
        if let Some(world) = shared.world.world_mut() {
            world.sync_disks();
        }
        shared.stopwatch.charge(CostPart::Boot);
    }

    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        let phase = stage.phase;
        let filter = self.run_state.borrow().scheduler.operation_filter();
        let control = Control::with_meter(self.run_state.borrow().journal.meter().cloned()).with_filter(filter);
        let mut reported = Ok(());
        let on_tick = |tick: &load::Tick| {
            if matches!(phase, Phase::Warmup | Phase::Load) && reported.is_ok() {
                reported = self.run_state.borrow_mut().journal.tick(tick, None);
                control.set_overtime(self.run_state.borrow().journal.overtime());
            }
            if phase == Phase::Load && reported.is_ok() {
                match self.run_state.borrow_mut().ends_load_early(tick) {
                    Ok(true) => control.stop(),
                    other => reported = other.map(drop),
                }
            }
        };
        let report = self.engine.run(stage, &control, on_tick);
        reported?;
        let run_state = &mut *self.run_state.borrow_mut();
        let report = match (report, run_state.error.take()) {
            (_, Some(error)) => return Err(error),
            (Err(error), _) => {
                return Err(RunError::Unavailable(format!("the load engine failed: {}", explain(&error))));
            }
            (Ok(report), None) => report,
        };
        if phase == Phase::Load {
            run_state.journal.metrics.gauges = run_state.nodes.gauges();
            run_state.journal.load_ended(&report)?;
            run_state.journal.clients_ended(&report, self.engine.client_stats().clone())?;
            let shared = &mut *run_state.nodes.shared.borrow_mut();
            shared.stopwatch.charge(CostPart::Load);
            shared.stopwatch.cost.calls_until_load_end = shared.world.world().map(crate::activity::node_calls);
            self.answered = report.counts.answered;
        }
        Ok(self.engine.take_answers())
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
        let run_state = &mut *self.run_state.borrow_mut();
        let mut probe = PendingReadiness::new(&run_state.nodes, node, None);
        probe.command_timeout = limit;
        run_state.wait_for(|nodes| probe.poll(nodes))
    }

    fn stopped_by_damage(&self) -> Vec<NodeId> {
        self.run_state.borrow().nodes.stopped_by_damage()
    }

    fn wait_healed(&mut self) -> Result<(), RunError> {
        while !self.run_state.borrow().scheduler.is_over() {
            self.idle(POLL_INTERVAL)?;
        }
        Ok(())
    }

    fn idle(&mut self, span: Duration) -> Result<(), RunError> {
        let run_state = &mut *self.run_state.borrow_mut();
        let end = run_state.nodes.now() + span;
        if self.settling { run_state.settle(end) } else { run_state.advance(end, false) }
    }

    fn read_replica(&mut self, node: NodeId) -> CallResult {
        self.call(&|system, site| system.read_replica(node, site))
    }

    fn read_replica_log(&mut self, node: NodeId) -> CallResult {
        self.call(&|system, site| system.read_replica_log(node, site))
    }

    fn run_action(&mut self, name: &str, node: NodeId) -> CallResult {
        self.call(&|system, site| system.action(name, node, site).ok())
    }

    fn is_stopped(&self) -> bool {
        self.run_state.borrow().early_end.as_ref().is_some_and(|it| it.reason == Some(EndReason::NodeFailed))
    }

    fn ended(&mut self, record: EndRecord) -> Result<(), RunError> {
        self.run_state.borrow_mut().journal.ended(record)
    }
}
