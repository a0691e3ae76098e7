//! Decides linearizability of objects by trying every order, and generates small histories for
//! that. Shares nothing with the checkers.

use base::Rng;
use history::Outcome;
use history::object::{Call, NEVER, NOTHING, ObjectAction, Objects};

/// The state of any of the objects.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contents {
    /// Values in a queue, a stack or a set; holders of a lock.
    pub values: Vec<i64>,
    /// A sum, or the last token.
    pub number: i64,
}

/// The definition of an object: applies a call, and returns whether its result (or `list`) fits.
pub type Rule = fn(&mut Contents, call: &Call, list: &[i64]) -> bool;

/// Whether some order of the operations respects real time and satisfies the rule (Herlihy & Wing,
/// 1990). Indeterminate operations may be omitted or return anything; failed ones are omitted.
pub fn linearizable(history: &Objects, rule: Rule) -> bool {
    let calls: Vec<&Call> = history.calls.iter().filter(|call| call.outcome != Outcome::Fail).collect();
    assert!(calls.len() <= 16, "too many operations for brute force");
    extend(history, &calls, 0, &Contents::default(), rule)
}

fn extend(history: &Objects, calls: &[&Call], linearized: u32, contents: &Contents, rule: Rule) -> bool {
    let is_remaining = |i: &usize| linearized & (1 << i) == 0;
    let is_required = |i: &usize| is_remaining(i) && calls[*i].completed != NEVER;
    if !(0..calls.len()).any(|i| is_required(&i)) {
        return true;
    }
    (0..calls.len()).filter(is_remaining).any(|i| {
        let too_early = (0..calls.len()).filter(is_required).any(|j| calls[j].completed < calls[i].invoked);
        let mut after = contents.clone();
        !too_early
            && rule(&mut after, calls[i], history.list(calls[i]))
            && extend(history, calls, linearized | 1 << i, &after, rule)
    })
}

fn may_return(call: &Call, value: i64) -> bool {
    call.outcome != Outcome::Ok || call.result == value
}

/// First in, first out.
pub fn fifo(contents: &mut Contents, call: &Call, _list: &[i64]) -> bool {
    if call.action == ObjectAction::Enqueue {
        contents.values.push(call.argument);
        return true;
    }
    let first = if contents.values.is_empty() { NOTHING } else { contents.values.remove(0) };
    may_return(call, first)
}

/// Last in, first out.
pub fn stack(contents: &mut Contents, call: &Call, _list: &[i64]) -> bool {
    if call.action == ObjectAction::Push {
        contents.values.push(call.argument);
        return true;
    }
    may_return(call, contents.values.pop().unwrap_or(NOTHING))
}

/// A priority queue: smallest value first.
pub fn priority_queue(contents: &mut Contents, call: &Call, list: &[i64]) -> bool {
    contents.values.sort_unstable();
    fifo(contents, call, list)
}

/// A set.
pub fn set(contents: &mut Contents, call: &Call, list: &[i64]) -> bool {
    let is_member = contents.values.contains(&call.argument);
    match call.action {
        ObjectAction::Add => {
            contents.values.retain(|value| *value != call.argument);
            contents.values.push(call.argument);
            true
        }
        ObjectAction::Remove => {
            contents.values.retain(|value| *value != call.argument);
            true
        }
        ObjectAction::Contains => may_return(call, i64::from(is_member)),
        _ => {
            let mut members = contents.values.clone();
            let mut seen = list.to_vec();
            members.sort_unstable();
            seen.sort_unstable();
            call.outcome != Outcome::Ok || members == seen
        }
    }
}

/// A counter.
pub fn counter(contents: &mut Contents, call: &Call, _list: &[i64]) -> bool {
    if call.action == ObjectAction::Add {
        contents.number += call.argument;
        return true;
    }
    may_return(call, contents.number)
}

/// Whether this is the rule of a counter. It is tested by behaviour, because function addresses are
/// not unique.
fn is_counter(rule: Rule) -> bool {
    let mut contents = Contents::default();
    let add = Call { argument: 7, ..Call::new(0, ObjectAction::Add, 0, 0) };
    rule(&mut contents, &add, &[]) && contents.number == 7
}

