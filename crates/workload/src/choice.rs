//! Chooses the function and the key of each operation, for the workloads on counters, sets, queues,
//! locks and logs.

use base::{Seed, mix};
use history::Datum;
use plan::Table;
use plan::reference::{Field, field};

use crate::keys::count_from_plan;
use crate::mix::{self, unit};

/// Draws one of `N` functions by their shares, and one of the keys.
#[derive(Clone, Debug)]
pub(crate) struct Choice<const N: usize> {
    seed: u64,
    shares: [f64; N],
    keys: u32,
}

/// The setting `keys`: how many independent objects the workload uses.
pub(crate) const fn keys_field(default: &'static str, about: &'static str) -> Field {
    field("keys", "a whole number", default, about)
}

impl<const N: usize> Choice<N> {
    /// Reads `mix` and `keys` from a `[workload]` section, with defaults from `shares` and `own`.
    pub(crate) fn from_plan(section: &Table<'_>, seed: Seed, shares: [(&str, f64); N], own: &[Field]) -> Option<Self> {
        // All settings are read before returning, so that all errors are reported.
        let keys = count_from_plan(section, own, "keys");
        let shares = mix::from_plan(section, shares)?;
        Some(Choice { seed: seed.derive("choice").0, shares, keys: keys? })
    }

    /// The index of the function that this operation calls.
    pub(crate) fn function(&self, index: u64) -> usize {
        let drawn = unit(mix(self.seed, index));
        let mut sum = 0.0;
        let chosen = self.shares.iter().position(|share| {
            sum += share;
            drawn < sum
        });
        // A rounding remainder goes to the last function with a share.
        chosen.or_else(|| self.shares.iter().rposition(|share| *share > 0.0)).unwrap_or(0)
    }

    pub(crate) fn has_share(&self, function: usize) -> bool {
        self.shares[function] > 0.0
    }

    /// A further random word of an operation.
    pub(crate) fn word(&self, index: u64, nth: u64) -> u64 {
        mix(mix(self.seed ^ 2, index), nth)
    }

    pub(crate) fn key(&self, index: u64) -> u32 {
        (mix(self.seed ^ 1, index) % u64::from(self.keys)) as u32
    }

    pub(crate) fn keys(&self) -> std::ops::Range<u32> {
        0..self.keys
    }
}

/// The unique value that the operation of this index writes.
pub(crate) fn value(index: u64) -> Datum {
    Datum::Integer(index as i64 + 1)
}
