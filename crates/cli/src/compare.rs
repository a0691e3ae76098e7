//! `assize compare`: runs several plans, or one plan with several values of a setting, in
//! alternating order, and reports which differences in speed are significant. A plan can also be
//! compared with stored runs (`--baseline`).

use std::path::{Path, PathBuf};

use base::escape::shell_word;
use clap::Args;
use experiments::compare::{BaselineRuns, require_comparable, require_runnable, run_rounds};
use experiments::over::Over;
use experiments::{PlanText, RunSeries};
use measure::Unpaired;
use report::RunResults;
use report::compare::{CompareChanges, CompareGate, CompareMethod, CompareTable, Comparison};
use run::{RunError, RunPlan};
use serde::Serialize;
use terminal::exit::{CliError, CliResult, Exit, exit_of, stop_on_signals, usage, write_file};
use terminal::view::width;

use crate::arguments::{Setting, setting};
use crate::run::plan_text;

/// The runs of each row, by its name.
type Rows = Vec<(String, Vec<RunResults>)>;

/// Options of `compare`.
#[derive(Args, Debug, Clone)]
pub struct CompareOptions {
    /// Compare these values of a setting, like `system.nodes=1,3,5`
    #[arg(long, value_name = "KEY=V1,V2,...", conflicts_with = "baseline")]
    pub over: Option<String>,
    /// Compare one plan with runs of it that are kept in this folder, from `assize run --times` or
    /// an earlier comparison
    #[arg(long, value_name = "FOLDER")]
    pub baseline: Option<PathBuf>,
    /// Fail if a metric is significantly worse than the first row's by more than this, like `p99 >
    /// +10%` or `rate < -5%`; can be repeated. Metrics: rate, p50, p99, cpu, syncs, recovery, records, delivery,
    /// messages, and calls: those of each kind of request, also in virtual time
    #[arg(long, value_name = "CHANGE")]
    pub fail_if: Vec<String>,
    /// Run each plan N times; with fewer than six, no difference is significant
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=measure::MAX_PAIRS as i64))]
    pub times: u32,
    /// The seed of the first round; those of the others follow
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of all plans, like `phases.load=5s`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    pub set: Vec<Setting>,
    /// Print the comparison as one JSON object
    #[arg(long)]
    pub json: bool,
    /// Write the comparison as a page for a browser
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
}

/// Runs the rounds and prints the comparison.
pub fn command(plans: &[String], options: &CompareOptions) -> CliResult {
    let request = CompareRequest::read(plans, options).map_err(usage)?;
    let stop = stop_on_signals()?;
    let entries = request.entries()?;
    let baseline = request.baseline(&entries)?;
    let plans: Vec<&PlanText> = entries.iter().map(|entry| &entry.plan).collect();
    crate::run::show_chosen_addresses(&plans);
    let key = request.over.as_ref().map_or(String::new(), |over| format!("{}=", over.key));
    let series = RunSeries::new(options.seed.unwrap_or(1), &options.runs, &stop);
    let (runs, outcome) = run_rounds(&plans, options.times, series, &mut |round, row, results| {
        if !options.json {
            println!("{}/{} {key}{}: {}", round + 1, options.times, entries[row].name, results.summary_line());
        }
        crate::run::show_node_exit(results);
    });
    let rows: Rows = entries.into_iter().map(|entry| entry.name).zip(runs).collect();
    // The rounds that were complete before an error are still reported.
    let exit = if rows[0].1.is_empty() {
        Exit::Unknown
    } else {
        request.print_table(rows, baseline).unwrap_or_else(CliError::print)
    };
    outcome?;
    Ok(exit)
}

/// Whether this is a run's folder or a JSON file, which no plan is.
fn names_results(name: &str) -> bool {
    name.ends_with(".json") || Path::new(name).join("results.json").exists()
}

/// The validated command line.
struct CompareRequest<'a> {
    plans: &'a [String],
    over: Option<Over>,
    gates: Vec<CompareGate>,
    options: &'a CompareOptions,
}

impl<'a> CompareRequest<'a> {
    fn read(plans: &'a [String], options: &'a CompareOptions) -> Result<Self, String> {
        if let Some(results) = plans.iter().find(|name| names_results(name)) {
            return Err(format!(
                "`{results}` has the results of a run, but `compare` runs plans; keep runs with \
                 `assize run PLAN --times 6 --runs before`, and then use `assize compare PLAN --baseline before`"
            ));
        }
        let over = options.over.as_deref().map(Over::parse).transpose()?;
        let help = "values of a setting (`--over system.nodes=1,3,5`)";
        match &over {
            Some(_) if plans.len() > 1 => return Err("`--over` changes one plan; name only one".into()),
            Some(over) if over.values.len() < 2 => {
                return Err(format!("`{}` has one value, which cannot be compared; name several {help}", over.key));
            }
            None if options.baseline.is_some() && plans.len() > 1 => {
                return Err("`--baseline` has runs of one plan; name only that one".into());
            }
            None if options.baseline.is_none() && plans.len() < 2 => {
                return Err(format!(
                    "one plan alone cannot be compared; name another one, {help}, or runs of it that were kept (`--baseline FOLDER`)"
                ));
            }
            _ => {}
        }
        let gates = options.fail_if.iter().map(|gate| CompareGate::parse(gate)).collect::<Result<_, _>>()?;
        options.html.as_deref().map_or(Ok(()), base::io_error::has_folder)?;
        Ok(CompareRequest { plans, over, gates, options })
    }

