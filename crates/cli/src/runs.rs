//! `assize runs`: lists the runs of a runs folder, their failures by signature, or their trends.

use std::path::{Path, PathBuf};

use base::escape::shell_word;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use experiments::run_index::{
    FailureGroup, IndexedRun, IndexedSearch, Metric, RunFilter, RunIndex, RunStatus, RunTrend, RunsFolder,
    SearchFailure,
};
use serde_json::{Value, json};
use terminal::exit::{CliResult, Exit, usage};
use terminal::output::printable;

use crate::status_line::StatusLine;

pub const HELP: &str = "\
The index, runs/index.sqlite, is updated from the run folders each time. It can be deleted at any time. A `+` after a \
commit means that tracked files had uncommitted changes.

Examples:
  assize runs --status failed --since 7d
  assize runs --plan etcd --format csv > etcd.csv
  assize runs --failures --branch main
  assize runs --trends";

const DEFAULT_LIMIT: usize = 20;
const MAX_WARNINGS: usize = 10;

/// Options of `runs`.
#[derive(Args, Debug)]
pub struct RunsOptions {
    /// Only runs that have all these words in their name, system, testbed, commit, branch, suite,
    /// case or reason
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Only runs of the plan with this name
    #[arg(long, value_name = "NAME")]
    plan: Option<String>,
    /// Only runs with this status; can be repeated
    #[arg(long, value_delimiter = ',', value_parser = status_parser(), conflicts_with_all = ["failures", "trends"])]
    status: Vec<RunStatus>,
    /// Only runs of the commit whose hash begins like this
    #[arg(long, value_name = "HASH")]
    commit: Option<String>,
    /// Only runs of this branch
    #[arg(long, value_name = "NAME")]
    branch: Option<String>,
    /// Only runs since this date (UTC) or age, like `2026-11-21` or `7d`
    #[arg(long, value_name = "TIME", value_parser = experiments::run_index::parse_time)]
    since: Option<String>,
    /// Only runs before this date or age
    #[arg(long, value_name = "TIME", value_parser = experiments::run_index::parse_time)]
    until: Option<String>,
    /// Only the newest N runs; 0 for all [default: 20 in the table of runs, otherwise all]
    #[arg(long, short = 'n', value_name = "N")]
    limit: Option<usize>,
    /// Group the failures by signature, as new, back, known or fixed
    #[arg(long)]
    failures: bool,
    /// Show the metrics of each plan, and their change points
    #[arg(long, conflicts_with = "failures")]
    trends: bool,
    /// The output format. CSV is for the list of runs
    #[arg(long, value_enum, default_value = "table")]
    format: ListFormat,
    /// The same as `--format json`
    #[arg(long, conflicts_with = "format")]
    json: bool,
    /// Delete the index first, and read every run folder
    #[arg(long)]
    rebuild: bool,
    /// Where the run folders are
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    runs: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum ListFormat {
    Table,
    Csv,
    Json,
}

fn status_parser() -> impl TypedValueParser<Value = RunStatus> {
    let names = PossibleValuesParser::new(RunStatus::ALL.iter().map(|status| status.name()));
    names.map(|name| RunStatus::find(&name).unwrap_or_default())
}

pub fn command(options: RunsOptions) -> CliResult {
    let format = if options.json { ListFormat::Json } else { options.format };
    let is_list = !options.failures && !options.trends;
    if format == ListFormat::Csv && !is_list {
        return Err(usage("only the list of runs can be written as CSV; use `--format json`"));
    }
    let (_, index) = load(&options.runs, options.rebuild)?;
    let filter = RunFilter {
        words: options.words,
        plan: options.plan,
        statuses: options.status,
        commit: options.commit,
        branch: options.branch,
        since: options.since,
        until: options.until,
    };
    let matching: Vec<&IndexedRun> = index.runs.iter().filter(|run| filter.matches(run)).collect();
    let limit = options.limit.or((is_list && format == ListFormat::Table).then_some(DEFAULT_LIMIT));
    let runs = &matching[..limit.filter(|limit| *limit > 0).unwrap_or(usize::MAX).min(matching.len())];
    let groups = || FailureGroup::from_runs(runs);
    let trends = || RunTrend::from_runs(&index, runs);
    // A search has no commit or time to filter by.
    let has_word =
        |it: &IndexedSearch, word: &String| it.folder.contains(word) || it.findings().any(|it| it.contains(word));
    let is_narrow = [&filter.commit, &filter.branch, &filter.since, &filter.until].iter().any(|it| it.is_some());
    let is_wanted = |it: &&IndexedSearch| {
        filter.plan.as_ref().is_none_or(|plan| *plan == it.name)
            && (filter.statuses.is_empty() || filter.statuses.contains(&it.status))
            && filter.words.iter().all(|word| has_word(it, word))
    };
    let searches = Vec::from_iter(
        index
            .searches
            .iter()
            .filter(is_wanted)
            .filter(|_| !is_narrow && !options.trends && format == ListFormat::Table),
    );
    match format {
        ListFormat::Table if runs.is_empty() && !searches.is_empty() => {}
        ListFormat::Csv => print!("{}", experiments::run_index::to_csv(runs)),
        ListFormat::Json if options.failures => print_json(&groups().iter().map(failure_json).collect::<Vec<_>>()),
        ListFormat::Json if options.trends => print_json(&trends().iter().map(trend_json).collect::<Vec<_>>()),
        ListFormat::Json => print_json(&runs),
        ListFormat::Table if runs.is_empty() => {
            println!("no run matches; `{}` has {}", options.runs.display(), index.runs.len())
        }
        ListFormat::Table if options.failures => print_failures(&groups()),
        ListFormat::Table if options.trends => print_trends(&trends()),
        ListFormat::Table => print_runs(runs, matching.len()),
    }
    print_searches(&searches, options.failures);
    Ok(Exit::Success)
}

/// Brings the index of a runs folder up to date, and prints its warnings.
pub fn load(runs: &Path, rebuild: bool) -> CliResult<(RunsFolder, RunIndex)> {
    let missing = |error| Exit::NoInput.error(format!("{error}; name the folder of the runs with `--runs`"));
    let analyze = |run: &Path| runner::analysis::results(&run::REGISTRY, &run::Folder::open(run).ok()?).ok();
    let timeline =
        |run: &Path, at| runner::analysis::timeline_page(&run::REGISTRY, &run::Folder::open(run).ok()?, at).ok();
    let folder = RunsFolder::open(runs).map_err(missing)?.with_analysis(analyze).with_timelines(timeline);
    if runs.join("run.json").exists() {
        return Err(usage(format!("`{}` is one run; name the folder that holds it", runs.display())));
    }
    if rebuild {
        RunIndex::remove(&folder);
    }
    let mut line = StatusLine::new();
    let index = RunIndex::load(&folder, &mut |done, all| line.show(|| format!("indexing: {done} of {all} runs")));
    drop(line);
    index.warnings.iter().take(MAX_WARNINGS).for_each(|warning| eprintln!("warning: {}", printable(warning)));
    if index.warnings.len() > MAX_WARNINGS {
        eprintln!("warning: and {} more; see `assize runs --status damaged`", index.warnings.len() - MAX_WARNINGS);
    }
    Ok((folder, index))
}

fn print_runs(runs: &[&IndexedRun], matching: usize) {
    let row = |run: &&IndexedRun| {
        let metric = |metric: Metric| run.metric(metric).map(|value| metric.show(value)).unwrap_or_default();
        let reason = if run.failure_expected { "as expected".into() } else { base::draw::shorten(&run.reason, 60) };
        [
            run.run.clone(),
            run.status.name().into(),
            run.short_commit(),
            metric(Metric::Rate),
            metric(Metric::P99),
            reason,
        ]
    };
    print_table(["run", "status", "commit", "ok rate", "p99", "reason"], runs.iter().map(row).collect());
    if matching > runs.len() {
        println!("{} of {matching} runs; `--limit 0` lists all", runs.len());
    }
}

fn print_searches(searches: &[&IndexedSearch], by_failure: bool) {
    let failures = IndexedSearch::group_failures(searches);
    if by_failure && !failures.is_empty() {
        let row = |group: &Vec<(&IndexedSearch, &SearchFailure)>| {
            let (search, smallest) = group[0];
            let runs = group.iter().map(|(_, failure)| failure.runs).sum::<usize>();
            [
                search.name.clone(),
                runs.to_string(),
                format!("assize run {}", shell_word(&smallest.plan)),
                smallest.headline().to_string(),
            ]
        };
        println!();
        print_table(["searched", "runs", "repeat it", "failure"], failures.iter().map(row).collect());
    } else if !by_failure && !searches.is_empty() {
        let row = |it: &&IndexedSearch| {
            let finding = base::draw::shorten(it.findings().next().unwrap_or_default(), 60);
            [
                it.folder.clone(),
                it.verdict.clone(),
                it.runs.to_string(),
                it.failures.len().to_string(),
                it.status.name().into(),
                finding,
            ]
        };
        println!();
        print_table(
            ["search", "verdict", "runs", "failures", "status", "first finding"],
            searches.iter().take(DEFAULT_LIMIT).map(row).collect(),
        );
    }
}

fn print_failures(groups: &[FailureGroup<'_>]) {
    if groups.is_empty() {
        return println!("no run has failed");
    }
    let row = |group: &FailureGroup<'_>| {
        let runs = format!("{} of {}", group.failed.len(), group.outcomes.len());
        let good = group.last_good.map(IndexedRun::short_commit);
        let bad = group.since.short_commit();
        let since = good.map_or_else(|| bad.clone(), |good| format!("{good}..{bad}"));
        let failure = group.examples().join("; ");
        [group.status.name().into(), group.plan.into(), runs, since, group.last().run.clone(), failure]
    };
    print_table(["status", "plan", "runs", "since", "last seen", "failure"], groups.iter().map(row).collect());
}

fn print_trends(trends: &[RunTrend<'_>]) {
    if trends.is_empty() {
        return println!("no run is valid, so there is no trend");
    }
    for trend in trends {
        let label = if trend.label.is_empty() { String::new() } else { format!(" ({})", trend.label) };
        let runs = trend.runs.len();
        let points = trend.change_points.len();
        println!("{}", printable(&format!("{}{label}: valid runs {runs}, change points {points}", trend.plan)));
        let levels = trend.series.iter().map(|it| format!("{} {}", it.metric.name(), it.metric.show(it.latest())));
        println!("  now: {}", levels.collect::<Vec<_>>().join(", "));
        for point in &trend.change_points {
            println!(
                "  {}",
                printable(&format!("from {}, {}:", trend.runs[point.at].run, trend.describe_commits(point)))
            );
            for change in &point.changes {
                println!("    {:6}  {}", if change.is_worse() { "worse" } else { "better" }, change.describe());
            }
        }
        if trend.is_noisy {
            println!("  {}", RunTrend::NOISE_WARNING);
        }
    }
}

fn failure_json(group: &FailureGroup<'_>) -> Value {
    json!({
        "plan": group.plan,
        "signature": group.signature,
        "further_signatures": group.further_signatures,
        "smallest": group.smallest().run,
        "status": group.status,
        "failed": group.failed.iter().map(|run| &run.run).collect::<Vec<_>>(),
        "runs": group.outcomes.len(),
        "first_bad_commit": group.since.commit,
        "last_good_commit": group.last_good.map(|run| &run.commit),
    })
}

fn trend_json(trend: &RunTrend<'_>) -> Value {
    let points = trend.change_points.iter().map(|point| {
        let before = trend.runs[point.at - 1];
        let first = trend.runs[point.at];
        json!({ "run": first.run, "commit": first.commit, "previous_commit": before.commit, "changes": point.changes })
    });
    let levels = trend.series.iter().map(|series| (series.metric.name().to_string(), json!(series.latest())));
    json!({
        "plan": trend.plan,
        "label": trend.label,
        "runs": trend.runs.len(),
        "now": Value::Object(levels.collect()),
        "noisy": trend.is_noisy,
        "change_points": points.collect::<Vec<_>>(),
    })
}

fn print_json(value: &impl serde::Serialize) {
    println!("{}", serde_json::to_string(value).expect("it has only plain fields"));
}

fn print_table<const N: usize>(header: [&str; N], rows: Vec<[String; N]>) {
    let rows = rows.into_iter().map(|row| row.map(|cell| printable(&cell)));
    let rows: Vec<[String; N]> = [header.map(String::from)].into_iter().chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; N] = std::array::from_fn(width);
    for row in &rows {
        let line: String = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  ")).collect();
        println!("{}", line.trim_end());
    }
}
