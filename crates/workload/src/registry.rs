//! The registry of workloads. It finds a workload by its name in a plan, builds its generator, and
//! describes its settings for `assize list` and the reference pages.

use std::fmt;

use base::Seed;
use history::Function;
use plan::Table;
use plan::reference::{Field, Section, field};

use crate::{
    Generator, api, bank, cas_register, counter, custom, fenced_mutex, fifo_queue, files, guarded_file, job, kafka,
    list_append, pn_counter, register, rw_register, scenario, set, set_full, total_queue, trace, unique_ids, watch,
    ycsb,
};

/// Every workload, in the order of lists. Help, docs, `assize list` and plans read this list.
pub static WORKLOADS: &[&Workload] = &[
    &register::REGISTER,
    &cas_register::CAS_REGISTER,
    &list_append::LIST_APPEND,
    &rw_register::RW_REGISTER,
    &set::SET,
    &set_full::SET_FULL,
    &counter::COUNTER,
    &pn_counter::PN_COUNTER,
    &fifo_queue::FIFO_QUEUE,
    &total_queue::TOTAL_QUEUE,
    &fenced_mutex::FENCED_MUTEX,
    &guarded_file::GUARDED_FILE,
    &kafka::KAFKA,
    &watch::WATCH,
    &bank::BANK,
    &unique_ids::UNIQUE_IDS,
    &ycsb::YCSB,
    &ycsb::scans::YCSB_E,
    &trace::TRACE,
    &scenario::SCENARIO,
    &files::FILES,
    &job::JOB,
    &api::API,
    &custom::CUSTOM,
];

/// A workload that a plan can name: its description, and how to build its generator.
pub struct Workload {
    /// The name in `workload.kind`.
    pub name: &'static str,
    /// The object whose operations it invokes; a system must serve it.
    pub object: &'static str,
    /// What it is, in one sentence.
    pub about: &'static str,
    /// Which anomaly it may reveal.
    pub reveals: &'static str,
    /// The functions that it invokes, which a client must support.
    pub functions: &'static [Function],
    /// Its settings beside `kind`.
    pub options: &'static [Field],
    /// Reads its settings. `None` when something is wrong; the error is reported to the table.
    pub build: fn(&Table<'_>, Seed) -> Option<Box<dyn Generator>>,
}

impl fmt::Debug for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Workload({})", self.name)
    }
}

impl Workload {
    /// The workload that a `[workload]` section names, and its generator. Errors are reported to
    /// the section.
    pub fn from_plan(section: &Table<'_>, seed: Seed) -> Option<(&'static Workload, Box<dyn Generator>)> {
        let names: Vec<(&str, &'static Workload)> = WORKLOADS.iter().map(|&it| (it.name, it)).collect();
        let workload = section.choice_or("kind", &names, names.first()?.0);
        (workload.build)(section, seed.derive("workload")).map(|generator| (workload, generator))
    }

    /// Whether its operations are on single registers.
    pub fn is_of_registers(&self) -> bool {
        self.object.ends_with("register")
    }

    /// The name of the workload whose checker checks its histories.
    pub fn checked_as(&self) -> &'static str {
        if self.is_of_registers() { self.object } else { self.name }
    }

    /// Whether only the driver of the same name can run it.
    pub fn has_own_driver(&self) -> bool {
        [files::FILES.name, job::JOB.name, api::API.name].contains(&self.name)
    }

    /// Whether its client must be able to watch keys.
    pub fn needs_watches(&self) -> bool {
        self.object == watch::WATCH.object
    }

    /// Whether it checks its own operations while it runs, and records its findings in the history.
    pub fn records_findings(&self) -> bool {
        self.name == api::API.name
    }

    /// Whether the user's own program declares its operations, and checks them.
    pub fn is_custom(&self) -> bool {
        self.name == custom::CUSTOM.name
    }

    /// How many accounts its generator uses; 0 unless its object is a bank.
    pub fn accounts(&self, generator: &dyn Generator) -> usize {
        let final_reads = if self.object == bank::BANK.object { generator.final_reads() } else { Vec::new() };
        final_reads.first().map_or(0, |read| read.body.items().len())
    }

