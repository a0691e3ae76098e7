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

/// Where the log is.
#[derive(Clone, Debug, Default)]
pub(crate) struct Journal {
    /// The number of the last record.
    number: u64,
    pub(crate) log: LogPosition,
}

/// One thing that must not be forgotten.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    /// A participant did its part and voted yes; a single participant committed.
    Prepared { id: TxnId, work: Work, at: u64 },
    /// It knows that all voted yes.
    PreCommitted { id: TxnId, at: u64 },
    /// The server knows the transaction's outcome.
    Decided { id: TxnId, decision: Decision },
    /// The coordinator has all votes. In two-phase commit that is the decision.
    Ready { id: TxnId, participants: NodeSet, at: u64 },
    /// Every participant has done it.
    Ended { id: TxnId },
    /// The promise and the accepted value of a replicated coordinator.
    Accepted { id: TxnId, instance: Instance },
    /// A value.
    Cell { key: Key, value: Value, at: u64 },
    /// All transactions of a coordinator before this one are over everywhere.
    Oldest { node: NodeId, sequence: u64 },
}

impl Journal {
    pub(crate) fn is_long(&self, most: u64, keys: usize) -> bool {
        self.log.records() > most.max(2 * keys as u64 * u64::from(most > 100))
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
    /// Reads a record after which nothing may be left.
    fn decode(reader: &mut Reader<'_>) -> Result<Record, DecodeError> {
        let record = reader.read()?;
        reader.finish("record").map(|()| record)
    }
}

impl Server {
    /// Logs a record. Later messages wait until it is durable.
    pub(crate) fn append(&mut self, ctx: Ctx<'_, '_>, record: &Record) {
        self.journal.number += 1;
        let mut buffer = Vec::with_capacity(64);
        put(&mut buffer, &[self.journal.number]);
        record.write_to(&mut buffer);
        self.journal.log.append(ctx.out, buffer.into());
    }

    /// The whole state in one blob; what the log says of it can go once that is on disk.
    pub(crate) fn write_checkpoint(&mut self, ctx: Ctx<'_, '_>) {
        ctx.out.mark(Mark::Compacted);
        let (mut bytes, mut buffer) = (Vec::new(), Vec::new());
        put(&mut bytes, &[self.journal.number]);
        self.for_all_records(&mut |record| {
            buffer.clear();
            record.write_to(&mut buffer);
            put_bytes(&mut bytes, &buffer);
        });
        self.journal.log.checkpoint(ctx.out, CHECKPOINT, bytes.into());
    }

    /// Records from which the state can be made again.
    fn for_all_records(&self, visit: &mut dyn FnMut(&Record)) {
        for (key, (value, at)) in &self.store.cells {
            visit(&Record::Cell { key: key.clone(), value: value.clone(), at: *at });
        }
        for (node, sequence) in &self.fates.oldest {
            visit(&Record::Oldest { node: *node, sequence: *sequence });
        }
        for (id, decision) in &self.fates.known {
            visit(&Record::Decided { id: *id, decision: *decision });
        }
        for (id, part) in self.parts.iter().filter(|(_, part)| part.stage != ParticipantPhase::Waiting) {
            visit(&Record::Prepared { id: *id, work: part.work.clone(), at: part.at });
            if let ParticipantPhase::PreCommitted(at) = part.stage {
                visit(&Record::PreCommitted { id: *id, at });
            }
        }
        for (id, task) in self.tasks.iter().filter(|_| !self.has(PlantedBug::CheckpointForgets)) {
            task.record(*id).iter().for_each(&mut *visit);
        }
        for (id, instance) in &self.instances {
            visit(&Record::Accepted { id: *id, instance: *instance });
        }
    }

    /// Comes back with what the disk kept.
    pub(crate) fn recover(&mut self, ctx: Ctx<'_, '_>, disk: RecoveredState) -> Result<(), DecodeError> {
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
        let known = self.journal.number;
        for bytes in &disk.log {
            let mut reader = Reader::new(bytes);
            let number = reader.number()?;
            if number > known {
                self.replay(Record::decode(&mut reader)?);
                self.journal.number = number;
            }
        }
        self.journal.log = LogPosition::after(&disk);
        self.candidates.clear(); // nobody waited when it went down
        if !self.parts.is_empty() {
            ctx.out.mark(Mark::Restored);
        }
        if !self.tasks.is_empty() {
            ctx.out.mark(Mark::Resumed);
        }
        self.life += 1;
        self.sequence = TxnId::first_of_life(self.life);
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
            Record::Decided { id, decision } => self.settle(id, decision),
            Record::Ready { id, participants, at } => {
                let phase = match self.settings.protocol {
                    _ if self.settings.is_replicated() => CoordinatorPhase::Proposing,
                    Commitment::ThreePhase => CoordinatorPhase::Doubtful,
                    Commitment::TwoPhase => CoordinatorPhase::Telling,
                };
                let own = self.parts.get(&id).map(|part| part.at).filter(|_| self.has(PlantedBug::RecoveryTime));
                self.tasks.insert(id, CoordinatorTxn::restored(participants, own.unwrap_or(at), phase, self.now));
            }
            Record::Ended { id } => drop(self.tasks.remove(&id)),
            Record::Accepted { id, instance } => drop(self.instances.insert(id, instance)),
            Record::Cell { key, value, at } => {
                self.clock = self.clock.max(at);
                self.store.cells.insert(key, (value, at));
            }
            Record::Oldest { node, sequence } => self.forget(node, sequence),
        }
    }

    /// Does its part of a transaction again: what it reads is as it was, for its locks have kept
    /// everybody else from it.
    fn replay_prepared(&mut self, id: TxnId, work: Work, at: u64) {
        self.clock = self.clock.max(at);
        self.forget(id.node, work.oldest);
        let effect = self.store.run(&work.steps).unwrap_or_default();
        if work.is_alone() {
            self.store.apply(effect.writes, at);
            return self.fates.insert(id, Decision::Commit(at));
        }
        let (rank, mut part) = ParticipantTxn::new(id, work, self.now);
        if self.has(PlantedBug::ReadsInDoubt) {
            part.keys = part.keys.iter().map(|(key, _)| (key.clone(), false)).collect();
        }
        (part.effect, part.at, part.stage, part.recovered) = (effect, at, ParticipantPhase::Prepared, true);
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
        let id = TxnId { node: NodeId(3), sequence: TxnId::first_of_life(2) + 9 };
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
