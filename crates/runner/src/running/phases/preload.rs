//! Writes `workload.preload`, and reads a sample of it back at the end.
//!
//! Neither is in the history: a run from a saved start has not sent the writes. Each key only ever
//! gets one value, so a write can be repeated, and a read has one right answer.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use history::{Answer, Completion, ErrorKind, Invocation, NIL, Phase, Request};
use proto::Target;
use sut::RunError;
use workload::preload;

use super::PhaseRunner;
use super::late_writes::Backoff;
use crate::backend::interface::Stages;
use crate::run_folder::end_record::PreloadRecord;
use crate::running::final_reads::{FinalReads, RETRY_PAUSE, describe_error};

/// The phase of each equal part, which shows the progress.
const PHASES: [&str; 5] = ["preload", "preload: 20%", "preload: 40%", "preload: 60%", "preload: 80%"];

/// At most this many writes are in flight.
const BATCH_WRITES: u32 = 16;

/// How long a store may acknowledge no write, as during an election or a compaction.
const MAX_STALL: Duration = Duration::from_secs(30);

impl PhaseRunner<'_> {
    /// All that the clients do in a first start that is to be saved.
    pub(super) fn preload_saved_start(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        if self.system.driver_properties().needs_setup {
            self.set_up(stages)?;
        }
        self.write_preload(stages)
    }

    pub(super) fn write_preload(&self, stages: &mut dyn Stages) -> Result<(), RunError> {
        if self.system.fixture.preloaded_keys == 0 || self.system.fixture.is_saved_start {
            return Ok(());
        }
        if !stages.set_recording(false) {
            return Err(RunError::Unavailable("this testbed cannot preload; take `workload.preload` out".into()));
        }
        stages.set_preloading(true);
        let outcome = self.write_preload_parts(stages);
        stages.set_preloading(false);
        stages.set_recording(true);
        outcome
    }

    fn write_preload_parts(&self, stages: &mut dyn Stages) -> Result<(), RunError> {
        let keys = self.system.fixture.preloaded_keys;
        let start_of = |part: usize| keys * part as u32 / PHASES.len() as u32;
        let mut targets = self.targets(self.system.info().serving_nodes());
        for (part, phase) in PHASES.into_iter().enumerate() {
            stages.enter(phase)?;
            let end = start_of(part + 1);
            for first in (start_of(part)..end).step_by(BATCH_WRITES as usize) {
                self.write_preload_batch(first..end.min(first + BATCH_WRITES), &mut targets, stages)?;
                if stages.is_stopped() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Sends writes to the first target until all are acknowledged. A target that takes none moves
    /// to the end.
    fn write_preload_batch(
        &self,
        indices: Range<u32>,
        targets: &mut [Target],
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        let mut pending: Vec<Request> = indices.clone().map(preload::write).collect();
        let mut deadline = stages.now() + MAX_STALL;
        while !pending.is_empty() && !stages.is_stopped() {
            let batch = Vec::from_iter(pending.iter().map(|write| (Invocation::from(*write), targets[0])));
            let answers = self.send(&batch, Phase::Warmup, stages)?;
            let mut acknowledged = answers.iter().map(|answer| answer.as_ref().is_some_and(Answer::is_ok));
            pending.retain(|_| acknowledged.next() != Some(true));
            if pending.len() < batch.len() {
                deadline = stages.now() + MAX_STALL;
            } else if stages.now() < deadline {
                targets.rotate_left(1);
                stages.idle(RETRY_PAUSE)?;
            } else {
                let written = indices.end - pending.len() as u32;
                let keys = self.system.fixture.preloaded_keys;
                let cause = answers.iter().flatten().next().map_or_else(|| "no answer".to_string(), describe_error);
                return Err(RunError::Unavailable(format!(
                    "`workload.preload` could not be written, after {written} of {keys} values: {cause}\n\
                     the store must take values of 16 KiB, and have room for all"
                )));
            }
        }
        Ok(())
    }

    /// Reads the sample. Where the model lets reads lag, it may take `recovery.timeout` to appear.
    pub(super) fn read_preload(&mut self, stages: &mut dyn Stages) -> Result<Option<PreloadRecord>, RunError> {
        let sample = preload::sample(self.system.fixture.preloaded_keys, self.seed.derive("preload"));
        if sample.is_empty() {
            return Ok(None);
        }
        let expected: BTreeMap<u32, u64> = sample.iter().map(|write| (write.key, write.argument)).collect();
        let reads = Vec::from_iter(sample.iter().map(|write| Invocation::from(Request::read(write.key))));
        let mut backoff = Backoff::until(self.retry_deadline(stages.now()));
        stages.set_recording(false);
        let mut record = self.read_sample(&reads, &expected, stages)?;
        while !record.damaged.is_empty() && self.reads_may_lag(&reads) && backoff.wait(stages)? {
            record = self.read_sample(&reads, &expected, stages)?;
        }
        stages.set_recording(true);
        Ok(Some(record))
    }

    fn read_sample(
        &mut self,
        reads: &[Invocation],
        expected: &BTreeMap<u32, u64>,
        stages: &mut dyn Stages,
    ) -> Result<PreloadRecord, RunError> {
        let mut reads = FinalReads::from_reads(reads.to_vec(), self.system, 0);
        let mut damaged = BTreeMap::new();
        self.read_all_with(&mut reads, Phase::Final, stages, &mut |(read, target), answer, _| {
            let key = read.request.key;
            let Some(damage) = describe_damage(answer, expected[&key]) else { return };
            let place = if let Target::Only(node) = target { format!(" on {node}") } else { String::new() };
            damaged.insert(key, format!("key {key}{place}: {damage}"));
            // The node has shown what it holds, so the read needs no retry.
            answer.completion = Completion::ok(NIL);
        })?;
        Ok(PreloadRecord { reads: reads.summary(), damaged: damaged.into_values().collect() })
    }
}

/// What is wrong with the value in an answer. `None` if it is right, or the read got no value.
fn describe_damage(answer: &Answer, expected: u64) -> Option<String> {
    if matches!(answer.completion.error, ErrorKind::CorruptValue | ErrorKind::ForeignValue) {
        return Some(describe_error(answer));
    }
    match answer.completion.result {
        found if found == expected || !answer.is_ok() => None,
        NIL => Some(format!("it holds nothing instead of {expected}")),
        found => Some(format!("it holds {found} instead of {expected}")),
    }
}
