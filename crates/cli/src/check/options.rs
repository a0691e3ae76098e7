//! The options of `assize check`. The doc comments are the text of `--help`.

use std::path::PathBuf;

use crate::arguments::{Setting, setting};

/// Options of `check`.
#[derive(Debug, clap::Args)]
pub struct CheckOptions {
    /// The consistency model (`assize list models`), or a Python file or a command with your own; otherwise
    /// the workload's default
    #[arg(long)]
    pub model: Option<String>,
    /// The workload, instead of recognising it: `cas-register`, `list-append`, ...
    #[arg(long)]
    pub workload: Option<String>,
    /// The format of the files, instead of recognising it: `jepsen-edn`, `plume-text`, ...
    #[arg(long)]
    pub format: Option<String>,
    /// Override a setting of the workload, like `initial=0` or `workload.initial=0`; can be
    /// repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = workload_setting)]
    pub set: Vec<Setting>,
    /// Skip and count what is malformed
    #[arg(long)]
    pub lenient: bool,
    /// Split histories of registers by key, and check the keys on the executors of this Spark
    /// master, like `local[4]`. Also reads Parquet
    #[arg(long, value_name = "MASTER", conflicts_with_all = [
        "format", "lenient", "questions", "time_limit", "memory_limit", "draw", "certify", "certificate", "same_as",
    ])]
    pub spark: Option<String>,
    /// Check a whole table of histories: tab-separated columns file, workload, model, options,
    /// verdict
    #[arg(long, value_name = "TABLE", conflicts_with_all = ["paths", "model", "workload", "format", "json"])]
    pub questions: Option<PathBuf>,
    /// Known mistakes of that table: columns file, workload, model, verdict, reason [default: a
    /// built-in list]
    #[arg(long, value_name = "TABLE", requires = "questions")]
    pub corrections: Option<PathBuf>,
    /// Stop after this time (for a table: after this time for each row), like `10s`, with what is
    /// known by then and verdict `unknown`
    #[arg(long, value_name = "DURATION")]
    pub time_limit: Option<String>,
    /// Stop before using more memory than this, like `2GB`, with what is known by then and verdict
    /// `unknown`
    #[arg(long, value_name = "SIZE")]
    pub memory_limit: Option<String>,
    /// Show no progress of long checks
    #[arg(long, short)]
    pub quiet: bool,
    /// Draw every counterexample that is printed, as an SVG in this folder
    #[arg(long, value_name = "DIR", conflicts_with = "questions")]
    pub draw: Option<PathBuf>,
    /// Write a proof of the verdict to this file (docs/reference/histories.md)
    #[arg(long, value_name = "FILE", conflicts_with = "questions")]
    pub certify: Option<PathBuf>,
    /// Only verify the proof in this file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["questions", "certify", "model", "workload", "draw"])]
    pub certificate: Option<PathBuf>,
    /// Compare with another run in virtual time instead of checking: the same (0), or which node
    /// diverged first and when (1)
    #[arg(long, value_name = "RUN", conflicts_with_all = ["questions", "certify", "certificate", "model", "workload", "draw"])]
    pub same_as: Option<PathBuf>,
    /// Also write the verdicts to this file as JUnit XML, with a test for each history
    #[arg(long, value_name = "FILE", conflicts_with_all = ["questions", "same_as", "spark"])]
    pub junit: Option<PathBuf>,
    /// One JSON object a line
    #[arg(long)]
    pub json: bool,
}

/// A setting of a workload. The key may be written as in a plan: `workload.initial`.
fn workload_setting(text: &str) -> Result<Setting, String> {
    setting(text.strip_prefix("workload.").unwrap_or(text))
}
