//! Sorts a sequence that is nearly in order, and holds only the items that may still be overtaken.

use std::collections::BTreeMap;

/// Measures how far the keys of a sequence fall behind earlier ones.
#[derive(Default)]
pub(super) struct Disorder {
    highest_key: u64,
    greatest: u64,
}

impl Disorder {
    pub fn add(&mut self, key: u64) {
        self.highest_key = self.highest_key.max(key);
        self.greatest = self.greatest.max(self.highest_key - key);
    }

    pub fn greatest(&self) -> u64 {
        self.greatest
    }
}

/// Sorts stably. No key may be more than `disorder` below an earlier one.
pub(super) fn in_order<T>(
    items: impl Iterator<Item = T>,
    key_of: impl Fn(&T) -> u64,
    disorder: u64,
) -> impl Iterator<Item = T> {
    let mut items = items.fuse();
    let mut held = BTreeMap::<(u64, u64), T>::new();
    let mut position = 0;
    let mut highest_key = 0;
    std::iter::from_fn(move || {
        if disorder == 0 {
            return items.next();
        }
        while held.first_key_value().is_none_or(|((key, _), _)| highest_key - key < disorder) {
            let Some(item) = items.next() else { break };
            let key = key_of(&item);
            highest_key = highest_key.max(key);
            held.insert((key, position), item);
            position += 1;
        }
        held.pop_first().map(|(_, item)| item)
    })
}
