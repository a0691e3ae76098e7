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

use check_search::{Interval, Linearization, SequentialModel, linearize};
use check_types::Options;
use history::object::{Call, NEVER, ObjectAction, Objects};
use verifier::definition::ObjectState;
use verifier::{Flaw, replay};

/// Operations on one key that may have happened, in order of invocation.
#[derive(Clone, Copy)]
struct KeyHistory<'a> {
    history: &'a Objects,
    places: &'a [u32],
}

impl<'a> KeyHistory<'a> {
    fn calls(self) -> impl Iterator<Item = (u32, &'a Call)> {
        self.places.iter().map(move |&i| (i, &self.history.calls[i as usize]))
    }
}

/// A linearization order; `None` if none was found within the budget of `options`.
pub fn order(history: &Objects, first: &ObjectState, options: &Options) -> Option<Vec<u32>> {
    let mut found = KeyOrders::without_search(history, first);
    found.search_others(options)?;
    found.settle(options).is_none().then(|| found.whole().into_owned())
}

/// Whether orders found without a search prove all keys. `None`: no key has such an order.
pub fn proves(history: &Objects, first: &ObjectState) -> Option<bool> {
    if matches!(first, ObjectState::Queue(_)) {
        return Some(queue::proves(history));
    }
    if let (ObjectState::Counter(_), Ok(flaw)) = (first, counters(history)) {
        return Some(flaw.is_none());
    }
    let found = KeyOrders::without_search(history, first);
    let known = found.orders.iter().filter(|order| order.is_some()).count();
    let all = || known == found.orders.len() && replay::refute(history, first, &found.whole()).is_none();
    (known > 0).then(all)
}

/// Proves again by an order what was decided without one. Returns why a key cannot be proven.
pub fn recheck(history: &Objects, first: &ObjectState, options: &Options) -> Option<String> {
    if matches!(first, ObjectState::Queue(_)) {
        return queue::refute(history);
    }
    if let (ObjectState::Counter(_), Ok(flaw)) = (first, counters(history)) {
        return flaw;
    }
    let flaw = KeyOrders::without_search(history, first).settle(options)?;
    options.limit.exceeded().is_none().then_some(flaw.why)
}

/// Why an order of increments does not prove the counters. `Err`: not all increments are by one.
fn counters(history: &Objects) -> Result<Option<String>, ()> {
    for places in by_key(history, false).iter().filter(|places| !places.is_empty()) {
        if let Some(flaw) = counter::refute(KeyHistory { history, places })? {
            return Ok(Some(flaw));
        }
    }
    Ok(None)
}

/// The orders of the keys.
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
        let orders = keys.iter().map(|places| without_search(KeyHistory { history, places }, first)).collect();
        KeyOrders { history, first, keys, orders }
    }

    /// `None`: a key has no order.
    fn search_others(&mut self, options: &Options) -> Option<()> {
        for (places, order) in self.keys.iter().zip(&mut self.orders).filter(|(_, order)| order.is_none()) {
            *order = Some(searched(KeyHistory { history: self.history, places }, self.first, options)?);
        }
        Some(())
    }

    fn whole(&self) -> Cow<'_, [u32]> {
        match &self.orders[..] {
            [Some(one)] => one.into(),
            orders => orders.iter().flatten().flatten().copied().collect(),
        }
    }

    /// Replays the orders. A key whose order fails is searched instead.
    fn settle(&mut self, options: &Options) -> Option<Flaw> {
        let mut searched_before = None;
        loop {
            let known = |key: u32| self.orders.get(self.place(key)).is_some_and(Option::is_some);
            let flaw = replay::refute_some(self.history, self.first, &self.whole(), known)?;
            let place = self.place(self.history.calls.get(flaw.operation as usize).map_or(0, |call| call.key));
            // The keys that were replayed before it hold.
            if searched_before.replace(place).is_some_and(|before| before >= place) {
                return Some(flaw);
            }
            let Some(order) =
                searched(KeyHistory { history: self.history, places: &self.keys[place] }, self.first, options)
            else {
                return Some(flaw);
            };
            self.orders[place] = Some(order);
        }
    }

    /// The index of a key in `keys`.
    fn place(&self, key: u32) -> usize {
        if self.first.spans_keys() {
            return 0;
        }
        let first = |places: &Vec<u32>| places.first().map(|&i| self.history.calls[i as usize].key);
        let here = |place: usize| self.keys.get(place).and_then(first) == Some(key);
        if here(key as usize) {
            return key as usize;
        }
        self.keys.iter().position(|places| first(places) == Some(key)).unwrap_or(0)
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
fn by_key(history: &Objects, together: bool) -> Vec<Vec<u32>> {
    let (calls, mut greatest) = (&history.calls, 0);
    let mut all: Vec<u32> = Vec::with_capacity(calls.len());
    for (call, i) in calls.iter().zip(0..) {
        greatest = greatest.max(call.key as usize);
        if call.may_have_happened() {
            all.push(i);
        }
    }
    if together || greatest == 0 {
        return vec![all];
    }
    if greatest > 4 * calls.len() + 1024 {
        let mut keys: std::collections::BTreeMap<u32, Vec<u32>> = std::collections::BTreeMap::new();
        all.into_iter().for_each(|i| keys.entry(calls[i as usize].key).or_default().push(i));
        return keys.into_values().collect();
    }
    let mut keys = vec![Vec::new(); greatest + 1];
    all.into_iter().for_each(|i| keys[calls[i as usize].key as usize].push(i));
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
        let (mut next, call) = (state.clone(), &self.history.calls[*call as usize]);
        let unknown = Call { outcome: history::Outcome::Info, ..*call };
        next.run(self.history, if answer.is_some() { call } else { &unknown }).then_some(next)
    }

    fn is_read(&self, call: &u32, _answer: Option<&()>) -> bool {
        let call = &self.history.calls[*call as usize];
        matches!(call.action, ObjectAction::Read | ObjectAction::Contains | ObjectAction::Get)
    }
}

fn searched(part: KeyHistory<'_>, first: &ObjectState, options: &Options) -> Option<Vec<u32>> {
    let interval = |(i, call): (u32, &Call)| Interval {
        process: call.process,
        call: i,
        answer: call.is_ok().then_some(()),
        invoked: call.invoked,
        completed: (call.completed != NEVER).then_some(call.completed),
    };
    let intervals: Vec<Interval<u32, ()>> = part.calls().map(interval).collect();
    match linearize(&DefinitionModel { history: part.history, first }, &intervals, options) {
        Linearization::Order(order) => Some(order.into_iter().map(|at| part.places[at as usize]).collect()),
        _ => None,
    }
}
