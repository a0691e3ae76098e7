//! Sums up the journal's entries between two states. Pure.

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::sync::Arc;

use super::{JournalBatch, RowVersion, TablePatch, joined};
use crate::stores::tables::{RowChange, TableNames, TableSchema};

/// Half of an entry: a row has appeared in a table, or disappeared.
#[derive(Clone, Copy)]
pub(super) struct RowWrite<'a> {
    table: &'a TableSchema,
    version: &'a RowVersion,
    /// 1 or -1.
    count: isize,
}

/// The writes that lead from one history back to where the other branches off, and along that one.
pub(super) fn writes_between<'a>(
    from: &'a [Arc<JournalBatch>],
    to: &'a [Arc<JournalBatch>],
) -> Result<Vec<RowWrite<'a>>, String> {
    let shared = from.iter().zip(to).take_while(|(left, right)| Arc::ptr_eq(left, right)).count();
    let undone = writes(&from[shared..])?.into_iter().rev().map(|write| RowWrite { count: -write.count, ..write });
    Ok(undone.chain(writes(&to[shared..])?).collect())
}

fn writes(batches: &[Arc<JournalBatch>]) -> Result<Vec<RowWrite<'_>>, String> {
    if let Some(barrier) = batches.iter().find_map(|batch| batch.barrier.clone()) {
        return Err(barrier);
    }
    let mut writes = Vec::new();
    for entry in batches.iter().flat_map(|batch| &batch.entries) {
        for (version, count) in [(&entry.old, -1), (&entry.new, 1)] {
            writes.extend(version.as_ref().map(|version| RowWrite { table: &entry.table, version, count }));
        }
    }
    Ok(writes)
}

pub(super) fn patches<'a>(writes: &[RowWrite<'a>]) -> Vec<TablePatch<'a>> {
    let images = |versions: Vec<&'a RowVersion>| versions.into_iter().map(|it| it.image.as_str()).collect();
    let mut patches = Vec::new();
    for of_table in grouped(writes, |write| write.table.id) {
        let NetVersions { removed, mut added } = NetVersions::from_writes(&of_table);
        // An undo meets the writes backwards, and a heap should get its rows in their old order.
        added.reverse();
        if !removed.is_empty() || !added.is_empty() {
            patches.push(TablePatch {
                table: of_table[0].table.id,
                deletions: images(removed),
                insertions: images(added),
            });
        }
    }
    patches
}

pub(super) fn row_changes(writes: &[RowWrite<'_>], names: &TableNames) -> Vec<RowChange> {
    let mut changes = Vec::new();
    for of_row in grouped(writes, |write| (&write.table.path, identity(write))) {
        let NetVersions { mut removed, mut added } = NetVersions::from_writes(&of_row);
        let has_existed = of_row[0].count < 0;
        if has_existed && removed.is_empty() && added.is_empty() {
            removed.push(of_row[0].version);
            added.push(of_row[0].version);
        }
        changes.extend((0..removed.len().max(added.len())).map(|index| RowChange {
            table: names.name(&of_row[0].table.path),
            before: removed.get(index).map(|version| version.row.clone()),
            after: added.get(index).map(|version| version.row.clone()),
        }));
    }
    changes
}

/// The primary key, or else the whole row.
fn identity(write: &RowWrite<'_>) -> String {
    if write.table.key.is_empty() {
        return write.version.image.clone();
    }
    let values = write.table.key.iter().filter_map(|column| write.version.row.get(column));
    joined(values.map(ToString::to_string), ",")
}

/// The versions whose writes do not cancel out.
#[derive(Default)]
struct NetVersions<'a> {
    removed: Vec<&'a RowVersion>,
    added: Vec<&'a RowVersion>,
}

impl<'a> NetVersions<'a> {
    fn from_writes(writes: &[RowWrite<'a>]) -> NetVersions<'a> {
        let mut net = NetVersions::default();
        for of_image in grouped(writes, |write| &write.version.image) {
            let count: isize = of_image.iter().map(|write| write.count).sum();
            let versions = if count < 0 { &mut net.removed } else { &mut net.added };
            versions.extend(repeat_n(of_image[0].version, count.unsigned_abs()));
        }
        net
    }
}

/// Groups in the order of their first writes.
fn grouped<'a, K: Ord>(writes: &[RowWrite<'a>], key: impl Fn(&RowWrite<'a>) -> K) -> Vec<Vec<RowWrite<'a>>> {
    let mut indices = BTreeMap::new();
    let mut groups = Vec::new();
    for write in writes {
        let index = *indices.entry(key(write)).or_insert(groups.len());
        if index == groups.len() {
            groups.push(Vec::new());
        }
        groups[index].push(*write);
    }
    groups
}
