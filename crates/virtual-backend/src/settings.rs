//! The settings of `[virtual]`: the network, disks and threads where no fault says otherwise.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use plan::reference::{Section, field};
use plan::{DurationRange, Table};
use runner::RunPlan;
use sut::Transport;
use tracer::DiskModel;

use crate::compose::ProjectImages;
use crate::cost::RunCost;
use crate::test_threads::TestSettings;
use crate::versions::RunVersions;
use crate::{NAME, date};

pub(crate) const SECTION: Section = Section {
    when: None,
    path: NAME,
    about: "How the world of real programs in virtual time behaves where no fault says otherwise (`testbed = \"virtual\"`).",
    fields: &[
        field("latency", "range of durations", "`\"50us..500us\"`", "how long bytes take from one node to another"),
        field("sync", "range of durations", "`\"200us..2ms\"`", "how long a disk takes to make writes durable"),
        field(
            "disk",
            "`ext4` or `posix`",
            "`\"ext4\"`",
            "what a power cut may undo: only what ext4 may with its default options, or all that POSIX allows",
        ),
        field(
            "date",
            "`today`, a date or a time",
            "15 June 2030",
            "what the nodes' clocks show at the start: `\"2027-01-31\"`, `\"2027-01-31T12:00:00Z\"`. `today` is 23:00 UTC, or now if that \
             is later; the stored plan has that time",
        ),
        field(
            "threads",
            "`in-turn` or `drawn`",
            "`\"in-turn\"`",
            "whether threads take turns, or the seed chooses after every call which thread continues, which finds races",
        ),
        field(
            "max_calls",
            "whole number",
            "no limit",
            "more system calls than this, while no fault is in force and no write succeeds, are a livelock and fail the run",
        ),
        field(
            "functions",
            "`true` or `false`",
            "`false`",
            "whether `activity.json` lists the functions that ran during the load",
        ),
        field(
            "tests_inherit",
            "`true` or `false`",
            "`false`",
            "whether test commands beside the clients get your environment and the project's real path, and all programs two \
             processors; [`assize explore -- COMMAND`](../guides/flaky-tests.md) sets it",
        ),
        field(
            "tests_alone",
            "`true` or `false`",
            "`false`",
            "whether the nodes stay down, for test commands that need none; `assize explore -- COMMAND` sets it",
        ),
        field(
            "test_stacks",
            "`true` or `false`",
            "`false`",
            "whether `test-threads.json` has the stacks of the first threads that `[virtual.test_hold]` or `[virtual.thread_order]` has held",
        ),
        field(
            "saved_start",
            "`true` or `false`",
            "`false`, but a search decides",
            "whether the nodes begin with the disks that an earlier, [cached first start](../guides/exploring.md#slow-first-starts) has left",
        ),
        field(
            "shortcuts",
            "`true` or `false`",
            "`false`, but a search decides",
            "whether the run [saves work](../../crates/explore/COST.md#shortcuts): the load ends early, the leader is probed less, and tests \
             that poll are slowed down",
        ),
        field(
            "stop_at",
            "duration",
            "none",
            "ends the run at this time, and keeps each node's files and latest system calls; `assize replay --until` sets it",
        ),
        field(
            "core_files",
            "`true` or `false`",
            "`false`",
            "whether `stop_at` also writes core files; `assize replay --core` sets it",
        ),
        field(
            "fork_at",
            "duration",
            "none",
            "from this time on, latencies, threads and the programs' randomness follow `fork_seed`, and faults come a little after their \
             events; `assize replay --cause` sets it",
        ),
        field("fork_seed", "whole number", "none", "see `fork_at`"),
        field(
            "failover",
            "duration",
            "none",
            "how long the system may take to fail over, which the `shortcuts` and [waits for writes](search.md#sequences-of-faults) allow for; a search measures and sets it",
        ),
        field(
            "found_with",
            "a table of texts",
            "none",
            "what a [saved failure](search.md#saved-failures) knows of its run, such as the programs and the kernel; a run notes what differs",
        ),
    ],
};

pub(crate) struct VirtualSettings {
    /// How long bytes take from one node to another.
    pub latency: DurationRange,
    /// How long a disk takes to make writes durable.
    pub sync: DurationRange,
    /// Whether the seed picks the next thread after each system call; otherwise threads take turns.
    pub shuffles_threads: bool,
    pub disk: DiskModel,
    pub date: Option<SystemTime>,
    pub stop_at: Option<Duration>,
    pub writes_core_files: bool,
    pub fork: Option<(Duration, u64)>,
    pub max_calls: Option<u64>,
    pub records_functions: bool,
    pub uses_saved_start: bool,
    pub takes_shortcuts: bool,
    pub failover: Duration,
    pub tests: TestSettings,
    pub found_with: RunVersions,
    pub prepared: RefCell<PreparedRun>,
}

/// What the search for a saved start leaves to the run.
#[derive(Default)]
pub(crate) struct PreparedRun {
    pub images: Option<Rc<ProjectImages>>,
    pub cost: RunCost,
}

impl Default for VirtualSettings {
    fn default() -> Self {
        VirtualSettings::from_plan(&plan::EffectivePlan::default().document().root())
    }
}

impl VirtualSettings {
    /// Reads the section, and reports errors to the table.
    pub fn from_plan(table: &Table<'_>) -> VirtualSettings {
        let disks = [("ext4", DiskModel::Ext4), ("posix", DiskModel::Posix)];
        let orders = [("in-turn", false), ("drawn", true)];
        VirtualSettings {
            latency: table.or_declared(SECTION.fields, "latency"),
            sync: table.or_declared(SECTION.fields, "sync"),
            shuffles_threads: table.choice_or_declared(SECTION.fields, "threads", &orders),
            disk: table.choice_or_declared(SECTION.fields, "disk", &disks),
            date: date::read(table),
            stop_at: table.get("stop_at"),
            writes_core_files: table.get("core_files").unwrap_or(false),
            fork: table.get("fork_at").zip(table.get("fork_seed")),
            max_calls: table.get("max_calls"),
            records_functions: table.get_or_declared(SECTION.fields, "functions"),
            uses_saved_start: table.get("saved_start").unwrap_or(false),
            takes_shortcuts: table.get("shortcuts").unwrap_or(false),
            failover: table.get("failover").unwrap_or_default(),
            tests: TestSettings::from_plan(table),
            found_with: table.get("found_with").unwrap_or_default(),
            prepared: RefCell::default(),
        }
    }

    /// Whether the run may become a saved failure, or repeats one. Containers have their images instead.
    pub fn records_programs(&self, plan: &RunPlan) -> bool {
        let is_compared = plan.execution.options.records_programs || !self.found_with.is_empty();
        is_compared && plan.system.transport() != Transport::Containers
    }
}
