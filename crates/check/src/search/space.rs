//! The search space: configurations and their transitions at one moment of the history. The moment
//! can be moved forwards and backwards.

use super::kinds::{FREE, Interner, Kinds, Map};
use super::machine::Machine;
use super::visited::Slots;

/// The maximum number of concurrently open operations, not counting pending ones.
const SLOTS: usize = 128;
/// A flag in the step log: the operation hides before the last overwrite.
const HIDES: u32 = 1 << 31;

/// A state, plus which open operations have taken effect or can hide, and which pending ones were
/// used. `trail` points into the step log.
#[derive(Clone, Copy)]
pub(super) struct Config {
    pub(super) mask: u128,
    pub(super) hidden: u128,
    pub(super) state: u32,
    /// The count used of each kind of pending operation, as an id in [`Space::used`].
    pub(super) used: u32,
    pub(super) trail: u32,
}

/// An operation that is open and will return. Sorted by kind, and in a kind by the time of return.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OpenOperation {
    kind: u32,
    completed: u64,
    operation: u32,
    slot: u8,
}

/// The open and pending operations at one moment, and all states and steps found so far.
pub(super) struct Space<'a> {
    machine: &'a mut dyn Machine,
    kinds: &'a Kinds,
    open: Vec<OpenOperation>,
    free: u128,
    pub(super) slots: Slots,
    /// The kinds with invoked pending operations, and their counts. Indexed like a used vector.
    pending: Vec<(u32, u16)>,
    pending_at: Map<u32, u32>,
    steps: Map<(u32, u32), Option<u32>>,
    pub(super) used: Interner<Vec<u16>>,
    pub(super) trail: Vec<(u32, u32)>,
}

impl<'a> Space<'a> {
    pub(super) fn new(machine: &'a mut dyn Machine, kinds: &'a Kinds) -> Self {
        Space {
            machine,
            kinds,
            open: Vec::new(),
            free: u128::MAX,
            slots: Slots::default(),
            pending: Vec::new(),
            pending_at: Map::default(),
            steps: Map::default(),
            used: Interner::default(),
            trail: vec![(0, FREE)],
        }
    }

    /// The configuration before the first operation.
    pub(super) fn start(&mut self) -> Config {
        let state = self.machine.initial();
        let used = self.used.intern(Vec::new());
        Config { mask: 0, hidden: 0, state, used, trail: 0 }
    }

    /// Whether the moment is quiescent: no open operation will return.
    pub(super) fn is_quiescent(&self) -> bool {
        self.open.is_empty()
    }

    /// The number of interned states, steps and used vectors.
    pub(super) fn interned_count(&self) -> usize {
        self.steps.len() + self.machine.states() + self.used.all.len()
    }

    /// Moves past an invocation. Returns false if too many operations are open.
    pub(super) fn invoke(&mut self, operation: u32) -> bool {
        let kind = self.kinds.of[operation as usize];
        let Some(completed) = self.machine.interval(operation).1 else {
            let index = *self.pending_at.entry(kind).or_insert_with(|| {
                self.pending.push((kind, 0));
                self.pending.len() as u32 - 1
            });
            self.pending[index as usize].1 = self.pending[index as usize].1.saturating_add(1);
            return true;
        };
        let slot = self.free.trailing_zeros() as usize;
        if slot >= SLOTS {
            return false;
        }
        self.insert_open(OpenOperation { kind, completed, operation, slot: slot as u8 });
        true
    }

    /// Moves back before an invocation.
    pub(super) fn uninvoke(&mut self, operation: u32) {
        let kind = self.kinds.of[operation as usize];
        if self.machine.interval(operation).1.is_some() {
            self.close(operation);
        } else if let Some(index) = self.pending_at.get(&kind) {
            let invoked = &mut self.pending[*index as usize].1;
            *invoked = invoked.saturating_sub(1);
        }
    }

    /// Moves past a return, and returns the slot that the operation had.
    pub(super) fn close(&mut self, operation: u32) -> u8 {
        let Some(at) = self.open.iter().position(|open| open.operation == operation) else { return 0 };
        let OpenOperation { slot, .. } = self.open.remove(at);
        let bit = 1 << slot;
        self.free |= bit;
        self.slots.reads &= !bit;
        self.slots.overwrites &= !bit;
        slot
    }

    /// Moves back before a return.
    pub(super) fn reopen(&mut self, operation: u32, slot: u8) {
        let (_, completed) = self.machine.interval(operation);
        let kind = self.kinds.of[operation as usize];
        self.insert_open(OpenOperation { kind, completed: completed.unwrap_or(u64::MAX), operation, slot });
    }

    fn insert_open(&mut self, open: OpenOperation) {
        let kind = open.kind as usize;
        let bit = 1 << open.slot;
        self.free &= !bit;
        self.slots.reads |= if self.kinds.reads[kind] { bit } else { 0 };
        self.slots.overwrites |= if self.kinds.overwrites[kind] { bit } else { 0 };
        let at = self.open.partition_point(|other| *other < open);
        self.open.insert(at, open);
    }

    /// The bit of an open operation.
    pub(super) fn bit(&self, operation: u32) -> u128 {
        self.open.iter().find(|open| open.operation == operation).map_or(0, |open| 1 << open.slot)
    }

    /// The number of pending operations that a configuration has used.
    pub(super) fn total_used(&self, config: &Config) -> usize {
        self.used.all[config.used as usize].iter().map(|&n| usize::from(n)).sum()
    }

