//! `guarded-file`: processes acquire the lock of a file, write to it with their fencing token, read
//! it, and release the lock.
//!
//! **Object**: files that locks guard. **Guarantee under test**: each holder has a greater token
//! than all before, and writes of a former holder are refused. **Anomalies**: writes of holders
//! that have lost their lock, reads that miss a write. **Final reads**: every file that was
//! written.
//!
//! A lock can be lost without a release, because leases expire. Its holder learns that when an
//! operation is refused. After an `info` outcome a process continues as a new holder. Without
//! leases its old lock stays taken, so processes move on to new files after a while.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use history::{Answer, Datum, ErrorKind, Function, Invocation, Outcome};

use crate::choice::{Choice, keys_field, value};
use crate::{Generator, Workload};

/// After this many operations on a file, all processes move to new files.
const OPERATIONS_PER_FILE: u64 = 500;

/// How many operations a holder performs before it releases.
const USES: u32 = 6;

/// The registry's entry.
pub static GUARDED_FILE: Workload = Workload {
    name: "guarded-file",
    object: "guarded-file",
    about: "processes write to files with the fencing tokens of their locks, and read them",
    reveals: "writes of holders that have lost their lock, tokens that do not grow, stale reads",
    functions: &[Function::Acquire, Function::Write, Function::Read, Function::Release],
    options: &[keys_field("3", "How many files are used at a time.")],
    build: |section, seed| {
        // The mix of a holder's operations.
        let choice = Choice::from_plan(section, seed, [("write", 0.5), ("read", 0.5)], GUARDED_FILE.options)?;
        let (held, incarnations, written) = Default::default();
        Some(Box::new(GuardedFileGenerator { choice, held, incarnations, written }))
    },
};

const WRITE: usize = 0;

struct GuardedFileGenerator {
    choice: Choice<2>,
    /// The lock that each process holds.
    held: BTreeMap<u32, HeldLock>,
    /// Each process's number of `info` outcomes, after each of which it is a new holder.
    incarnations: BTreeMap<u32, u32>,
    /// The files with an acknowledged write.
    written: BTreeSet<u32>,
}

struct HeldLock {
    file: u32,
    token: Datum,
    /// The operations left before the release.
    uses: u32,
}

impl GuardedFileGenerator {
    fn name(&self, process: u32) -> Datum {
        let incarnation = self.incarnations.get(&process).copied().unwrap_or(0);
        Datum::Text(format!("{process}.{incarnation}").into())
    }
}

impl Generator for GuardedFileGenerator {
    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        let invoke = |function, file, value: Datum| Invocation::new("guarded-file", function, file, value);
        let name = self.name(process);
        let writes = self.choice.function(index) == WRITE;
        match self.held.get_mut(&process) {
            Some(HeldLock { file, uses: 0, .. }) => invoke(Function::Release, *file, name),
            Some(HeldLock { file, token, uses }) => {
                *uses -= 1;
                if writes {
                    invoke(Function::Write, *file, [token.clone(), value(index)].into())
                } else {
                    invoke(Function::Read, *file, token.clone())
                }
            }
            None => {
                let files = self.choice.keys().end;
                let generation = (index / (OPERATIONS_PER_FILE * u64::from(files))) as u32;
                let file = generation * files + self.choice.key(index);
                // Some reads are made without the lock.
                if index.is_multiple_of(4) {
                    invoke(Function::Read, file, Datum::Nil)
                } else {
                    invoke(Function::Acquire, file, name)
                }
            }
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.written.iter().map(|file| Invocation::new("guarded-file", Function::Read, *file, Datum::Nil)).collect()
    }

    fn listens(&self) -> bool {
        true
    }

    fn on_complete(&mut self, process: u32, invoked: &Invocation, answer: &mut Answer, _now: Option<Time>) {
        let refused = answer.completion.error == ErrorKind::Precondition;
        match (invoked.request.function, answer.completion.outcome) {
            (_, Outcome::Info) => {
                self.held.remove(&process);
                *self.incarnations.entry(process).or_default() += 1;
            }
            (Function::Acquire, Outcome::Ok) => {
                self.held.insert(process, HeldLock { file: invoked.request.key, token: answer.value(), uses: USES });
            }
            // An unreachable system leaves the lock held.
            (Function::Release, Outcome::Fail) if !refused => {}
            (Function::Release, _) => _ = self.held.remove(&process),
            (Function::Write, Outcome::Fail) if refused => _ = self.held.remove(&process),
            (Function::Write, Outcome::Ok) => _ = self.written.insert(invoked.request.key),
            _ => {}
        }
    }
}