    /// Whether all gates are on counts of calls, which need neither real time nor many runs.
    fn counts_only(&self) -> bool {
        !self.gates.is_empty() && self.gates.iter().all(CompareGate::counts_calls)
    }

    /// The rows of the table. All plans are validated before the first one runs.
    fn entries(&self) -> Result<Vec<CompareEntry>, RunError> {
        let mut entries = Vec::new();
        for plan in self.plans {
            let (file, text) = plan_text(plan)?;
            let text = PlanText::new(file, text).with(self.options.set.iter().cloned());
            let entry = |name: &str, more: Option<Setting>| CompareEntry { name: name.into(), plan: text.with(more) };
            match &self.over {
                None => entries.push(entry(plan, None)),
                Some(Over { key, values }) => {
                    entries.extend(values.iter().map(|value| entry(value, Some((key.clone(), value.clone())))));
                }
            }
        }
        let plans = entries.iter().map(|entry| entry.plan.read(0)).collect::<Result<Vec<RunPlan>, _>>()?;
        plans.iter().try_for_each(if self.counts_only() { require_runnable } else { require_comparable })?;
        if self.over.is_none() {
            entries.iter_mut().zip(plan_names(self.plans, &plans)).for_each(|(entry, name)| entry.name = name);
        }
        Ok(entries)
    }

    /// The runs of the baseline, if one was named.
    fn baseline(&self, entries: &[CompareEntry]) -> Result<Option<BaselineRuns>, RunError> {
        let Some(folder) = &self.options.baseline else { return Ok(None) };
        let folder_name = folder.display();
        let plan = shell_word(&self.plans[0]);
        let runs = shell_word(&folder.to_string_lossy());
        let hint = format!("record some with the old build: `assize run {plan} --times 10 --runs {runs}`");
        let baseline = BaselineRuns::read(folder, &entries[0].plan.read(0)?.settings).map_err(|error| match error {
            RunError::NotFound(text) => RunError::NotFound(format!("{text}; {hint}")),
            other => other,
        })?;
        runner::prune::protect_baseline(folder, &baseline.runs);
        let old = baseline.runs.len();
        let new = self.options.times as usize;
        match Unpaired::min_runs_against(new) {
            _ if self.counts_only() => Ok(Some(baseline)),
            None => Err(RunError::NotFound(format!(
                "{new} new runs tell no difference from chance; it takes more `--times`"
            ))),
            Some(min_runs) if old < min_runs => Err(RunError::NotFound(format!(
                "`{folder_name}` has too few runs of this plan: {old}, and beside {new} new ones it takes {min_runs} to tell a difference from chance; \
                 {hint}"
            ))),
            Some(_) => Ok(Some(baseline)),
        }
    }

    fn print_table(&self, mut rows: Rows, baseline: Option<BaselineRuns>) -> CliResult {
        let heading = self.over.as_ref().map_or("plan", |over| &over.key);
        let mut method = CompareMethod::InTurn;
        let mut notes = Vec::new();
        if let Some(baseline) = baseline {
            method = if baseline.elsewhere { CompareMethod::Elsewhere } else { CompareMethod::Apart };
            let folder = self.options.baseline.as_deref().map_or(String::new(), |folder| folder.display().to_string());
            rows.insert(0, (folder, baseline.runs));
            notes = baseline.notes;
        }
        let mut table = CompareTable { notes, ..CompareTable::from_results(heading, method, &rows) };
        table.gates = self.gates.iter().flat_map(|gate| gate.check_runs(&table, &rows)).collect();
        let changes = CompareChanges::from_results(&table, &rows);
        if self.options.json {
            print_json(&rows, &table, &changes);
        } else {
            print!("{}{}", table.text(width()), changes.text());
        }
        if let Some(file) = &self.options.html {
            write_file(file, table.page_with(&changes))?;
        }
        Ok(exit_of(table.standing().exit_code()))
    }
}

/// The output of `--json`. With two rows that alternated, it has the fields of a [`Comparison`]
/// too.
#[derive(Serialize)]
struct CompareJson<'a> {
    #[serde(flatten)]
    pair: Option<Comparison>,
    #[serde(flatten)]
    table: &'a CompareTable,
    changes: &'a CompareChanges,
}

fn print_json(rows: &Rows, table: &CompareTable, changes: &CompareChanges) {
    let pair = match rows.as_slice() {
        [(_, a), (_, b)] if table.method == CompareMethod::InTurn => {
            Some(Comparison::from_pairs(&a.iter().cloned().zip(b.iter().cloned()).collect::<Vec<_>>()))
        }
        _ => None,
    };
    match serde_json::to_string(&CompareJson { pair, table, changes }) {
        Ok(text) => println!("{text}"),
        Err(error) => eprintln!("error: the comparison cannot be written: {error}"),
    }
}

/// One row of the table.
struct CompareEntry {
    name: String,
    plan: PlanText,
}

/// The name of each plan, or the file names if two plans have the same name.
fn plan_names(files: &[String], plans: &[RunPlan]) -> Vec<String> {
    let all = || plans.iter().map(|plan| &plan.name);
    let unique = |name: &String| all().filter(|other| *other == name).count() == 1;
    if all().all(unique) { all().cloned().collect() } else { files.to_vec() }
}
