//! The verifier's own sequential specification of every object, used to replay orders and to try
//! witnesses. The checkers have separate specifications.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use history::object::{Call, NOTHING, ObjectAction, Objects};

/// The state of an object.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ObjectState {
    /// First in, first out.
    Queue(VecDeque<i64>),
    /// Last in, first out.
    Stack(Vec<i64>),
    /// A priority queue: each value and its count.
    Least(BTreeMap<i64, u32>),
    /// A set.
    Set(BTreeSet<i64>),
    /// Whether one element of a set is present. Whole reads are compared on this element only.
    Element(bool),
    /// A counter.
    Counter(i128),
    /// Whether a lock without an owner is held.
    Lock(bool),
    /// An owned lock: its holder, its hold count, and the maximum hold count.
    #[allow(missing_docs, reason = "the line above explains the fields")]
    Owned { owner: u32, times: u32, most: u32 },
    /// A fenced lock: its holder and the last fencing token.
    Fenced(Option<u32>, i64),
    /// A semaphore: the permits of each process, their sum, and the limit.
    #[allow(missing_docs, reason = "the line above explains the fields")]
    Permits { held: BTreeMap<u32, u32>, all: u32, most: u32 },
    /// A string.
    Text(String),
    /// The known value of each register, and the value of all others.
    Registers(BTreeMap<i64, i64>, Option<i64>),
}

/// The settings of a workload, by name.
pub type Settings = BTreeMap<String, String>;

impl ObjectState {
    /// The initial state for a workload and model. `None`: no order can prove that model.
    pub fn first(workload: &str, model: &str, settings: &Settings) -> Option<ObjectState> {
        let number = |name: &str| settings.get(name).and_then(|text| text.parse::<i64>().ok());
        let owned = |most: u32| ObjectState::Owned { owner: 0, times: 0, most };
        if model != "linearizable" {
            return None;
        }
        Some(match workload {
            "fifo-queue" => ObjectState::Queue(VecDeque::new()),
            "stack" => ObjectState::Stack(Vec::new()),
            "priority-queue" => ObjectState::Least(BTreeMap::new()),
            "set" | "comments" => ObjectState::Set(BTreeSet::new()),
            "counter" | "pn-counter" => ObjectState::Counter(0),
            "mutex" => ObjectState::Lock(false),
            "owned-mutex" => owned(1),
            "reentrant-mutex" => owned(number("holds").map_or(u32::MAX, |most| most.clamp(0, u32::MAX.into()) as u32)),
            "fenced-mutex" => ObjectState::Fenced(None, NOTHING),
            "semaphore" => {
                let most = number("permits").map_or(2, |most| most.clamp(0, u32::MAX.into()) as u32);
                ObjectState::Permits { held: BTreeMap::new(), all: 0, most }
            }
            "kv" => ObjectState::Text(String::new()),
            "multi-register" => ObjectState::Registers(BTreeMap::new(), number("initial")),
            _ => return None,
        })
    }

    /// Whether one object holds all keys of a history.
    pub fn spans_keys(&self) -> bool {
        matches!(self, ObjectState::Registers(..))
    }

    /// Applies an operation. Returns false if its result is impossible or the object lacks it.
    pub fn run(&mut self, history: &Objects, call: &Call) -> bool {
        let ok = call.is_ok();
        match (self, call.action) {
            (ObjectState::Queue(queue), ObjectAction::Enqueue) => queue.push_back(call.argument),
            (ObjectState::Queue(queue), ObjectAction::Dequeue) => {
                let first = queue.pop_front().unwrap_or(NOTHING);
                return !ok || first == call.result;
            }
            (ObjectState::Stack(stack), ObjectAction::Push) => stack.push(call.argument),
            (ObjectState::Stack(stack), ObjectAction::Pop) => {
                let top = stack.pop().unwrap_or(NOTHING);
                return !ok || top == call.result;
            }
            (ObjectState::Least(queue), ObjectAction::Enqueue) => *queue.entry(call.argument).or_insert(0) += 1,
            (ObjectState::Least(queue), ObjectAction::Dequeue) => return dequeue_min(queue, call),
            (ObjectState::Set(set), ObjectAction::Add) => _ = set.insert(call.argument),
            (ObjectState::Set(set), ObjectAction::Remove) => _ = set.remove(&call.argument),
            (ObjectState::Set(set), ObjectAction::Contains) => {
                return !ok || (call.result != 0) == set.contains(&call.argument);
            }
            (ObjectState::Set(set), ObjectAction::Read) => return !ok || read_matches(history, call, set),
            (ObjectState::Element(is_present), ObjectAction::Add) => *is_present = true,
            (ObjectState::Element(is_present), ObjectAction::Remove) => *is_present = false,
            (ObjectState::Element(is_present), ObjectAction::Contains) => {
                return !ok || (call.result != 0) == *is_present;
            }
            (ObjectState::Counter(sum), ObjectAction::Add) => {
                *sum += i128::from(call.argument);
                return !ok || call.result == NOTHING || *sum == i128::from(call.result);
            }
            (ObjectState::Counter(sum), ObjectAction::Read) => return !ok || *sum == i128::from(call.result),
            (ObjectState::Lock(held), ObjectAction::Acquire) => return !std::mem::replace(held, true),
            (ObjectState::Lock(held), ObjectAction::Release) => return std::mem::replace(held, false),
            (ObjectState::Registers(registers, others), ObjectAction::Transact) => {
                return transact(registers, *others, history, call);
            }
            (ObjectState::Text(text), ObjectAction::Put) => *text = string_value(history, call.argument),
            (ObjectState::Text(text), ObjectAction::Append) => text.push_str(&string_value(history, call.argument)),
            (ObjectState::Text(text), ObjectAction::Get) => return !ok || *text == string_value(history, call.result),
            (ObjectState::Owned { owner, times, most }, _) => return apply_owned_lock(owner, times, *most, call),
            (ObjectState::Fenced(holder, last), _) => return apply_fenced_lock(holder, last, call),
            (ObjectState::Permits { held, all, most }, _) => return apply_semaphore(held, all, *most, call),
            _ => return false,
        }
        true
    }
}