/// A lock that anyone may release.
pub fn mutex(contents: &mut Contents, call: &Call, _list: &[i64]) -> bool {
    let free = contents.number == 0;
    contents.number = i64::from(call.action == ObjectAction::Acquire);
    free == (call.action == ObjectAction::Acquire)
}

/// A lock that its holder may take again.
pub fn reentrant(contents: &mut Contents, call: &Call, _list: &[i64]) -> bool {
    let process = i64::from(call.process);
    if call.action == ObjectAction::Acquire {
        contents.values.push(process);
        return contents.values.iter().all(|holder| *holder == process);
    }
    contents.values.pop() == Some(process)
}

/// A lock that only its holder releases.
pub fn owned(contents: &mut Contents, call: &Call, list: &[i64]) -> bool {
    reentrant(contents, call, list) && contents.values.len() <= 1
}

/// An owned lock with increasing fencing tokens. An unknown token constrains nothing.
pub fn fenced(contents: &mut Contents, call: &Call, list: &[i64]) -> bool {
    let has_token = call.action == ObjectAction::Acquire && call.outcome == Outcome::Ok && call.result != NOTHING;
    // `number` is the smallest possible next token.
    let token_increases = !has_token || call.result >= contents.number;
    contents.number = if has_token { call.result + 1 } else { contents.number };
    token_increases && owned(contents, call, list)
}

/// Two permits.
pub fn semaphore(contents: &mut Contents, call: &Call, _list: &[i64]) -> bool {
    let process = i64::from(call.process);
    if call.action == ObjectAction::Acquire {
        contents.values.push(process);
        return contents.values.len() <= 2;
    }
    let held = contents.values.iter().position(|holder| *holder == process);
    held.map(|at| contents.values.remove(at)).is_some()
}

/// An append-only string of digits, kept as a number. Arguments contain no zeros.
pub fn digits(contents: &mut Contents, call: &Call, _list: &[i64]) -> bool {
    match call.action {
        ObjectAction::Put => contents.number = call.argument,
        ObjectAction::Append => contents.number = format!("{}{}", contents.number, call.argument).parse().unwrap_or(-1),
        _ => return may_return(call, if contents.number == 0 { NOTHING } else { contents.number }),
    }
    true
}

/// The value of a register of [`registers`] before its first access.
pub const UNKNOWN: i64 = -1;

/// Three registers with transactions. The first read of each determines its initial value.
pub fn registers(contents: &mut Contents, call: &Call, list: &[i64]) -> bool {
    contents.values.resize(3, UNKNOWN);
    list.chunks(3).all(|access| {
        let register = &mut contents.values[access[1] as usize];
        let is_unanswered_read = access[0] == 0 && call.outcome != Outcome::Ok;
        if access[0] == 1 || (*register == UNKNOWN && !is_unanswered_read) {
            *register = access[2];
        }
        is_unanswered_read || *register == access[2]
    })
}

/// The parameters of [`random_objects`].
#[derive(Clone, Copy, Debug)]
pub struct ObjectMix {
    /// The rule of the object.
    pub rule: Rule,
    /// The actions to draw from.
    pub actions: &'static [ObjectAction],
    /// Operations, at most.
    pub operations: u64,
    /// Whether inserted values are unique; otherwise they are drawn from three.
    pub unique: bool,
    /// Share of unknown outcomes.
    pub pending: f64,
    /// Share of results or times that are falsified after the execution.
    pub lies: f64,
    /// Each process runs one operation at a time, and gets a new id after an unknown outcome.
    pub sequential: bool,
}

