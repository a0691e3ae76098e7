//! The write-ahead log of a server, its checkpoints, and recovery from both.
//!
//! The log has one record per event. A checkpoint describes the state at one moment with the same
//! records, so the log before it can be discarded. Record numbers increase across restarts, and
//! recovery skips log records that the checkpoint already covers.

use base::{NodeId, NodeSet};
use proto::codec::{Codec, Reader, put, put_bytes};
use proto::{DecodeError, LogPosition, RecoveredState};

use crate::bugs::PlantedBug;
use crate::coordinator::{CoordinatorPhase, CoordinatorTxn};
use crate::id::{Decision, TxnId};
use crate::marks::Mark;
use crate::message::Work;
use crate::participant::{ParticipantPhase, ParticipantTxn};
use crate::replicated::Instance;
use crate::server::{Ctx, Server};
use crate::settings::Commitment;
use crate::step::{Key, Value};

/// The blob that counts the server's boots.
const BOOT_COUNT: &str = "life";
/// The blob that holds the last checkpoint.
const CHECKPOINT: &str = "checkpoint";

/// The position of the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Journal {
    /// The number of the last record.
    number: u64,
    pub(crate) log: LogPosition,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    /// A participant voted yes. For a sole participant this is the commit.
    Prepared { id: TxnId, work: Work, at: u64 },
    /// The participant knows that all voted yes.
    PreCommitted { id: TxnId, at: u64 },
    /// The server knows the transaction's outcome.
    Decided { id: TxnId, decision: Decision },
    /// The coordinator has all votes. In two-phase commit that is the decision.
    Ready { id: TxnId, participants: NodeSet, at: u64 },
    /// The coordinator is finished with the transaction.
    Ended { id: TxnId },
    /// The promise and the accepted value of a replicated coordinator.
    Accepted { id: TxnId, instance: Instance },
    /// A key's value, in a checkpoint.
    Cell { key: Key, value: Value, at: u64 },
    /// All of a coordinator's transactions before `sequence` have finished everywhere.
    Oldest { node: NodeId, sequence: u64 },
}

impl Journal {
    pub(crate) fn needs_checkpoint(&self, max_records: u64, keys: usize) -> bool {
        self.log.records() > max_records.max(2 * keys as u64 * u64::from(max_records > 100))
    }
}

proto::impl_codec!(struct Instance { promised, accepted });
proto::impl_codec!(enum Record by byte {
    1 => Prepared { id, work, at },
    2 => PreCommitted { id, at },
    3 => Decided { id, decision },
    4 => Ready { id, participants, at },
    5 => Ended { id },
    6 => Accepted { id, instance },
    7 => Cell { key, value, at },
    8 => Oldest { node, sequence },
});

impl Record {
    /// Decodes a record that fills the whole buffer.
    fn decode(reader: &mut Reader<'_>) -> Result<Record, DecodeError> {
        let record = reader.read()?;
        reader.finish("record").map(|()| record)
    }
}

impl Server {
    /// Logs a record. Later messages wait until it is durable.
    pub(crate) fn append(&mut self, ctx: Ctx, record: &Record) {
        self.journal.number += 1;
        let mut buffer = Vec::with_capacity(64);
        put(&mut buffer, &[self.journal.number]);
        record.write_to(&mut buffer);
        self.journal.log.append(ctx.out, buffer.into());
    }

    /// Writes the whole state to one blob. The log is discarded once that is durable.
    pub(crate) fn write_checkpoint(&mut self, ctx: Ctx) {
        ctx.out.mark(Mark::Compacted);
        let mut bytes = Vec::new();
        let mut buffer = Vec::new();
        put(&mut bytes, &[self.journal.number]);
        self.for_all_records(&mut |record| {
            buffer.clear();
            record.write_to(&mut buffer);
            put_bytes(&mut bytes, &buffer);
        });
        self.journal.log.checkpoint(ctx.out, CHECKPOINT, bytes.into());
    }

    /// Visits the records that describe the current state.
    fn for_all_records(&self, visit: &mut dyn FnMut(&Record)) {
        for (key, (value, at)) in &self.store.cells {
            visit(&Record::Cell { key: key.clone(), value: value.clone(), at: *at });
        }
        for (node, sequence) in &self.outcomes.oldest {
            visit(&Record::Oldest { node: *node, sequence: *sequence });
        }
        for (id, decision) in &self.outcomes.known {
            visit(&Record::Decided { id: *id, decision: *decision });
        }
        for (id, part) in self.parts.iter().filter(|(_, part)| part.stage != ParticipantPhase::Waiting) {
            visit(&Record::Prepared { id: *id, work: part.work.clone(), at: part.at });
            if let ParticipantPhase::PreCommitted(at) = part.stage {
                visit(&Record::PreCommitted { id: *id, at });
            }
        }
        for (id, txn) in self.coordinating.iter().filter(|_| !self.has(PlantedBug::CheckpointForgets)) {
            txn.record(*id).iter().for_each(&mut *visit);
        }
        for (id, instance) in &self.instances {
            visit(&Record::Accepted { id: *id, instance: *instance });
        }
    }

