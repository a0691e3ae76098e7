//! The visited set of the search, which also drops dominated configurations.
//!
//! Of two configurations with the same state, one dominates if it has linearized at least the same
//! reads, can hide at least the same writes, and has used no more pending operations.

use history::verdicts::Limit;

use super::kinds::{FREE, Interner, Map};
use super::space::Config;

/// Mutually undominated configurations, indexed by next return, state and the bits that must match.
#[derive(Default)]
pub(super) struct VisitedSet {
    first: Map<(u128, u32, u32), u32>,
    chain: Vec<VisitedEntry>,
    /// Comparisons since the last call of `cost`.
    compared: usize,
}

/// This many comparisons take as long as one configuration.
const COMPARISONS: usize = 64;

struct VisitedEntry {
    mask: u128,
    hidden: u128,
    used: u32,
    next: u32,
}

/// The slots of open reads, and of open operations that overwrite.
#[derive(Clone, Copy, Default)]
pub(super) struct Slots {
    pub(super) reads: u128,
    pub(super) overwrites: u128,
}

impl VisitedSet {
    pub(super) fn clear(&mut self) {
        self.first.clear();
        self.chain.clear();
    }

    /// The cost of the comparisons since the last call, in configurations. With few states and high
    /// concurrency they are most of the work.
    pub(super) fn cost(&mut self) -> usize {
        let cost = self.compared / COMPARISONS;
        self.compared %= COMPARISONS;
        cost
    }

    /// Reserves memory for the next configuration, if the chain, the map and the lists must grow.
    pub(super) fn reserve(&self, limit: &Limit) -> Result<(), &'static str> {
        let bytes = size_of::<VisitedEntry>() + 2 * size_of::<((u128, u32, u32), u32)>() + 3 * size_of::<Config>();
        let full = self.chain.len() == self.chain.capacity();
        if full && !limit.reserve((self.chain.len() * bytes) as u64) {
            return Err(limit.exceeded().unwrap_or("there is no room for more configurations"));
        }
        Ok(())
    }

    /// Returns false if an equal or better configuration already waits for the same return.
    pub(super) fn insert(&mut self, config: &Config, level: u32, slots: Slots, used: &Interner<Vec<u16>>) -> bool {
        let next = self.chain.len() as u32;
        // Reads and operations that overwrite need not agree.
        let exact_bits = config.mask & !slots.reads & !slots.overwrites;
        let first = self.first.entry((exact_bits, config.state, level)).or_insert(FREE);
        let mut at = *first;
        while at != FREE {
            let entry = &self.chain[at as usize];
            self.compared += 1;
            if entry.dominates(config, slots.reads) && used.is_at_most(entry.used, config.used) {
                return false;
            }
            at = entry.next;
        }
        self.chain.push(VisitedEntry { mask: config.mask, hidden: config.hidden, used: config.used, next: *first });
        *first = next;
        true
    }
}

impl VisitedEntry {
    /// Whether every continuation of `config` is one of this too, ignoring pending operations. A
    /// write that can hide counts as both taken and not taken, and a taken read also counts as not
    /// taken. Other writes must match.
    fn dominates(&self, config: &Config, reads: u128) -> bool {
        let lacks_hiding = config.hidden & !self.hidden;
        let lacks = config.mask & !self.mask & !self.hidden;
        let extra = self.mask & !config.mask & !reads;
        lacks_hiding | lacks | extra == 0
    }
}
