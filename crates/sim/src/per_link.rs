//! Something for each link: a table of all pairs while participants are few, and of many only what
//! was ever set.

use base::StableMap;

use crate::event::Who;

/// Up to so many participants have a table of all pairs: it is found without a search, and of the
/// largest 16 bytes a link take 4 MB.
const FEW: usize = 512;

/// A value for each directed link. Those that were never set have the default.
#[derive(Clone, Debug, Default)]
pub(crate) struct PerLink<T> {
    /// How many participants there is room for.
    width: usize,
    /// By `from * width + to`. Empty until something is set, and when participants are many.
    all: Vec<T>,
    /// By both numbers, when participants are many.
    some: StableMap<u64, T>,
}

impl<T: Copy + Default + PartialEq> PerLink<T> {
    /// Makes room for so many participants. What was set stays.
    pub(crate) fn resize(&mut self, width: usize) {
        let old = std::mem::replace(&mut self.width, width);
        let values = std::mem::take(&mut self.all);
        for (place, value) in values.into_iter().enumerate().filter(|(_, value)| *value != T::default()) {
            *self.at(Who((place / old) as u16), Who((place % old) as u16)) = value;
        }
    }

    /// The value of a link.
    #[inline]
    pub(crate) fn get(&self, from: Who, to: Who) -> T {
        match self.all.get(from.index() * self.width + to.index()) {
            Some(value) => *value,
            None if self.width <= FEW => T::default(),
            None => self.some.get(&name(from, to)).copied().unwrap_or_default(),
        }
    }

    /// The same, to be changed. Of a link that was never set this takes memory.
    #[inline]
    pub(crate) fn at(&mut self, from: Who, to: Who) -> &mut T {
        if self.width > FEW {
            return self.some.entry(name(from, to));
        }
        if self.all.is_empty() {
            self.all = vec![T::default(); self.width * self.width];
        }
        &mut self.all[from.index() * self.width + to.index()]
    }

    /// Gives every link the default.
    pub(crate) fn clear(&mut self) {
        self.all.clear();
        self.some.clear();
    }
}

fn name(from: Who, to: Who) -> u64 {
    u64::from(from.0) << 16 | u64::from(to.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_keep_their_values_when_participants_become_many() {
        let mut links = PerLink::default();
        links.resize(3);
        assert_eq!(links.get(Who(2), Who(1)), 0);
        *links.at(Who(2), Who(1)) = 7;
        for width in [5, FEW, FEW + 1, 60_000] {
            links.resize(width);
            *links.at(Who(1), Who(2)) += 1;
            assert_eq!([links.get(Who(2), Who(1)), links.get(Who(1), Who(1))], [7, 0], "{width}");
        }
        assert_eq!(links.get(Who(1), Who(2)), 4);
        links.clear();
        assert_eq!(links.get(Who(1), Who(2)), 0);
    }
}
