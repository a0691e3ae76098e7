//! Reads the first panic, fatal error, data race or dump in the output of a Go test. Go prints the reason
//! first and then all stacks, so the end of the output says little.

use serde::{Deserialize, Serialize};

const RACE_HEADING: &str = "WARNING: DATA RACE";
/// A test that hangs gets this signal. Go itself reports no deadlock while any timer is set.
const DUMP_HEADING: &str = "SIGQUIT: quit";
/// Only another goroutine or a timer ends these states.
const BLOCKED_STATES: [&str; 4] = ["[chan ", "[select", "[semacquire", "[sync."];
const PROGRESS_PREFIXES: [&str; 4] = ["--- PASS: ", "--- FAIL: ", "=== RUN ", "ok  \t"];
const MAX_STACKS: usize = 6;
/// A goroutine waits or panics in these, but the bug is in their caller.
const STANDARD_PREFIXES: [&str; 8] =
    ["runtime.", "runtime/", "internal/", "sync.", "sync/", "testing.", "time.", "panic("];

/// Why Go has ended or failed a test.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct GoCrash {
    /// Like `panic: send on closed channel`, or `data race between a.go:7 and a.go:9`.
    pub reason: String,
    /// The test that has failed for it, if Go names one.
    pub test: Option<String>,
    /// Whether it is a report of the race detector.
    pub is_race: bool,
    /// The heading of each distinct stack, with its innermost frame of the user's code.
    #[serde(skip)]
    pub stacks: Vec<String>,
}

#[derive(Default)]
pub(crate) struct GoCrashReader {
    crash: Option<GoCrash>,
    has_stack: bool,
    has_active_goroutine: bool,
    is_complete: bool,
    has_package_ended: bool,
    last_failed_test: Option<String>,
    /// That of the current stack, until it has had a frame of the user.
    heading: Option<String>,
    previous_line: String,
    /// The file and line for each of `stacks`.
    places: Vec<String>,
}

impl GoCrashReader {
    pub fn read(&mut self, raw_line: &str) {
        let line = raw_line.trim();
        self.has_package_ended |= self.has_stack && line.starts_with("FAIL\t");
        let is_fatal = self.crash.as_ref().is_some_and(|crash| !crash.is_race);
        if is_fatal && !self.has_package_ended && PROGRESS_PREFIXES.iter().any(|start| line.starts_with(start)) {
            // The tests go on, so it was only logged.
            *self = GoCrashReader::default();
        }
        if let Some(rest) = line.strip_prefix("--- FAIL: ") {
            self.note_failed_test(rest.split(' ').next().unwrap_or(rest));
        } else if ["panic: ", "fatal error: ", RACE_HEADING, DUMP_HEADING]
            .iter()
            .any(|start| raw_line.starts_with(start))
        {
            self.begin(line);
        } else if self.crash.is_some() && !self.is_complete && !self.has_package_ended {
            self.read_stack(line);
        }
    }

    /// `None` without a stack, since other programs print such reasons too.
    pub fn finish(self) -> Option<GoCrash> {
        if !self.has_stack {
            return None;
        }
        let mut crash = self.crash?;
        if crash.is_race {
            // Either access may come first.
            let mut places = Vec::from_iter(self.places.iter().filter_map(|place| place.rsplit('/').next()));
            places.sort_unstable();
            places.dedup();
            crash.reason = match places[..] {
                [] => "data race".into(),
                [only] => format!("data race at {only}"),
                [first, second, ..] => format!("data race between {first} and {second}"),
            };
        } else if crash.reason == DUMP_HEADING {
            let is_deadlock = !self.has_active_goroutine && !crash.stacks.is_empty();
            let state = if is_deadlock { ", and all its goroutines are blocked, as in a deadlock" } else { "" };
            crash.reason = format!("it took too long{state}");
        }
        Some(crash)
    }

    fn begin(&mut self, line: &str) {
        self.is_complete = self.has_stack;
        if self.is_complete {
            return;
        }
        // The package `testing` recovers the panic of a test, names that test, and panics again.
        let (reason, test) = match line.split_once(" [recovered") {
            Some((reason, _)) => (reason, self.last_failed_test.take()),
            None => (line, None),
        };
        self.crash = Some(GoCrash { reason: reason.into(), test, is_race: line == RACE_HEADING, stacks: Vec::new() });
    }

