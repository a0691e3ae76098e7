//! Maps the values of one object to dense numbers.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use base::Fingerprint;

/// Numbers values in order of their first appearance.
pub(crate) struct Values {
    /// The number plus 1 of each small value, as assize's workloads write them; 0 if unseen.
    small: Vec<u32>,
    /// The bound on small values.
    small_limit: usize,
    others: HashMap<i64, u32, BuildHasherDefault<Fingerprint>>,
    count: u32,
}

impl Values {
    /// Sized for about this many operations.
    pub(crate) fn new(operations: usize) -> Values {
        let small = Vec::with_capacity(operations + 64);
        let small_limit = operations * 2 + 64;
        Values { small, small_limit, others: HashMap::default(), count: 0 }
    }

    /// The number of this value.
    #[inline]
    pub(crate) fn number(&mut self, value: i64) -> usize {
        let next = self.count + 1;
        let number = match self.small.get_mut(value as usize) {
            Some(number) => {
                if *number == 0 {
                    *number = next;
                }
                *number
            }
            None if (value as u64) < self.small_limit as u64 => self.grow_small(value, next),
            None => self.number_large(value, next),
        };
        self.count = self.count.max(number);
        number as usize - 1
    }

    /// Numbers a small value that is greater than all so far.
    #[cold]
    fn grow_small(&mut self, value: i64, next: u32) -> u32 {
        self.small.resize((value as usize + 1).next_multiple_of(64), 0);
        self.small[value as usize] = next;
        next
    }

    /// Numbers a large value. Reserves ahead: with many keys, one key's values spread over the
    /// range.
    fn number_large(&mut self, value: i64, next: u32) -> u32 {
        if self.others.is_empty() {
            self.others.reserve(self.small_limit / 4);
        }
        *self.others.entry(value).or_insert(next)
    }
}
