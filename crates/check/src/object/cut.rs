//! A compact set of processed operations, for lists that are processed nearly in order.

/// All operations before `low`, plus those in the mask from there on.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct ProcessedSet {
    pub(super) low: u32,
    pub(super) mask: u128,
}

impl ProcessedSet {
    pub(super) fn has(self, at: usize) -> bool {
        let low = self.low as usize;
        at < low || (at < low + 128 && self.mask >> (at - low) & 1 == 1)
    }

    /// Adds an operation. `None`: it is too far ahead of the first unprocessed one.
    pub(super) fn with(mut self, at: usize) -> Option<ProcessedSet> {
        let shift = at - self.low as usize;
        if shift >= 128 {
            return None;
        }
        self.mask |= 1 << shift;
        let full = self.mask.trailing_ones();
        self.mask = self.mask.checked_shr(full).unwrap_or(0);
        self.low += full;
        Some(self)
    }

    pub(super) fn count(self) -> u32 {
        self.low + self.mask.count_ones()
    }

    /// Whether this is a superset of `other`.
    pub(super) fn includes(self, other: ProcessedSet) -> bool {
        if self.low >= other.low {
            let shift = self.low - other.low;
            return other.mask.checked_shr(shift).unwrap_or(0) & !self.mask == 0;
        }
        let shift = other.low - self.low;
        let below = if shift >= 128 { u128::MAX } else { (1 << shift) - 1 };
        let rest = other.mask.checked_shl(shift).unwrap_or(0);
        shift < 128 && self.mask & below == below && rest & !self.mask == 0
    }
}