    /// Whether a plan can use the workload by name alone, without further settings or a special client.
    pub fn stands_alone(&self) -> bool {
        !self.has_own_driver()
            && !self.needs_watches()
            && !self.is_custom()
            && !self.options.iter().any(|option| option.default == "required")
    }

    /// The documentation of `[workload]` for this workload.
    pub fn section(&self) -> Section {
        Section { path: "workload", when: Some(("kind", self.name)), about: self.about, fields: self.options }
    }
}

/// The workload of this name.
pub fn find(name: &str) -> Option<&'static Workload> {
    WORKLOADS.iter().copied().find(|workload| workload.name == name)
}

/// The documentation of all workloads, for the reference pages.
pub fn sections() -> Vec<Section> {
    let about = "What clients do.";
    let mut sections = vec![Section { path: "workload", when: None, about, fields: &[KIND, INITIAL, PADDING] }];
    sections.extend(WORKLOADS.iter().map(|workload| workload.section()));
    sections.extend(scenario::SECTIONS);
    sections.push(MIX);
    sections.extend(crate::records::SECTIONS);
    sections
}

pub(crate) const MIX: Section = Section {
    path: "workload.mix",
    when: None,
    about: "Shares of the functions that the workload invokes, by their names (`assize list workloads`), together 100 %. When it is given, what it does not name \
            has no share.",
    fields: &[
        field("read", "a share", "\"50%\"", "Reads."),
        field("write", "a share", "the rest, or \"25%\" beside `cas`", "Writes."),
        field("cas", "a share", "\"25%\"", "Compare-and-sets, where the workload has them."),
        field("add", "a share", "\"95%\" of a set, \"50%\" of a counter", "Additions to sets and counters."),
        field("enqueue", "a share", "\"50%\"", "Enqueues."),
        field("dequeue", "a share", "\"50%\"", "Dequeues."),
        field("transfer", "a share", "\"50%\"", "Transfers of a bank; the rest is `read`."),
        field("send", "a share", "\"50%\"", "What is sent to logs."),
        field("poll", "a share", "\"45%\"", "What is polled from them, or from a watch."),
        field("commit", "a share", "\"5%\"", "Offsets that consumers commit."),
        field("assign", "a share", "\"0%\"", "Consumers that restart and fetch their committed offsets."),
        field("subscribe", "a share", "\"0%\"", "Consumers that join a group, which shares the logs."),
        field("txn", "a share", "\"0%\"", "Transactions on logs."),
        field("crash", "a share", "\"0%\"", "Clients of logs that crash, and are replaced."),
        field("overwrite", "a share", "\"15%\"", "Files that are written in place. `read` has 40 % of files."),
        field("rename", "a share", "\"15%\"", "Files that are replaced by a rename."),
        field("create", "a share", "\"10%\"", "New files, which are read at the end."),
        field("seq-write", "a share", "\"4%\"", "Sequential writes of a whole data file."),
        field("seq-read", "a share", "\"4%\"", "Sequential reads of it."),
        field("rand-write", "a share", "\"4%\"", "Batches of random writes to it."),
        field("rand-read", "a share", "\"4%\"", "Batches of random reads of it."),
        field("metadata", "a share", "\"4%\"", "Batches of create, stat, rename, readdir and unlink."),
    ],
};

/// The setting for the initial value of keys.
pub const INITIAL: Field = field(
    "initial",
    "a number",
    "nothing",
    "What every key holds before the run writes to it, where the plan describes the client (`command`, `endpoints`).",
);

/// The setting for what fills a value up to its size.
pub const PADDING: Field = field(
    "padding",
    "`letters` or `dots`",
    "\"letters\"",
    "What fills a register's value up to its size: `42.kTzRb` or `42......`. `dots` is for a store that parses values, \
     and lets it return the bare number. The reference protocols have binary values, and ignore it.",
);

/// The setting that every workload has.
pub const KIND: Field = field("kind", "the name of a workload", "\"register\"", "Which workload.");
