//! Replays an order of operations against the object's definition, in linear time plus the cost of
//! the object's own state.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::object::{Call, ObjectAction, Objects};

use super::definition::ObjectState;
use super::file::Flaw;

/// Why the order does not prove linearizability; `None` if it does. Independent parts (keys, or the
/// elements of a set without whole reads) are checked separately.
pub fn refute(history: &Objects, first: &ObjectState, order: &[u32]) -> Option<Flaw> {
    refute_some(history, first, order, |_| true)
}

/// Like [`refute`], but only the `certified` keys must be complete.
pub fn refute_some(
    history: &Objects,
    first: &ObjectState,
    order: &[u32],
    certified: impl Fn(u32) -> bool,
) -> Option<Flaw> {
    let (mut parts, mut ok_count) = Parts::from_history(history, first);
    let mut seen = vec![false; history.len()];
    for (position, &i) in order.iter().enumerate() {
        let is_new_index = (i as usize) < history.len() && !std::mem::replace(&mut seen[i as usize], true);
        let Some(call) = history.calls.get(i as usize).filter(|call| is_new_index && call.may_have_happened()) else {
            return Some(Flaw::at(position, i, "is in the order twice, or does not exist"));
        };
        if !parts.run(history, i, call) {
            return Some(Flaw::at(position, i, "does not fit after what came before it"));
        }
        ok_count -= usize::from(call.is_ok());
    }
    if ok_count == 0 {
        return None;
    }
    let missing = |i: &usize| !seen[*i] && history.calls[*i].is_ok() && certified(history.calls[*i].key);
    (0..seen.len()).find(missing).map(|i| Flaw::at(order.len(), i as u32, "is not in the order"))
}

/// An object, and the latest invocation so far, which no later completion may precede.
type PartState = (ObjectState, u64);

/// The independent parts of a history.
struct Parts {
    first: ObjectState,
    all: Vec<PartState>,
    name: PartIndex,
}

/// How an operation is mapped to its part.
enum PartIndex {
    One,
    Key,
    /// By its element, in a set of small numbers.
    Element,
    /// By a table.
    Numbers(Vec<u32>),
}

impl Parts {
    /// Also returns the number of successful operations.
    fn from_history(history: &Objects, first: &ObjectState) -> (Parts, usize) {
        let all = || history.calls.iter();
        let tally =
            |(greatest, ok): (u32, usize), call: &Call| (greatest.max(call.key), ok + usize::from(call.is_ok()));
        let (greatest, ok_count) = all().fold((0, 0), tally);
        let greatest = greatest as usize;
        let dense_limit = 4 * history.len() + 1024;
        let elements = matches!(first, ObjectState::Set(_))
            && !all().any(|call| call.action == ObjectAction::Read && call.is_ok());
        let small = || all().all(|call| (0..dense_limit as i64).contains(&call.argument));
        let name = match elements {
            true if greatest == 0 && small() => PartIndex::Element,
            true => PartIndex::Numbers(numbers(history, |call| (call.key, call.argument))),
            false if first.spans_keys() || greatest == 0 => PartIndex::One,
            false if greatest <= dense_limit => PartIndex::Key,
            false => PartIndex::Numbers(numbers(history, |call| (call.key, 0))),
        };
        let first = if elements { ObjectState::Element(false) } else { first.clone() };
        (Parts { first, all: Vec::new(), name }, ok_count)
    }

    fn run(&mut self, history: &Objects, i: u32, call: &Call) -> bool {
        let part = match &self.name {
            PartIndex::One => 0,
            PartIndex::Key => call.key as usize,
            PartIndex::Element => call.argument as usize,
            PartIndex::Numbers(numbers) => numbers[i as usize] as usize,
        };
        if part >= self.all.len() {
            self.all.resize(part + 1, (self.first.clone(), 0));
        }
        let (state, latest) = &mut self.all[part];
        let violates_real_time = call.completed < *latest;
        *latest = call.invoked.max(*latest);
        !violates_real_time && state.run(history, call)
    }
}

/// Dense numbers in order of first appearance.
fn numbers(history: &Objects, name: impl Fn(&Call) -> (u32, i64)) -> Vec<u32> {
    let mut ids: HashMap<(u32, i64), u32, BuildHasherDefault<Fingerprint>> = HashMap::default();
    let number = |call: &Call| {
        let next = ids.len() as u32;
        *ids.entry(name(call)).or_insert(next)
    };
    history.calls.iter().map(number).collect()
}
