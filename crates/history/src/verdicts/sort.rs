//! Two sorts for the checkers. Histories are nearly sorted by any of their times, which makes an
//! insertion sort linear. And every call of the standard `sort_by_key` compiles a sort of its own,
//! which added up to a sixth of the checkers' code; [`sort_by_key`] shares one.

use std::cmp::Reverse;

/// A key that compares like a fixed number of 64-bit words, most significant first.
pub trait SortKey {
    /// The number of words.
    const WORDS: usize = 1;

    /// The word at an index below `WORDS`.
    fn word(&self, index: usize) -> u64;
}

macro_rules! keys {
    ($($number:ty),+; $(($($part:ident $at:tt),+))+) => {
        $(impl SortKey for $number {
            #[inline]
            fn word(&self, _: usize) -> u64 {
                *self as u64
            }
        })+
        $(impl<$($part: SortKey),+> SortKey for ($($part,)+) {
            const WORDS: usize = 0 $(+ $part::WORDS)+;

            fn word(&self, mut index: usize) -> u64 {
                $(match index.checked_sub($part::WORDS) {
                    None => return self.$at.word(index),
                    Some(rest) => index = rest,
                })+
                unreachable!("{index} words beyond the key")
            }
        })+
    };
}

keys!(bool, u8, u32, u64, usize; (A 0, B 1) (A 0, B 1, C 2) (A 0, B 1, C 2, D 3));

impl SortKey for i64 {
    #[inline]
    fn word(&self, _: usize) -> u64 {
        self.abs_diff(i64::MIN)
    }
}

impl<K: SortKey> SortKey for Reverse<K> {
    const WORDS: usize = K::WORDS;

    fn word(&self, index: usize) -> u64 {
        !self.0.word(index)
    }
}

/// A stable sort like the standard one. It allocates, so it is not for many tiny slices.
pub fn sort_by_key<T: Clone, K: SortKey>(items: &mut [T], key: impl Fn(&T) -> K) {
    let mut order: Vec<(u64, usize)> = (0..items.len()).map(|at| (0, at)).collect();
    sort_from_word(&mut order, 0..K::WORDS, &|at, index| key(&items[at]).word(index));
    let unsorted = items.to_vec();
    items.iter_mut().zip(order).for_each(|(item, (_, at))| item.clone_from(&unsorted[at]));
}

/// Sorts by the first of `words`, and each run of ties by the rest.
fn sort_from_word(order: &mut [(u64, usize)], mut words: std::ops::Range<usize>, word: &dyn Fn(usize, usize) -> u64) {
    let Some(index) = words.next() else { return };
    order.iter_mut().for_each(|(key, at)| *key = word(*at, index));
    order.sort_by_key(|(key, _)| *key);
    for ties in order.chunk_by_mut(|a, b| a.0 == b.0).filter(|ties| ties.len() > 1) {
        sort_from_word(ties, words.clone(), word);
    }
}

/// Sorts by `key`, in linear time if every item is close to its final position. Otherwise it falls
/// back to [`sort_by_key`].
pub fn sort_nearly_sorted<T: Copy, K: Ord + SortKey>(items: &mut [T], key: impl Fn(&T) -> K) {
    let mut moves = 16 * items.len();
    for i in 1..items.len() {
        let item = items[i];
        let mut at = i;
        while at > 0 && key(&item) < key(&items[at - 1]) {
            items[at] = items[at - 1];
            at -= 1;
            if moves == 0 {
                items[at] = item;
                return sort_by_key(items, key);
            }
            moves -= 1;
        }
        items[at] = item;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sorts_agree_with_the_standard_stable_sort() {
        let items: Vec<(i64, u32, usize)> =
            (0..500).map(|at| (at as i64 * 37 % 7 - 3, at as u32 * 11 % 5, at)).collect();
        let key = |item: &(i64, u32, usize)| (item.0, Reverse((item.1 > 2, item.1)));
        let mut expected = items.clone();
        let mut shared = items.clone();
        let mut inserted = items;
        expected.sort_by_key(key);
        sort_by_key(&mut shared, key);
        sort_nearly_sorted(&mut inserted, key);
        assert_eq!((&shared, &inserted), (&expected, &expected));
    }
}
