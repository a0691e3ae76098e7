//! Builds a linearization order from the install times of the values.

use history::verdicts::sort::sort_nearly_sorted;

use super::clusters::NONE;
use super::decide::ShardChecker;
use super::install_times::InstallTime;
use crate::register::exact::{Op, Step};

impl ShardChecker<'_> {
    /// Orders the operations of each key that has install times. For each value, its mutation comes
    /// first, then the operations that changed nothing, by invocation.
    pub(super) fn orders(&mut self, installs: &[InstallTime]) {
        let mut rows = vec![NONE; self.clusters.all.len()];
        installs.iter().zip(0..).for_each(|(installs, row)| rows[installs.id as usize] = row);
        let mut entries: Vec<Vec<(u32, bool, u64, u32)>> = vec![Vec::new(); self.clusters.keys.len()];
        for i in 0..self.columns.len() as u32 {
            let key = self.part.local(self.keys.dense[i as usize]);
            // The initial value of a key has a row if any has.
            let Some(key) = key.filter(|&key| rows[key as usize] != NONE) else { continue };
            let Some(op) = Op::from_columns(self.columns, i) else { continue };
            let row = |value| self.existing(key, value).map_or(NONE, |id| rows[id as usize]);
            let row = match op.step {
                Step::Read(value) | Step::Write(value) | Step::Cas(_, value) => row(value),
                Step::Not(value) => row_of_failed_cas(installs, rows[key as usize], row(value), op.sent),
            };
            if row != NONE {
                entries[key as usize].push((row, op.step.sets().is_none(), op.sent, i));
            }
        }
        for (key, mut entries) in (0..).zip(entries).filter(|(key, _)| rows[*key as usize] != NONE) {
            sort_nearly_sorted(&mut entries, |entry| *entry);
            self.shard.orders.insert(self.key_name(key), entries.into_iter().map(|(.., i)| i).collect());
        }
    }
}

/// The row during which a failed compare-and-set takes effect. It was invoked at `sent` and
/// expected the value of `row`, if that was ever installed. `begin` is the key's first row.
fn row_of_failed_cas(installs: &[InstallTime], begin: u32, row: u32, sent: u64) -> u32 {
    let key = installs[begin as usize].key;
    let installed =
        installs[begin as usize..].partition_point(|installs| installs.key == key && installs.since <= sent) as u32;
    let current = begin + installed - 1;
    match row {
        NONE => current,
        _ if row != begin && sent <= installs[row as usize].since => current.min(row - 1),
        _ => current.max(row + 1),
    }
}
