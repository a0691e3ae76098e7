//! Renders a comparison for a terminal. Columns that do not fit continue in another block.

use std::fmt::Write as _;

use base::escape::printable_line;

use super::errors::SHARE;
use super::{CompareMethod, CompareMetric, CompareRow, CompareTable, Difference, GateResult, PlanSummary};
use crate::results::RunResults;
use crate::show;

/// The width of a metric's column.
const COLUMN: usize = 16;
/// Longer row names are truncated.
const MAX_LABEL_CHARS: usize = 32;

impl CompareTable {
    /// The table, with its legend, warnings and gates below it.
    pub fn text(&self, width: usize) -> String {
        let names = self.rows.iter().map(|row| row_label(&row.name).chars().count());
        let name_width = names.max().unwrap_or(0).max(self.over.chars().count());
        let metric_count = self.rows.first().map_or(0, |row| row.figures.len());
        let columns_per_block = (width.saturating_sub(name_width + 2 + "valid  ".len()) / COLUMN).max(1);
        let mut text = String::new();
        for from in (0..metric_count).step_by(columns_per_block) {
            text.push('\n');
            self.write_block(&mut text, name_width, from..metric_count.min(from + columns_per_block));
        }
        text.push('\n');
        let warnings = self.rows.iter().flat_map(warnings);
        let valid = self.is_valid().then(|| "every run is valid".to_string());
        for line in self.legend().into_iter().chain(warnings).chain(valid) {
            let _ = writeln!(text, "{line}");
        }
        if !self.gates.is_empty() {
            text.push('\n');
        }
        for GateResult { gate, row, standing, reason } in &self.gates {
            let _ = writeln!(text, "{:<8}{gate}, {}: {}", standing.name(), row_label(row), printable_line(reason));
        }
        text
    }

    fn write_block(&self, text: &mut String, name_width: usize, columns: std::ops::Range<usize>) {
        let mut line = |first: &str, valid: &str, cells: Vec<String>| {
            let cells: String = cells.iter().map(|cell| format!("{cell:<COLUMN$}")).collect();
            let _ = writeln!(text, "{}", format!("{first:<name_width$}  {valid:<7}{cells}").trim_end());
        };
        let headers = self.rows.first().into_iter().flat_map(|row| &row.figures[columns.clone()]);
        line(&self.over, "valid", headers.map(|metric| heading(metric.name).to_string()).collect());
        for row in &self.rows {
            let metrics = &row.figures[columns.clone()];
            let valid = format!("{}/{}", row.side.valid, row.runs());
            line(&row_label(&row.name), &valid, metrics.iter().map(median).collect());
            for format_cell in [difference, interval] {
                let cells: Vec<String> = metrics.iter().map(format_cell).collect();
                if cells.iter().any(|cell| !cell.is_empty()) {
                    line("", "", cells);
                }
            }
        }
    }

    /// The legend: one line each for the comparison method, the symbols in use and the notes.
    pub(super) fn legend(&self) -> Vec<String> {
        let metrics = || self.rows.iter().flat_map(|row| &row.figures);
        let differences = metrics().filter_map(|metric| Some(metric.found.as_ref()?.difference(metric.more_is_better)));
        let differences: Vec<Difference> = differences.collect();
        let method_note = match self.method {
            CompareMethod::InTurn => format!("each against the first; {} rounds, run in turn", self.rounds),
            CompareMethod::Apart => {
                "runs from different times: a difference may be one of the machine, busier then or now".into()
            }
            CompareMethod::Elsewhere => "runs from different machines: a difference may be one of theirs".into(),
        };
        let mut lines = vec![method_note];
        if differences.iter().any(|difference| matches!(difference, Difference::Below(_))) {
            lines.push("same ± N %: no difference resolvable; the smallest detectable would be N %".into());
        }
        if differences.contains(&Difference::Unresolved) {
            lines.push("?: too few rounds to tell a difference from chance; six are enough (`--times 6`)".into());
        }
        if metrics().any(|metric| metric.name == "recovery" && metric.median.is_none()) {
            lines.push("- under recovery: a run had no fault, or too little load before or after it".into());
        }
        lines.extend(self.notes.iter().map(|note| printable_line(note)));
        lines
    }
}

impl CompareRow {
    /// The number of runs in this row, valid or not.
    pub fn runs(&self) -> usize {
        self.side.valid + self.side.broken.len()
    }
}

impl RunResults {
    /// The run in one line: `valid, 5 120/s, p50 10.4 ms, p99 31.5 ms`.
    pub fn summary_line(&self) -> String {
        let untrusted = if self.trust.trusted { "" } else { " (untrusted)" };
        format!(
            "{}, {}, {}{untrusted}",
            self.verdict.name(),
            base::units::show_rate(self.load.rate.achieved),
            self.latency_line()
        )
    }
}

/// The name of a row, on one line. A long name keeps its end, which distinguishes similar values.
pub(super) fn row_label(name: &str) -> String {
    let name: Vec<char> = printable_line(name).chars().collect();
    if name.len() > MAX_LABEL_CHARS {
        format!("…{}", name[name.len() - MAX_LABEL_CHARS + 1..].iter().collect::<String>())
    } else {
        name.into_iter().collect()
    }
}

