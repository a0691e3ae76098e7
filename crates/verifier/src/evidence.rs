//! Verifies, key by key, the evidence that a checker offers for the linearizability of registers.

use std::collections::{BTreeMap, BTreeSet};

use history::Columns;

use crate::register::{self, InstalledValue};
use crate::values;

/// What a checker offers as proof. None of it is trusted. A key that appears nowhere is claimed to
/// be proven by the order of its values, which the verifier finds itself.
#[derive(Debug, Default)]
pub struct Evidence {
    /// For keys that needed a search: a linearization order.
    pub orders: BTreeMap<u32, Vec<u32>>,
    /// For keys with failed compare-and-sets: the time at which each value was installed.
    pub since: Vec<InstalledValue>,
    /// The keys that are not claimed to be linearizable.
    pub unproven: BTreeSet<u32>,
}

/// An untrusted search for [`Evidence`] of a small history, within a budget of configurations.
pub type Prover = fn(&Columns, usize) -> Evidence;

/// The [`Prover`] that proves nothing, for histories without failed compare-and-sets.
pub(crate) fn no_proof(columns: &Columns, _budget: usize) -> Evidence {
    Evidence { unproven: columns.key.iter().copied().collect(), ..Evidence::default() }
}

/// Why the evidence does not prove the keys outside `unproven` linearizable; `None` if it does.
pub fn refute(columns: &Columns, evidence: &Evidence, prover: Prover) -> Option<String> {
    let Evidence { orders, since, unproven } = evidence;
    let timed_keys: BTreeSet<u32> =
        since.iter().map(|row| row.key).filter(|key| !orders.contains_key(key) && !unproven.contains(key)).collect();
    let by_order = || {
        let order: Vec<u32> = orders.values().flatten().copied().collect();
        register::refute_orders(columns, &order, |key| orders.contains_key(&key))
    };
    let by_times = || register::refute(columns, since, |key| timed_keys.contains(&key));
    let by_values = || {
        let covered: BTreeSet<u32> = orders.keys().chain(&timed_keys).chain(unproven).copied().collect();
        let is_covered = |key| covered.contains(&key);
        let skip = (!covered.is_empty()).then_some(&is_covered as &dyn Fn(u32) -> bool);
        let any_left = columns.key.chunk_by(u32::eq).any(|run| !is_covered(run[0]));
        any_left.then(|| values::refute(columns, skip, prover)).flatten()
    };
    let flaw = (!orders.is_empty()).then(by_order).flatten();
    flaw.or_else(|| (!timed_keys.is_empty()).then(by_times).flatten()).or_else(by_values)
}
