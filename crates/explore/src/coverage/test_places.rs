//! The places where the threads of test commands can be held, by class.

use std::collections::{BTreeMap, BTreeSet};

use crate::coverage::hold_places::synchronization_words;
use crate::search_run::SearchRun;

const SYSTEM_LIBRARIES: [&str; 6] = ["libc.", "libm.", "libpthread", "libstdc++", "libgcc", "libz."];
const JAVA_LIBRARIES: [&str; 8] =
    ["libjvm", "libjava", "libjli", "libjimage", "libnio", "libnet.", "libzip", "libjsvml"];
/// The entries through which Java code calls the virtual machine.
const JAVA_ENTRIES: [&str; 7] = [
    "InterpreterRuntime::resolve_from_cache",
    "InterpreterRuntime::_new",
    "InterpreterRuntime::monitor",
    "Unsafe_Park",
    "Unsafe_Unpark",
    "Unsafe_CompareAnd",
    "JVM_Monitor",
];
/// The first names of paths in the standard libraries of Rust, C++ and Go.
const STANDARD_PACKAGES: [&str; 35] = [
    "crypto",
    "go",
    "log",
    "std",
    "core",
    "alloc",
    "test",
    "hashbrown",
    "__rustc",
    "__gnu_cxx",
    "bufio",
    "bytes",
    "compress",
    "context",
    "encoding",
    "errors",
    "flag",
    "fmt",
    "hash",
    "internal",
    "io",
    "math",
    "os",
    "path",
    "reflect",
    "regexp",
    "sort",
    "strconv",
    "strings",
    "sync",
    "syscall",
    "testing",
    "time",
    "type",
    "unicode",
];
/// An optimiser inlines the body of a thread into these.
const THREAD_BODIES: [&str; 3] = ["__rust_begin_short_backtrace", "vtable.shim", "_M_run"];
const GO_OPERATIONS: [&str; 7] = ["chansend", "chanrecv", "closechan", "selectgo", "newproc", "mapassign", "mapaccess"];
/// The C library calls the last two right after it has created a thread: in the old one, and in the new one.
const THREAD_STARTS: [&str; 4] = ["pthread_create", "pthread_join", "pthread_attr_destroy", "__ctype_init"];
const SYNCHRONIZATION_WORDS: [&str; 5] = ["atomic", "sync.", "sync::", "pthread_cond", "sem_"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TestPlaceClass {
    /// The code of the project and its dependencies.
    Own,
    Synchronization,
    /// Code of an interpreter, which may run between any two steps of the test.
    Interpreter,
    /// Holds here keep threads apart, so they would hide the races at other places.
    ThreadStart,
    SystemCall,
    Library,
}

#[derive(Default)]
pub(crate) struct TestPlaces {
    known: BTreeSet<String>,
    pub classes: BTreeMap<TestPlaceClass, Vec<String>>,
    pub has_python: bool,
    pub has_go: bool,
    pub has_java: bool,
    pub has_rust: bool,
    /// The switch points of the latest order with each `limit`.
    pub switch_points: BTreeMap<u64, u64>,
    /// About how often each place is called in a run.
    calls: BTreeMap<String, u64>,
}

impl TestPlaces {
    /// Leaves the run only what is new.
    pub(crate) fn add(&mut self, run: &mut SearchRun) {
        for (module, places) in &mut run.reach.test_threads.places {
            places.retain(|place| self.known.insert(place.clone()));
            self.has_python |= module.contains("python");
            let is_go = places.iter().any(|place| begins_with_any(place, &["runtime.", "sync.", "syscall."]));
            self.has_java |= module.starts_with("libjvm");
            self.has_go |= is_go;
            self.has_rust |= places.iter().any(|place| place.contains("__rust_"));
            // Go's names without a package are assembly of its runtime.
            for place in places.iter().filter(|place| !is_go || place.contains('.')) {
                if let Some(class) = classify(module, place) {
                    self.classes.entry(class).or_default().push(place.clone());
                }
            }
        }
        run.reach.test_threads.places.retain(|_, places| !places.is_empty());
        self.estimate_calls(run);
        if let Some(order) = run.case.thread_order.as_ref().filter(|order| !order.is_for_nodes) {
            self.switch_points.insert(order.limit, run.reach.test_threads.switch_points);
        }
    }

    fn estimate_calls(&mut self, run: &SearchRun) {
        let Some(hold) = &run.case.test_hold else { return };
        let threads = &run.reach.test_threads;
        let seen = 100 * threads.held / (hold.percent * hold.functions.len() as u64).max(1);
        let has_used_its_time = threads.held_for.as_millis() >= u128::from(hold.total_ms);
        let estimate = if has_used_its_time { 2 * (hold.calls.start + seen + 1) } else { seen };
        for function in &hold.functions {
            let calls = self.calls.entry(function.clone()).or_default();
            *calls = estimate.max(*calls);
        }
    }

    /// About how many calls these places have together, as far as holds have shown that.
    pub(crate) fn calls_of(&self, places: &[String]) -> u64 {
        places.iter().filter_map(|place| self.calls.get(place)).sum()
    }

    /// Whether more than shells has run at once.
    pub(crate) fn has_functions(&self) -> bool {
        self.classes.keys().any(|class| *class != TestPlaceClass::SystemCall)
    }
}

fn classify(module: &str, place: &str) -> Option<TestPlaceClass> {
    if module.is_empty() {
        return Some(TestPlaceClass::SystemCall);
    }
    if module.starts_with("ld-") || module == "java" || place.ends_with(".init") || place.contains(".init.") {
        return None;
    }
    if THREAD_STARTS.contains(&place) {
        return Some(TestPlaceClass::ThreadStart);
    }
    if begins_with_any(module, &JAVA_LIBRARIES) {
        return begins_with_any(place, &JAVA_ENTRIES).then_some(TestPlaceClass::Interpreter);
    }
    if let Some(name) = place.strip_prefix("runtime.").or(place.strip_prefix("runtime/")) {
        return begins_with_any(name, &GO_OPERATIONS).then_some(TestPlaceClass::Synchronization);
    }
    let package = place.trim_start_matches(['<', '&']).split([':', '.', '/']).next().unwrap_or(place);
    let is_standard = package != place && STANDARD_PACKAGES.contains(&package);
    let is_python = module.contains("python");
    let is_foreign = is_standard || is_python || begins_with_any(module, &SYSTEM_LIBRARIES);
    Some(if !is_foreign || contains_any(place, &THREAD_BODIES) {
        TestPlaceClass::Own
    } else if synchronization_words(place) > 0 || contains_any(place, &SYNCHRONIZATION_WORDS) {
        TestPlaceClass::Synchronization
    } else if is_python {
        TestPlaceClass::Interpreter
    } else {
        TestPlaceClass::Library
    })
}

fn begins_with_any(name: &str, starts: &[&str]) -> bool {
    starts.iter().any(|start| name.starts_with(start))
}

fn contains_any(name: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| name.contains(part))
}

#[cfg(test)]
mod tests {
    use super::TestPlaceClass::{Library, Own, Synchronization};
    use super::*;

    #[test]
    fn the_code_of_a_project_is_told_from_that_of_its_language() {
        for (place, class) in [
            ("hash", Some(Own)),
            ("bank::Account::withdraw", Some(Own)),
            ("example.com/bank.(*Account).Withdraw", Some(Own)),
            ("std::sync::poison::mutex::Mutex<T>::lock", Some(Synchronization)),
            ("runtime.chansend1", Some(Synchronization)),
            ("<alloc::vec::Vec<T> as core::ops::drop::Drop>::drop", Some(Library)),
            ("runtime.mallocgc", None),
        ] {
            assert_eq!(classify("bank", place), class, "{place}");
        }
    }
}
