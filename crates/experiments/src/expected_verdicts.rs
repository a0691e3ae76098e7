//! Checks a table of histories against their expected verdicts (`assize check --questions`).
//!
//! The table is tab-separated, and its first line names the columns: `file` (relative to the
//! table), `workload`, `model` (empty: the workload's default), `options` (`key=value`), `verdict`.
//!
//! A table can be wrong. A correction names a row, the right verdict and the reason.

use std::path::{Path, PathBuf};

use base::units::show_count;
use check::workload::{CheckError, CheckRequest, Workload};
use check::{Options, Report, Verdict};
use history::import::{self, Import, ImportOptions};

/// Corrections of public tables and test data.
const CORRECTIONS: &str = include_str!("../../../corpus/corrections.tsv");

/// A history, how to check it, and its expected verdict.
#[derive(Clone)]
pub struct ExpectedVerdict {
    /// The history's file, as the table names it.
    pub file: String,
    path: PathBuf,
    workload: String,
    model: String,
    options: String,
    verdict: String,
    /// If the row is known to be wrong: the right verdict, and the reason.
    pub correction: Option<(String, String)>,
}

/// How a result compares with the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// It is the expected verdict.
    Agrees,
    /// It differs from the table, but matches a correction.
    Corrected,
    /// It is another verdict, or the history cannot be read.
    Disagrees,
    /// It is `unknown`.
    Undecided,
    /// The workload or model does not exist.
    Unsupported,
}

/// Reads a table, and applies the given corrections or else the built-in ones.
///
/// # Errors
/// If a file cannot be read or is malformed.
pub fn read_table(table_file: &Path, corrections: Option<&Path>) -> Result<Vec<ExpectedVerdict>, String> {
    let rows = read_columns(table_file, ["file", "workload", "model", "options", "verdict"])?;
    let columns = ["file", "workload", "model", "verdict", "reason"];
    let corrections =
        corrections.map_or_else(|| parse_columns(CORRECTIONS, columns), |file| read_columns(file, columns))?;
    let row = |[file, workload, model, options, verdict]: [String; 5]| {
        let correction = corrections
            .iter()
            .find(|it| Path::new(&file).ends_with(&it[0]) && it[1] == workload && it[2] == model)
            .map(|[.., verdict, reason]| (verdict.clone(), reason.clone()));
        let path = table_file.parent().unwrap_or(Path::new("")).join(&file);
        ExpectedVerdict { file, path, workload, model, options, verdict, correction }
    };
    Ok(rows.into_iter().map(row).collect())
}

fn read_columns(file: &Path, columns: [&str; 5]) -> Result<Vec<[String; 5]>, String> {
    let text = base::text::read(file).map_err(|error| base::io_error::explain(&error));
    text.and_then(|text| parse_columns(&text, columns)).map_err(|message| format!("{}: {message}", file.display()))
}

/// Extracts the named columns from each line. The column `verdict` must hold a valid verdict.
pub fn parse_columns<const N: usize>(text: &str, columns: [&str; N]) -> Result<Vec<[String; N]>, String> {
    let mut lines = text.lines();
    let header: Vec<&str> = lines.next().unwrap_or("").split('\t').map(str::trim).collect();
    let mut indices = [0; N];
    for (index, column) in indices.iter_mut().zip(columns) {
        let missing = || format!("1:1: expected a column `{column}` in the first line");
        *index = header.iter().position(|name| *name == column).ok_or_else(missing)?;
    }
    let mut rows = Vec::new();
    for (number, line) in lines.enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let fields: Vec<&str> = line.split('\t').map(str::trim).collect();
        let row = indices.map(|index| fields.get(index).map_or_else(String::new, |field| field.to_string()));
        let is_verdict = |field: &String| ["valid", "invalid", "unknown"].contains(&field.as_str());
        if !columns.iter().zip(&row).all(|(column, field)| *column != "verdict" || is_verdict(field)) {
            return Err(format!("{}:1: expected the verdict `valid`, `invalid` or `unknown`", number + 2));
        }
        rows.push(row);
    }
    Ok(rows)
}

impl ExpectedVerdict {
    /// The workload and the model.
    pub fn name(&self) -> String {
        format!("{} {}", self.workload, self.model).trim().to_string()
    }

    /// Compares a report with this row, and describes both.
    pub fn compare(&self, report: &Report) -> (Agreement, String) {
        let found = report.verdict.name();
        let agreement = match report.verdict {
            _ if found == self.verdict => Agreement::Agrees,
            _ if self.correction.as_ref().is_some_and(|(verdict, _)| verdict == found) => Agreement::Corrected,
            Verdict::Unknown { .. } => Agreement::Undecided,
            _ => Agreement::Disagrees,
        };
        let why = match (&report.verdict, report.anomalies.first()) {
            (Verdict::Unknown { reason, .. }, _) => format!(" ({reason})"),
            (_, Some(anomaly)) => format!(" ({})", anomaly.title),
            _ => String::new(),
        };
        (agreement, format!("{found}{why}, expected {}", self.verdict))
    }
}

/// Checks rows. It keeps the last history, because consecutive rows often name the same file.
#[derive(Default)]
pub struct RowChecker {
    last: Option<(PathBuf, Import)>,
}

impl RowChecker {
    /// Checks a row, and describes the result. `on_activity` gets the text of a progress line.
    pub fn check(
        &mut self,
        row: &ExpectedVerdict,
        import_options: &ImportOptions,
        options: Options,
        on_activity: &dyn Fn(String),
    ) -> (Agreement, String) {
        let Some(workload) = Workload::find(&row.workload) else {
            return (Agreement::Unsupported, format!("workload `{}` is not supported", row.workload));
        };
        let pairs = row.options.split([',', ' ']).filter(|part| !part.is_empty());
        let settings = match pairs.map(base::text::split_setting).collect() {
            Ok(settings) => settings,
            Err(message) => return (Agreement::Disagrees, message),
        };
        if self.last.as_ref().is_none_or(|(last, _)| *last != row.path) {
            on_activity(format!("reading {}", row.file));
            match import::open(&row.path, import_options) {
                Ok(import) => self.last = Some((row.path.clone(), import)),
                Err(error) => return (Agreement::Disagrees, error.to_string()),
            }
        }
        let Some((_, import)) = &self.last else { return (Agreement::Disagrees, "nothing was read".to_string()) };
        let model = (!row.model.is_empty()).then(|| row.model.clone());
        on_activity(format!("checking {} events of {}", show_count(import.events.len() as u64), row.file));
        match workload.check(&import.events, &CheckRequest { model, settings, options }) {
            Ok(report) => row.compare(&report),
            Err(CheckError::Unsupported(message)) => (Agreement::Unsupported, message),
            Err(CheckError::Malformed(error)) => (Agreement::Disagrees, import.malformed(error).to_string()),
        }
    }
}
