//! Joins the clusters that successful compare-and-sets link into chains, and checks each chain.

use std::collections::BTreeMap;

use history::verdicts::AnomalyType;

use super::clusters::{Cluster, NONE};
use super::decide::{ShardChecker, Suspects};

impl ShardChecker<'_> {
    /// Links the clusters of effective compare-and-sets and returns the successor of each cluster.
    /// Members keep `from`, which distinguishes them from heads.
    pub(super) fn link_chains(&mut self) -> Vec<u32> {
        self.propagate_seen();
        let count = self.clusters.all.len();
        let mut next = vec![NONE; count];
        let mut forks: Vec<(u32, u32)> = Vec::new();
        for id in 0..count as u32 {
            let cluster = self.clusters.all[id as usize];
            if cluster.from == NONE || !cluster.live() {
                continue;
            }
            let successor = &mut next[cluster.from as usize];
            if *successor == NONE {
                *successor = id;
            } else {
                forks.push((*successor, id));
            }
        }
        for (one, other) in forks {
            let cluster = self.clusters.all[one as usize];
            if !self.clusters.keys[cluster.key as usize].ambiguous {
                let mut ids = vec![cluster.from];
                ids.extend(downstream(one, &next));
                ids.extend(downstream(other, &next));
                self.mark_invalid(cluster.key, AnomalyType::LostUpdate, Suspects::Values(ids));
            }
        }
        self.check_chains(&next);
        next
    }

    /// An unknown compare-and-set whose value was seen took effect, so it saw its input.
    fn propagate_seen(&mut self) {
        for id in 0..self.clusters.all.len() {
            let mut cluster = self.clusters.all[id];
            while cluster.live() && cluster.from != NONE {
                let from = &mut self.clusters.all[cluster.from as usize];
                if std::mem::replace(&mut from.seen, true) {
                    break;
                }
                cluster = *from;
            }
        }
    }

    fn check_chains(&mut self, next: &[u32]) {
        let mut reached = vec![false; next.len()];
        for head in 0..next.len() as u32 {
            let key = self.clusters.all[head as usize].key;
            if self.clusters.all[head as usize].from != NONE || self.clusters.keys[key as usize].ambiguous {
                continue;
            }
            if next[head as usize] != NONE {
                self.check_chain(head, next, &mut reached);
            }
        }
        let mut unreachable: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for id in 0..next.len() as u32 {
            let cluster = self.clusters.all[id as usize];
            let key = self.clusters.keys[cluster.key as usize];
            if cluster.from != NONE && cluster.live() && !reached[id as usize] && !key.broken && !key.ambiguous {
                unreachable.entry(cluster.key).or_default().push(id);
            }
        }
        for (key, ids) in unreachable {
            self.mark_invalid(key, AnomalyType::CasCycle, Suspects::Values(ids));
        }
    }

    /// Inside a chain each value must be able to follow all values before it.
    fn check_chain(&mut self, head: u32, next: &[u32], reached: &mut [bool]) {
        let first = self.clusters.all[head as usize];
        let mut s = first.s;
        let mut latest = head;
        let mut id = next[head as usize];
        while id != NONE {
            reached[id as usize] = true;
            let cluster = self.clusters.all[id as usize];
            if cluster.f < s && cluster.live() {
                self.mark_invalid(cluster.key, AnomalyType::StaleRead, Suspects::Values(links(latest, id, next)));
                downstream(id, next).into_iter().for_each(|id| reached[id as usize] = true);
                return;
            }
            if cluster.s > s {
                s = cluster.s;
                latest = id;
            }
            id = next[id as usize];
        }
    }

    /// The earliest completion and the latest invocation of the chain that begins with a cluster.
    #[inline]
    pub(super) fn extent(&self, head: u32, next: &[u32]) -> (u64, u64) {
        let Cluster { mut f, mut s, .. } = self.clusters.all[head as usize];
        let mut id = next.get(head as usize).copied().unwrap_or(NONE);
        while id != NONE {
            let cluster = &self.clusters.all[id as usize];
            f = f.min(cluster.f);
            s = s.max(cluster.s);
            id = next[id as usize];
        }
        (f, s)
    }
}

/// The clusters of a chain from `from` to `to`, inclusive.
fn links(from: u32, to: u32, next: &[u32]) -> Vec<u32> {
    let mut ids = vec![from];
    let mut id = from;
    while id != to && id != NONE {
        id = next[id as usize];
        ids.push(id);
    }
    ids
}

/// A cluster and all its successors.
pub(super) fn downstream(id: u32, next: &[u32]) -> Vec<u32> {
    let mut ids = vec![id];
    let mut id = next.get(id as usize).copied().unwrap_or(NONE);
    while id != NONE && id != ids[0] {
        ids.push(id);
        id = next[id as usize];
    }
    ids
}