    /// Recovers from the checkpoint and the log.
    pub(crate) fn recover(&mut self, ctx: Ctx, disk: RecoveredState) -> Result<(), DecodeError> {
        if let Some(bytes) = disk.blobs.get(BOOT_COUNT) {
            self.life = Reader::new(bytes).number()?;
        }
        if disk.replaced {
            // The boot count is lost, so pick a random one far beyond any earlier value.
            self.life = 1 << 22 | ctx.rng.next_u64() >> 42;
        }
        if let Some(bytes) = disk.blobs.get(CHECKPOINT) {
            let mut reader = Reader::new(bytes);
            self.journal.number = reader.number()?;
            while reader.left() > 0 {
                self.replay(Record::decode(&mut Reader::new(&reader.bytes()?))?);
            }
        }
        let checkpointed = self.journal.number;
        for bytes in &disk.log {
            let mut reader = Reader::new(bytes);
            let number = reader.number()?;
            if number > checkpointed {
                self.replay(Record::decode(&mut reader)?);
                self.journal.number = number;
            }
        }
        self.journal.log = LogPosition::after(&disk);
        self.candidates.clear(); // waiting transactions are not logged
        if !self.parts.is_empty() {
            ctx.out.mark(Mark::Restored);
        }
        if !self.coordinating.is_empty() {
            ctx.out.mark(Mark::Resumed);
        }
        self.life += 1;
        self.sequence = TxnId::first_of_boot(self.life);
        let mut bytes = Vec::new();
        put(&mut bytes, &[self.life]);
        ctx.out.put(BOOT_COUNT, bytes.into());
        Ok(())
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Prepared { id, work, at } => self.replay_prepared(id, work, at),
            Record::PreCommitted { id, at } => {
                self.clock = self.clock.max(at);
                self.parts.entry(id).and_modify(|part| part.stage = ParticipantPhase::PreCommitted(at));
            }
            Record::Decided { id, decision } => self.apply_decision(id, decision),
            Record::Ready { id, participants, at } => {
                let phase = match self.settings.protocol {
                    _ if self.settings.is_replicated() => CoordinatorPhase::Proposing,
                    Commitment::ThreePhase => CoordinatorPhase::InDoubt,
                    Commitment::TwoPhase => CoordinatorPhase::Committing,
                };
                let vote_time = self.parts.get(&id).map(|part| part.at).filter(|_| self.has(PlantedBug::RecoveryTime));
                self.coordinating
                    .insert(id, CoordinatorTxn::restored(participants, vote_time.unwrap_or(at), phase, self.now));
            }
            Record::Ended { id } => drop(self.coordinating.remove(&id)),
            Record::Accepted { id, instance } => drop(self.instances.insert(id, instance)),
            Record::Cell { key, value, at } => {
                self.clock = self.clock.max(at);
                self.store.cells.insert(key, (value, at));
            }
            Record::Oldest { node, sequence } => self.forget(node, sequence),
        }
    }

    /// Executes a prepared transaction again. It reads the same values, because it held the locks.
    fn replay_prepared(&mut self, id: TxnId, work: Work, at: u64) {
        self.clock = self.clock.max(at);
        self.forget(id.node, work.oldest);
        let effect = self.store.run(&work.steps).unwrap_or_default();
        if work.is_alone() {
            self.store.apply(effect.writes, at);
            return self.outcomes.insert(id, Decision::Commit(at));
        }
        let (rank, mut part) = ParticipantTxn::new(id, work, self.now);
        if self.has(PlantedBug::ReadsInDoubt) {
            part.keys = part.keys.iter().map(|(key, _)| (key.clone(), false)).collect();
        }
        part.effect = effect;
        part.at = at;
        part.stage = ParticipantPhase::Prepared;
        part.recovered = true;
        self.locks.claim(rank, &part.keys);
        self.locks.take(rank, &part.keys);
        self.parts.insert(id, part);
    }
}

#[cfg(test)]
mod tests {
    use base::Bytes;
    use history::Datum;

    use super::*;
    use crate::message::Ballot;
    use crate::step::Object;

    #[test]
    fn records_survive_the_disk_and_cut_ones_are_refused() {
        let id = TxnId { node: NodeId(3), sequence: TxnId::first_of_boot(2) + 9 };
        let key = Key { object: Object::Register, part: 7, cell: Datum::Nil };
        let instance = Instance { promised: Ballot::default(), accepted: Some((Ballot::default(), Decision::Abort)) };
        for record in [
            Record::PreCommitted { id, at: 300 },
            Record::Decided { id, decision: Decision::Commit(300) },
            Record::Ready { id, participants: NodeSet::first(3), at: 300 },
            Record::Ended { id },
            Record::Accepted { id, instance },
            Record::Cell { key, value: Value { datum: Datum::Integer(5), size: 64 }, at: 300 },
            Record::Oldest { node: NodeId(3), sequence: 300 },
        ] {
            let mut buffer = Vec::new();
            record.write_to(&mut buffer);
            let bytes = Bytes::from(buffer);
            assert_eq!(Record::decode(&mut Reader::new(&bytes)).as_ref(), Ok(&record));
            for end in 0..bytes.len() {
                assert!(Record::decode(&mut Reader::new(&bytes.slice(..end))).is_err(), "{record:?} cut at {end}");
            }
        }
    }
}
