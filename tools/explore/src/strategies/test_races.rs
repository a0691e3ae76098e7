//! Looks for races inside test commands. A case has no fault, but another thread schedule and mostly a hold.
//!
//! A test is short and passes each place only a few times. So a hold has many places, and minimising
//! finds the one that matters.

use std::collections::BTreeMap;

use base::Rng;

use crate::case::Case;
use crate::coverage::test_places::{TestPlaceClass, TestPlaces};
use crate::drawing::DrawContext;
use crate::drawing::settings::{SettingsPolicy, Variation};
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
const CLASS_WEIGHTS: [(TestPlaceClass, usize); 5] = [
    (TestPlaceClass::Own, 8),
    (TestPlaceClass::Interpreter, 8),
    (TestPlaceClass::Synchronization, 5),
    (TestPlaceClass::SystemCall, 2),
    (TestPlaceClass::Library, 1),
];
/// These runs have only another schedule. They record their places, since it may lead into other code.
const SHARE_WITHOUT_HOLD: f64 = 0.08;
/// Each call at a breakpoint costs as much as a system call.
const MAX_CALLS_PER_RUN: u64 = 8_192;
/// The waits of one run stay below the usual time limits of tests.
const TOTAL_MS: u64 = 60;
const PYTHON_TOTAL_MS: u64 = 400;
const SPANS_US: [u64; 6] = [100, 100, 300, 1_000, 1_000, 10_000];
/// An idle thread sleeps for a millisecond before it takes over goroutines.
const GO_SPANS_US: [u64; 4] = [300, 2_000, 2_000, 10_000];
/// A thread asks for the interpreter's lock after 5 ms.
const PYTHON_SPANS_US: [u64; 1] = [5_500];

#[derive(Default)]
struct TestRaces {
    is_only_strategy: bool,
    tries: BTreeMap<String, u32>,
}

impl Strategy for TestRaces {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let places = &context.coverage.test_places;
        let applies = if self.is_only_strategy { context.plan.varies_only_tests() } else { places.has_functions() };
        if !applies {
            return None;
        }
        let has_hold = !places.classes.is_empty() && !rng.chance(SHARE_WITHOUT_HOLD);
        let test_hold = has_hold.then(|| self.draw_hold(places, rng));
        let mut case = Case { test_hold, records_functions: !has_hold, ..Case::default() };
        if !has_hold || rng.chance(0.3) {
            case.settings.insert("virtual.threads".into(), "drawn".into());
        }
        Some(context.complete(case, SETTINGS, rng))
    }

    fn count_draw(&mut self, case: &Case) {
        for function in case.test_hold.iter().flat_map(|hold| &hold.functions) {
            *self.tries.entry(function.clone()).or_default() += 1;
        }
    }
}

impl TestRaces {
    fn draw_hold(&self, places: &TestPlaces, rng: &mut Rng) -> TestHold {
        let functions = self.draw_functions(places, rng);
        let (spans_us, total_ms): (&[u64], u64) = match places {
            TestPlaces { has_python: true, .. } => (&PYTHON_SPANS_US, PYTHON_TOTAL_MS),
            TestPlaces { has_go: true, .. } => (&GO_SPANS_US, TOTAL_MS),
            _ => (&SPANS_US, TOTAL_MS),
        };
        let hold = TestHold {
            calls: 0..MAX_CALLS_PER_RUN / functions.len() as u64,
            functions,
            // With a small share the total time lasts until the later tests of a suite.
            percent: *rng.pick(&[80, 50, 50, 25, 10, 2]),
            span_us: *rng.pick(spans_us),
            total_ms,
            is_alone: rng.chance(0.3),
            consecutive: *rng.pick(&[2, 8, 64, 1_024]),
            ..TestHold::default()
        };
        match rng.below(10) {
            0..5 => TestHold { steps: *rng.pick(&[16, 48, 160]), ..hold },
            5 => TestHold { atomic: *rng.pick(&[1, 2, 2, 3, 4]), ..hold },
            _ => hold,
        }
    }

    /// The least tried places of one class.
    fn draw_functions(&self, places: &TestPlaces, rng: &mut Rng) -> Vec<String> {
        let mut weighted: Vec<&Vec<String>> = Vec::new();
        for (class, weight) in CLASS_WEIGHTS {
            weighted.extend(places.classes.get(&class).into_iter().cycle().take(weight));
        }
        let mut candidates = Vec::from_iter(rng.pick(&weighted).iter());
        rng.shuffle(&mut candidates);
        candidates.sort_by_key(|place| self.tries.get(*place));
        candidates.into_iter().take(*rng.pick(&[2, 8, 16, 64])).cloned().collect()
    }
}
