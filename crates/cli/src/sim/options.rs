//! The options of `assize sim`. The doc comments are the text of `--help`.

use std::path::PathBuf;

use clap::Args;

use super::exhaustive::ExhaustiveOptions;
use crate::arguments::{Setting, at_least_one, setting};

/// Options of `sim`.
#[derive(Args, Debug, Clone)]
pub struct SimOptions {
    /// The reference protocol (`assize list protocols`) [default: raft-kv; all with `--bugs` and
    /// `--liars`]
    pub protocol: Option<String>,
    /// Plant a bug (`assize list systems`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Override a parameter of the protocol, like `heartbeat=50ms` or `system.heartbeat=50ms`; can
    /// be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = system_setting)]
    pub set: Vec<Setting>,
    /// The first seed; the others follow
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Run N seeds [default: as many as `--for` allows]. With `--bugs`: N searches for each bug
    /// [default: 3]. With `--liars`: N runs for each behaviour [default: 20]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub times: Option<u64>,
    /// With `--times`: spread the seeds over the executors of this Spark master, like `local[4]`
    #[arg(long, value_name = "MASTER", conflicts_with_all = [
        "time", "threads", "save", "until_marks", "replay", "bugs", "table", "liars", "spread", "exhaustive",
    ])]
    pub spark: Option<String>,
    /// Stop after this time [default: 10s without `--times`]. With `--bugs`: CPU time for each
    /// search [default: 20s]
    #[arg(long = "for", value_name = "DURATION")]
    pub time: Option<String>,
    /// Cluster sizes to choose from [default with `--exhaustive`: 2; with `--spread`: 10,100,1000]
    #[arg(long, value_name = "N,N", value_delimiter = ',')]
    pub nodes: Vec<usize>,
    /// How many threads [default: one for each core]
    #[arg(long, value_name = "N", value_parser = at_least_one)]
    threads: Option<usize>,
    /// Where to save the counterexample, with report and diagram beside it [default:
    /// runs/sim-PROTOCOL-SEED/case.json]. With `--bugs`: the measurements. With `--spread`: the page
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
    /// Print one JSON object (seed search and `--exhaustive`)
    #[arg(long)]
    pub json: bool,
    /// The workload (`assize list workloads`) [default: the one that reveals the planted bug, or
    /// the protocol's own]
    #[arg(long, value_name = "NAME", conflicts_with = "exhaustive", help_heading = "Seed search")]
    pub workload: Option<String>,
    /// Only whole runs: do not branch from rare states of earlier runs, which takes half the time
    #[arg(long, help_heading = "Seed search")]
    pub whole: bool,
    /// Stop when every coverage mark (rare path) of the protocol was reached
    #[arg(long, help_heading = "Seed search")]
    pub until_marks: bool,
    /// Run a saved counterexample again
    #[arg(long, value_name = "FILE", help_heading = "Replay")]
    pub replay: Option<PathBuf>,
    /// Show one step each time Enter is pressed
    #[arg(long, requires = "replay", help_heading = "Replay")]
    pub step: bool,
    /// Show every message, timer and sync
    #[arg(long, requires = "replay", help_heading = "Replay")]
    pub full: bool,
    /// Search for every planted bug, and measure how soon each is found
    #[arg(long, help_heading = "Planted bugs")]
    pub bugs: bool,
    /// Measure simpler search strategies too, and write the table as Markdown. Also for `--liars`
    #[arg(long, value_name = "FILE", help_heading = "Planted bugs")]
    pub table: Option<PathBuf>,
    /// Make one of four servers Byzantine, in one way after another, and show which guarantees hold
    #[arg(long, conflicts_with = "bugs", help_heading = "Byzantine faults")]
    pub liars: bool,
    /// Measure and draw how fast `gossip` spreads a rumour and detects a failure, and how often it
    /// suspects a live member
    #[arg(long, conflicts_with_all = ["bugs", "liars"], help_heading = "Gossip measurements")]
    pub spread: bool,
    #[command(flatten)]
    pub exhaustive: ExhaustiveOptions,
}

impl SimOptions {
    /// With `--bugs`: how many searches for each bug, each from a base seed of its own.
    pub fn bases(&self) -> u64 {
        self.times.unwrap_or(3)
    }

    pub fn threads(&self) -> usize {
        self.threads.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from))
    }
}

/// A parameter of a protocol. The key may be written as in a plan: `system.heartbeat`.
fn system_setting(text: &str) -> Result<Setting, String> {
    setting(text.strip_prefix("system.").unwrap_or(text))
}