    /// A test fails after the report of its race, and before its subtests.
    fn note_failed_test(&mut self, name: &str) {
        self.last_failed_test = Some(name.into());
        if let Some(crash) = &mut self.crash
            && crash.is_race
            && crash.test.as_ref().is_none_or(|parent| name.starts_with(&format!("{parent}/")))
        {
            crash.test = Some(name.into());
        }
    }

    fn read_stack(&mut self, line: &str) {
        let function = std::mem::replace(&mut self.previous_line, line.into());
        if line.ends_with(" created at:") {
            self.is_complete = true;
        } else if line.ends_with(':') && line.contains("goroutine") {
            self.has_stack = true;
            self.heading = Some(line.into());
        } else if line.contains(".go:") && function.ends_with(')') {
            self.add_frame(&function, without_addresses(line));
        }
    }

    fn add_frame(&mut self, call: &str, place: &str) {
        if STANDARD_PREFIXES.iter().any(|prefix| call.starts_with(prefix)) || place.contains("_testmain.go") {
            return;
        }
        let (Some(heading), Some(crash)) = (self.heading.take(), &mut self.crash) else { return };
        self.has_active_goroutine |= !BLOCKED_STATES.iter().any(|state| heading.contains(state));
        let is_new = crash.is_race || self.places.iter().all(|known| known != place);
        if is_new && self.places.len() < MAX_STACKS {
            let function = call.rsplit_once('(').map_or(call, |(function, _)| function);
            crash.stacks.push(format!("{heading} {function} at {place}"));
            self.places.push(place.into());
        }
    }
}

fn without_addresses(place: &str) -> &str {
    [" +0x", " fp=0x"].iter().fold(place, |place, start| place.split(start).next().unwrap_or(place))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(output: &str) -> Option<GoCrash> {
        let mut reader = GoCrashReader::default();
        output.lines().for_each(|line| reader.read(line));
        reader.finish()
    }

    #[test]
    fn a_panic_has_its_test_and_the_frame_of_the_user() {
        let crash = read(
            "--- FAIL: TestPay (0.00s)\npanic: too early [recovered]\n\tpanic: too early\n\ngoroutine 6 [running]:\n\
             panic({0x4f, 0x55})\n\t/go/src/runtime/panic.go:884 +0x212\nshop.(*Till).Pay(0x0?)\n\t/shop/pay.go:9 +0x27\n",
        );
        let crash = crash.unwrap();
        assert_eq!((&*crash.reason, crash.test.as_deref()), ("panic: too early", Some("TestPay")));
        assert_eq!(crash.stacks, ["goroutine 6 [running]: shop.(*Till).Pay at /shop/pay.go:9"]);
    }

    #[test]
    fn a_race_names_both_accesses() {
        let crash = read(
            "--- FAIL: TestOther (0.00s)\nWARNING: DATA RACE\nWrite at 0xc0 by goroutine 7:\n  shop.Pay()\n      /shop/b.go:9 +0x3\n\n\
             Previous read at 0xc0 by main goroutine:\n  shop.Sum()\n      /shop/a.go:4 +0x8\n\n\
             Goroutine 7 (running) created at:\n  shop.TestPay()\n      /shop/a.go:1 +0x8\n--- FAIL: TestPay (0.00s)",
        );
        let crash = crash.unwrap();
        assert_eq!((&*crash.reason, crash.test.as_deref()), ("data race between a.go:4 and b.go:9", Some("TestPay")));
    }

    #[test]
    fn a_hang_is_a_deadlock_only_if_no_goroutine_can_go_on() {
        let reason =
            |state| read(&format!("SIGQUIT: quit\ngoroutine 6 [{state}]:\nshop.Pay()\n\t/pay.go:9")).unwrap().reason;
        assert!(reason("chan send").contains("deadlock"));
        assert_eq!(reason("sleep"), "it took too long");
    }

    #[test]
    fn a_panic_counts_only_if_it_ends_its_package() {
        let panic = "panic: too early\ngoroutine 6 [running]:\nshop.Pay()\n\t/pay.go:9\n";
        assert!(read(&format!("{panic}--- FAIL: TestOther (0.00s)")).is_none());
        assert!(read(&format!("{panic}FAIL\tshop\t0.1s\nok  \tmail\t0.1s")).is_some());
    }

    #[test]
    fn the_words_of_another_program_are_no_crash() {
        assert!(read("fatal error: no input files\ncompilation terminated.").is_none());
    }
}