/// A random history: a sequential execution with an interval around each operation, some of them
/// falsified. The range of times is small, so that events coincide.
pub fn random_objects(rng: &mut Rng, mix: ObjectMix) -> Objects {
    let count = rng.within(2..=mix.operations);
    let mut contents = Contents::default();
    let mut calls: Vec<(Call, Vec<i64>)> = Vec::new();
    // The id and the last completion time of each process.
    let mut processes = [(0, 0), (1, 0), (2, 0)];
    let adds_one = mix.unique && is_counter(mix.rule);
    for i in 0..count {
        let at = i * 3 + 10;
        let mut call =
            Call::new(rng.below(3) as u32, *rng.pick(mix.actions), at - rng.within(0..=8), at + rng.within(0..=8));
        let slot = rng.below(3) as usize;
        if mix.sequential {
            if processes[slot].1 >= at {
                continue;
            }
            call.process = processes[slot].0;
            call.invoked = call.invoked.max(processes[slot].1 + 1);
            processes[slot].1 = call.completed;
        }
        call.argument = match call.action {
            ObjectAction::Contains | ObjectAction::Remove => rng.within(1..=count) as i64,
            ObjectAction::Enqueue | ObjectAction::Push | ObjectAction::Add if adds_one => 1,
            ObjectAction::Enqueue | ObjectAction::Push | ObjectAction::Add if mix.unique => i as i64 + 1,
            ObjectAction::Enqueue | ObjectAction::Push | ObjectAction::Add => rng.within(1..=3) as i64,
            _ => NOTHING,
        };
        let pending = rng.chance(mix.pending);
        let took_effect = !pending || rng.chance(0.5);
        let list = if took_effect { execute(&mut contents, &mut call, mix.rule) } else { Some(Vec::new()) };
        let Some(mut list) = list else { continue };
        if pending {
            call.outcome = Outcome::Info;
            call.result = NOTHING;
            processes[slot].0 += if mix.sequential { 3 } else { 0 };
            list.clear();
        }
        calls.push((call, list));
    }
    for (call, list) in &mut calls {
        if rng.chance(mix.lies) {
            falsify(rng, call, list, count);
        }
    }
    let mut history = Objects::default();
    calls.sort_by_key(|(call, _)| call.invoked);
    calls.iter().for_each(|(call, list)| history.push(*call, list));
    history
}

/// Executes a call by finding a result that fits the rule; `None` if there is none.
fn execute(contents: &mut Contents, call: &mut Call, rule: Rule) -> Option<Vec<i64>> {
    let mut list = Vec::new();
    if call.action == ObjectAction::Read && contents.number == 0 {
        list.clone_from(&contents.values);
    }
    // A fenced lock returns the smallest token rather than none.
    let token =
        (rule as usize == fenced as Rule as usize && call.action == ObjectAction::Acquire).then_some(contents.number);
    let candidates = [NOTHING, 0, 1, contents.number].into_iter().chain(contents.values.clone());
    let candidates = token.into_iter().chain(candidates);
    for result in candidates {
        let mut after = contents.clone();
        call.result = result;
        if rule(&mut after, call, &list) {
            if rule as usize == set as Rule as usize && call.action == ObjectAction::Read {
                call.result = NOTHING;
            }
            *contents = after;
            return Some(list);
        }
    }
    None
}

fn falsify(rng: &mut Rng, call: &mut Call, list: &mut Vec<i64>, count: u64) {
    let false_value = rng.below(count + 1) as i64;
    match call.action {
        ObjectAction::Dequeue | ObjectAction::Pop => call.result = if false_value == 0 { NOTHING } else { false_value },
        // An indeterminate result cannot be falsified.
        ObjectAction::Contains if call.result == NOTHING => {}
        ObjectAction::Contains => call.result = 1 - call.result,
        ObjectAction::Acquire if call.result > 0 && rng.chance(0.7) => call.result = false_value,
        ObjectAction::Acquire => call.action = ObjectAction::Release,
        ObjectAction::Release => call.action = ObjectAction::Acquire,
        ObjectAction::Read if call.outcome != Outcome::Ok => {}
        ObjectAction::Read if call.result != NOTHING => call.result = false_value,
        ObjectAction::Read if list.is_empty() => list.push(false_value),
        ObjectAction::Read => drop(list.pop()),
        _ => {
            let delay = rng.within(0..=6);
            call.invoked += delay;
            call.completed += delay;
        }
    }
}
