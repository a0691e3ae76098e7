//! Looks for races inside test commands. A case has no fault, but an order of its threads or a hold.
//!
//! A test is short and passes each place only a few times. So a hold has many places, and minimising
//! finds the one that matters.

use std::collections::BTreeMap;

use base::Rng;

use crate::case::Case;
use crate::coverage::test_places::TestPlaceClass::{
    Interpreter, Library, Own, Synchronization, SystemCall, ThreadStart,
};
use crate::coverage::test_places::{TestPlaceClass, TestPlaces};
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::drawing::{DrawContext, orders};
use crate::strategies::{Strategy, StrategyKind, Weights};
use crate::test_hold::TestHold;

pub(super) const TEST_RACES: StrategyKind = StrategyKind {
    name: "test-hold",
    description: "races in tests",
    weights: Weights { one_node: 2.0, cluster: 1.0, application: 1.0 },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(TestRaces::default()),
};

/// The same, for a search that has nothing else to do.
pub(super) const ONLY_TEST_RACES: StrategyKind = StrategyKind {
    name: "only-test-hold",
    weights: Weights { one_node: f64::INFINITY, cluster: f64::INFINITY, application: f64::INFINITY },
    new: || Box::new(TestRaces { is_only_strategy: true, ..TestRaces::default() }),
    ..TEST_RACES
};

const SETTINGS: SettingsPolicy = SettingsPolicy { variation: Variation::Never, needs_overlapping_requests: true };
/// Orders already switch at the entries of functions, so most holds go into the own ones.
const CLASS_WEIGHTS: [(TestPlaceClass, usize); 6] =
    [(Own, 16), (Interpreter, 16), (Synchronization, 3), (ThreadStart, 1), (SystemCall, 2), (Library, 1)];
/// Another order may lead into other code, so the first runs and some later ones record their places.
const RECORDING_DRAWS: u64 = 3;
const RECORDING_SHARE: f64 = 0.08;
/// Only a hold reaches into a function, or in Go and Python into a line.
const HOLD_SHARE: f64 = 0.5;
const HOLD_SHARE_WITH_LINES: f64 = 0.1;
/// A hold in Python names a function of the interpreter, so orders get the first chance.
const PYTHON_DRAWS_WITHOUT_HOLD: u64 = 60;
/// Without faults, a command need not repeat for long. The run waits for its end.
const LOAD_MS: u64 = 1_000;
/// Each call at a breakpoint costs as much as a system call.
const MAX_CALLS_PER_RUN: u64 = 8_192;
/// The waits of one run stay below the usual time limits of tests.
const TOTAL_MS: u64 = 60;
const INTERPRETER_TOTAL_MS: u64 = 400;
const SPANS_US: [u64; 6] = [100, 100, 300, 1_000, 1_000, 10_000];
/// An idle thread sleeps for a millisecond before it takes over goroutines.
const GO_SPANS_US: [u64; 4] = [300, 2_000, 2_000, 10_000];
/// The start of the virtual machine alone has a thousand calls.
const JAVA_SPANS_US: [u64; 4] = [100, 100, 200, 1_000];
/// A thread asks for the interpreter's lock after 5 ms.
const PYTHON_SPANS_US: [u64; 1] = [5_500];

#[derive(Default)]
struct TestRaces {
    is_only_strategy: bool,
    draws: u64,
    tries: BTreeMap<String, u32>,
}

impl Strategy for TestRaces {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let places = &context.coverage.test_places;
        let applies = if self.is_only_strategy { context.plan.varies_only_tests() } else { places.has_functions() };
        if !applies {
            return None;
        }
        let mut case = Case::default();
        if rng.chance(self.hold_share(places)) {
            case.test_hold = Some(self.draw_hold(places, rng));
            case.settings.extend(rng.chance(0.3).then(|| ("virtual.threads".into(), "drawn".into())));
        } else {
            case.thread_order = Some(orders::for_tests(places, rng));
            case.records_functions =
                (self.draws < RECORDING_DRAWS && !places.has_python) || rng.chance(RECORDING_SHARE);
        }
        if context.plan.testbed.is_for_command && !self.is_only_strategy {
            case.set_load_ms(LOAD_MS);
            case.set_recover_ms(0);
        }
        Some(context.complete(case, SETTINGS, rng))
    }

    fn count_draw(&mut self, case: &Case) {
        self.draws += 1;
        for function in case.test_hold.iter().flat_map(|hold| &hold.functions) {
            *self.tries.entry(function.clone()).or_default() += 1;
        }
    }
}

