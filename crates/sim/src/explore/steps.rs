//! Converts a case to an explicit list of its participants' steps, and replays such a list.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::condense::condense;
use crate::core::Options;
use crate::disk::Disk;
use crate::explore::case::{Case, Faults};
use crate::explore::run::{Finding, Run, SearchSubject, check_run, finding_of};
use crate::network::Network;
use crate::steps::{Step, StepReplay, TimedStep};
use crate::trace::{Transcript, TranscriptLine};
use crate::world::World;

/// An explicit schedule: only these steps happen.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Steps {
    /// The servers whose syncs are explicit steps. The others sync immediately.
    pub slow: Vec<u16>,
    /// Whether a delivery may match any message with the same sender, recipient and kind.
    #[serde(default)]
    pub loose: bool,
    /// The minimum duration of a step, so that the next one has a later time.
    pub tick: Duration,
    /// The steps, in order.
    pub stages: Vec<TimedStep>,
}

/// A step that was executed, with its effects.
#[derive(Clone, Debug, PartialEq)]
pub struct StepTrace {
    /// The step.
    pub stage: TimedStep,
    /// When it was taken (ns).
    pub at: u64,
    /// For a message: its id, the indices of its sender and recipient, and its kind.
    pub message: Option<(u64, u16, u16, &'static str)>,
    /// Its transcript lines, if a transcript was requested.
    pub lines: Vec<TranscriptLine>,
    /// Clients whose operation it completed.
    pub completed: Vec<u32>,
}

impl Case {
    /// The same run as explicit steps. The resulting case has no faults or load of its own, and no
    /// progress check unless one is set again.
    ///
    /// # Errors
    ///
    /// If the case's parameters are invalid.
    pub(crate) fn in_steps(&self, subject: &dyn SearchSubject) -> Result<Case, String> {
        let mut world = subject.world(self, Options { record: true, ..self.options() })?;
        world.log.steps = Some(Vec::new());
        self.execute(&mut world, subject);
        let stages = world.log.steps.take().unwrap_or_default();
        let slow = (0..self.nodes as u16).collect();
        let faults = Faults::Steps(Steps { slow, stages, loose: false, tick: Duration::ZERO });
        Ok(Case { faults, forks: Vec::new(), calm: Duration::ZERO, ..self.clone() })
    }

    /// Replays the steps in order, skipping those that are not enabled.
    pub(super) fn run_steps(
        &self,
        steps: &Steps,
        subject: &dyn SearchSubject,
        transcript: Transcript,
    ) -> Result<Run, String> {
        let mut world = subject.world(self, self.replay_options(transcript))?;
        world.name_processes();
        let mut replayer = StepReplay::new(world, steps.clients(), &steps.slow, steps.loose, steps.tick);
        let mut executed = Vec::new();
        for timed in &steps.stages {
            let message = replayer.message(&timed.step);
            let pending = if transcript == Transcript::Off { Vec::new() } else { replayer.pending_clients() };
            if replayer.take(timed) {
                let completed = pending.into_iter().filter(|client| !replayer.world.is_waiting(*client)).collect();
                let at = replayer.world.now().0;
                let lines = replayer.world.take_transcript();
                executed.push(StepTrace { stage: timed.clone(), at, message, lines, completed });
            }
            if replayer.world.violation().is_some() {
                break;
            }
        }
        let mut lines: Vec<TranscriptLine> = executed.iter().flat_map(|traced| traced.lines.clone()).collect();
        let (world, finding) = match violation_finding(&replayer.world) {
            None if !self.calm.is_zero() => {
                let mut world = replayer.into_live_world();
                if transcript < Transcript::Full {
                    // Roles and client results explain a lack of progress; messages would be
                    // thousands of lines.
                    world.set_transcript(transcript.min(Transcript::Story));
                }
                let finding = finding_of(self.probe_every_server(&mut world));
                lines.extend(world.take_transcript());
                (world, finding)
            }
            finding => (replayer.world, finding),
        };
        let story = if transcript == Transcript::Full { lines } else { condense(lines) };
        Ok(Run { story, steps: executed, ..check_run(world, finding, subject) })
    }

    /// Options for a world with no latency and no random faults.
    fn replay_options(&self, transcript: Transcript) -> Options {
        let network = Network { latency: (Duration::ZERO, Duration::ZERO), ..Network::reliable() };
        let case_options = self.options();
        let disk = Disk { sync: (Duration::ZERO, Duration::ZERO), ..case_options.disk };
        Options { network, disk, record: true, codec_share: 0.0, coverage: false, transcript, ..case_options }
    }
}

fn violation_finding(world: &World) -> Option<Finding> {
    let violation = world.violation()?;
    let sentence = format!("{} (step of {})", violation.sentence, violation.node);
    Some(Finding { by: violation.oracle.clone(), sentence })
}

impl Steps {
    /// The number of clients that the steps need.
    fn clients(&self) -> u32 {
        let clients = self.stages.iter().filter_map(|timed| match timed.step {
            Step::Invoke(client, _) | Step::Administer(client, ..) | Step::GiveUp(client) => Some(client + 1),
            _ => None,
        });
        clients.max().unwrap_or(0)
    }

    /// The clients that invoke an operation.
    pub(super) fn invoking_clients(&self) -> BTreeSet<u32> {
        let clients = self.stages.iter().filter_map(|timed| match timed.step {
            Step::Invoke(client, _) | Step::Administer(client, ..) => Some(client),
            _ => None,
        });
        clients.collect()
    }
}
