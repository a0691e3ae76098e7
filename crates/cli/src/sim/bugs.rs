//! `assize sim --bugs`: measures how much CPU time the seed search needs to find each planted bug.
//! With `--table` it also measures simpler strategies and exhaustive search.
//!
//! Each measurement is appended to a file at once, so that an interrupted command resumes where it
//! stopped.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::sim::exhaust::Scope;
use ::sim::explore::Level;
use base::units::parse_duration;
use local_backend::simulated::search::BugTiming;
use proto::{Bug, Parameters};
use reference_system::ObjectWorkload;
use reference_system::ReferenceProtocol;
use run::Stop;
use terminal::exit::{CliResult, Exit, stop_on_signals, unwritable, usage, write_file};

use super::{SHRINK_BUDGET_EVENTS, SimOptions, chosen_protocols, new_search, with_workload};

mod table;

/// How a bug is searched for. Each strategy is a column of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Strategy {
    Seeds(Level),
    Exhaustive,
}

/// In the order of measurement: the most important first, in case the command is interrupted.
const STRATEGIES: [(Strategy, &str); 5] = [
    (Strategy::Seeds(Level::Guided), "guided"),
    (Strategy::Seeds(Level::Triggers), "triggers"),
    (Strategy::Seeds(Level::Swarm), "swarm"),
    (Strategy::Seeds(Level::Clock), "clock"),
    (Strategy::Exhaustive, "exhaustive"),
];

/// The CPU time of one search without `--for`.
const DEFAULT_CPU_LIMIT: Duration = Duration::from_secs(20);

/// The number of base seeds from which the simpler strategies are measured, at most.
const MAX_COMPARED_BASES: u64 = 3;

/// One search for one bug from one base seed: a line of the file.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
struct BugMeasurement {
    #[serde(rename = "specimen")]
    protocol: String,
    bug: String,
    level: String,
    base: u64,
    /// The CPU seconds until the bug was found; `None` if it was not.
    seconds: Option<f64>,
    /// The oracle or model that found it.
    by: Option<String>,
    /// The steps of the shrunk counterexample, and the CPU seconds that shrinking took.
    steps: Option<usize>,
    shrinking: Option<f64>,
    /// The limit of the search in CPU seconds.
    #[serde(default)]
    limit: Option<f64>,
}

/// Searches for each chosen bug from several base seeds, and prints how soon it was found.
pub fn command(options: &SimOptions) -> CliResult {
    let protocols = chosen_protocols(options)?.into_iter();
    let mut bugs: Vec<_> = protocols.flat_map(|info| info.bugs.iter().map(move |bug| (info, bug))).collect();
    if let Some(name) = &options.bug {
        bugs.retain(|(_, bug)| bug.name == name);
        if bugs.is_empty() {
            return Err(usage(format!("there is no planted bug `{name}` here; `assize list systems` shows them")));
        }
    }
    let stop = stop_on_signals()?;
    let file = options.save.clone().unwrap_or_else(|| PathBuf::from("sim-bugs.jsonl"));
    let mut rows = read(&file);
    let strategies = if options.table.is_some() { &STRATEGIES[..] } else { &STRATEGIES[..1] };
    println!("{:<16} {:<26} {:<10} {:>4} {:>10} {:>6}  by", "protocol", "bug", "strategy", "base", "seconds", "steps");
    'all: for base in 0..options.bases() {
        for (strategy, name) in strategies {
            // There is nothing random in exhaustive search.
            let has_enough_bases = match strategy {
                Strategy::Seeds(Level::Guided) => false,
                Strategy::Seeds(_) => base >= MAX_COMPARED_BASES,
                Strategy::Exhaustive => base > 0,
            };
            // Exhaustive search supports only registers, and only protocols that can hash their
            // state.
            let supports_exhaustive =
                |info: &ReferenceProtocol| info.cluster(&Parameters::new(), Scope::new(3, Vec::new())).is_ok();
            let is_supported = |bug: &str, info| {
                *strategy != Strategy::Exhaustive
                    || ObjectWorkload::workload_of(info, bug).is_none() && supports_exhaustive(info)
            };
            for &(info, bug) in bugs.iter().filter(|(info, bug)| !has_enough_bases && is_supported(bug.name, info)) {
                if rows.iter().any(|row| row.matches(info.name, bug.name, name, base)) {
                    continue;
                }
                let row = measure(options, info, bug.name, (*strategy, name), base, &stop)?;
                if stop.is_set() {
                    break 'all;
                }
                println!("{}", row.line());
                append(&file, &row)?;
                rows.push(row);
            }
        }
    }
    // After an interrupt, the page has what was measured so far.
    let done = summary(options, &bugs, &rows)?;
    Ok(if stop.is_set() { Exit::Interrupted } else { done })
}

/// Prints the results of the guided search, and writes the page for `--table`.
fn summary(options: &SimOptions, bugs: &[(&ReferenceProtocol, &Bug)], rows: &[BugMeasurement]) -> CliResult {
    println!("\n{:<16} {:<26} {:>7} {:>10} {:>6}  by", "protocol", "bug", "found", "median", "steps");
    for (info, bug) in bugs {
        println!("{}", BugSummary::from_rows(rows, info.name, bug.name, "guided").line(info.name, bug.name));
    }
    if let Some(file) = &options.table {
        let before = std::fs::read_to_string(file).unwrap_or_default();
        write_file(file, table::page(rows, options, &before))?;
    }
    let chosen: BTreeSet<(&str, &str)> = bugs.iter().map(|(info, bug)| (info.name, bug.name)).collect();
    let guided = rows.iter().filter(|row| row.level == "guided" && row.base < options.bases());
    let guided = guided.filter(|row| chosen.contains(&(&row.protocol, &row.bug)));
    let all: Vec<Option<f64>> = guided.map(|row| row.seconds).collect();
    println!("{}", total(&all));
    Ok(if all.iter().all(Option::is_some) { Exit::Success } else { Exit::Invalid })
}

