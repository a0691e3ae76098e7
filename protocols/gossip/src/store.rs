//! The replicated data of a gossip member: a map of items in which the greater value wins, with a
//! Merkle tree over it.
//!
//! Every object is made of such items, so two replicas merge by taking the maximum per item,
//! regardless of the order and repetition of updates (CRDTs: Shapiro et al., "Conflict-free
//! replicated data types", SSS 2011).
//!
//! | object | its items | their values | what is read |
//! | --- | --- | --- | --- |
//! | counter | two per node: its increments and its decrements | the amount | the sum |
//! | set | one per element ever added | the number of adds and removes, odd if it is present (causal length, Yu & Rostad, PaPoC 2020) | the present elements |
//! | register | one | the version and the writer, then the value | the value |

use std::collections::{BTreeMap, BTreeSet};

use base::{Fingerprint, NodeId};

/// The kind of object that an item belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Object {
    /// A counter.
    Counter,
    /// A set of numbers.
    Set,
    /// A register: the last write wins.
    Register,
}

/// Identifies an item by its object and its part of that object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ItemId {
    /// The kind of object.
    pub object: Object,
    /// The object's key.
    pub key: u32,
    /// For a set, the element. For a counter, twice the node's index, plus one for decrements.
    pub part: u64,
}

/// The value of an item. The greater one wins, comparing ranks first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ItemValue {
    /// The amount of a counter, the causal length of an element, the version of a register.
    pub rank: u64,
    /// A register's value.
    pub content: u64,
}

/// An item and its value.
pub type Item = (ItemId, ItemValue);

/// A node of the Merkle tree. The root is 1, and the children of `b` are `16 b` to `16 b + 15`.
pub type Branch = u32;

/// The number of children of an inner node.
const FAN_OUT: u32 = 16;
/// The number of the first leaf.
const FIRST_LEAF: u32 = FAN_OUT * FAN_OUT * FAN_OUT;

/// The items, and a Merkle tree by which two replicas find their differences.
///
/// A branch's digest is the sum of the hashes of all items below it, so an update costs one
/// addition per level. It does not resist an adversary.
#[derive(Clone, Debug, Default)]
pub struct Store {
    items: BTreeMap<ItemId, ItemValue>,
    leaves: BTreeMap<Branch, BTreeSet<ItemId>>,
    digests: BTreeMap<Branch, u64>,
}

impl Store {
    /// The value of an item, or the least value if it is absent.
    pub fn get(&self, id: ItemId) -> ItemValue {
        self.items.get(&id).copied().unwrap_or_default()
    }

    /// How many items there are.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// All items, in order.
    pub fn items(&self) -> impl Iterator<Item = Item> + '_ {
        self.items.iter().map(|(id, value)| (*id, *value))
    }

    /// The parts of one object.
    pub(crate) fn parts(&self, object: Object, key: u32) -> impl Iterator<Item = Item> + '_ {
        let part = |part| ItemId { object, key, part };
        self.items.range(part(0)..=part(u64::MAX)).map(|(id, value)| (*id, *value))
    }

    /// The sum of the hashes of the items below a branch. It is equal for equal replicas.
    pub fn digest(&self, branch: Branch) -> u64 {
        self.digests.get(&branch).copied().unwrap_or(0)
    }

    /// The items of a leaf.
    pub(crate) fn leaf(&self, leaf: Branch) -> impl Iterator<Item = Item> + '_ {
        self.leaves.get(&leaf).into_iter().flatten().map(|id| (*id, self.get(*id)))
    }

    pub(crate) fn set(&mut self, id: ItemId, value: ItemValue) {
        let before = self.items.insert(id, value).map_or(0, |before| Fingerprint::of(&(id, before)));
        let change = Fingerprint::of(&(id, value)).wrapping_sub(before);
        let mut branch = leaf_of(id);
        self.leaves.entry(branch).or_default().insert(id);
        while branch > 0 {
            let digest = self.digests.entry(branch).or_default();
            *digest = digest.wrapping_add(change);
            branch /= FAN_OUT;
        }
    }
}

pub(crate) fn leaf_of(id: ItemId) -> Branch {
    FIRST_LEAF + (Fingerprint::of(&id) % u64::from(FIRST_LEAF)) as Branch
}

/// The children of a branch; `None` for a leaf.
pub(crate) fn children(branch: Branch) -> Option<std::ops::Range<Branch>> {
    (1..FIRST_LEAF).contains(&branch).then(|| branch * FAN_OUT..(branch + 1) * FAN_OUT)
}

/// The part of a counter that holds a node's increments or decrements.
pub(crate) fn counter_part(node: NodeId, is_decrement: bool) -> u64 {
    u64::from(node.0) * 2 + u64::from(is_decrement)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn element(part: u64) -> ItemId {
        ItemId { object: Object::Set, key: 1, part }
    }

    #[test]
    fn digests_differ_exactly_where_items_do() {
        let mut one = Store::default();
        let mut other = Store::default();
        let value = |rank| ItemValue { rank, content: 0 };
        (0..100).for_each(|part| one.set(element(part), value(1)));
        (0..100).rev().for_each(|part| other.set(element(part), value(1)));
        assert_eq!(one.digest(1), other.digest(1), "the order does not matter");
        other.set(element(7), value(2));
        let mut branches = vec![1];
        for _ in 0..3 {
            branches = branches.into_iter().filter_map(children).flatten().collect();
            branches.retain(|branch| one.digest(*branch) != other.digest(*branch));
            assert_eq!(branches.len(), 1);
        }
        assert_eq!(branches, [leaf_of(element(7))]);
        assert!(one.leaf(branches[0]).any(|(id, _)| id == element(7)));
        one.set(element(7), value(2));
        assert_eq!(one.digest(1), other.digest(1));
        assert_eq!(children(branches[0]), None);
    }
}
