//! Consistent hashing with bounded loads (Mirrokni, Thorup & Zadimoghaddam 2018): no member takes
//! much more than its share.

use std::collections::BTreeMap;

use crate::hashing::member::Member;
use crate::hashing::placement::Placement;

/// Wraps a scheme with a limit on each member's load. Excess keys go to the next member in their
/// preference order.
#[derive(Clone, Debug)]
pub struct Bounded<P> {
    placement: P,
    /// The limit, in percent of a member's share.
    limit: u32,
}

/// How many of `total` keys a member may hold in a group whose weights sum to `total_weight`: `limit`
/// percent of its share, rounded up. With a limit of at least 100, some member always has room.
pub fn capacity(total: u64, member: Member, total_weight: u64, limit: u32) -> u64 {
    let share = u128::from(total) * u128::from(member.effective_weight()) * u128::from(limit.max(100));
    share.div_ceil(u128::from(total_weight.max(1)) * 100) as u64
}

impl<P: Placement> Bounded<P> {
    /// `limit` is in hundredths of a member's share: 125 allows a quarter more. Less than 100
    /// counts as 100.
    pub fn new(placement: P, limit: u32) -> Self {
        Bounded { placement, limit }
    }

    /// The member for one more key, given the current `load` of each member.
    pub fn choose(&self, key: u64, load: impl Fn(u64) -> u64) -> Option<u64> {
        let members = self.placement.members();
        let total_weight = members.iter().map(|member| u64::from(member.effective_weight())).sum();
        let total = members.iter().map(|member| load(member.id)).sum::<u64>() + 1;
        let capacities: BTreeMap<u64, u64> =
            members.iter().map(|member| (member.id, capacity(total, *member, total_weight, self.limit))).collect();
        self.placement.first(key, &mut |id| capacities.get(&id).is_some_and(|slots| load(id) < *slots))
    }
}

impl<P: Placement> Placement for Bounded<P> {
    fn members(&self) -> Vec<Member> {
        self.placement.members()
    }

    fn join(&mut self, member: Member) {
        self.placement.join(member);
    }

    fn leave(&mut self, id: u64) {
        self.placement.leave(id);
    }

    fn owner(&self, key: u64) -> Option<u64> {
        self.placement.owner(key)
    }

    fn first(&self, key: u64, accepts: &mut dyn FnMut(u64) -> bool) -> Option<u64> {
        self.placement.first(key, accepts)
    }

    /// Places the keys in this order, with capacities computed for their total. The result is
    /// deterministic.
    fn place(&self, keys: &[u64]) -> Vec<u64> {
        let members = self.placement.members();
        let total_weight = members.iter().map(|member| u64::from(member.effective_weight())).sum();
        let mut capacities: BTreeMap<u64, u64> = members
            .iter()
            .map(|member| (member.id, capacity(keys.len() as u64, *member, total_weight, self.limit)))
            .collect();
        let mut take = |id| {
            let slots = capacities.get_mut(&id).filter(|slots| **slots > 0);
            slots.map(|slots| *slots -= 1).is_some()
        };
        keys.iter().filter_map(|key| self.placement.first(*key, &mut take)).collect()
    }

    fn memory(&self) -> usize {
        self.placement.memory()
    }
}
