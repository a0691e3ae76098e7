//! `fenced-mutex`: processes acquire and release locks that return a fencing token.
//!
//! **Object**: locks. **Guarantee under test**: one holder at a time, each with a greater token
//! than all before. **Anomalies**: locks that are held twice, tokens that do not grow. **Final
//! reads**: none.
//!
//! Whether a process acquires or releases depends on its last response. After an `info` outcome the
//! holder is unknown and the lock may stay taken forever, so processes move on to new locks after a
//! while.

use std::collections::BTreeMap;

use base::Time;
use history::{Answer, Datum, ErrorKind, Function, Invocation, Outcome};

use crate::choice::{Choice, keys_field};
use crate::{Generator, Workload};

/// After this many operations on a lock, all processes move to new locks.
const OPERATIONS_PER_LOCK: u64 = 500;

/// The registry's entry.
pub static FENCED_MUTEX: Workload = Workload {
    name: "fenced-mutex",
    object: "lock",
    about: "processes acquire locks, which give them fencing tokens, and release them",
    reveals: "locks that are held twice, tokens that do not grow",
    functions: &[Function::Acquire, Function::Release],
    options: &[keys_field("3", "How many locks are used at a time.")],
    build: |section, seed| {
        let choice = Choice::from_plan(section, seed, [("acquire", 1.0)], FENCED_MUTEX.options)?;
        Some(Box::new(FencedMutexGenerator { choice, held: BTreeMap::new(), incarnations: BTreeMap::new() }))
    },
};

struct FencedMutexGenerator {
    choice: Choice<1>,
    /// The lock that each process holds.
    held: BTreeMap<u32, u32>,
    /// Each process's number of `info` outcomes, after each of which it is a new holder.
    incarnations: BTreeMap<u32, u32>,
}

impl FencedMutexGenerator {
    fn holder(&self, process: u32) -> Datum {
        let incarnation = self.incarnations.get(&process).copied().unwrap_or(0);
        Datum::Text(format!("{process}.{incarnation}").into())
    }
}

impl Generator for FencedMutexGenerator {
    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        if let Some(lock) = self.held.get(&process) {
            return Invocation::new("lock", Function::Release, *lock, self.holder(process));
        }
        let locks = self.choice.keys().end;
        let generation = (index / (OPERATIONS_PER_LOCK * u64::from(locks))) as u32;
        let lock = generation * locks + self.choice.key(index);
        Invocation::new("lock", Function::Acquire, lock, self.holder(process))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    fn listens(&self) -> bool {
        true
    }

    fn on_complete(&mut self, process: u32, invoked: &Invocation, answer: &mut Answer, _now: Option<Time>) {
        match (invoked.request.function, answer.completion.outcome) {
            (Function::Acquire, Outcome::Ok) => _ = self.held.insert(process, invoked.request.key),
            // An unreachable system leaves the lock held.
            (Function::Release, Outcome::Fail) if answer.completion.error != ErrorKind::Precondition => {}
            (_, Outcome::Fail | Outcome::Ok) => _ = self.held.remove(&process),
            (_, Outcome::Info) => {
                self.held.remove(&process);
                *self.incarnations.entry(process).or_default() += 1;
            }
        }
    }
}
