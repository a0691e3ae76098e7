//! Collects the suspects of a violation: the operations among which a witness is searched.

use history::{Function, NIL, Outcome};

use super::clusters::{ClusterIndex, NONE};
use super::decide::{FailureKind, ShardChecker, Suspects};
use super::keys::{DenseKeys, KeyPartition};

impl ShardChecker<'_> {
    /// Collects the suspects of the first `max_explained` invalid keys.
    pub(super) fn collect_suspects(&mut self, max_explained: usize) {
        let mut failures = std::mem::take(&mut self.shard.failures);
        failures.sort_by_key(|failure| failure.key);
        let broken = failures.iter_mut().filter_map(|failure| match &mut failure.what {
            FailureKind::Broken(_, suspects) => Some(suspects),
            FailureKind::Undecided(_) => None,
        });
        for suspects in broken.take(max_explained) {
            *suspects = Suspects::Named(match std::mem::replace(suspects, Suspects::Named(Vec::new())) {
                Suspects::Values(ids) => self.operations_of(&ids),
                Suspects::Chains(heads) => self.operations_of_chains(&heads),
                Suspects::Refused(id, refused) => self.operations_of(&[id]).into_iter().chain([refused]).collect(),
                Suspects::Named(operations) => operations,
            });
        }
        self.shard.failures = failures;
    }

    /// All operations that see one of these values.
    pub(super) fn operations_of(&self, ids: &[u32]) -> Vec<u32> {
        let mut wanted = ids.to_vec();
        wanted.sort_unstable();
        self.operations_where(self.clusters.all[ids[0] as usize].key, |id| wanted.binary_search(&id).is_ok())
    }

    fn operations_of_chains(&self, heads: &[u32]) -> Vec<u32> {
        let clusters = &self.clusters.all;
        // Whether each value is on one of the chains, once it is known.
        let mut on_chain = vec![None; clusters.len()];
        heads.iter().for_each(|head| on_chain[*head as usize] = Some(true));
        let mut path = Vec::new();
        self.operations_where(clusters[heads[0] as usize].key, |mut id| {
            let is_wanted = loop {
                let cluster = &clusters[id as usize];
                match on_chain[id as usize] {
                    Some(is_wanted) => break is_wanted,
                    None => path.push(id),
                }
                if cluster.from == NONE || !cluster.live() {
                    break false;
                }
                id = cluster.from;
            };
            path.drain(..).for_each(|id| on_chain[id as usize] = Some(is_wanted));
            is_wanted
        })
    }

    fn operations_where(&self, key: u32, mut wanted: impl FnMut(u32) -> bool) -> Vec<u32> {
        let mut sees = |value| self.existing(key, value).is_some_and(&mut wanted);
        let mut is_suspect = |at: usize| {
            let argument = self.columns.argument[at];
            let expected = self.columns.expected[at];
            match self.columns.function[at] {
                Function::Read => self.columns.outcome[at] == Outcome::Ok && sees(self.columns.result[at]),
                Function::Write => sees(argument),
                // The expected value of a failed compare-and-set does not count.
                _ => sees(argument) || self.columns.outcome[at] != Outcome::Fail && sees(expected),
            }
        };
        self.operations_of_key(key).iter().copied().filter(|&i| is_suspect(i as usize)).collect()
    }

    /// The cluster of a value, if it has one.
    pub(super) fn existing(&self, key: u32, value: u64) -> Option<u32> {
        if value == NIL {
            return Some(key);
        }
        match &self.clusters.index {
            // An unseen value may belong to another key.
            ClusterIndex::Dense(ids) => {
                let id = ids.get(value as usize).copied().filter(|id| *id != NONE)?;
                (self.clusters.all[id as usize].key == key).then_some(id)
            }
            ClusterIndex::Hashed(ids) => ids.get(&(key, value)).copied(),
        }
    }

    pub(super) fn operations_of_key(&self, key: u32) -> &[u32] {
        self.by_key.get_or_init(|| ByKey::from_keys(self.keys, self.part)).of_key(key)
    }
}

/// The operations of each key, in order.
pub(super) struct ByKey {
    all: Vec<u32>,
    /// The start of each key's range in `all`, and the end of the last.
    begin: Vec<u32>,
}

impl ByKey {
    /// Groups the operations of this thread's keys by counting sort.
    fn from_keys(keys: &DenseKeys, part: KeyPartition) -> ByKey {
        let mut begin = vec![0; part.count(keys.count) + 2];
        let local_ops =
            || keys.dense.iter().enumerate().filter_map(|(i, key)| Some((i as u32, part.local(*key)? as usize)));
        local_ops().for_each(|(_, key)| begin[key + 2] += 1);
        (2..begin.len()).for_each(|key| begin[key] += begin[key - 1]);
        let mut all = vec![0; local_ops().count()];
        // Each key's cursor is stored one slot further on, so that it ends as the next key's start.
        for (i, key) in local_ops() {
            all[begin[key + 1] as usize] = i;
            begin[key + 1] += 1;
        }
        ByKey { all, begin }
    }

    fn of_key(&self, key: u32) -> &[u32] {
        &self.all[self.begin[key as usize] as usize..self.begin[key as usize + 1] as usize]
    }
}