    /// Linearizes every open read that the current state satisfies.
    pub(super) fn observe(&mut self, mut config: Config) -> Config {
        let mut unapplied = self.slots.reads & !config.mask;
        for i in 0..self.open.len() {
            if unapplied == 0 {
                break;
            }
            let open = self.open[i];
            let bit = 1u128 << open.slot;
            if unapplied & bit != 0 && self.step(config.state, open.kind).is_some() {
                config = self.linearize(config, open, config.state);
            }
            unapplied &= !bit;
        }
        config
    }

    /// Linearizes a returning blind write just before the operation that overwrote it.
    pub(super) fn hide(&mut self, config: Config, operation: u32, bit: u128) -> Config {
        self.trail.push((config.trail, operation | HIDES));
        Config { hidden: config.hidden & !bit, trail: (self.trail.len() - 1) as u32, ..config }
    }

    /// Produces one new configuration for each kind of operation that fits.
    pub(super) fn branch(&mut self, config: Config, mut emit: impl FnMut(&Self, Config)) {
        let mut last_kind = FREE;
        let mut reached: Vec<(u32, u32)> = Vec::new();
        for i in 0..self.open.len() {
            let open = self.open[i];
            let taken = config.mask & (1 << open.slot) != 0;
            if taken || open.kind == last_kind || self.kinds.reads[open.kind as usize] {
                continue;
            }
            last_kind = open.kind;
            if let Some(state) = self.step(config.state, open.kind) {
                reached.push((self.kinds.inputs[open.kind as usize], state));
                let config = self.linearize(config, open, state);
                emit(self, config);
            }
        }
        for index in 0..self.pending.len() {
            let (kind, invoked) = self.pending[index];
            let used = self.used.all[config.used as usize].get(index).copied().unwrap_or(0);
            if used >= invoked {
                continue;
            }
            let inputs = self.kinds.inputs[kind as usize];
            // A pending operation is useless if it changes nothing, or only what an open one would.
            let needed = |state: &u32| *state != config.state && !reached.contains(&(inputs, *state));
            if let Some(state) = self.step(config.state, kind).filter(needed) {
                let config = self.use_pending(config, index, kind, used, state);
                emit(self, config);
            }
        }
    }

    fn linearize(&mut self, config: Config, open: OpenOperation, state: u32) -> Config {
        self.trail.push((config.trail, open.operation));
        let mask = config.mask | 1 << open.slot;
        let hidden = self.hidden(config, mask, open.kind);
        Config { mask, hidden, state, used: config.used, trail: (self.trail.len() - 1) as u32 }
    }

    /// The open writes that can hide after an operation of this kind has taken effect.
    fn hidden(&self, config: Config, mask: u128, kind: u32) -> u128 {
        let before = if self.kinds.overwrites[kind as usize] { self.slots.overwrites } else { config.hidden };
        before & !mask
    }

    fn use_pending(&mut self, config: Config, index: usize, kind: u32, used: u16, state: u32) -> Config {
        self.trail.push((config.trail, self.kinds.pending[kind as usize][usize::from(used)]));
        let mut counts = self.used.all[config.used as usize].clone();
        counts.resize(counts.len().max(index + 1), 0);
        counts[index] += 1;
        let hidden = self.hidden(config, config.mask, kind);
        let trail = (self.trail.len() - 1) as u32;
        Config { hidden, state, used: self.used.intern(counts), trail, ..config }
    }

    fn step(&mut self, state: u32, kind: u32) -> Option<u32> {
        if let Some(cached) = self.steps.get(&(state, kind)) {
            return *cached;
        }
        let next = self.machine.step(state, self.kinds.example[kind as usize]);
        self.steps.insert((state, kind), next);
        next
    }

    /// Frees the interned values that these configurations do not need.
    pub(super) fn collect_interned(&mut self, configs: &mut [Config]) {
        self.steps.clear();
        self.machine.retain(configs);
        let mut used = Interner::default();
        for config in configs {
            config.used = used.intern(self.used.all[config.used as usize].clone());
        }
        self.used = used;
    }

    /// Frees the steps that these configurations did not take.
    pub(super) fn collect_steps(&mut self, configs: &mut [Config]) {
        const DEAD: u32 = u32::MAX;
        let mut index = vec![DEAD; self.trail.len()];
        index[0] = 0;
        for config in configs.iter() {
            let mut at = config.trail as usize;
            while index[at] == DEAD {
                index[at] = 0;
                at = self.trail[at].0 as usize;
            }
        }
        let mut kept = 0;
        for at in 0..self.trail.len() {
            if index[at] == DEAD {
                continue;
            }
            index[at] = kept as u32;
            let (before, operation) = self.trail[at];
            self.trail[kept] = (index[before as usize], operation);
            kept += 1;
        }
        self.trail.truncate(kept);
        configs.iter_mut().for_each(|config| config.trail = index[config.trail as usize]);
    }

    /// The order that led to a configuration.
    pub(super) fn order(&self, config: &Config) -> Vec<u32> {
        let mut steps = Vec::new();
        let mut at = config.trail;
        while at != 0 {
            let (before, step) = self.trail[at as usize];
            steps.push(step);
            at = before;
        }
        // Walking backwards, a hidden write waits for the operation that overwrote it.
        let mut order = Vec::with_capacity(steps.len());
        let mut hiding = Vec::new();
        for step in steps {
            if step & HIDES != 0 {
                hiding.push(step & !HIDES);
                continue;
            }
            order.push(step);
            if self.kinds.overwrites[self.kinds.of[step as usize] as usize] {
                order.append(&mut hiding);
            }
        }
        order.reverse();
        order
    }
}
