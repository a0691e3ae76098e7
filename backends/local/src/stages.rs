//! The load of a real run, on a thread of its own: what it has to say to the conductor, it sends.

use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

use base::Time;
use base::trouble::explain;
use history::{Answer, Phase};
use load::{Control, EngineTeam, Stage};

use crate::run::{RunMessage, panic_if_asked};
use crate::usage::UsageMeter;
use runner::EndRecord;
use runner::Stages;
use sut::RunError;

/// The load engine, and its lines to the conductor.
pub(crate) struct LocalStages<'a> {
    pub(crate) engine: EngineTeam,
    pub(crate) control: &'a Control,
    pub(crate) meter: &'a UsageMeter<'a>,
    pub(crate) tell: &'a Sender<RunMessage>,
    /// All faults are over and healed, and the operator is done.
    pub(crate) healed: Receiver<()>,
}

impl LocalStages<'_> {
    fn tell(&self, message: RunMessage) {
        // A conductor that has gone stops the engine.
        let _ = self.tell.send(message);
    }

    /// Ends the records.
    pub(crate) fn finish(self) -> Result<(), RunError> {
        let finished = self.engine.finish().into_iter().try_for_each(|recorder| recorder.finish().map(drop));
        finished.map_err(|error| RunError::Unavailable(format!("records were lost: {error}")))
    }
}

impl Stages for LocalStages<'_> {
    fn enter(&mut self, phase: &'static str) -> Result<(), RunError> {
        self.tell(RunMessage::Phase(phase));
        Ok(())
    }

    fn begin_load(&mut self) -> Result<(), RunError> {
        self.meter.begin();
        self.tell(RunMessage::LoadBegan(self.engine.now()));
        panic_if_asked("load");
        Ok(())
    }

    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        let phase = stage.phase;
        let tell = self.tell;
        let on_tick = |tick: &load::Tick| {
            if phase != Phase::Final {
                let _ = tell.send(RunMessage::Tick(Box::new(tick.clone())));
            }
        };
        let report = self.engine.run(stage, self.control, on_tick);
        let report =
            report.map_err(|error| RunError::Unavailable(format!("the load engine failed: {}", explain(&error))))?;
        if phase == Phase::Load {
            let usage = self.meter.end(report.machine.cpu);
            self.tell(RunMessage::Load(Box::new(report), usage));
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
        // Without a conductor there is nothing to wait for.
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
        self.tell(RunMessage::Ended(record));
        Ok(())
    }

    fn is_stopped(&self) -> bool {
        self.control.is_stopped()
    }
}
