//! Consistent hashing (Karger et al. 1997): a ring with many points (virtual nodes) for each
//! member.

use std::collections::BTreeMap;

use base::mix;

use crate::hashing::bugs::PlantedBug;
use crate::hashing::member::Member;
use crate::hashing::placement::{Placement, first_accepted};
use crate::hashing::scheme::Settings;

/// A position on the ring and its owner. Ordered by both, so that members whose points collide keep
/// one each and the lower id comes first, whichever joined first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RingPoint {
    at: u64,
    id: u64,
}

/// A hash ring.
#[derive(Clone, Debug)]
pub struct Ring {
    settings: Settings,
    weights: BTreeMap<u64, u32>,
    /// Sorted by position.
    points: Vec<RingPoint>,
}

impl Ring {
    /// A ring with these members.
    pub fn new(settings: Settings, members: &[Member]) -> Self {
        let mut ring = Ring { settings, weights: BTreeMap::new(), points: Vec::new() };
        if ring.settings.has(PlantedBug::PointTaken) {
            members.iter().for_each(|member| ring.join(*member));
            return ring;
        }
        for member in members {
            ring.weights.insert(member.id, member.effective_weight());
        }
        ring.points = ring.weights.iter().flat_map(|(id, weight)| ring.points_of(*id, *weight)).collect();
        ring.points.sort_unstable();
        ring
    }

    /// Each position on the ring, with the member that owns the keys up to it.
    pub fn points(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.points.iter().map(|point| (point.at, point.id))
    }

    fn points_of(&self, id: u64, weight: u32) -> Vec<RingPoint> {
        let count = u64::from(self.settings.points.max(1)) * u64::from(weight);
        (0..count).map(|nth| RingPoint { at: self.settings.truncate(mix(id, nth)), id }).collect()
    }

    /// The index of the first point clockwise from `key`.
    #[inline]
    fn index_of(&self, key: u64) -> usize {
        let key = self.settings.truncate(key);
        let index = self.points.partition_point(|point| point.at < key);
        if index == self.points.len() { 0 } else { index }
    }
}

impl Placement for Ring {
    fn members(&self) -> Vec<Member> {
        self.weights.iter().map(|(id, weight)| Member { id: *id, weight: *weight }).collect()
    }

    fn join(&mut self, member: Member) {
        self.leave(member.id);
        self.weights.insert(member.id, member.effective_weight());
        let new = self.points_of(member.id, member.effective_weight());
        if self.settings.has(PlantedBug::PointTaken) {
            self.points.retain(|point| new.iter().all(|taken| taken.at != point.at));
        }
        self.points.extend(new);
        self.points.sort_unstable();
    }

    fn leave(&mut self, id: u64) {
        let Some(weight) = self.weights.remove(&id) else { return };
        if self.settings.has(PlantedBug::PointTaken) {
            let gone = self.points_of(id, weight);
            return self.points.retain(|point| gone.iter().all(|gone| gone.at != point.at));
        }
        self.points.retain(|point| point.id != id);
    }

    #[inline]
    fn owner(&self, key: u64) -> Option<u64> {
        self.points.get(self.index_of(key)).map(|point| point.id)
    }

    fn first(&self, key: u64, accepts: &mut dyn FnMut(u64) -> bool) -> Option<u64> {
        let (before, from) = self.points.split_at(self.index_of(key).min(self.points.len()));
        first_accepted(from.iter().chain(before).map(|point| point.id), self.weights.len(), accepts)
    }

    fn memory(&self) -> usize {
        size_of_val(self.points.as_slice())
    }
}
