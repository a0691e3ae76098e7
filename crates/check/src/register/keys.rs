//! Partitions the keys among threads by their lowest bits.

use std::borrow::Cow;

use history::Columns;

/// Runs `decide` on each part, one thread per part. The first runs on the calling thread, which
/// keeps the scheduler from putting another on its core.
pub(super) fn in_parallel<T: Send>(parts: &[KeyPartition], decide: impl Fn(KeyPartition) -> T + Sync) -> Vec<T> {
    let Some((first, others)) = parts.split_first() else { return Vec::new() };
    base::thread::scope(|scope| {
        let others: Vec<_> = others.iter().map(|part| scope.spawn(|| decide(*part))).collect();
        let first = decide(*first);
        let others =
            others.into_iter().map(|other| other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        std::iter::once(first).chain(others).collect()
    })
}

/// Dense key numbers: the keys themselves if they are dense enough, otherwise their ranks.
pub(super) struct DenseKeys<'a> {
    pub(super) count: usize,
    /// The dense key of each operation.
    pub(super) dense: Cow<'a, [u32]>,
    ranked: Option<Vec<u32>>,
}

impl DenseKeys<'_> {
    pub(super) fn from_columns(columns: &Columns) -> DenseKeys<'_> {
        let greatest = columns.key.iter().copied().reduce(u32::max).map_or(0, |key| key as usize + 1);
        if greatest <= columns.len() * 4 + 1024 {
            return DenseKeys { count: greatest, dense: Cow::Borrowed(&columns.key), ranked: None };
        }
        let mut ranked = columns.key.clone();
        ranked.sort_unstable();
        ranked.dedup();
        let dense = columns.key.iter().map(|key| ranked.binary_search(key).unwrap_or(0) as u32).collect();
        DenseKeys { count: ranked.len(), dense: Cow::Owned(dense), ranked: Some(ranked) }
    }

    /// About one part per thread.
    pub(super) fn parts(&self, threads: usize) -> Vec<KeyPartition> {
        let bits = threads.clamp(1, 64).min(self.count.max(1)).next_power_of_two().trailing_zeros();
        (0..1 << bits).map(|shard| KeyPartition { shard, bits }).collect()
    }

    /// The key with this dense number.
    pub(super) fn name(&self, dense: usize) -> u32 {
        self.ranked.as_ref().map_or(dense as u32, |ranked| ranked[dense])
    }
}

/// The keys of one thread: those whose dense number has `shard` in its lowest `bits`.
#[derive(Clone, Copy)]
pub(super) struct KeyPartition {
    pub(super) shard: usize,
    pub(super) bits: u32,
}

impl KeyPartition {
    #[inline]
    pub(super) fn local(self, dense: u32) -> Option<u32> {
        (dense as usize & ((1 << self.bits) - 1) == self.shard).then_some(dense >> self.bits)
    }

    /// The local number of one of its keys, plus 1.
    #[inline(always)]
    pub(super) fn key(self, dense: u32) -> u32 {
        (dense >> self.bits) + 1
    }

    /// Visits every operation on its keys, with the local key number. Branch-free, because which
    /// thread owns a key is unpredictable.
    #[inline]
    pub(super) fn operations<E>(
        self,
        keys: &DenseKeys,
        mut visit: impl FnMut(usize, u32) -> Result<(), E>,
    ) -> Result<(), E> {
        if self.bits == 0 {
            return keys.dense.iter().enumerate().try_for_each(|(i, key)| visit(i, *key));
        }
        let mut buffer = [(0, 0); 1024];
        for start in (0..keys.dense.len()).step_by(buffer.len()) {
            let mut count = 0;
            for i in start..(start + buffer.len()).min(keys.dense.len()) {
                let dense = keys.dense[i];
                buffer[count] = (i, dense >> self.bits);
                count += usize::from(self.local(dense).is_some());
            }
            buffer[..count].iter().try_for_each(|(i, key)| visit(*i, *key))?;
        }
        Ok(())
    }

    pub(super) fn count(self, keys: usize) -> usize {
        (keys + (1 << self.bits) - 1 - self.shard) >> self.bits
    }

    /// The dense number of a local one.
    pub(super) fn dense(self, local: u32) -> usize {
        (local as usize) << self.bits | self.shard
    }
}
