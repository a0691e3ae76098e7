//! Says what has changed between the rows of a comparison: which node needs more CPU, and which call
//! is new, slower or more frequent.

use std::collections::BTreeSet;

use base::draw::{Markup, html, markup};
use base::escape::printable_line;
use diagnosis::{CallLoad, show_amount};
use serde::Serialize;

use super::text::row_label;
use super::{CompareGate, CompareMethod, CompareTable, call_counts};
use crate::load_tables::inner_calls;
use crate::{ObjectiveStatus, RunResults, show};

/// Many figures are compared, so one counts as changed only if all runs of one row lie above all of the
/// other, and the medians differ by this factor.
const MIN_FACTOR: f64 = 1.2;
/// With fewer runs a row, that happens by chance, and the factor is higher.
const ENOUGH_RUNS: usize = 4;
const MIN_FACTOR_OF_FEW: f64 = 2.0;
/// A call that a run has seen less often says nothing.
const MIN_CALLS: u64 = 5;
/// A change of less than this share of all nodes' CPU, or of all calls' time, explains nothing.
const MIN_SHARE: f64 = 0.02;
const MAX_CALL_LINES: usize = 8;

/// What distinguishes each row from the first.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct CompareChanges(Vec<RowChanges>);

#[derive(Clone, Debug, PartialEq, Serialize)]
struct RowChanges {
    row: String,
    changes: Vec<String>,
}

impl CompareChanges {
    /// Compares the runs of each row of a table with those of the first. It does not repeat a gate.
    pub fn from_results(table: &CompareTable, rows: &[(String, Vec<RunResults>)]) -> CompareChanges {
        let changes = rows.iter().skip(1).map(|(row, after)| {
            let before = &rows[0].1;
            let has_times =
                table.method != CompareMethod::Elsewhere && before.iter().chain(after).all(|it| it.has_real_time());
            let mut missed = table.gates.iter().filter(|it| it.row == *row && it.standing == ObjectiveStatus::Missed);
            let gate_names_counts = missed.any(|it| CompareGate::parse(&it.gate).is_ok_and(|gate| gate.counts_calls()));
            RowChanges {
                row: row.clone(),
                changes: ComparedRuns { before, after, has_times, gate_names_counts }.describe(),
            }
        });
        CompareChanges(changes.filter(|row| !row.changes.is_empty()).collect())
    }

    /// For a terminal; empty if nothing has changed.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for RowChanges { row, changes } in &self.0 {
            text += &format!("\nwhat has changed in {}\n", row_label(row));
            text.extend(changes.iter().map(|line| format!("  {}\n", printable_line(line))));
        }
        text
    }

    pub(super) fn to_html(&self) -> Markup {
        let row = |RowChanges { row, changes }: &RowChanges| {
            let items = changes.iter().map(|line| markup!("<li>{}</li>", html::prose(line)));
            markup!("<h3>{}</h3>{}", row_label(row), html::list("story", items.collect()))
        };
        html::section("changes", "What has changed", self.0.iter().map(row).collect())
    }
}

struct ComparedRuns<'a> {
    before: &'a [RunResults],
    after: &'a [RunResults],
    has_times: bool,
    gate_names_counts: bool,
}

