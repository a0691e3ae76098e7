//! The load of a traced run: the engine of real runs, over connections and a clock of the traced
//! world.

use std::cell::RefCell;
use std::time::Duration;

use base::Time;
use base::trouble::explain;
use history::{Answer, Phase, Recorder};
use load::{Control, Engine, Stage};

use super::scene::Scene;
use super::wires::LoadWires;
use crate::end_record::EndRecord;
use crate::error::RunError;
use crate::timetable::LOOK;
use crate::world::{Stages, World as _};

/// The load engine in its scene.
pub(super) struct Asker<'s, 'a, 'j> {
    pub(super) engine: Engine<LoadWires<'s, 'a, 'j>>,
    pub(super) control: Control,
    pub(super) scene: &'s RefCell<Scene<'a, 'j>>,
    /// Operations of the load that were answered.
    pub(super) answered: u64,
    /// Whether the phase is the one between the load and the final reads.
    pub(super) settling: bool,
}

impl Asker<'_, '_, '_> {
    /// Ends the records.
    pub(super) fn finish(self) -> Result<(), RunError> {
        let finished = self.engine.finish().map_or(Ok(0), Recorder::finish);
        finished.map(drop).map_err(|error| RunError::Unavailable(format!("records were lost: {error}")))
    }
}

impl Stages for Asker<'_, '_, '_> {
    fn enter(&mut self, phase: &'static str) -> Result<(), RunError> {
        self.settling = phase == "settle";
        let scene = &mut *self.scene.borrow_mut();
        scene.journal.set_now(scene.nodes.now());
        scene.journal.phase(phase)
    }

    fn begin_load(&mut self) -> Result<(), RunError> {
        let scene = &mut *self.scene.borrow_mut();
        let now = scene.nodes.now();
        scene.timetable.begin(now);
        scene.journal.set_now(now);
        scene.journal.load_began(now)
    }

    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        let phase = stage.phase;
        let mut told = Ok(());
        let on_tick = |tick: &load::Tick| {
            if phase != Phase::Final && told.is_ok() {
                told = self.scene.borrow_mut().journal.tick(tick, None);
            }
        };
        let report = self.engine.run(stage, &self.control, on_tick);
        told?;
        let scene = &mut *self.scene.borrow_mut();
        let report = match (report, scene.trouble.take()) {
            (_, Some(trouble)) => return Err(trouble),
            (Err(error), _) => {
                return Err(RunError::Unavailable(format!("the load engine failed: {}", explain(&error))));
            }
            (Ok(report), None) => report,
        };
        if phase == Phase::Load {
            scene.journal.metrics.gauges = scene.nodes.gauges();
            scene.journal.load_ended(&report);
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

    fn wait_healed(&mut self) -> Result<(), RunError> {
        while !self.scene.borrow().timetable.is_over() {
            self.idle(LOOK)?;
        }
        Ok(())
    }

    fn idle(&mut self, span: Duration) -> Result<(), RunError> {
        let scene = &mut *self.scene.borrow_mut();
        let end = scene.nodes.now() + span;
        if self.settling { scene.settle(end) } else { scene.pass(end, false) }
    }

    fn ended(&mut self, record: EndRecord) -> Result<(), RunError> {
        self.scene.borrow_mut().journal.ended(record)
    }
}