fn dequeue_min(queue: &mut BTreeMap<i64, u32>, call: &Call) -> bool {
    let Some(mut least) = queue.first_entry() else { return !call.is_ok() || call.result == NOTHING };
    let value = *least.key();
    *least.get_mut() -= 1;
    if *least.get() == 0 {
        least.remove();
    }
    !call.is_ok() || value == call.result
}

/// The elements that a whole read saw.
#[inline]
pub fn elements<'a>(history: &'a Objects, call: &Call) -> &'a [i64] {
    let list = history.list(call);
    if list == [NOTHING] { &[] } else { list }
}

fn read_matches(history: &Objects, call: &Call, set: &BTreeSet<i64>) -> bool {
    let list = elements(history, call);
    list.len() == set.len() && list.iter().all(|element| set.contains(element))
}

fn apply_owned_lock(owner: &mut u32, times: &mut u32, max_holds: u32, call: &Call) -> bool {
    let Call { action, process, .. } = *call;
    let is_allowed = match action {
        ObjectAction::Acquire => *times == 0 || *owner == process && *times < max_holds,
        ObjectAction::Release => *times > 0 && *owner == process,
        _ => false,
    };
    if is_allowed {
        *owner = process;
        *times = if action == ObjectAction::Acquire { *times + 1 } else { *times - 1 };
    }
    if is_allowed && *times == 0 {
        *owner = 0;
    }
    is_allowed
}

fn apply_fenced_lock(holder: &mut Option<u32>, last: &mut i64, call: &Call) -> bool {
    match call.action {
        ObjectAction::Acquire if holder.is_none() => {
            *holder = Some(call.process);
            !call.is_ok() || call.result == NOTHING || call.result > std::mem::replace(last, call.result)
        }
        ObjectAction::Release => holder.take() == Some(call.process),
        _ => false,
    }
}

fn apply_semaphore(held: &mut BTreeMap<u32, u32>, all: &mut u32, permits: u32, call: &Call) -> bool {
    let Call { action, process, .. } = *call;
    match action {
        ObjectAction::Acquire => {
            *held.entry(process).or_insert(0) += 1;
            *all += 1;
            *all <= permits
        }
        ObjectAction::Release => {
            let Some(times) = held.get_mut(&process) else { return false };
            *times -= 1;
            *all -= 1;
            if *times == 0 {
                held.remove(&process);
            }
            true
        }
        _ => false,
    }
}

/// The string that a value stands for.
pub(crate) fn string_value(history: &Objects, value: i64) -> String {
    if value == NOTHING { String::new() } else { history.show(value) }
}

/// Applies a multi-register transaction. An unknown register takes the value of its first read.
fn transact(registers: &mut BTreeMap<i64, i64>, initial: Option<i64>, history: &Objects, call: &Call) -> bool {
    for access in history.list(call).chunks_exact(3) {
        let writes = access[0] == 1;
        let key = access[1];
        let value = access[2];
        if writes {
            registers.insert(key, value);
        } else if call.is_ok() && *registers.entry(key).or_insert(initial.unwrap_or(value)) != value {
            return false;
        }
    }
    true
}
