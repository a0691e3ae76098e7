//! Checks locks and semaphores that belong to a process. For sequential processes `O(n log n)`, and
//! linear on nearly ordered histories.
//!
//! A process certainly holds from the end of its acquire to the start of its release, and need not
//! hold longer. So a lock is linearizable if and only if these spans do not overlap, and a
//! semaphore if they never outnumber the permits. Fencing tokens also fix the order of the holders.
//!
//! An acquire with unknown outcome is left out, and such a release may take effect at once. The
//! exact search decides if a process continues after one of these, runs two operations at a time,
//! or releases what it does not hold.

use crate::report::words::client;
use crate::search::SequentialModel;
use history::object::{Call, NEVER, NOTHING, ObjectAction, Objects};
use history::verdicts::sort::sort_nearly_sorted;
use history::verdicts::{AnomalyType, Options};

use super::model::{Fenced, Reentrant, Semaphore};
use super::search::{ObjectCall, decide as search};
use super::values::Values;
use super::{Exactness, Findings, KeyHistory, Object, Violation, each_key};

/// A lock that its holder releases.
pub const OWNED_MUTEX: Object = Object {
    name: "owned-mutex",
    summary: "a lock is held by one process at a time, and only that process releases it",
    exactness: Exactness::Exact,
    decide: |history, options| reentrant(history, options, 1),
};

/// A lock that its holder may take again.
pub const REENTRANT_MUTEX: Object = Object {
    name: "reentrant-mutex",
    summary: "a lock is held by one process at a time, which may take it again",
    exactness: Exactness::Exact,
    decide: |history, options| reentrant(history, options, u32::MAX),
};

/// A lock with fencing tokens.
pub const FENCED_MUTEX: Object = Object {
    name: "fenced-mutex",
    summary: "a lock is held by one process at a time, and every holder has a greater token",
    exactness: Exactness::Exact,
    decide: |history, options| check_key(history, options, &Fenced, FENCED, by_token),
};

/// A semaphore of two permits (Jepsen's default).
pub const SEMAPHORE: Object = Object {
    name: "semaphore",
    summary: "at most two permits are held at a time",
    exactness: Exactness::Exact,
    decide: |history, options| semaphore(history, options, 2),
};

/// Checks a lock that its holder may acquire up to `max_holds` times.
pub fn reentrant(history: &Objects, options: &Options, max_holds: u32) -> Findings {
    let rule = LockRule { max_holds, nested: true, tokens: false };
    check_key(history, options, &Reentrant { most: max_holds }, rule, |holds| overlap(holds, 1))
}

/// Checks a semaphore with this many permits.
pub fn semaphore(history: &Objects, options: &Options, permits: u32) -> Findings {
    let rule = LockRule { max_holds: u32::MAX, nested: false, tokens: false };
    check_key(history, options, &Semaphore { permits }, rule, |holds| overlap(holds, permits as usize))
}

/// The rules of a lock.
#[derive(Clone, Copy)]
struct LockRule {
    /// The maximum hold count of a process.
    max_holds: u32,
    /// Whether nested acquires count as one hold.
    nested: bool,
    /// Whether every acquire gives a token.
    tokens: bool,
}

const FENCED: LockRule = LockRule { max_holds: 1, nested: true, tokens: true };

fn check_key<M>(
    history: &Objects,
    options: &Options,
    model: &M,
    rule: LockRule,
    conflict: impl Fn(Vec<Hold>) -> Option<Conflict> + Sync,
) -> Findings
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>> + Sync,
{
    each_key(history, options, &|part| match Holds::gather(part, rule) {
        Some(holds) => {
            let mut findings = search_witness(part, options, model, conflict(holds));
            // A semaphore may have several holders.
            if rule.nested {
                findings.found.iter_mut().for_each(|found| reword_for_locks(part.history, found));
            }
            findings
        }
        None => search(part, options, model, true),
    })
}

