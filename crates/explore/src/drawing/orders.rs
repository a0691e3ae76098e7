//! Draws orders of threads: where they can be switched, how often their priorities change, and for how
//! long one of them starves.

use base::Rng;

use crate::coverage::hold_places::{HoldPlaces, PlaceClass};
use crate::coverage::test_places::TestPlaceClass::{Interpreter, Own, Synchronization};
use crate::coverage::test_places::TestPlaces;
use crate::thread_order::DrawnOrder;

/// A low limit keeps a loop from taking all change points. A high one reaches its late rounds.
const LIMITS: [u64; 4] = [8, 32, 32, 512];
/// These take a few seconds.
const MAX_SWITCH_POINTS: u64 = 50_000;
/// All Java code shares a few functions of its virtual machine.
const JAVA_LIMIT: u64 = 16_384;
/// Nearly all their calls come from its start.
const JAVA_RATES: [u64; 3] = [3, 6, 12];
/// Most races need one or two change points.
const CHANGES_PER_RUN: [u64; 5] = [1, 2, 3, 5, 8];
/// A command may have many tests or rounds, which each need as many. So others get a fixed rate.
const FIXED_RATES: [u64; 5] = [4, 8, 16, 32, 128];
const STARVATION_SHARE: f64 = 0.25;
/// These stay below the usual time limits of tests, and of elections.
const TEST_STARVATIONS_US: [u64; 4] = [1_500, 4_000, 12_000, 40_000];
const NODE_STARVATIONS_US: [u64; 4] = [0, 5_000, 30_000, 120_000];

pub(crate) fn for_tests(places: &TestPlaces, rng: &mut Rng) -> DrawnOrder {
    let limit = if places.has_java { JAVA_LIMIT } else { affordable_limit(*rng.pick(&LIMITS), places) };
    let starves = rng.chance(STARVATION_SHARE);
    let one_in = match places.switch_points.get(&limit) {
        _ if places.has_java => *rng.pick(&JAVA_RATES),
        // The first change point must be able to come late.
        Some(points) if starves => points / 2,
        Some(points) if rng.chance(0.5) => points / rng.pick(&CHANGES_PER_RUN),
        _ => *rng.pick(&FIXED_RATES),
    };
    DrawnOrder {
        functions: test_functions(places, rng),
        limit,
        one_in: one_in.max(2),
        starvation_us: if starves { *rng.pick(&TEST_STARVATIONS_US) } else { 0 },
        ..DrawnOrder::default()
    }
}

pub(crate) fn for_nodes(places: &HoldPlaces, rng: &mut Rng) -> DrawnOrder {
    DrawnOrder {
        is_for_nodes: true,
        functions: sample(places.classes.get(&PlaceClass::Synchronization), 16, rng),
        limit: *rng.pick(&LIMITS),
        one_in: *rng.pick(&[16, 128, 1_024]),
        starvation_us: *rng.pick(&NODE_STARVATIONS_US),
        ..DrawnOrder::default()
    }
}

/// The switch points of a run grow at most in proportion to the limit.
fn affordable_limit(wanted: u64, places: &TestPlaces) -> u64 {
    match places.switch_points.range(1..=wanted).next_back() {
        Some((limit, points)) if points * wanted / limit <= MAX_SWITCH_POINTS => wanted,
        _ => LIMITS[0],
    }
}

fn test_functions(places: &TestPlaces, rng: &mut Rng) -> Vec<String> {
    // Python and Go are switched at lines, so their locks need no switch points.
    let classes = match places {
        TestPlaces { has_go: true, .. } => &[Own][..],
        TestPlaces { has_python: true, .. } => &[],
        TestPlaces { has_java: true, .. } => &[Interpreter],
        _ => &[Own, Synchronization],
    };
    let count = *rng.pick(&[64, 256]);
    classes.iter().flat_map(|class| sample(places.classes.get(class), count, rng)).collect()
}

fn sample(functions: Option<&Vec<String>>, count: usize, rng: &mut Rng) -> Vec<String> {
    let mut functions = Vec::from_iter(functions.into_iter().flatten());
    rng.shuffle(&mut functions);
    functions.into_iter().take(count).cloned().collect()
}
