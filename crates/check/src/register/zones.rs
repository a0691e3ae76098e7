//! Builds the zones (when a value or chain must be in the register) and checks them for overlaps.

use history::verdicts::AnomalyType;
use history::verdicts::sort::sort_nearly_sorted;

use super::chains::downstream;
use super::clusters::{KeyState, NONE, Writer};
use super::decide::{ShardChecker, Suspects};

/// The interval in which a value, or a chain of values, must be in the register.
#[derive(Clone, Copy, Default)]
pub(super) struct Zone {
    pub(super) low: u64,
    pub(super) high: u64,
    /// The first cluster of the chain.
    pub(super) cluster: u32,
    pub(super) forward: bool,
}

impl Zone {
    /// At equal `low`, backward zones come first.
    #[inline]
    fn rank(&self) -> (u64, bool) {
        (self.low, self.forward)
    }
}

/// The zones of each key. They arrive nearly sorted by `low`, so grouping them by key and an
/// insertion sort take linear time.
pub(super) struct Zones {
    /// Grouped by key, with room for one zone per value.
    pub(super) all: Vec<Zone>,
    /// Per key: where its zones begin and end.
    pub(super) bounds: Vec<(u32, u32)>,
}

impl Zones {
    fn new(keys: &[KeyState]) -> Zones {
        let mut end = 0;
        let mut bound = |key: &KeyState| {
            end += key.values;
            (end - key.values, end - key.values)
        };
        let bounds = keys.iter().map(&mut bound).collect();
        Zones { all: vec![Zone::default(); end as usize], bounds }
    }

    #[inline]
    fn push(&mut self, key: u32, zone: Zone) {
        let end = &mut self.bounds[key as usize].1;
        self.all[*end as usize] = zone;
        *end += 1;
    }

    pub(super) fn sort(&mut self) {
        for &(start, end) in &self.bounds {
            sort_nearly_sorted(&mut self.all[start as usize..end as usize], Zone::rank);
        }
    }

    #[inline]
    pub(super) fn for_key(&self, key: u32) -> &[Zone] {
        let (start, end) = self.bounds[key as usize];
        &self.all[start as usize..end as usize]
    }
}

impl ShardChecker<'_> {
    /// Builds the zones of all keys that are valid so far, and flags keys with unexplainable reads.
    pub(super) fn zones(&mut self, next: &[u32]) -> Zones {
        let mut zones = Zones::new(&self.clusters.keys);
        for id in 0..self.clusters.all.len() as u32 {
            let cluster = self.clusters.all[id as usize];
            if cluster.writer == Writer::Initial || !cluster.live() {
                continue;
            }
            let (f, s) = if cluster.from == NONE { self.extent(id, next) } else { (cluster.f, cluster.s) };
            let failure = match cluster.writer {
                Writer::Nobody => Some(AnomalyType::PhantomRead),
                Writer::Failed => Some(AnomalyType::AbortedRead),
                _ if f < s && f < self.columns.sent[cluster.write as usize] => Some(AnomalyType::ReadFromTheFuture),
                _ => None,
            };
            if let Some(kind) = failure {
                let key = self.clusters.keys[cluster.key as usize];
                if !key.broken && !key.ambiguous {
                    self.mark_invalid(cluster.key, kind, Suspects::Values(downstream(id, next)));
                }
            } else if cluster.from == NONE {
                zones.push(cluster.key, Zone { low: f.min(s), high: f.max(s), cluster: id, forward: f < s });
            }
        }
        zones
    }

    /// Forward zones of a key must not overlap, and no backward zone may lie inside one.
    pub(super) fn sweep(&mut self, zones: &Zones, next: &[u32]) {
        for key in 0..self.clusters.keys.len() as u32 {
            // The initial value precedes every operation.
            let KeyState { broken, ambiguous, .. } = self.clusters.keys[key as usize];
            if broken || ambiguous {
                continue;
            }
            let mut until = self.extent(key, next).1;
            let mut holder = key;
            for zone in zones.for_key(key) {
                let conflict = if zone.forward { zone.low < until } else { zone.high < until };
                if conflict {
                    let kind =
                        if zone.forward && holder != key { AnomalyType::SplitBrain } else { AnomalyType::StaleRead };
                    self.mark_invalid(key, kind, Suspects::Chains([holder, zone.cluster]));
                }
                if zone.forward && zone.high > until {
                    until = zone.high;
                    holder = zone.cluster;
                }
            }
        }
    }
}