impl TestRaces {
    fn hold_share(&self, places: &TestPlaces) -> f64 {
        if places.classes.is_empty() || (places.has_python && self.draws < PYTHON_DRAWS_WITHOUT_HOLD) {
            return 0.0;
        }
        if places.has_go || places.has_python { HOLD_SHARE_WITH_LINES } else { HOLD_SHARE }
    }

    fn draw_hold(&self, places: &TestPlaces, rng: &mut Rng) -> TestHold {
        let class = draw_class(places, rng);
        let functions = self.least_tried(&places.classes[&class], rng);
        let (spans_us, total_ms): (&[u64], u64) = match places {
            TestPlaces { has_python: true, .. } => (&PYTHON_SPANS_US, INTERPRETER_TOTAL_MS),
            TestPlaces { has_java: true, .. } => (&JAVA_SPANS_US, INTERPRETER_TOTAL_MS),
            TestPlaces { has_go: true, .. } => (&GO_SPANS_US, TOTAL_MS),
            _ => (&SPANS_US, TOTAL_MS),
        };
        let mut hold = TestHold {
            calls: 0..MAX_CALLS_PER_RUN / functions.len() as u64,
            functions,
            // With all calls, threads go in lockstep. With some, they overtake each other.
            percent: *rng.pick(&[100, 70, 50, 30]),
            span_us: *rng.pick(spans_us),
            total_ms,
            is_alone: rng.chance(0.15),
            consecutive: *rng.pick(&[4, 64, 1_024]),
            ..TestHold::default()
        };
        match (class, rng.below(10)) {
            // Rust inlines its locks. Each second atomic instruction is then an unlock.
            (Own, 4..=7) if places.has_rust => hold.atomic = *rng.pick(&[1, 2, 2, 2, 4]),
            (Own, 0..9) | (Synchronization | Library, 0..3) => hold.steps = *rng.pick(&[16, 48, 160]),
            (Own | Synchronization, 9) => hold.atomic = *rng.pick(&[1, 2, 2, 3, 4]),
            _ => {}
        }
        spread_over_run(&mut hold, places, rng);
        hold
    }

    fn least_tried(&self, places: &[String], rng: &mut Rng) -> Vec<String> {
        let mut candidates = Vec::from_iter(places);
        rng.shuffle(&mut candidates);
        candidates.sort_by_key(|place| self.tries.get(*place));
        candidates.into_iter().take(*rng.pick(&[2, 8, 16, 64])).cloned().collect()
    }
}

fn draw_class(places: &TestPlaces, rng: &mut Rng) -> TestPlaceClass {
    let present = CLASS_WEIGHTS.into_iter().filter(|(class, _)| places.classes.contains_key(class));
    *rng.pick(&Vec::from_iter(present.flat_map(|(class, weight)| vec![class; weight])))
}

/// If the first tests of a suite would use up the total time, the hold may begin later or take fewer calls.
fn spread_over_run(hold: &mut TestHold, places: &TestPlaces, rng: &mut Rng) {
    let calls = places.calls_of(&hold.functions);
    let mean_span_us = 3 * hold.span_us / 2;
    let affordable_percent = 100 * (1_000 * hold.total_ms / mean_span_us) / calls.max(1);
    if affordable_percent >= hold.percent {
        return;
    }
    match rng.below(5) {
        0..2 => hold.percent = affordable_percent.max(1),
        2..4 => hold.calls.start = rng.below((calls / hold.functions.len() as u64).clamp(1, hold.calls.end)),
        _ => {}
    }
}
