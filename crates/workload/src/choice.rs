//! Chooses the function and the key of each operation, for the workloads on counters, sets, queues,
//! locks and logs.

use base::{Seed, mix};
use history::Datum;
use plan::Table;
use plan::reference::{Field, field};

use crate::keys;
use crate::mix::{self, unit};

/// Draws one of `N` functions by their shares, and one of some parts.
#[derive(Clone, Debug)]
pub(crate) struct Choice<const N: usize> {
    seed: u64,
    shares: [f64; N],
    parts: u32,
}

/// The setting `keys`: how many independent objects the workload uses.
pub(crate) const fn parts_field(default: &'static str, about: &'static str) -> Field {
    field("keys", "a whole number", default, about)
}

impl<const N: usize> Choice<N> {
    /// Reads `mix` and `keys` from a `[workload]` section; `shares` and `parts` say what holds
    /// where it does not.
    pub(crate) fn from_plan(
        section: &Table<'_>,
        seed: Seed,
        shares: [(&str, f64); N],
        parts: u32,
    ) -> Option<Choice<N>> {
        // All settings are read before returning, so that all errors are reported.
        let parts = keys::count_from_plan(section, parts);
        let shares = mix::from_plan(section, shares)?;
        Some(Choice { seed: seed.derive("choice").0, shares, parts: parts? })
    }

    /// Which of the functions the operation of this index calls.
    pub(crate) fn function(&self, index: u64) -> usize {
        let drawn = unit(mix(self.seed, index));
        let mut sum = 0.0;
        let found = self.shares.iter().position(|share| {
            sum += share;
            drawn < sum
        });
        // Rounding may leave a little at the end, which belongs to the last that has a share.
        found.or_else(|| self.shares.iter().rposition(|share| *share > 0.0)).unwrap_or(0)
    }

    /// Which part it is about.
    pub(crate) fn part(&self, index: u64) -> u32 {
        (mix(self.seed ^ 1, index) % u64::from(self.parts)) as u32
    }

    /// All parts.
    pub(crate) fn parts(&self) -> std::ops::Range<u32> {
        0..self.parts
    }
}

/// The value that the operation of this index writes: nobody else writes it.
pub(crate) fn value(index: u64) -> Datum {
    Datum::Integer(index as i64 + 1)
}
