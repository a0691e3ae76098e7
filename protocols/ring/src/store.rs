//! A server's versions and hints for each key, with their write-ahead log and its compaction.

use std::collections::BTreeMap;

use base::NodeId;
use proto::codec::{Codec, Reader, put};
use proto::{Barrier, DecodeError, LogPosition, RecoveredState};

use crate::marks::Mark;
use crate::server::Ctx;
use crate::version_vector::Versions;

/// The blob that holds all cells as of the last compaction of the log.
const CELLS: &str = "cells";
/// The log is compacted when it has this many records in all, and this many per key.
const COMPACTION_THRESHOLD: (u64, u64) = (8_192, 8);

/// A server's versions and hints for a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Cell {
    /// The versions.
    pub versions: Versions,
    /// The hints: replicas to which the versions must still be handed off.
    pub owed: Vec<NodeId>,
}

/// All cells, and the position of the log.
#[derive(Clone, Debug, Default)]
pub struct Store {
    cells: BTreeMap<u32, Cell>,
    log: LogPosition,
}

impl Store {
    /// Recovers the store from the disk.
    ///
    /// # Errors
    /// If its data is malformed.
    pub fn recover(disk: &RecoveredState) -> Result<Store, DecodeError> {
        let mut store = Store { log: LogPosition::after(disk), ..Store::default() };
        // A key's last record wins, so read backwards.
        for bytes in disk.log.iter().rev() {
            store.recover_cell(&mut Reader::new(bytes))?;
        }
        let compacted = disk.blobs.get(CELLS).cloned().unwrap_or_default();
        let mut reader = Reader::new(&compacted);
        while reader.left() > 0 {
            store.recover_cell(&mut reader)?;
        }
        Ok(store)
    }

    fn recover_cell(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let (key, cell) = decode(reader)?;
        self.cells.entry(key).or_insert(cell);
        Ok(())
    }

    /// The versions of a key.
    pub fn versions(&self, key: u32) -> Versions {
        self.cells.get(&key).map_or_else(Versions::default, |cell| cell.versions.clone())
    }

    /// All cells, from this key on.
    pub fn cells(&self, first: u32) -> impl Iterator<Item = (u32, &Cell)> {
        self.cells.range(first..).map(|(key, cell)| (*key, cell))
    }

    /// Merges versions into a key, or replaces them with `overwrite`, and adds a hint for `home`.
    /// Returns whether anything changed.
    pub(crate) fn merge(
        &mut self,
        ctx: Ctx,
        key: u32,
        versions: &Versions,
        home: Option<NodeId>,
        overwrite: bool,
    ) -> bool {
        let cell = self.cells.entry(key).or_default();
        let mut changed = if overwrite {
            std::mem::replace(&mut cell.versions, versions.clone()) != *versions
        } else {
            cell.versions.merge(versions)
        };
        if let Some(home) = home.filter(|home| !cell.owed.contains(home)) {
            cell.owed.push(home);
            changed = true;
        }
        if changed {
            self.save(ctx, key);
        }
        changed
    }

    /// `home` has received the hinted versions. This is not logged, since resending them is
    /// harmless.
    pub(crate) fn remove_hint(&mut self, key: u32, home: NodeId) {
        if let Some(cell) = self.cells.get_mut(&key) {
            cell.owed.retain(|owed| *owed != home);
        }
    }

    fn save(&mut self, ctx: Ctx, key: u32) {
        let mut bytes = Vec::new();
        encode(key, &self.cells[&key], &mut bytes);
        self.log.append(ctx.out, bytes.into());
        if self.log.records() > COMPACTION_THRESHOLD.0.max(COMPACTION_THRESHOLD.1 * self.cells.len() as u64) {
            self.compact(ctx);
        }
    }

    /// Writes all cells to one blob. The log is discarded once that is durable.
    fn compact(&mut self, ctx: Ctx) {
        ctx.out.mark(Mark::Compacted);
        let mut bytes = Vec::new();
        self.cells.iter().for_each(|(key, cell)| encode(*key, cell, &mut bytes));
        self.log.checkpoint(ctx.out, CELLS, bytes.into());
    }

    /// Everything up to `barrier` is on the disk.
    pub(crate) fn on_durable(&mut self, ctx: Ctx, barrier: Barrier) {
        self.log.on_durable(ctx.out, barrier);
    }
}

fn encode(key: u32, cell: &Cell, buffer: &mut Vec<u8>) {
    put(buffer, &[u64::from(key), cell.owed.len() as u64]);
    cell.owed.iter().for_each(|node| put(buffer, &[u64::from(node.0)]));
    cell.versions.write_to(buffer);
}

fn decode(reader: &mut Reader<'_>) -> Result<(u32, Cell), DecodeError> {
    let key = reader.small("key")?;
    let count = reader.number()?;
    let owed = (0..count).map(|_| reader.small("node").map(NodeId)).collect::<Result<_, _>>()?;
    Ok((key, Cell { owed, versions: reader.read()? }))
}
