//! A queue of things that happen at known times.

use std::collections::BTreeMap;

use super::NEVER;

/// Items by the true time at which they are due, and then in the order in which they were added.
pub(crate) struct DueQueue<T> {
    items: BTreeMap<(i64, u64), T>,
    added: u64,
}

impl<T> Default for DueQueue<T> {
    fn default() -> DueQueue<T> {
        DueQueue { items: BTreeMap::new(), added: 0 }
    }
}

impl<T> DueQueue<T> {
    pub fn push(&mut self, due: i64, item: T) {
        self.added += 1;
        self.items.insert((due, self.added), item);
    }

    /// Removes the first item if it is due, and returns it with its time.
    pub fn pop_due(&mut self, now: i64) -> Option<(i64, T)> {
        let first = self.items.first_entry()?;
        let (due, _) = *first.key();
        (due <= now).then(|| (due, first.remove()))
    }

    /// The time of the first item, or [`NEVER`].
    pub fn next_due(&self) -> i64 {
        self.items.first_key_value().map_or(NEVER, |((due, _), _)| *due)
    }

    /// Removes the items that match. Returns the time of the last of them.
    pub fn cancel(&mut self, matches: impl Fn(&T) -> bool) -> Option<i64> {
        let last = self.items.iter().rfind(|(_, item)| matches(item)).map(|((due, _), _)| *due);
        self.items.retain(|_, item| !matches(item));
        last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_leave_by_time_and_then_in_the_order_of_arrival() {
        let mut queue = DueQueue::default();
        for (due, item) in [(2, 'c'), (1, 'b'), (1, 'a'), (3, 'x'), (5, 'x'), (4, 'd')] {
            queue.push(due, item);
        }
        assert_eq!(queue.cancel(|item| *item == 'x'), Some(5));
        let due: Vec<_> = std::iter::from_fn(|| queue.pop_due(3)).collect();
        assert_eq!(due, [(1, 'b'), (1, 'a'), (2, 'c')]);
        assert_eq!(queue.next_due(), 4);
    }
}
