//! Builds linearization orders for objects that a fast checker decided without one, so that the
//! verifier can replay them.
//!
//! `queue`, `set`, `counter` and `lock` each order one key in nearly linear time; other keys are
//! searched. Nothing here is trusted: an order that fails its replay is replaced by a search.

mod counter;
mod lock;
mod queue;
mod set;

use std::borrow::Cow;

use crate::search::{Interval, Linearization, SequentialModel, linearize};
use history::object::{Call, NEVER, ObjectAction, Objects};
use history::verdicts::Options;
use verifier::definition::ObjectState;
use verifier::{Flaw, replay};

/// Operations on one key that may have happened, in order of invocation.
#[derive(Clone, Copy)]
struct KeyHistory<'a> {
    history: &'a Objects,
    indices: &'a [u32],
}

impl<'a> KeyHistory<'a> {
    fn calls(self) -> impl Iterator<Item = (u32, &'a Call)> {
        self.indices.iter().map(move |&i| (i, &self.history.calls[i as usize]))
    }
}

/// A linearization order; `None` if none was found within the budget of `options`.
pub fn order(history: &Objects, first: &ObjectState, options: &Options) -> Option<Vec<u32>> {
    let mut key_orders = KeyOrders::without_search(history, first);
    key_orders.search_others(options)?;
    key_orders.replay_or_search(options).is_none().then(|| key_orders.concatenated().into_owned())
}

/// Whether orders found without a search prove all keys. `None`: no key has such an order.
pub fn proves(history: &Objects, first: &ObjectState) -> Option<bool> {
    if matches!(first, ObjectState::Queue(_)) {
        return Some(queue::proves(history));
    }
    if let (ObjectState::Counter(_), Ok(flaw)) = (first, refute_counters(history)) {
        return Some(flaw.is_none());
    }
    let keys = KeyOrders::without_search(history, first);
    let ordered = keys.orders.iter().filter(|order| order.is_some()).count();
    let verify = || ordered == keys.orders.len() && replay::refute(history, first, &keys.concatenated()).is_none();
    (ordered > 0).then(verify)
}

/// Confirms a fast checker's verdict by building and replaying an order. Returns the flaw, if any.
pub fn recheck(history: &Objects, first: &ObjectState, options: &Options) -> Option<String> {
    if matches!(first, ObjectState::Queue(_)) {
        return queue::refute(history);
    }
    if let (ObjectState::Counter(_), Ok(flaw)) = (first, refute_counters(history)) {
        return flaw;
    }
    let flaw = KeyOrders::without_search(history, first).replay_or_search(options)?;
    options.limit.exceeded().is_none().then_some(flaw.why)
}

/// Why an order of increments does not prove the counters. `Err`: not all increments are by one.
fn refute_counters(history: &Objects) -> Result<Option<String>, ()> {
    for indices in by_key(history, false).iter().filter(|indices| !indices.is_empty()) {
        if let Some(flaw) = counter::refute(KeyHistory { history, indices })? {
            return Ok(Some(flaw));
        }
    }
    Ok(None)
}

/// Per key: its operations and, once found, their order. `first` is the initial state.
struct KeyOrders<'a> {
    history: &'a Objects,
    first: &'a ObjectState,
    keys: Vec<Vec<u32>>,
    orders: Vec<Option<Vec<u32>>>,
}

