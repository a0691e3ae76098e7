//! The queue of rumours that a member is still spreading, each with its remaining number of
//! transmissions.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

/// Rumours, and how many more times each will be sent.
///
/// A member that has told a rumour λ·ln n times loses interest: then, with high probability,
/// everybody knows (SWIM; "Epidemic algorithms for replicated database maintenance", Demers et al.,
/// PODC 1987, calls them hot until then). Whom it missed, anti-entropy reaches.
#[derive(Clone, Debug)]
pub(crate) struct RumourQueue<T> {
    left: BTreeMap<T, u32>,
    /// The last that was told: the next comes after it, so that all have their turn.
    last: Option<T>,
}

impl<T: Copy + Ord> RumourQueue<T> {
    pub(crate) fn new() -> Self {
        RumourQueue { left: BTreeMap::new(), last: None }
    }

    /// Something new: to be told so many times.
    pub(crate) fn add(&mut self, rumour: T, times: u32) {
        self.left.insert(rumour, times);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.left.is_empty()
    }

    /// Some of them, to be told once now.
    pub(crate) fn take(&mut self, most: usize) -> Vec<T> {
        if self.left.is_empty() {
            return Vec::new();
        }
        let after = self.last.map_or(Unbounded, Excluded);
        let up_to = self.last.map(|last| self.left.range(..=last)).into_iter().flatten();
        let all = self.left.range((after, Unbounded)).chain(up_to);
        let taken: Vec<T> = all.map(|(rumour, _)| *rumour).take(most).collect();
        for rumour in &taken {
            if let Some(left) = self.left.get_mut(rumour) {
                *left -= 1;
                if *left == 0 {
                    self.left.remove(rumour);
                }
            }
        }
        self.last = taken.last().copied();
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rumours_take_turns_until_they_are_old() {
        let mut hot = RumourQueue::new();
        (1..=3).for_each(|rumour| hot.add(rumour, 2));
        assert_eq!([hot.take(2), hot.take(2), hot.take(2), hot.take(2)], [vec![1, 2], vec![3, 1], vec![2, 3], vec![]]);
        assert!(hot.is_empty());
        hot.add(9, 1);
        assert_eq!(hot.take(5), [9]);
    }
}