/// A metric's name, shortened to fit a column.
pub(super) fn heading(name: &'static str) -> &'static str {
    if name.starts_with("syncs") { "syncs per write" } else { name }
}

pub(super) fn median(metric: &CompareMetric) -> String {
    metric.median.map_or("-".into(), |median| quantity(median, metric.unit))
}

/// `4 120/s`, `1.30 ms`, `0.103`, or `never`.
pub(super) fn quantity(value: f64, unit: &str) -> String {
    match unit {
        _ if value.is_infinite() => "never".into(),
        "us" => show::seconds(value / 1e6),
        "/s" => base::units::show_rate(value),
        SHARE => show::error_share(value),
        _ => format!("{value:.3}{unit}"),
    }
}

pub(super) fn difference(metric: &CompareMetric) -> String {
    let Some(estimate) = &metric.found else { return String::new() };
    match estimate.difference(metric.more_is_better) {
        // The ratio to a share of 0 says nothing.
        Difference::Better if metric.unit == SHARE => "better".into(),
        Difference::Worse if metric.unit == SHARE => "worse".into(),
        Difference::Better => format!("× {} better", ratio(estimate.ratio)),
        Difference::Worse => format!("× {} worse", ratio(estimate.ratio)),
        Difference::Below(share) => format!("same ± {:.0} %", (share * 100.0).ceil()),
        Difference::Unresolved => format!("× {} ?", ratio(estimate.ratio)),
    }
}

pub(super) fn interval(metric: &CompareMetric) -> String {
    let interval = metric.found.as_ref().and_then(|estimate| estimate.interval);
    interval.map_or(String::new(), |(low, high)| format!("{} … {}", ratio(low), ratio(high)))
}

/// `× 0.069`, `× 1.08`, `× 15.1`.
fn ratio(ratio: f64) -> String {
    let decimals = match ratio {
        ..0.1 => 3,
        ..10.0 => 2,
        _ => 1,
    };
    format!("{ratio:.decimals$}")
}

/// Warnings about the runs of a row: not valid, more errors, skipped faults, or untrusted figures.
pub(super) fn warnings(row: &CompareRow) -> Vec<String> {
    let name = row_label(&row.name);
    let runs = row.runs();
    let PlanSummary { valid, broken, unmet, left_out, untrusted, .. } = &row.side;
    let mut lines = Vec::new();
    if !broken.is_empty() {
        lines.push(format!(
            "{name} is valid in {valid} of {runs} runs only: its metrics include invalid or unknown runs"
        ));
        lines.extend(broken.iter().map(|run| format!("  {}", printable_line(run))));
    }
    if let Some(first) = unmet.first() {
        lines.push(format!("{name} has not met its objectives in {} of {runs} runs, such as", unmet.len()));
        lines.push(format!("  {}", printable_line(first)));
    }
    lines.extend(row.more_errors().map(|errors| format!("{name} {errors}, so it is better in nothing")));
    lines.extend(left_out.iter().map(|fault| format!("{name}: {}", printable_line(fault))));
    if *untrusted > 0 {
        lines.push(format!(
            "{name} is untrusted in {untrusted} of {runs} runs: the load generator was late, or the machine busy"
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::results::RecoveryState::{CutShort, Recovered};
    use crate::results::{Rate, Recovery, Verdict};

    fn row(name: &str, rates: [f64; 6]) -> (String, Vec<RunResults>) {
        let run = |rate| {
            let mut results = RunResults { verdict: Verdict::Valid, ..RunResults::default() };
            results.trust.trusted = true;
            results.load.rate = Rate { asked: rate, achieved: rate };
            results
        };
        (name.to_string(), rates.map(run).to_vec())
    }

    #[test]
    fn a_row_says_how_it_differs_from_the_first() {
        let mut rows = [
            row("1", [100.0, 110.0, 90.0, 100.0, 95.0, 105.0]),
            row("3", [105.0, 100.0, 95.0, 100.0, 100.0, 100.0]),
            row("5", [30.0, 32.0, 28.0, 31.0, 29.0, 30.0]),
        ];
        rows[2].1[3].verdict = Verdict::Invalid;
        rows[2].1[3].info.folder = "runs/x".into();
        expect![[r#"

            system.nodes  valid  ok rate
            1             6/6    100/s
            3             6/6    100/s
                                 same ± 8 %
                                 0.91 … 1.06
            5             5/6    30/s
                                 × 0.30 worse
                                 0.29 … 0.31

            each against the first; 6 rounds, run in turn
            same ± N %: no difference resolvable; the smallest detectable would be N %
            5 is valid in 5 of 6 runs only: its metrics include invalid or unknown runs
              runs/x invalid
        "#]]
        .assert_eq(&CompareTable::from_results("system.nodes", CompareMethod::InTurn, &rows).text(100));
    }

    #[test]
    fn a_missing_recovery_time_is_explained() {
        let legend = |state, seconds| {
            let mut rows = [row("a", [100.0; 6]), row("b", [100.0; 6])];
            for run in rows.iter_mut().flat_map(|(_, runs)| runs) {
                run.scope.faults.resize_with(1, Default::default);
                run.scope.faults[0].recovery =
                    Some(Recovery { state: Recovered, seconds: Some(1.0), ..Recovery::default() });
            }
            rows[1].1[2].scope.faults[0].recovery = Some(Recovery { state, seconds, ..Recovery::default() });
            CompareTable::from_results("plan", CompareMethod::InTurn, &rows).legend().join("\n")
        };
        assert!(legend(CutShort, None).contains("- under recovery"));
        assert!(!legend(Recovered, Some(2.0)).contains("- under recovery"));
    }
}
