//! The schemes that map keys to numbered buckets: modulo hashing, which is the baseline, and jump
//! consistent hashing.

use base::mix;

use crate::member::Member;
use crate::placement::{Placement, VisitedMembers};

/// A list of buckets, one for each unit of a member's weight. `number` maps a key and the bucket
/// count to a bucket. When a member leaves, the last buckets take its positions.
#[derive(Clone, Debug)]
pub struct Numbered<N> {
    places: Vec<u64>,
    number: N,
}

impl<N: Fn(u64, usize) -> usize + Send + Sync> Numbered<N> {
    /// A list with these members.
    pub fn new(members: &[Member], number: N) -> Self {
        let mut numbered = Numbered { places: Vec::new(), number };
        members.iter().for_each(|member| numbered.join(*member));
        numbered
    }
}

/// Modulo hashing. With one more bucket, nearly every key moves.
#[inline]
pub fn modulo(key: u64, places: usize) -> usize {
    (key % places as u64) as usize
}

/// Jump hashing as in figure 1 of the paper: with one more bucket, a key stays or moves to the new
/// one. Multiplication, division and comparison of floats are exact in IEEE 754, so all machines
/// agree.
#[inline]
pub fn jump(mut key: u64, places: usize) -> usize {
    let (mut at, mut next) = (0u64, 0u64);
    while next < places as u64 {
        at = next;
        key = key.wrapping_mul(2_862_933_555_777_941_757).wrapping_add(1);
        next = ((at + 1) as f64 * ((1u64 << 31) as f64 / ((key >> 33) + 1) as f64)) as u64;
    }
    at as usize
}

impl<N: Fn(u64, usize) -> usize + Send + Sync> Placement for Numbered<N> {
    fn members(&self) -> Vec<Member> {
        let mut ids = self.places.clone();
        ids.sort_unstable();
        ids.chunk_by(|one, other| one == other).map(|same| Member { id: same[0], weight: same.len() as u32 }).collect()
    }

    fn join(&mut self, member: Member) {
        self.leave(member.id);
        self.places.extend((0..member.effective_weight()).map(|_| member.id));
    }

    fn leave(&mut self, id: u64) {
        for place in (0..self.places.len()).rev() {
            if self.places[place] == id {
                self.places.swap_remove(place);
            }
        }
    }

    #[inline]
    fn owner(&self, key: u64) -> Option<u64> {
        let count = self.places.len();
        (count > 0).then(|| self.places[(self.number)(key, count)])
    }

    /// Each fallback comes from rehashing the key, so that the keys of one member spread over all
    /// others. If rehashing finds no new member for long, the list is walked in order.
    fn first(&self, key: u64, accepts: &mut dyn FnMut(u64) -> bool) -> Option<u64> {
        let count = self.places.len();
        let mut visited = VisitedMembers::default();
        let keys = (0..4 * count as u64).map(|nth| if nth == 0 { key } else { mix(key, nth) });
        let drawn = keys.map(|key| self.places[(self.number)(key, count)]);
        drawn.chain(self.places.iter().copied()).find(|id| visited.accepts(*id, accepts))
    }

    fn memory(&self) -> usize {
        size_of_val(self.places.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use super::jump;

    #[test]
    fn a_key_jumps_only_to_the_new_place() {
        for key in (0..2_000).map(|nth| base::mix(7, nth)) {
            for places in 1..60 {
                let (before, after) = (jump(key, places), jump(key, places + 1));
                assert!(after == before || after == places, "{key}: {before} of {places}, then {after}");
            }
        }
    }
}
