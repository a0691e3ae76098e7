//! Runs the stages of the register checker on one thread's keys: clusters, chains, zones, install
//! times, and the exact search for the rest.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};

use history::verdicts::{AnomalyType, Options};
use history::{Columns, NIL};
use verifier::register::InstalledValue;

use super::clusters::{ClusterIndex, Clusters, NONE};
use super::keys::{DenseKeys, KeyPartition};
use super::suspects::ByKey;
use crate::register::exact::{self, Op, SearchOutcome};
use crate::register::witness;

/// Checks the keys of one part and collects suspects for at most `max_explained` of them.
/// `greatest` is the greatest written value, if values are dense.
pub(super) fn check_shard(
    columns: &Columns,
    keys: &DenseKeys,
    part: KeyPartition,
    greatest: Option<usize>,
    max_explained: usize,
    options: &Options,
) -> Shard {
    let dense = greatest.map(|greatest| ClusterIndex::Dense(vec![NONE; greatest + 1]));
    let hashed = || ClusterIndex::Hashed(HashMap::default());
    let gather = |index| Clusters::gather(columns, keys, part, index);
    let gathered = dense.and_then(|index| gather(index).ok()).or_else(|| gather(hashed()).ok());
    let shard = Shard::default();
    let Some(clusters) = gathered else { return shard };
    ShardChecker { columns, keys, part, options, clusters, shard, by_key: OnceCell::new() }.decide(max_explained)
}

/// The results for one thread's keys.
#[derive(Default)]
pub(super) struct Shard {
    pub(super) failures: Vec<KeyFailure>,
    /// Linearization orders by key, for searched keys or on request.
    pub(super) orders: BTreeMap<u32, Vec<u32>>,
    /// The install times of the values, for valid keys with failed compare-and-sets.
    pub(super) since: Vec<InstalledValue>,
}

/// A key that is not shown to be linearizable.
pub(super) struct KeyFailure {
    pub(super) key: u32,
    pub(super) what: FailureKind,
}

pub(super) enum FailureKind {
    /// The suspects contain a violation.
    Broken(AnomalyType, Suspects),
    Undecided(String),
}

/// The operations among which a witness is searched.
pub(super) enum Suspects {
    /// The operations on the values of these clusters.
    Values(Vec<u32>),
    /// The operations on the values of the chains with these heads.
    Chains([u32; 2]),
    /// The operations on this cluster's value, and a failed compare-and-set that expected it.
    Refused(u32, u32),
    /// An explicit list of indices into the history.
    Named(Vec<u32>),
}

/// The state of checking one thread's keys. Each stage is implemented in its own file.
pub(super) struct ShardChecker<'a> {
    pub(super) columns: &'a Columns,
    pub(super) keys: &'a DenseKeys<'a>,
    pub(super) part: KeyPartition,
    pub(super) options: &'a Options,
    pub(super) clusters: Clusters,
    pub(super) shard: Shard,
    /// Built on first use.
    pub(super) by_key: OnceCell<ByKey>,
}

impl ShardChecker<'_> {
    fn decide(mut self, max_explained: usize) -> Shard {
        let any_cas = self.clusters.keys.iter().any(|key| key.has_cas);
        let next = if any_cas { self.link_chains() } else { Vec::new() };
        let mut zones = self.zones(&next);
        zones.sort();
        self.sweep(&zones, &next);
        self.find_install_times(&zones, &next);
        self.search_the_rest();
        self.collect_suspects(max_explained);
        self.shard
    }

    pub(super) fn key_name(&self, local: u32) -> u32 {
        self.keys.name(self.part.dense(local))
    }

    pub(super) fn mark_invalid(&mut self, key: u32, kind: AnomalyType, suspects: Suspects) {
        if !std::mem::replace(&mut self.clusters.keys[key as usize].broken, true) {
            let key = self.key_name(key);
            self.shard.failures.push(KeyFailure { key, what: FailureKind::Broken(kind, suspects) });
        }
    }

    /// Runs the exact search on the keys that the zones could not decide.
    fn search_the_rest(&mut self) {
        let is_undecided = |key: &u32| {
            let state = self.clusters.keys[*key as usize];
            state.ambiguous && !state.broken
        };
        let keys: Vec<u32> = (0..self.clusters.keys.len() as u32).filter(is_undecided).collect();
        if !keys.is_empty() {
            self.options.limit.expect((self.columns.len() >> self.part.bits) as u64);
        }
        for key in keys {
            let indices = self.operations_of_key(key).to_vec();
            let ops: Vec<Op> = indices.iter().filter_map(|&i| Op::from_columns(self.columns, i)).collect();
            match exact::search(&ops, NIL, self.options) {
                SearchOutcome::Order(order) => drop(self.shard.orders.insert(self.key_name(key), order)),
                SearchOutcome::None { at } => {
                    let end = indices.partition_point(|&i| self.columns.sent[i as usize] <= at);
                    // The last few operations usually suffice, and are quick to shrink.
                    let lengths = [32, 256, 2048].into_iter().filter(|len| *len < end);
                    let mut tails = lengths.map(|len| &indices[end - len..end]);
                    let limit = &self.options.limit;
                    let suspects = tails.find(|tail| witness::is_contradiction(self.columns, &indices, tail, limit));
                    let suspects = suspects.unwrap_or(&indices[..end]).to_vec();
                    self.mark_invalid(key, AnomalyType::NoOrder, Suspects::Named(suspects));
                }
                SearchOutcome::GaveUp { at, reason } => {
                    let key = self.key_name(key);
                    let what =
                        FailureKind::Undecided(format!("{reason} at {}; it is consistent up to there", base::Time(at)));
                    self.shard.failures.push(KeyFailure { key, what });
                }
            }
        }
    }
}
