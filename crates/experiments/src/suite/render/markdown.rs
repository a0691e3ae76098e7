//! `summary.md` of an execution, for a pull request or the summary of a CI job.

use super::report::{headline, status};
use super::show_seconds;
use crate::suite::coverage::Coverage;
use crate::suite::record::{CaseRecord, CaseStatus, SuiteRecord};

/// With these limits the summary fits into a comment on GitHub, which takes 65 536 characters.
const MAX_ROWS: usize = 50;
const MAX_CELL_CHARACTERS: usize = 200;

pub(crate) fn summary(record: &SuiteRecord, coverage: &[Coverage<'_>]) -> String {
    let name = escape(&record.name);
    let time = show_seconds(record.seconds);
    let mut text = format!("### {name}: {}\n\n{} in {time}.\n", headline(record).1.to_lowercase(), record.tally());
    let is_notable = |case: &&CaseRecord| case.status.is_bad() || case.is_flaky() || case.status == CaseStatus::Skipped;
    let mut notable: Vec<&CaseRecord> = record.cases.iter().filter(is_notable).collect();
    notable.sort_by_key(|case| !case.status.is_bad());
    if !notable.is_empty() {
        text += "\n| case | status | seed | why |\n| --- | --- | ---: | --- |\n";
    }
    for case in notable.iter().take(MAX_ROWS) {
        let why = case.retried.first().filter(|_| case.is_flaky()).map_or(case.headline(), String::as_str);
        text += &format!("| {} | {} | {} | {} |\n", escape(&case.id), status(case), case.seed, escape(why));
    }
    if notable.len() > MAX_ROWS {
        text += &format!("\n{} more are in the report.\n", notable.len() - MAX_ROWS);
    }
    text.extend(record.describe_lines().map(|lines| format!("\n{lines}.\n")));
    for coverage in coverage {
        text += &format!("\nCoverage of {}.\n", escape(&coverage.summary()));
    }
    text
}

/// Text that stays text in a table: no markup, no link and no mention.
fn escape(text: &str) -> String {
    let escape = |c: char| match c {
        '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '>' | '|' | '&' | '~' | '$' | '!' => format!("\\{c}"),
        // GitHub finds mentions and references after it has removed backslashes.
        '@' | '#' => format!("{c}&#8203;"),
        _ if c.is_control() => " ".into(),
        _ => c.into(),
    };
    text.chars().take(MAX_CELL_CHARACTERS).map(escape).collect()
}
