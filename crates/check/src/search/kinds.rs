//! Groups operations with equal input and output into kinds, and interns values as dense ids.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hash};

use base::Fingerprint;

use super::{IntervalOf, SequentialModel};

/// A hash map with a fast, deterministic hasher.
pub type Map<K, V> = HashMap<K, V, BuildHasherDefault<Fingerprint>>;

/// Marks a missing kind or slot.
pub(super) const FREE: u32 = u32::MAX;

/// The kinds of a history.
#[derive(Default)]
pub(super) struct Kinds {
    /// The kind of each operation; `FREE`: it constrains nothing.
    pub(super) of: Vec<u32>,
    /// Per kind: an example operation, the id of its input, whether it is a read or a blind write.
    pub(super) example: Vec<u32>,
    pub(super) inputs: Vec<u32>,
    pub(super) reads: Vec<bool>,
    pub(super) overwrites: Vec<bool>,
    /// Per kind: its pending operations, in order of invocation.
    pub(super) pending: Vec<Vec<u32>>,
}

impl Kinds {
    pub(super) fn from_operations<M: SequentialModel>(model: &M, operations: &[IntervalOf<M>]) -> Kinds {
        let mut calls: Map<&M::Call, u32> = Map::default();
        let mut kind_ids: Map<(u32, Option<&M::Answer>, bool), u32> = Map::default();
        let mut kinds = Kinds { of: vec![FREE; operations.len()], ..Kinds::default() };
        for (i, op) in operations.iter().enumerate() {
            let pending = op.completed.is_none();
            let reads = model.is_read(&op.call, op.answer.as_ref());
            if pending && reads {
                continue;
            }
            let next = calls.len() as u32;
            let inputs = *calls.entry(&op.call).or_insert(next);
            let kind = *kind_ids.entry((inputs, op.answer.as_ref(), pending)).or_insert_with(|| {
                kinds.example.push(i as u32);
                kinds.inputs.push(inputs);
                kinds.reads.push(reads);
                kinds.overwrites.push(model.overwrites(&op.call, op.answer.as_ref()));
                kinds.pending.push(Vec::new());
                kinds.example.len() as u32 - 1
            });
            kinds.of[i] = kind;
            if pending {
                kinds.pending[kind as usize].push(i as u32);
            }
        }
        for pending in &mut kinds.pending {
            by_invocation(pending, &|i| operations[i as usize].invoked);
        }
        kinds
    }
}

/// Sorts operation indices by invocation. Not generic, so that the sort is compiled once.
pub(super) fn by_invocation(indices: &mut [u32], invoked: &dyn Fn(u32) -> u64) {
    indices.sort_unstable_by_key(|&i| (invoked(i), i));
}

/// Interns values as dense ids.
pub struct Interner<T> {
    /// The values, by id.
    pub all: Vec<T>,
    ids: Map<T, u32>,
}

impl<T> Default for Interner<T> {
    fn default() -> Self {
        Interner { all: Vec::new(), ids: Map::default() }
    }
}

impl<T: Clone + Eq + Hash> Interner<T> {
    /// The id of a value, which is added if it is new.
    pub fn intern(&mut self, value: T) -> u32 {
        if let Some(id) = self.ids.get(&value) {
            return *id;
        }
        let id = self.all.len() as u32;
        self.all.push(value.clone());
        self.ids.insert(value, id);
        id
    }
}

impl Interner<Vec<u16>> {
    /// Whether vector `a` is componentwise at most vector `b`; missing components are 0.
    pub fn is_at_most(&self, a: u32, b: u32) -> bool {
        let a_counts = &self.all[a as usize];
        let b_counts = &self.all[b as usize];
        a == b || a_counts.iter().enumerate().all(|(i, &n)| n <= b_counts.get(i).copied().unwrap_or(0))
    }
}
