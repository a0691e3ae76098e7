//! A small cache for names that occur in every event, such as function names, so that each is
//! looked up only once.

/// Caches the meaning of a few frequent names. `W` is a form of the name that is cheap to compare.
#[derive(Debug)]
pub(crate) struct NameCache<W, T>(Vec<(W, T)>);

/// Further names are not cached.
const MAX_ENTRIES: usize = 16;

impl<W, T> Default for NameCache<W, T> {
    fn default() -> Self {
        NameCache(Vec::new())
    }
}

impl<W: Copy + PartialEq, T: Copy> NameCache<W, T> {
    /// The meaning of the name, or `None` if `find` does not know it.
    #[inline]
    pub(crate) fn of(&mut self, word: W, find: impl FnOnce() -> Option<T>) -> Option<T> {
        if let Some((_, meaning)) = self.0.iter().find(|(known, _)| *known == word) {
            return Some(*meaning);
        }
        let meaning = find()?;
        if self.0.len() < MAX_ENTRIES {
            self.0.push((word, meaning));
        }
        Some(meaning)
    }
}
