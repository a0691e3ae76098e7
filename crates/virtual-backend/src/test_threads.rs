//! The threads of the test commands beside the clients: how they start, where they can be held, and
//! where they were. The order of the nodes' threads is recorded with them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::units::show_duration;
use fault::Hold;
use plan::Table;
use plan::reference::Section;
use report::NoteKind;
use runner::Journal;
use serde::{Deserialize, Serialize};
use sut::RunError;
use tracer::{ThreadOrder, World};

pub(crate) const HOLD_SECTION: Section = Section {
    when: None,
    path: "virtual.test_hold",
    about: "Holds the threads of the test commands beside the clients, for the whole run. \
            [The search for a flaky test](../guides/flaky-tests.md) writes this. \
            It takes the settings of [the fault `hold`](faults.md#hold).",
    fields: fault::HOLD.options,
};

/// Otherwise one run leaves results to the next.
const OPTIONS_AGAINST_CACHES: [(&str, &str); 2] =
    [("GOFLAGS", "-count=1"), ("PYTEST_ADDOPTS", "-o cache_dir=/tmp/pytest-cache")];

/// A goroutine keeps its thread while it waits for its turn, so only this many can be ordered at once.
const GO_THREADS: (&str, &str) = ("GOMAXPROCS", "8");

/// The content of `test-threads.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestThreads {
    /// With `virtual.functions`: what threads ran while they could race, by executable or library.
    /// System calls have the empty name.
    pub places: BTreeMap<String, BTreeSet<String>>,
    /// How often a thread was held.
    pub held: u64,
    /// The sum of those waits.
    pub held_for: Duration,
    /// With `virtual.test_stacks`: the frames of the first held threads.
    pub stacks: Vec<Vec<String>>,
    /// Whether a sleep or a timeout of a test has run out while a thread was held.
    pub has_outlasted_timeout: bool,
    /// With `[virtual.thread_order]`: how often a thread has come to a switch point.
    pub switch_points: u64,
    /// The change points among them.
    pub changes: Vec<String>,
}

impl TestThreads {
    /// Its file in the run folder.
    pub const FILE: &str = "test-threads.json";

    /// Whether nothing was recorded or held.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty() && self.held == 0 && self.switch_points == 0
    }
}

/// What `[virtual]` says about test commands.
#[derive(Default)]
pub(crate) struct TestSettings {
    pub are_alone: bool,
    are_children: bool,
    hold: Option<Hold>,
    order: Option<ThreadOrder>,
    keeps_stacks: bool,
}

impl TestSettings {
    pub(crate) fn from_plan(table: &Table<'_>) -> TestSettings {
        TestSettings {
            are_alone: table.get("tests_alone").unwrap_or(false),
            are_children: table.get("tests_inherit").unwrap_or(false),
            hold: table.table("test_hold").map(|hold| Hold::from_plan(&hold)),
            order: table.table("thread_order").map(|order| crate::thread_order::from_plan(&order)),
            keeps_stacks: table.get("test_stacks").unwrap_or(false),
        }
    }

    pub(crate) fn apply(&self, world: &mut World, records_places: bool) {
        if self.are_children {
            world.start_tests_as_children();
        }
        if records_places {
            world.record_test_places();
        }
        if let Some(order) = self.order_of_tests() {
            world.begin_thread_order(order, self.keeps_stacks);
        }
        if let Some(hold) = &self.hold {
            world.begin_test_hold(hold, self.keeps_stacks);
        }
    }

    pub(crate) fn begin_load(&self, world: &mut World) {
        if let Some(order) = self.order.as_ref().filter(|order| order.is_for_nodes) {
            world.begin_thread_order(order, self.keeps_stacks);
        }
    }

    /// The variables for commands that get the user's environment. The user's own values win.
    pub(crate) fn variables(&self) -> Vec<(String, String)> {
        if !self.are_children {
            return Vec::new();
        }
        let with_own_options = |(name, option): (&str, &str)| {
            (name.to_string(), format!("{option} {}", std::env::var(name).unwrap_or_default()))
        };
        let mut variables = Vec::from(OPTIONS_AGAINST_CACHES.map(with_own_options));
        if self.order_of_tests().is_some() {
            let (name, threads) = GO_THREADS;
            variables.push((name.into(), std::env::var(name).unwrap_or(threads.into())));
        }
        variables
    }

    /// Ends the hold, and records what it and the order have done.
    pub(crate) fn record(&self, world: &mut World, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let tracer::HoldStats { calls, held, held_for, stacks, has_outlasted_timeout, .. } = world.end_test_hold();
        if self.hold.is_some() {
            journal.note(NoteKind::Event.note(match held {
                0 => "`virtual.test_hold` has held no thread, so this run says nothing about a race there".into(),
                _ => format!("`virtual.test_hold` has held {held} of {calls} calls, for {}", show_duration(held_for)),
            }))?;
        }
        let tracer::OrderStats { points, switches, changes, .. } = world.order_stats();
        if let Some(order) = &self.order {
            journal.note(NoteKind::Event.note(
                match order.changes.iter().flatten().find(|change| !changes.contains(change)) {
                    Some(missed) => {
                        format!("no thread has come to `{missed}`, so this run says nothing about a race there")
                    }
                    None => format!("`virtual.thread_order` has switched threads at {switches} of {points} points"),
                },
            ))?;
        }
        let threads = TestThreads {
            places: world.test_places(),
            held: held + switches,
            held_for,
            stacks,
            has_outlasted_timeout,
            switch_points: points,
            changes,
        };
        if !threads.is_empty() {
            journal.folder().write_json(TestThreads::FILE, &threads)?;
        }
        Ok(())
    }

    fn order_of_tests(&self) -> Option<&ThreadOrder> {
        self.order.as_ref().filter(|order| !order.is_for_nodes)
    }
}
