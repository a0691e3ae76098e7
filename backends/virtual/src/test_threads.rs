//! The threads of the test commands beside the clients: how they start, where they can be held, and
//! where they were.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::units::show_duration;
use fault::Hold;
use plan::Table;
use plan::reference::Section;
use runner::Journal;
use serde::{Deserialize, Serialize};
use sut::RunError;
use tracer::World;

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

/// The content of `test-threads.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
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
}

impl TestThreads {
    /// Its file in the run folder.
    pub const FILE: &str = "test-threads.json";

    /// Whether nothing was recorded or held.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty() && self.held == 0
    }
}

/// What `[virtual]` says about test commands.
#[derive(Default)]
pub(crate) struct TestSettings {
    pub are_children: bool,
    hold: Option<Hold>,
    keeps_stacks: bool,
}

impl TestSettings {
    pub(crate) fn from_plan(table: &Table<'_>) -> TestSettings {
        TestSettings {
            are_children: table.get("tests_inherit").unwrap_or(false),
            hold: table.table("test_hold").map(|hold| Hold::from_plan(&hold)),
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
        if let Some(hold) = &self.hold {
            world.begin_test_hold(hold, self.keeps_stacks);
        }
    }

    /// Ends the hold, and records what it has done.
    pub(crate) fn record(&self, world: &mut World, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let tracer::HoldStats { calls, held, held_for, stacks, .. } = world.end_test_hold();
        if self.hold.is_some() {
            journal.note(match held {
                0 => "`virtual.test_hold` has held no thread, so this run says nothing about a race there".into(),
                _ => format!("`virtual.test_hold` has held {held} of {calls} calls, for {}", show_duration(held_for)),
            })?;
        }
        let threads = TestThreads { places: world.test_places(), held, held_for, stacks };
        if !threads.is_empty() {
            journal.folder().write_json(TestThreads::FILE, &threads)?;
        }
        Ok(())
    }
}

/// The variables for commands that share the user's caches. The user's own options come last, and win.
pub(crate) fn variables_against_caches() -> impl Iterator<Item = (String, String)> {
    let variable = |(name, option): (&str, &str)| {
        (name.to_string(), format!("{option} {}", std::env::var(name).unwrap_or_default()))
    };
    OPTIONS_AGAINST_CACHES.into_iter().map(variable)
}
