//! The keys of one thread: from clusters to what is wrong with each key.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};

use check_report::AnomalyKind;
use check_types::Options;
use history::{Columns, NIL};
use verifier::register::Since;

use super::clusters::{Clusters, Index, NONE};
use super::keys::{Keys, Part};
use super::suspects::ByKey;
use crate::exact::{self, Op, Search};
use crate::witness;

/// Decides the keys of one part, and names the suspects of so many as are `told` at most.
/// `greatest`: of the values written, if those are small.
pub(super) fn decide_shard(
    columns: &Columns,
    keys: &Keys,
    part: Part,
    greatest: Option<usize>,
    told: usize,
    options: &Options,
) -> Shard {
    let dense = greatest.map(|greatest| Index::Dense(vec![NONE; greatest + 1]));
    let hashed = || Index::Hashed(HashMap::default());
    let gather = |index| Clusters::gather(columns, keys, part, index);
    let gathered = dense.and_then(|index| gather(index).ok()).or_else(|| gather(hashed()).ok());
    let shard = Shard::default();
    let Some(clusters) = gathered else { return shard };
    Decider { columns, keys, part, options, clusters, shard, by_key: OnceCell::new() }.decide(told)
}

/// What was found of the keys of a thread.
#[derive(Default)]
pub(super) struct Shard {
    pub(super) troubles: Vec<Trouble>,
    /// By key, when asked for.
    pub(super) orders: BTreeMap<u32, Vec<u32>>,
    /// Since when each value was there, of the keys with failed compare-and-sets that are right.
    pub(super) since: Vec<Since>,
}

/// What is wrong with a key.
pub(super) struct Trouble {
    pub(super) key: u32,
    pub(super) what: What,
}

pub(super) enum What {
    /// These are a contradiction.
    Broken(AnomalyKind, Suspects),
    Undecided(String),
}

/// Which operations a contradiction is looked for among.
pub(super) enum Suspects {
    /// Those that see one of these values.
    Values(Vec<u32>),
    /// Those that see a value of the chains with these heads.
    Chains([u32; 2]),
    /// Those that see the value of this cluster, and a compare-and-set that failed on it.
    Refused(u32, u32),
    Named(Vec<u32>),
}

/// The keys of a thread, half decided: each stage has a file of its own.
pub(super) struct Decider<'a> {
    pub(super) columns: &'a Columns,
    pub(super) keys: &'a Keys<'a>,
    pub(super) part: Part,
    pub(super) options: &'a Options,
    pub(super) clusters: Clusters,
    pub(super) shard: Shard,
    /// Made when it is asked for.
    pub(super) by_key: OnceCell<ByKey>,
}

impl Decider<'_> {
    fn decide(mut self, told: usize) -> Shard {
        let any_cas = self.clusters.keys.iter().any(|key| key.has_cas);
        let next = if any_cas { self.glue() } else { Vec::new() };
        let mut zones = self.zones(&next);
        zones.sort();
        self.sweep(&zones, &next);
        self.date(&zones, &next);
        self.search_the_rest();
        self.name_suspects(told);
        self.shard
    }

    pub(super) fn key_name(&self, local: u32) -> u32 {
        self.keys.name(self.part.dense(local))
    }

    pub(super) fn break_key(&mut self, key: u32, kind: AnomalyKind, suspects: Suspects) {
        if !std::mem::replace(&mut self.clusters.keys[key as usize].broken, true) {
            let key = self.key_name(key);
            self.shard.troubles.push(Trouble { key, what: What::Broken(kind, suspects) });
        }
    }

    /// Decides by search what the zones could not.
    fn search_the_rest(&mut self) {
        let open = |key: &u32| {
            let state = self.clusters.keys[*key as usize];
            state.ambiguous && !state.broken
        };
        let keys: Vec<u32> = (0..self.clusters.keys.len() as u32).filter(open).collect();
        if !keys.is_empty() {
            self.options.limit.expect((self.columns.len() >> self.part.bits) as u64);
        }
        for key in keys {
            let indices = self.operations_of_key(key).to_vec();
            let ops: Vec<Op> = indices.iter().filter_map(|&i| Op::of(self.columns, i)).collect();
            match exact::search(&ops, NIL, self.options) {
                Search::Order(order) => drop(self.shard.orders.insert(self.key_name(key), order)),
                Search::None { at } => {
                    let all = indices.partition_point(|&i| self.columns.sent[i as usize] <= at);
                    // The latest few are mostly enough, and soon made minimal.
                    let few = [32, 256, 2048].into_iter().filter(|few| *few < all);
                    let mut latest = few.map(|few| &indices[all - few..all]);
                    let suspects = latest.find(|latest| witness::is_contradiction(self.columns, &indices, latest));
                    let suspects = suspects.unwrap_or(&indices[..all]).to_vec();
                    self.break_key(key, AnomalyKind::NoOrder, Suspects::Named(suspects));
                }
                Search::GaveUp { at, reason } => {
                    let key = self.key_name(key);
                    let what = What::Undecided(format!("{reason} at {}; it is consistent up to there", base::Time(at)));
                    self.shard.troubles.push(Trouble { key, what });
                }
            }
        }
    }
}
