//! The schemes that map keys to numbered buckets: modulo hashing, which is the baseline, and jump
//! consistent hashing (Lamping & Veach 2014).

use base::mix;

use crate::hashing::member::Member;
use crate::hashing::placement::{Placement, first_accepted};

/// A list of buckets, one for each unit of a member's weight. `bucket_of` maps a key and the bucket
/// count to a bucket. When a member leaves, the last buckets take its positions.
#[derive(Clone, Debug)]
pub struct Numbered<N> {
    buckets: Vec<u64>,
    bucket_of: N,
}

impl<N: Fn(u64, usize) -> usize + Send + Sync> Numbered<N> {
    /// A list with these members.
    pub fn new(members: &[Member], bucket_of: N) -> Self {
        let mut numbered = Numbered { buckets: Vec::new(), bucket_of };
        members.iter().for_each(|member| numbered.join(*member));
        numbered
    }
}

/// Modulo hashing. With one more bucket, nearly every key moves.
#[inline]
pub fn modulo(key: u64, buckets: usize) -> usize {
    (key % buckets as u64) as usize
}

/// Jump hashing as in figure 1 of the paper: with one more bucket, a key stays or moves to the new
/// one. Multiplication, division and comparison of floats are exact in IEEE 754, so all machines
/// agree.
#[inline]
pub fn jump(mut key: u64, buckets: usize) -> usize {
    let mut at = 0u64;
    let mut next = 0u64;
    while next < buckets as u64 {
        at = next;
        key = key.wrapping_mul(2_862_933_555_777_941_757).wrapping_add(1);
        next = ((at + 1) as f64 * ((1u64 << 31) as f64 / ((key >> 33) + 1) as f64)) as u64;
    }
    at as usize
}

impl<N: Fn(u64, usize) -> usize + Send + Sync> Placement for Numbered<N> {
    fn members(&self) -> Vec<Member> {
        let mut ids = self.buckets.clone();
        ids.sort_unstable();
        ids.chunk_by(|one, other| one == other).map(|same| Member { id: same[0], weight: same.len() as u32 }).collect()
    }

    fn join(&mut self, member: Member) {
        self.leave(member.id);
        self.buckets.extend((0..member.effective_weight()).map(|_| member.id));
    }

    fn leave(&mut self, id: u64) {
        for bucket in (0..self.buckets.len()).rev() {
            if self.buckets[bucket] == id {
                self.buckets.swap_remove(bucket);
            }
        }
    }

    #[inline]
    fn owner(&self, key: u64) -> Option<u64> {
        let count = self.buckets.len();
        (count > 0).then(|| self.buckets[(self.bucket_of)(key, count)])
    }

    /// Each fallback comes from rehashing the key, so that the keys of one member spread over all
    /// others. If rehashing finds no new member for long, the list is walked in order.
    fn first(&self, key: u64, accepts: &mut dyn FnMut(u64) -> bool) -> Option<u64> {
        let count = self.buckets.len();
        let keys = (0..4 * count as u64).map(|nth| if nth == 0 { key } else { mix(key, nth) });
        let candidates = keys.map(|key| self.buckets[(self.bucket_of)(key, count)]);
        first_accepted(candidates.chain(self.buckets.iter().copied()), count, accepts)
    }

    fn memory(&self) -> usize {
        size_of_val(self.buckets.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use super::jump;

    #[test]
    fn a_key_jumps_only_to_the_new_bucket() {
        for key in (0..2_000).map(|nth| base::mix(7, nth)) {
            for buckets in 1..60 {
                let before = jump(key, buckets);
                let after = jump(key, buckets + 1);
                assert!(after == before || after == buckets, "{key}: {before} of {buckets}, then {after}");
            }
        }
    }
}
