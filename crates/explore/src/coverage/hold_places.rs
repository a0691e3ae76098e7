//! The places where threads can be held, by class, and how often each was tried.

use std::collections::{BTreeMap, BTreeSet};

use virtual_backend::activity::ReachedFunctions;

use crate::case::Case;
use crate::search_run::SearchRun;
use crate::space::BasePlan;

/// Parts of names that suggest shared state.
const SYNCHRONIZATION_WORDS: [&str; 16] = [
    "lock",
    "mutex",
    "latch",
    "acquire",
    "release",
    "commit",
    "abort",
    "wake",
    "signal",
    "notify",
    "publish",
    "snapshot",
    "checkpoint",
    "flush",
    "evict",
    "barrier",
];
/// The packages of Go's and Rust's own libraries that every program is full of.
const LIBRARY_PREFIXES: [&str; 7] = ["runtime", "internal/", "reflect.", "core::", "<core::", "alloc::", "<alloc::"];
/// The first elements of the paths of Go's standard packages.
const GO_PACKAGES: &str = "archive bufio bytes cmp compress container context crypto database debug embed encoding \
    errors expvar flag fmt go hash html image index internal io iter log maps math mime net os path plugin reflect \
    regexp runtime slices sort strconv strings sync syscall text time type: unicode unique vendor weak";
/// The namespaces of the standard libraries of Rust and C++.
const STANDARD_NAMESPACES: [&str; 5] = ["std::", "core::", "alloc::", "hashbrown::", "__gnu_cxx::"];
/// One try rarely shows a race.
pub(crate) const FEW_TRIES: u32 = 3;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PlaceClass {
    /// It ran first late in a load, or after a fault or an action.
    Rare,
    /// By its name, or by the system call before it.
    Synchronization,
    SystemCall,
    Other,
}

/// The functions and system calls that have run.
#[derive(Default)]
pub(crate) struct HoldPlaces {
    /// How many functions each executable or library has, and the names of those reached.
    pub modules: BTreeMap<String, (usize, BTreeSet<String>)>,
    pub classes: BTreeMap<PlaceClass, Vec<String>>,
    pub tries: BTreeMap<String, u32>,
    /// The same for the holds that stop only one thread at each place, for long. They look for other bugs.
    pub tries_of_each: BTreeMap<String, u32>,
    /// The most threads that a node has had.
    threads: usize,
    /// These two are of the first run, as if it had had the plan's rate.
    pub operations_per_second: u64,
    pub latency_us: f64,
}

impl HoldPlaces {
    /// Leaves the run only what is new.
    pub(crate) fn add(&mut self, run: &mut SearchRun, plan: &BasePlan) {
        self.threads = self.threads.max(run.threads);
        if self.operations_per_second == 0 {
            let operations = run.work.operations * run.rate_divisor(&plan.load);
            self.operations_per_second = (1000 * operations).div_ceil(run.work.load_ms.max(1));
            self.latency_us = run.work.latency_us;
        }
        let is_first = self.modules.is_empty();
        for (name, module) in &mut run.reach.modules {
            let (count, known) = self.modules.entry(name.clone()).or_default();
            *count = module.functions;
            module.reached.retain(|function| known.insert(function.clone()));
            module.late.retain(|function, _| module.reached.contains(function));
            module.near_locks.retain(|function| module.reached.contains(function));
            for function in &module.reached {
                if let Some(class) = classify(function, module, is_first) {
                    self.classes.entry(class).or_default().push(function.clone());
                }
            }
        }
        run.reach.modules.retain(|_, module| !module.reached.is_empty());
        let calls = self.classes.entry(PlaceClass::SystemCall).or_default();
        run.reach.holdable_calls.retain(|call| !calls.contains(call));
        calls.extend(run.reach.holdable_calls.iter().cloned());
        self.classes.retain(|_, places| !places.is_empty());
    }

    pub(crate) fn count_draws(&mut self, case: &Case) {
        for fault in &case.faults {
            let holds_once = fault.options.get("limit").is_some_and(|limit| limit == "1");
            let tries = if holds_once { &mut self.tries_of_each } else { &mut self.tries };
            fault.functions.iter().for_each(|function| *tries.entry(function.clone()).or_default() += 1);
        }
    }

    /// Whether a case has held at a place that has had few tries.
    pub(crate) fn has_new_place(&self, case: &Case) -> bool {
        case.effective_faults()
            .flat_map(|fault| &fault.functions)
            .any(|function| self.tries.get(function) <= Some(&FEW_TRIES))
    }

    /// Whether holding a thread can show anything.
    pub(crate) fn can_hold(&self) -> bool {
        self.threads > 1 && !self.classes.is_empty()
    }
}

fn classify(function: &str, module: &ReachedFunctions, is_in_first_run: bool) -> Option<PlaceClass> {
    if LIBRARY_PREFIXES.iter().any(|prefix| function.starts_with(prefix)) {
        None
    } else if !is_in_first_run || module.late.contains_key(function) {
        Some(PlaceClass::Rare)
    } else if module.near_locks.contains(function) || synchronization_words(function) > 0 {
        Some(PlaceClass::Synchronization)
    } else {
        Some(PlaceClass::Other)
    }
}

pub(crate) fn is_in_standard_library(function: &str) -> bool {
    let path = function.trim_start_matches(['<', '&']);
    let package = path.split(['.', '/']).next().filter(|package| package.len() < path.len());
    let is_of_go = |package: &str| GO_PACKAGES.split(' ').any(|standard| standard == package);
    // `go.etcd.io/bbolt` begins with a host, and `go/token` with a package.
    let has_host =
        path.split_once('/').is_some_and(|(first, _)| first.contains('.') && !first.contains(['[', '(', ':']));
    STANDARD_NAMESPACES.iter().any(|namespace| path.starts_with(namespace))
        || (!has_host && package.is_some_and(is_of_go))
}

pub(crate) fn synchronization_words(function: &str) -> usize {
    let name = function.to_lowercase().replace("block", "").replace("clock", "");
    SYNCHRONIZATION_WORDS.iter().filter(|word| name.contains(**word)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standard_libraries_are_told_from_the_program_and_its_dependencies() {
        let standard =
            ["net/http.(*conn).serve", "fmt.Fprint", "slices.Sort[go.shape.[]a/b.C]", "<std::fs::File>::sync"];
        assert_eq!(standard.map(is_in_standard_library), [true; 4]);
        let own = ["main.commit", "go.etcd.io/bbolt.(*Tx).Commit", "store/wal.Append", "raft::step", "log", "db+0x1f0"];
        assert_eq!(own.map(is_in_standard_library), [false; 6]);
    }
}
