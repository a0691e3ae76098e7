//! At the controller: writes the operations of one thread of an agent into the run's history.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use crate::Shard;
use base::{NodeId, ProcessId, Time};
use history::agent_times::TimesWriter;
use history::{Answer, Claim, ClockDomain, Completion, Datum, ErrorKind, Invocation, Phase, Recorder, Slot, Tail};
use workload::Generator;

use crate::agents::events::{AgentEvent, EventReader, NO_PROCESS};

/// The recorder of one thread of an agent.
pub struct AgentRecorder {
    recorder: Recorder,
    times: TimesWriter,
    /// The thread's part of all indices and processes.
    shard: Shard,
    /// By process.
    pending: HashMap<u32, PendingOperation>,
    /// The thread's first index that it has not reported.
    next_index: u64,
    /// Greater than every process id that the thread has reported.
    next_process: u32,
}

struct PendingOperation {
    slot: Slot,
    record: u64,
    sent: Time,
    /// Kept if the generator needs the response.
    invocation: Option<Invocation>,
}

impl AgentRecorder {
    /// The recorders of `threads` threads in all, in the run's `history` folder. They are the
    /// writers from 1 on: writer 0 is the controller's own.
    ///
    /// # Errors
    /// If their files cannot be made.
    pub fn create_all(dir: &Path, threads: usize, clock: &ClockDomain) -> io::Result<Vec<AgentRecorder>> {
        let of = u16::try_from(threads).map_err(|_| io::Error::other("the agents have too many threads"))?;
        let create = |first: u16| {
            Ok(AgentRecorder {
                recorder: Recorder::create(dir, first + 1, clock)?,
                times: TimesWriter::create(dir, first + 1)?,
                shard: Shard { first: first.into(), of: of.into() },
                pending: HashMap::new(),
                next_index: 0,
                next_process: 0,
            })
        };
        (0..of).map(create).collect()
    }

    /// Follows its records, for the online checker.
    pub fn tail(&self) -> Tail {
        self.recorder.tail()
    }

    pub(crate) fn shard(&self) -> Shard {
        self.shard
    }

    pub(crate) fn next_index(&self) -> u64 {
        self.next_index
    }

    pub(crate) fn next_process(&self) -> u32 {
        self.next_process
    }

    pub(crate) fn begin_stage(&mut self, first_index: u64) {
        self.next_index = first_index + self.shard.nth(0);
    }

    /// Records a batch of events, and replays them to the controller's generator, whose final reads
    /// depend on what was sent.
    pub(crate) fn record(&mut self, batch: &[u8], generator: &mut dyn Generator) -> io::Result<()> {
        // The audits of scenarios are fixed, and their users' secrets are not in the events.
        let mut follower = generator.steps().is_empty().then_some(generator);
        let mut events = EventReader::new(batch);
        while !events.is_empty() {
            match events.read().ok_or_else(|| io::Error::other("an agent's report is malformed"))? {
                AgentEvent::Invoked { index, process, claim, sent, body } => {
                    self.next_index = self.next_index.max(index + u64::from(self.shard.of));
                    if process == NO_PROCESS {
                        self.recorder.never_sent(&claim);
                        continue;
                    }
                    let invocation = follower.as_mut().and_then(|generator| {
                        let object = generator.invocation(index, process).object;
                        generator.listens().then(|| Invocation { object, request: claim.request, body: parsed(body) })
                    });
                    let record = self.recorder.recorded();
                    let slot = self.recorder.claim_with(&claim, &verbatim(body));
                    self.next_process = self.next_process.max(claim.process.0 + 1);
                    self.pending.insert(process, PendingOperation { slot, record, sent, invocation });
                }
                AgentEvent::Moved { process, node } => {
                    if let Some(pending) = self.pending.get(&process) {
                        self.recorder.set_node(pending.slot, node);
                    }
                }
                AgentEvent::Completed { process, done, service_ns, completion, body } => {
                    let Some(pending) = self.pending.remove(&process) else { continue };
                    self.recorder.complete_with(pending.slot, done, &Answer { completion, body: verbatim(body) });
                    self.times.push(pending.record, pending.sent, Time(pending.sent.0 + service_ns));
                    if let (Some(generator), Some(invocation)) = (&mut follower, &pending.invocation) {
                        generator.on_complete(
                            process,
                            invocation,
                            &mut Answer { completion, body: parsed(body) },
                            None,
                        );
                    }
                }
            }
        }
        Ok(())
    }

    /// Records as `info` every unreported write with an index below `grant`. Returns their number.
    /// The generator must not depend on responses.
    pub(crate) fn record_possible_writes(
        &mut self,
        grant: u64,
        (since, phase): (Time, Phase),
        generator: &mut dyn Generator,
    ) -> u64 {
        let mut count = 0;
        let first_free_process = self.shard.share(self.next_process.into());
        for index in (self.next_index..grant).step_by(self.shard.of as usize) {
            let Invocation { request, body, .. } = generator.invocation(index, self.shard.first);
            if request.function.is_mutation() {
                // They are concurrent, so each needs a process of its own.
                let process = ProcessId(self.shard.nth(first_free_process + count) as u32);
                let claim = Claim { process, node: NodeId(0), request, due: since, sent: since, phase };
                let record = self.recorder.recorded();
                let slot = self.recorder.claim_with(&claim, &body);
                self.recorder.complete(slot, since, Completion::info(ErrorKind::Abandoned));
                self.times.push_unmeasured(record);
                count += 1;
                self.next_process = process.0 + 1;
            }
        }
        count
    }

    /// Declares that every operation before `horizon` is recorded.
    pub(crate) fn commit(&mut self, horizon: Time) -> io::Result<()> {
        match self.recorder.failure() {
            Some(failure) => Err(io::Error::new(failure.kind(), format!("operations were not recorded: {failure}"))),
            None => self.times.commit(horizon),
        }
    }
}

/// Wraps JSON so that the recorder writes it unmodified, without parsing it.
fn verbatim(json: &str) -> Datum {
    if json.is_empty() { Datum::Nil } else { Datum::Word(json.into()) }
}

fn parsed(json: &str) -> Datum {
    if json.is_empty() { Datum::Nil } else { Datum::parse(json).unwrap_or_default() }
}
