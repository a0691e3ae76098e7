//! Maglev hashing (Eisenbud et al. 2016): a lookup table that the members fill in turns.

use std::collections::BTreeMap;

use base::mix;

use crate::hashing::member::Member;
use crate::hashing::placement::{Placement, first_accepted};
use crate::hashing::scheme::Settings;

/// A Maglev lookup table and its members.
#[derive(Clone, Debug)]
pub struct Maglev {
    slots: usize,
    weights: BTreeMap<u64, u32>,
    /// Sorted, so that the table does not depend on the order of joining.
    ids: Vec<u64>,
    /// For each slot, an index into `ids`.
    table: Vec<u32>,
}

const EMPTY: u32 = u32::MAX;

impl Maglev {
    /// A table with these members. Its size is a prime, at least `slots` and at least the total
    /// weight.
    pub fn new(settings: &Settings, members: &[Member]) -> Self {
        let weights = members.iter().map(|member| (member.id, member.effective_weight())).collect();
        let mut maglev = Maglev { slots: settings.slots, weights, ids: Vec::new(), table: Vec::new() };
        maglev.fill();
        maglev
    }

    /// In turns, each member takes the next free slot of its own permutation (section 3.4 of the
    /// paper). A member of weight two takes two.
    fn fill(&mut self) {
        self.ids = self.weights.keys().copied().collect();
        self.table.clear();
        if self.ids.is_empty() {
            return;
        }
        let turns: usize = self.weights.values().map(|weight| *weight as usize).sum();
        let slots = next_prime(self.slots.max(turns)) as u64;
        self.table.resize(slots as usize, EMPTY);
        // Any offset and step generate a permutation, because the size is prime.
        let mut permutations: Vec<(u64, u64)> =
            self.ids.iter().map(|id| (mix(*id, 0) % slots, mix(*id, 1) % (slots - 1).max(1) + 1)).collect();
        let mut free = slots;
        while free > 0 {
            for (index, weight) in self.weights.values().enumerate() {
                for _ in 0..(*weight).min(u32::try_from(free).unwrap_or(u32::MAX)) {
                    let (next, step) = &mut permutations[index];
                    while self.table[*next as usize] != EMPTY {
                        *next = (*next + *step) % slots;
                    }
                    self.table[*next as usize] = index as u32;
                    free -= 1;
                }
            }
        }
    }

    #[inline]
    fn slot(&self, key: u64) -> usize {
        ((u128::from(key) * self.table.len() as u128) >> 64) as usize
    }
}

/// The smallest prime that is at least `min`.
fn next_prime(min: usize) -> usize {
    let is_prime = |number: &usize| {
        let mut factors = (2..).take_while(|factor| factor * factor <= *number);
        factors.all(|factor| !number.is_multiple_of(factor))
    };
    (min.max(2)..).find(is_prime).expect("there is always another prime number")
}

impl Placement for Maglev {
    fn members(&self) -> Vec<Member> {
        self.weights.iter().map(|(id, weight)| Member { id: *id, weight: *weight }).collect()
    }

    fn join(&mut self, member: Member) {
        self.weights.insert(member.id, member.effective_weight());
        self.fill();
    }

    fn leave(&mut self, id: u64) {
        if self.weights.remove(&id).is_some() {
            self.fill();
        }
    }

    #[inline]
    fn owner(&self, key: u64) -> Option<u64> {
        self.table.get(self.slot(key)).map(|index| self.ids[*index as usize])
    }

    fn first(&self, key: u64, accepts: &mut dyn FnMut(u64) -> bool) -> Option<u64> {
        let (before, from) = self.table.split_at(self.slot(key));
        first_accepted(from.iter().chain(before).map(|index| self.ids[*index as usize]), self.ids.len(), accepts)
    }

    fn memory(&self) -> usize {
        size_of_val(self.table.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use super::next_prime;

    #[test]
    fn tables_have_a_prime_number_of_slots() {
        assert_eq!([0, 2, 3, 4, 65_536, 65_537].map(next_prime), [2, 2, 3, 5, 65_537, 65_537]);
    }
}
