//! Implements [`Stages`] on the load thread: runs the load engine, and sends its progress to the
//! main thread.

use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

use base::Time;
use base::io_error::explain;
use history::{Answer, Phase};
use load::{Control, EngineTeam, Stage};
use runner::{EndRecord, Stages};
use sut::RunError;

use crate::run::{RunMessage, panic_if_requested};
use crate::usage::UsageMeter;

/// The load engine, and its channels to and from the main thread.
pub(crate) struct LocalStages<'a> {
    pub(crate) engine: EngineTeam,
    pub(crate) control: &'a Control,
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
        self.meter.begin();
        self.send(RunMessage::LoadBegan(self.engine.now()));
        panic_if_requested("load");
        Ok(())
    }

    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        let phase = stage.phase;
        let sender = self.sender;
        let on_tick = |tick: &load::Tick| {
            if phase != Phase::Final {
                let _ = sender.send(RunMessage::Tick(Box::new(tick.clone())));
            }
        };
        let report = self.engine.run(stage, self.control, on_tick);
        let report =
            report.map_err(|error| RunError::Unavailable(format!("the load engine failed: {}", explain(&error))))?;
        if phase == Phase::Load {
            let usage = self.meter.end(report.machine.cpu);
            self.send(RunMessage::Load(Box::new(report), usage));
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

    fn ended(&mut self, record: EndRecord) -> Result<(), RunError> {
        self.send(RunMessage::Ended(record));
        Ok(())
    }

    fn is_stopped(&self) -> bool {
        self.control.is_stopped()
    }
}