/// Searches for the witness among the processes of a conflict only.
fn search_witness<M>(part: KeyHistory<'_>, options: &Options, model: &M, conflict: Option<Conflict>) -> Findings
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>> + Sync,
{
    let Some(Conflict { processes, until }) = conflict else { return Findings::default() };
    let involved = part.happened().filter(|(_, call)| call.invoked <= until && processes.contains(&call.process));
    let indices: Vec<u32> = involved.map(|(i, _)| i as u32).collect();
    let findings = search(KeyHistory { indices: &indices, ..part }, options, model, true);
    if findings.is_empty() { search(part, options, model, true) } else { findings }
}

/// Rewords a violation between two holders: the lock was held twice, or tokens did not grow.
fn reword_for_locks(history: &Objects, found: &mut Violation) {
    let calls: Vec<&Call> = found.witness.iter().map(|&i| &history.calls[i as usize]).collect();
    let acquired: Vec<&Call> =
        calls.iter().copied().filter(|call| call.action == ObjectAction::Acquire && call.is_ok()).collect();
    let released = |acquire: &Call| {
        let releases =
            calls.iter().filter(|call| call.action == ObjectAction::Release && call.process == acquire.process);
        releases.map(|call| call.invoked).filter(|at| *at > acquire.completed).min().unwrap_or(NEVER)
    };
    for (index, later) in acquired.iter().enumerate() {
        for earlier in &acquired[..index] {
            let [first, second] = [earlier, later].map(|call| client(&history.labels, call.process));
            let [before, after] = [earlier, later].map(|call| history.show(call.result));
            let has_tokens = earlier.result != NOTHING && later.result != NOTHING;
            if later.completed < released(earlier) && earlier.completed < released(later) && first != second {
                found.kind = AnomalyType::LockHeldTwice;
                found.because = format!("{second} was given the lock while {first} held it");
            } else if has_tokens && later.result <= earlier.result && earlier.completed < later.invoked {
                found.kind = AnomalyType::TokenDidNotGrow;
                found.because = format!("{second} was given token {after} after {first} had been given token {before}");
            } else {
                continue;
            }
            return;
        }
    }
}

/// The span from an acquire to its release.
#[derive(Clone, Copy)]
struct Hold {
    process: u32,
    token: i64,
    /// Invocation and completion of both.
    acquire: (u64, u64),
    release: (u64, u64),
}

/// Processes whose operations up to `until` contradict each other.
struct Conflict {
    processes: Vec<u32>,
    until: u64,
}

#[derive(Clone, Copy, Default)]
struct ProcessState {
    busy_until: Option<u64>,
    /// Its hold count.
    depth: u32,
}

struct Holds {
    all: Vec<Hold>,
    /// By process: the stack of its open holds.
    open: Vec<Vec<usize>>,
    processes: Vec<ProcessState>,
    values: Values,
}

impl Holds {
    /// The holds of all processes. `None`: a process is not sequential, or misuses the lock.
    fn gather(part: KeyHistory<'_>, rule: LockRule) -> Option<Vec<Hold>> {
        let mut holds =
            Holds { all: Vec::new(), open: Vec::new(), processes: Vec::new(), values: Values::new(part.indices.len()) };
        for (_, call) in part.happened() {
            holds.add(call, rule)?;
        }
        Some(holds.all)
    }

    fn add(&mut self, call: &Call, rule: LockRule) -> Option<()> {
        let number = self.values.number(call.process.into());
        if number == self.processes.len() {
            self.processes.push(ProcessState::default());
            self.open.push(Vec::new());
        }
        let process = &mut self.processes[number];
        if process.busy_until.is_some_and(|until| call.invoked <= until) {
            return None;
        }
        process.busy_until = Some(call.completed);
        let span = (call.invoked, call.completed);
        match call.action {
            // An acquire that may not have happened is best left out.
            ObjectAction::Acquire if !call.is_ok() => {}
            ObjectAction::Acquire => {
                process.depth += 1;
                if process.depth > rule.max_holds || (rule.tokens && call.result == NOTHING) {
                    return None;
                }
                if process.depth == 1 || !rule.nested {
                    self.open[number].push(self.all.len());
                    let never = (NEVER, NEVER);
                    let hold = Hold { process: call.process, token: call.result, acquire: span, release: never };
                    self.all.push(hold);
                }
            }
            ObjectAction::Release if process.depth == 0 => return if call.is_ok() { None } else { Some(()) },
            ObjectAction::Release => {
                process.depth -= 1;
                if process.depth == 0 || !rule.nested {
                    self.all[self.open[number].pop()?].release = span;
                }
            }
            _ => return None,
        }
        Some(())
    }
}

/// The first instant at which more than `permits` are certainly held.
fn overlap(mut holds: Vec<Hold>, permits: usize) -> Option<Conflict> {
    sort_nearly_sorted(&mut holds, |hold| hold.acquire.1);
    // The end and the process of each current hold.
    let mut held: Vec<(u64, u32)> = Vec::new();
    for hold in holds {
        held.retain(|(end, _)| *end > hold.acquire.1);
        held.push((hold.release.0, hold.process));
        if held.len() > permits {
            let processes = held.into_iter().map(|(_, process)| process).collect();
            return Some(Conflict { processes, until: hold.acquire.1 });
        }
    }
    None
}

/// The first holder that cannot follow one with a smaller token.
fn by_token(mut holds: Vec<Hold>) -> Option<Conflict> {
    sort_nearly_sorted(&mut holds, |hold| hold.token);
    let mut held_until = 0;
    let mut last_holder = 0;
    for (i, hold) in holds.iter().enumerate() {
        let is_duplicate = i > 0 && holds[i - 1].token == hold.token;
        let previous = if is_duplicate { holds[i - 1].process } else { last_holder };
        if is_duplicate || hold.acquire.1 < held_until {
            return Some(Conflict { processes: vec![previous, hold.process], until: NEVER });
        }
        if hold.release.0.max(hold.acquire.0) > held_until {
            held_until = hold.release.0.max(hold.acquire.0);
            last_holder = hold.process;
        }
    }
    None
}