fn measure(
    options: &SimOptions,
    info: &'static ReferenceProtocol,
    bug: &str,
    (strategy, name): (Strategy, &str),
    base: u64,
    stop: &Stop,
) -> CliResult<BugMeasurement> {
    let limit = options.time.as_deref().map_or(Ok(DEFAULT_CPU_LIMIT), parse_duration).map_err(usage)?;
    let timing = match strategy {
        Strategy::Seeds(level) => {
            let target = with_workload(info, None, Some(bug))?;
            let mut search = new_search(&target, info, options, Some(bug), stop)?;
            search.scope.level = level;
            search.first_seed = options.seed.wrapping_add(base << 32);
            search.cpu = limit;
            search.time = Duration::MAX;
            BugTiming::of_seed_search(&search, (level == Level::Guided).then_some(SHRINK_BUDGET_EVENTS))
        }
        Strategy::Exhaustive => {
            let parameters: Parameters = [("bug".to_string(), bug.to_string())].into();
            BugTiming::of_exhaustive_search(&|scope| info.cluster(&parameters, scope), limit)
        }
    };
    let BugTiming { seconds, by, steps, shrinking, .. } = timing.map_err(usage)?;
    let protocol = info.name.into();
    let bug = bug.into();
    let level = name.into();
    let limit = Some(limit.as_secs_f64());
    Ok(BugMeasurement { protocol, bug, level, base, seconds, by, steps, shrinking, limit })
}

impl BugMeasurement {
    fn matches(&self, protocol: &str, bug: &str, level: &str, base: u64) -> bool {
        (self.protocol.as_str(), self.bug.as_str(), self.level.as_str(), self.base) == (protocol, bug, level, base)
    }

    fn line(&self) -> String {
        let seconds = self.seconds.map_or("no".into(), |seconds| format!("{seconds:.2}"));
        let steps = self.steps.map_or("-".into(), |steps| steps.to_string());
        let BugMeasurement { protocol, bug, level, base, by, .. } = self;
        let by = by.as_deref().unwrap_or("-");
        format!("{protocol:<16} {bug:<26} {level:<10} {base:>4} {seconds:>10} {steps:>6}  {by}")
    }
}

/// The measurements of one bug with one strategy.
struct BugSummary {
    seconds: Vec<Option<f64>>,
    by: BTreeSet<String>,
    steps: Vec<usize>,
}

impl BugSummary {
    fn from_rows(rows: &[BugMeasurement], protocol: &str, bug: &str, level: &str) -> BugSummary {
        let rows: Vec<&BugMeasurement> =
            rows.iter().filter(|row| row.protocol == protocol && row.bug == bug && row.level == level).collect();
        BugSummary {
            seconds: rows.iter().map(|row| row.seconds).collect(),
            by: rows.iter().filter_map(|row| row.by.clone()).collect(),
            steps: rows.iter().filter_map(|row| row.steps).collect(),
        }
    }

    fn found(&self) -> usize {
        self.seconds.iter().flatten().count()
    }

    fn by(&self) -> String {
        self.by.iter().cloned().collect::<Vec<_>>().join(", ")
    }

    fn steps(&self) -> String {
        let mut steps = self.steps.clone();
        steps.sort_unstable();
        steps.get(steps.len() / 2).map_or("-".into(), usize::to_string)
    }

    fn line(&self, protocol: &str, bug: &str) -> String {
        let found = format!("{} of {}", self.found(), self.seconds.len());
        let median = quantile(&self.seconds, 0.5).map_or("-".into(), |median| format!("{median:.2} s"));
        format!("{protocol:<16} {bug:<26} {found:>7} {median:>10} {:>6}  {}", self.steps(), self.by())
    }

    /// A table cell: the median time, and the success count if some searches failed.
    fn cell(&self) -> String {
        let found = self.found();
        let all = self.seconds.len();
        match quantile(&self.seconds, 0.5) {
            _ if all == 0 => "-".into(),
            Some(median) if found == all => format!("{median:.2}"),
            Some(median) => format!("{median:.2} ({found} of {all})"),
            None if found > 0 => format!("({found} of {all})"),
            None => "no".into(),
        }
    }
}

/// The time within which this share of the searches found the bug; `None` if fewer did.
fn quantile(seconds: &[Option<f64>], share: f64) -> Option<f64> {
    let mut found: Vec<f64> = seconds.iter().flatten().copied().collect();
    found.sort_by(f64::total_cmp);
    found.get(((seconds.len() as f64 * share).ceil() as usize).max(1) - 1).copied()
}

fn total(all: &[Option<f64>]) -> String {
    let show = |share| quantile(all, share).map_or("more than the limit".into(), |time| format!("{time:.2} s"));
    format!("found {} of {}, median {}, p90 {}", all.iter().flatten().count(), all.len(), show(0.5), show(0.9))
}

fn read(file: &Path) -> Vec<BugMeasurement> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

fn append(file: &Path, row: &BugMeasurement) -> CliResult<()> {
    let failed = |error| unwritable(file, error);
    let line = serde_json::to_string(row).map_err(|error| Exit::Bug.error(error))?;
    let mut out = std::fs::File::options().create(true).append(true).open(file).map_err(failed)?;
    writeln!(out, "{line}").map_err(failed)
}