impl ComparedRuns<'_> {
    fn describe(&self) -> Vec<String> {
        let mut lines = if self.has_times { self.nodes() } else { Vec::new() };
        let mut counts = call_counts::changes(self.before, self.after);
        counts.retain(|change| !change.differences().is_empty());
        if !self.gate_names_counts {
            lines.extend(counts.iter().map(|change| change.describe()));
        }
        if self.before.iter().chain(self.after).any(|run| run.performance.diagnosis.calls.is_empty()) {
            return lines;
        }
        let counted = BTreeSet::from_iter(counts.iter().flat_map(|change| change.differences()).map(|(name, _)| name));
        let mut seen = BTreeSet::new();
        let calls = self.after.iter().chain(self.before).flat_map(|run| inner_calls(&run.performance.diagnosis));
        let calls = calls.filter(|call| call.is_decoded && call.count >= MIN_CALLS && seen.insert(key(call)));
        let changes = calls.flat_map(|call| {
            let frequency = if counted.contains(&*call.name) { None } else { self.frequency(call) };
            frequency.into_iter().chain(self.time(call))
        });
        lines.extend(changes.take(MAX_CALL_LINES));
        lines
    }

    fn nodes(&self) -> Vec<String> {
        let nodes = self.after.first().map_or(&[][..], |run| &run.performance.diagnosis.nodes);
        let total: f64 = nodes.iter().map(|node| node.cpu_per_request).sum();
        let describe = |name: &String| {
            let cpu = |run: &RunResults| {
                Some(run.performance.diagnosis.nodes.iter().find(|it| it.node == *name)?.cpu_per_request)
            };
            let [before, after] = self.change(cpu).filter(|[a, b]| (a - b).abs() >= MIN_SHARE * total)?;
            let direction = if after > before { "more" } else { "less" };
            let [before, after] = [before, after].map(show::seconds);
            Some(format!("`{name}` needs {direction} CPU: {after} for a request instead of {before}"))
        };
        nodes.iter().filter_map(|node| describe(&node.node)).collect()
    }

    fn frequency(&self, call: &CallLoad) -> Option<String> {
        let [before, after] = self.change(|run| Some(find(run, call).map_or(0.0, |it| it.per_request)))?;
        let label = label(call);
        if after == 0.0 {
            return Some(format!("{label} is gone"));
        }
        let now = format!("{} for a request", show_amount(after));
        if before == 0.0 {
            return Some(format!("{label} is new: {now}"));
        }
        let direction = if after > before { "more" } else { "less" };
        Some(format!("{label} is {direction} frequent: {now} instead of {}", show_amount(before)))
    }

    fn time(&self, call: &CallLoad) -> Option<String> {
        let time_of = |call: &CallLoad| call.per_request * call.heavy_seconds.unwrap_or(0.0);
        let total: f64 = inner_calls(&self.after.first()?.performance.diagnosis).map(time_of).sum();
        let [before, after] = self.change(|run| find(run, call)?.heavy_seconds)?;
        if !self.has_times || call.per_request * (after - before).abs() < MIN_SHARE * total {
            return None;
        }
        let direction = if after > before { "slower" } else { "faster" };
        Some(format!("{} is {direction}: {} instead of {}", label(call), show::seconds(after), show::seconds(before)))
    }

    /// The medians before and after, if a figure that all runs have has changed.
    fn change(&self, figure: impl Fn(&RunResults) -> Option<f64>) -> Option<[f64; 2]> {
        let before: Vec<f64> = self.before.iter().map(&figure).collect::<Option<_>>()?;
        let after: Vec<f64> = self.after.iter().map(&figure).collect::<Option<_>>()?;
        let factor = match before.len().min(after.len()) {
            0 => return None,
            ENOUGH_RUNS.. => MIN_FACTOR,
            _ => MIN_FACTOR_OF_FEW,
        };
        let lies_above = |high: &[f64], low: &[f64]| high.iter().all(|high| low.iter().all(|low| high > low));
        let is_apart = lies_above(&before, &after) || lies_above(&after, &before);
        let [before, after] = [before, after].map(measure::median);
        (is_apart && before.max(after) >= factor * before.min(after)).then_some([before, after])
    }
}

fn key(call: &CallLoad) -> [&str; 3] {
    [&call.from, &call.to, &call.name]
}

fn find<'r>(run: &'r RunResults, call: &CallLoad) -> Option<&'r CallLoad> {
    run.performance.diagnosis.calls.iter().find(|other| key(other) == key(call))
}

fn label(call: &CallLoad) -> String {
    format!("`{}` from `{}` to `{}`", call.name, call.from, call.to)
}

#[cfg(test)]
mod tests {
    use diagnosis::NodeLoad;
    use expect_test::expect;

    use super::*;

    /// Six runs that vary by 10 %. A call has its name, its count for a request and its milliseconds.
    fn row(cpu_millis: f64, calls: &[(&str, f64, f64)]) -> (String, Vec<RunResults>) {
        let run = |noise: f64| {
            let mut results = RunResults::default();
            let node = NodeLoad { node: "db".into(), cpu_per_request: noise * cpu_millis / 1e3, ..NodeLoad::default() };
            results.performance.diagnosis.nodes.push(node);
            for (name, per_request, millis) in calls {
                let call = serde_json::json!({
                    "from": "app", "to": "db", "name": name, "is_decoded": true, "count": 100,
                    "per_request": noise * per_request, "heavy_seconds": noise * millis / 1e3,
                });
                results.performance.diagnosis.calls.push(serde_json::from_value(call).unwrap());
            }
            results
        };
        ("new".into(), [0.9, 1.0, 1.1, 1.0, 0.95, 1.05].map(run).into())
    }

    #[test]
    fn only_what_lies_beyond_the_noise_has_changed() {
        let old = row(2.0, &[("SCAN", 1.0, 2.0), ("GET", 1.0, 1.0), ("SET", 1.0, 50.0), ("PING", 1.0, 1.0)]);
        let new = row(9.0, &[("SCAN", 1.0, 20.0), ("GET", 8.0, 1.0), ("SET", 1.1, 55.0), ("DEL", 2.0, 1.0)]);
        let changes = |new| {
            let rows = [old.clone(), new];
            CompareChanges::from_results(&CompareTable::from_results("plan", CompareMethod::InTurn, &rows), &rows)
                .text()
        };
        expect![[r#"

            what has changed in new
              `db` needs more CPU: 9.00 ms for a request instead of 2.00 ms
              `SCAN` from `app` to `db` is slower: 20.0 ms instead of 2.00 ms
              `GET` from `app` to `db` is more frequent: 8.0 for a request instead of 1.0
              `DEL` from `app` to `db` is new: 2.0 for a request
              `PING` from `app` to `db` is gone
        "#]]
        .assert_eq(&changes(new));
        assert_eq!(changes(old.clone()), "");
    }
}
