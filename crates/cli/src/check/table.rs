//! `assize check --questions TABLE`: prints each row whose result differs from its expected verdict,
//! and counts the results by workload. A row that cannot be checked is printed and counted too.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use ::check::{Options, Report, Verdict};
use experiments::expected_verdicts::{Agreement, ExpectedVerdict, RowChecker, read_table};
use history::import::ImportOptions;
use terminal::exit::{CliResult, Exit};

use super::all_threads;
use super::watchdog::{self, CheckLimits, WorkerEnd, WorkerHandle};

/// Checks every row, each within the limits. The exit code is that of `invalid` if a result
/// disagrees, and that of `unknown` if one is missing.
pub fn command(table: &Path, corrections: Option<&Path>, lenient: bool, limits: &CheckLimits) -> CliResult {
    let rows = read_table(table, corrections).map_err(|message| Exit::BadData.error(message))?;
    let start = Instant::now();
    let mut checker = RowChecker::default();
    let mut by_name: BTreeMap<String, Vec<Agreement>> = BTreeMap::new();
    for row in &rows {
        let (agreement, description) = check_within(limits, &mut checker, row, lenient);
        if agreement != Agreement::Agrees {
            println!("{} [{}]: {description}", row.file, row.name());
        }
        if let (Agreement::Corrected, Some((_, reason))) = (agreement, &row.correction) {
            println!("  corrected: {reason}");
        }
        by_name.entry(row.name()).or_default().push(agreement);
    }
    let width = by_name.keys().map(String::len).max().unwrap_or(0);
    for (name, results) in &by_name {
        println!("{name:width$}   {}", show_counts(results));
    }
    let all: Vec<Agreement> = by_name.into_values().flatten().collect();
    println!("{:width$}   {}, in {:.1} s", "all", show_counts(&all), start.elapsed().as_secs_f64());
    Ok(if all.contains(&Agreement::Disagrees) {
        Exit::Invalid
    } else if all.contains(&Agreement::Undecided) || all.contains(&Agreement::Unsupported) {
        Exit::Unknown
    } else {
        Exit::Success
    })
}

/// `7 of 9 agree, 2 undecided`.
fn show_counts(results: &[Agreement]) -> String {
    let count = |wanted: Agreement| results.iter().filter(|result| **result == wanted).count();
    let others = [
        (count(Agreement::Corrected), "corrected"),
        (count(Agreement::Disagrees), "disagree"),
        (count(Agreement::Undecided), "undecided"),
        (count(Agreement::Unsupported), "unsupported"),
    ];
    let others = others.iter().filter(|(number, _)| *number > 0).map(|(number, what)| format!(", {number} {what}"));
    format!("{} of {} agree{}", count(Agreement::Agrees), results.len(), others.collect::<String>())
}

/// A row's agreement with the table, and its description.
type RowResult = (Agreement, String);

/// Checks a row on a thread of its own. A thread that does not react to a limit is abandoned
/// together with the history that it read.
fn check_within(limits: &CheckLimits, checker: &mut RowChecker, row: &ExpectedVerdict, lenient: bool) -> RowResult {
    let mut worker_checker = std::mem::take(checker);
    let worker_row = row.clone();
    let mut received = None;
    let work = move |worker: &WorkerHandle<(RowResult, RowChecker)>| {
        let import = ImportOptions { format: None, lenient };
        let options = Options { limit: worker.limit.clone(), ..all_threads() };
        let result = worker_checker.check(&worker_row, &import, options, &|text| worker.set_activity(text));
        worker.send((result, worker_checker));
    };
    let worker_end = watchdog::supervise(limits, work, |sent| received = Some(sent));
    match (received, worker_end) {
        (Some((result, returned)), _) => {
            *checker = returned;
            result
        }
        (None, WorkerEnd::Stopped(reason, activity)) => {
            row.compare(&Report::new("", Verdict::unknown(format!("{reason}: {activity}")), 0))
        }
        (None, _) => (Agreement::Disagrees, "the check ended without an answer (a bug in assize)".to_string()),
    }
}