impl<'a> KeyOrders<'a> {
    /// Only the orders that need no search.
    fn without_search(history: &'a Objects, first: &'a ObjectState) -> KeyOrders<'a> {
        let keys = by_key(history, first.spans_keys());
        let orders = keys.iter().map(|indices| without_search(KeyHistory { history, indices }, first)).collect();
        KeyOrders { history, first, keys, orders }
    }

    /// Searches the keys without an order. `None`: the search failed for a key.
    fn search_others(&mut self, options: &Options) -> Option<()> {
        for (indices, order) in self.keys.iter().zip(&mut self.orders).filter(|(_, order)| order.is_none()) {
            *order = Some(search_order(KeyHistory { history: self.history, indices }, self.first, options)?);
        }
        Some(())
    }

    fn concatenated(&self) -> Cow<'_, [u32]> {
        match &self.orders[..] {
            [Some(one)] => one.into(),
            orders => orders.iter().flatten().flatten().copied().collect(),
        }
    }

    /// Replays the orders. A key whose order fails is searched instead.
    fn replay_or_search(&mut self, options: &Options) -> Option<Flaw> {
        let mut searched_before = None;
        loop {
            let has_order = |key: u32| self.orders.get(self.key_index(key)).is_some_and(Option::is_some);
            let flaw = replay::refute_some(self.history, self.first, &self.concatenated(), has_order)?;
            let index = self.key_index(self.history.calls.get(flaw.operation as usize).map_or(0, |call| call.key));
            // Earlier keys have passed the replay already.
            if searched_before.replace(index).is_some_and(|before| before >= index)
                || options.limit.exceeded().is_some()
            {
                return Some(flaw);
            }
            let part = KeyHistory { history: self.history, indices: &self.keys[index] };
            let Some(order) = search_order(part, self.first, options) else { return Some(flaw) };
            self.orders[index] = Some(order);
        }
    }

    /// The index of a key in `keys`.
    fn key_index(&self, key: u32) -> usize {
        if self.first.spans_keys() {
            return 0;
        }
        let key_of = |indices: &Vec<u32>| indices.first().map(|&i| self.history.calls[i as usize].key);
        let is_key_at = |index: usize| self.keys.get(index).and_then(key_of) == Some(key);
        if is_key_at(key as usize) {
            return key as usize;
        }
        self.keys.iter().position(|indices| key_of(indices) == Some(key)).unwrap_or(0)
    }
}

fn without_search(part: KeyHistory<'_>, first: &ObjectState) -> Option<Vec<u32>> {
    match first {
        ObjectState::Queue(_) => queue::order(part),
        ObjectState::Set(_) => set::order(part),
        ObjectState::Counter(_) => counter::order(part),
        ObjectState::Owned { .. } | ObjectState::Permits { .. } => lock::order(part),
        ObjectState::Fenced(..) => lock::order_by_token(part),
        _ => None,
    }
}

/// Per key: the operations that may have taken effect. One pass, because calls are large.
fn by_key(history: &Objects, spans_keys: bool) -> Vec<Vec<u32>> {
    let calls = &history.calls;
    let mut max_key = 0;
    let mut indices: Vec<u32> = Vec::with_capacity(calls.len());
    for (call, i) in calls.iter().zip(0..) {
        max_key = max_key.max(call.key as usize);
        if call.may_have_happened() {
            indices.push(i);
        }
    }
    if spans_keys || max_key == 0 {
        return vec![indices];
    }
    if max_key > 4 * calls.len() + 1024 {
        let mut keys: std::collections::BTreeMap<u32, Vec<u32>> = std::collections::BTreeMap::new();
        indices.into_iter().for_each(|i| keys.entry(calls[i as usize].key).or_default().push(i));
        return keys.into_values().collect();
    }
    let mut keys = vec![Vec::new(); max_key + 1];
    indices.into_iter().for_each(|i| keys[calls[i as usize].key as usize].push(i));
    keys
}

/// Adapts the verifier's definition of an object to the exact search.
struct DefinitionModel<'a> {
    history: &'a Objects,
    first: &'a ObjectState,
}

impl SequentialModel for DefinitionModel<'_> {
    type State = ObjectState;
    type Call = u32;
    type Answer = ();

    fn initial(&self) -> ObjectState {
        self.first.clone()
    }

    fn step(&self, state: &ObjectState, call: &u32, answer: Option<&()>) -> Option<ObjectState> {
        let mut next = state.clone();
        let call = &self.history.calls[*call as usize];
        let unknown = Call { outcome: history::Outcome::Info, ..*call };
        next.run(self.history, if answer.is_some() { call } else { &unknown }).then_some(next)
    }

    fn is_read(&self, call: &u32, _answer: Option<&()>) -> bool {
        let call = &self.history.calls[*call as usize];
        matches!(call.action, ObjectAction::Read | ObjectAction::Contains | ObjectAction::Get)
    }
}

fn search_order(part: KeyHistory<'_>, first: &ObjectState, options: &Options) -> Option<Vec<u32>> {
    let interval = |(i, call): (u32, &Call)| Interval {
        process: call.process,
        call: i,
        answer: call.is_ok().then_some(()),
        invoked: call.invoked,
        completed: (call.completed != NEVER).then_some(call.completed),
    };
    let intervals: Vec<Interval<u32, ()>> = part.calls().map(interval).collect();
    match linearize(&DefinitionModel { history: part.history, first }, &intervals, options) {
        Linearization::Order(order) => Some(order.into_iter().map(|at| part.indices[at as usize]).collect()),
        _ => None,
    }
}
