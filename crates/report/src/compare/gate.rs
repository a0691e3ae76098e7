//! Regression gates such as `p99 > +10%`, which fail a CI job when a metric has become worse.

use measure::MAX_PAIRS;
use serde::Serialize;

use super::{CompareMethod, CompareMetric, CompareRow, CompareTable, METRICS, MetricSpec, call_counts};
use crate::results::{ObjectiveStatus, RunResults};

/// No column of the table: each kind of request has its own count.
const CALLS: MetricSpec = MetricSpec { key: "calls", name: "calls", unit: "", more_is_better: false, value: |_| None };

/// A limit on how much worse a metric may become.
#[derive(Clone, Debug, PartialEq)]
pub struct CompareGate {
    text: String,
    metric: &'static str,
    /// Whether a late load generator invalidates the metric.
    needs_trust: bool,
    /// The largest tolerated factor of worsening, at least 1.
    tolerated: f64,
}

/// The result of a gate for one row.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct GateResult {
    /// The gate, as it was written.
    pub gate: String,
    /// The name of the row.
    pub row: String,
    /// `missed`: the metric is worse by more than is tolerated. `met`: it is not. `unknown`: the
    /// runs cannot tell.
    pub standing: ObjectiveStatus,
    /// The reason for the status.
    pub reason: String,
}

impl CompareGate {
    /// Reads `p99 > +10%` or `rate < -5%`.
    ///
    /// # Errors
    ///
    /// If the text is not a valid gate. The message shows the syntax.
    pub fn parse(text: &str) -> Result<CompareGate, String> {
        let help = "write it like `p99 > +10%` or `rate < -5%`";
        let error = |what: &str| format!("`{text}` {what}; {help}");
        let at = text.find(['<', '>']).ok_or_else(|| error("compares nothing"))?;
        let name = text[..at].trim();
        let share = text[at + 1..].trim().trim_end_matches('%').trim();
        let named = METRICS.iter().chain([&CALLS]).find(|spec| spec.key == name || spec.name == name);
        let spec = named.ok_or_else(|| {
            let keys: Vec<String> = METRICS.iter().chain([&CALLS]).map(|spec| format!("`{}`", spec.key)).collect();
            format!("there is no metric `{name}`; there are {}", keys.join(", "))
        })?;
        let percent: f64 = share.parse().map_err(|_| error("has no percentage"))?;
        let factor = 1.0 + percent / 100.0;
        let tolerated = match (spec.more_is_better, &text[at..=at]) {
            (false, ">") if percent >= 0.0 => factor,
            (true, "<") if (-99.0..=0.0).contains(&percent) => 1.0 / factor,
            (more_is_better, _) => {
                let (worse, sign) = if more_is_better { ("less", "< -") } else { ("more", "> +") };
                let share = percent.abs();
                let example = format!("{name} {sign}{share}%");
                return Err(format!("`{text}` is no change for the worse, which is {worse} of it: `{example}`"));
            }
        };
        Ok(CompareGate {
            text: text.trim().to_string(),
            metric: spec.name,
            needs_trust: !matches!(spec.key, "cpu" | "syncs" | "messages"),
            tolerated,
        })
    }

    /// Whether it limits the calls of each kind of request, which also works in virtual time.
    pub fn counts_calls(&self) -> bool {
        self.metric == CALLS.name
    }

    /// Like [`check`](Self::check), with the runs of the table's rows, which a gate on calls needs.
    pub fn check_runs(&self, table: &CompareTable, rows: &[(String, Vec<RunResults>)]) -> Vec<GateResult> {
        if !self.counts_calls() {
            return self.check(table);
        }
        let check_row = |(row, (_, runs)): (&CompareRow, &(String, Vec<RunResults>))| {
            self.result(table, row, call_counts::check(&rows[0].1, runs, self.tolerated))
        };
        table.rows.iter().zip(rows).skip(1).map(check_row).collect()
    }

    /// Checks each row after the first for a regression against the first row.
    pub fn check(&self, table: &CompareTable) -> Vec<GateResult> {
        let unknown = |reason: &str| (ObjectiveStatus::Unknown, reason.to_string());
        let is_late = |row: &CompareRow| self.needs_trust && is_untrusted(row);
        let check_row = |row: &CompareRow| {
            let metric = row.figures.iter().find(|metric| metric.name == self.metric);
            let (standing, reason) = match metric {
                None => unknown("no run has this metric"),
                Some(_) if table.method == CompareMethod::Elsewhere => {
                    unknown("the first row was measured on another machine")
                }
                Some(metric) if has_become_infinite(&table.rows[0], metric) && !is_late(row) => {
                    (ObjectiveStatus::Missed, "it has become infinite".to_string())
                }
                Some(metric) => match self.evaluate(metric, row.runs()) {
                    (ObjectiveStatus::Unknown, _) if is_late(row) || is_late(&table.rows[0]) => {
                        unknown("half of the runs are untrusted: lower the rate, or use a quieter machine")
                    }
                    decided => decided,
                },
            };
            self.result(table, row, (standing, reason))
        };
        table.rows.iter().skip(1).map(check_row).collect()
    }

    fn result(&self, table: &CompareTable, row: &CompareRow, of_metric: (ObjectiveStatus, String)) -> GateResult {
        let (standing, reason) = match row.more_errors() {
            Some(errors) if of_metric.0 != ObjectiveStatus::Missed => of_errors(table, row, &errors),
            _ => of_metric,
        };
        GateResult { gate: self.text.clone(), row: row.name.clone(), standing, reason }
    }

    fn evaluate(&self, metric: &CompareMetric, runs: usize) -> (ObjectiveStatus, String) {
        let Some(found) = &metric.found else {
            let reason = match metric.median {
                Some(median) if median.is_infinite() => "it is infinite in half of the runs",
                _ => "it is missing or infinite in a run",
            };
            return (ObjectiveStatus::Unknown, reason.into());
        };
        let Some((low, high)) = found.interval else {
            return (ObjectiveStatus::Unknown, "too few rounds to tell a difference from chance (`--times`)".into());
        };
        let range = format!("{} … {}", percent(low), percent(high));
        // Normalize, so that above 1 means worse.
        let (ratio, low, high) =
            if metric.more_is_better { (1.0 / found.ratio, 1.0 / high, 1.0 / low) } else { (found.ratio, low, high) };
        if low > self.tolerated {
            (ObjectiveStatus::Missed, range)
        } else if high <= self.tolerated {
            (ObjectiveStatus::Met, range)
        } else {
            let half_width = (high / low).ln() / 2.0;
            let gap = (ratio / self.tolerated).ln().abs();
            (ObjectiveStatus::Unknown, format!("{range}; {}", advice(runs, half_width / gap)))
        }
    }
}

/// A row that fails more requests meets no gate, whatever the gate's metric shows.
fn of_errors(table: &CompareTable, row: &CompareRow, errors: &str) -> (ObjectiveStatus, String) {
    if table.method != CompareMethod::Elsewhere && row.always_has_more_errors(&table.rows[0]) {
        (ObjectiveStatus::Missed, format!("it {errors}"))
    } else {
        (ObjectiveStatus::Unknown, format!("it {errors}, but these runs cannot tell whether it always does"))
    }
}

/// Whether a latency is infinite in all of at least six runs, and in no run of the first row. No
/// ratio can express that.
fn has_become_infinite(first: &CompareRow, metric: &CompareMetric) -> bool {
    let before = first.figures.iter().find(|before| before.name == metric.name);
    let all_infinite = metric.median == Some(f64::INFINITY) && metric.runs.iter().all(Option::is_none);
    all_infinite && metric.runs.len() >= 6 && before.is_some_and(|before| before.runs.iter().all(Option::is_some))
}

/// Whether the median of a row may come from an untrusted run. Fewer such runs are only outliers.
fn is_untrusted(row: &CompareRow) -> bool {
    row.side.untrusted * 2 >= row.runs()
}

/// Estimates how many runs would decide the gate. The interval shrinks with the square root of
/// their number, and must no longer contain the limit.
fn advice(runs: usize, times_too_wide: f64) -> String {
    match (runs as f64 * times_too_wide.powi(2)).ceil() {
        needed if needed <= MAX_PAIRS as f64 => {
            format!("some {} runs would tell (`--times`)", needed.max(runs as f64 + 1.0))
        }
        _ => "it takes longer runs (`--set phases.load=...`), a quieter machine or more tolerance to tell".into(),
    }
}

/// Formats a ratio as a signed percentage: `+12 %`, `-5 %`.
fn percent(factor: f64) -> String {
    format!("{:+.0} %", (factor - 1.0) * 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::{Micros, Rate, RunResults};

    /// Two rows of twelve runs: the first around 100, the second around 100 times the ratio, each
    /// with as much noise.
    fn table(ratio: f64, noise: f64) -> CompareTable {
        let run = |rate: f64| {
            let mut results = RunResults::default();
            results.trust.trusted = true;
            results.load.rate = Rate { asked: rate, achieved: rate };
            results.load.latency_us.p99 = Some(Micros::Finite(rate));
            results
        };
        let wave = |nth: usize| 1.0 + noise * [-1.0, -0.5, 0.0, 0.2, 0.6, 1.0][nth * 5 % 6];
        let row = |name: &str, ratio: f64, shift: usize| {
            (name.to_string(), (0..12).map(|nth| run(100.0 * ratio * wave(nth + shift))).collect())
        };
        CompareTable::from_results("plan", CompareMethod::InTurn, &[row("old", 1.0, 0), row("new", ratio, 1)])
    }

    fn standing(gate: &str, ratio: f64, noise: f64) -> ObjectiveStatus {
        let results = CompareGate::parse(gate).expect("a gate").check(&table(ratio, noise));
        assert_eq!((results.len(), results[0].row.as_str()), (1, "new"));
        results[0].standing
    }

    #[test]
    fn only_what_is_certainly_worse_fails() {
        assert_eq!(standing("p99 > +10%", 1.3, 0.02), ObjectiveStatus::Missed);
        assert_eq!(standing("p99 > +10%", 1.05, 0.02), ObjectiveStatus::Met);
        assert_eq!(standing("p99 > +10%", 0.5, 0.02), ObjectiveStatus::Met);
        assert_eq!(standing("p99 > +10%", 1.15, 0.3), ObjectiveStatus::Unknown);
        assert_eq!(standing("rate < -10%", 0.7, 0.02), ObjectiveStatus::Missed);
        assert_eq!(standing("rate < -10%", 0.95, 0.02), ObjectiveStatus::Met);
        assert_eq!(standing("rate<-10 %", 1.0, 0.4), ObjectiveStatus::Unknown);
        assert_eq!(standing("recovery > 10%", 1.0, 0.0), ObjectiveStatus::Unknown, "there were no faults");
    }

    #[test]
    fn a_late_generator_excuses_only_what_it_can_have_caused() {
        let standing = |late_runs: usize, least: f64| {
            let run = |nth: usize, p99: f64, is_late: bool| {
                let mut results = RunResults::default();
                results.trust.trusted = !is_late;
                results.load.latency_us.p99 = Some(Micros::Finite(p99 + nth as f64 / 10.0));
                results.load.best_case.get_or_insert_default().latency_us.p99 = Some(Micros::Finite(least));
                results
            };
            let old = ("old".to_string(), (0..12).map(|nth| run(nth, 100.0, false)).collect());
            let new = ("new".to_string(), (0..12).map(|nth| run(nth, 150.0, nth < late_runs)).collect());
            let table = CompareTable::from_results("plan", CompareMethod::InTurn, &[old, new]);
            CompareGate::parse("p99 > +10%").expect("a gate").check(&table)[0].standing
        };
        assert_eq!(standing(5, 90.0), ObjectiveStatus::Missed, "five of twelve are outliers at most");
        assert_eq!(standing(12, 90.0), ObjectiveStatus::Unknown);
        assert_eq!(standing(12, 140.0), ObjectiveStatus::Missed);
    }

    #[test]
    fn what_never_comes_any_more_is_worse() {
        let mut dead = table(1.0, 0.02);
        dead.rows[1].figures[1] = CompareMetric {
            runs: vec![None; 12],
            median: Some(f64::INFINITY),
            found: None,
            ..dead.rows[1].figures[1].clone()
        };
        let gate = CompareGate::parse("p99 > +10%").expect("a gate");
        assert_eq!(gate.check(&dead)[0].standing, ObjectiveStatus::Missed);
        dead.rows[1].figures[1].runs[3] = Some(100.0);
        assert_eq!(gate.check(&dead)[0].standing, ObjectiveStatus::Unknown);
    }

    #[test]
    fn what_the_runs_cannot_tell_comes_with_the_number_that_could() {
        let reason =
            |noise| CompareGate::parse("p99 > +20%").expect("a gate").check(&table(1.0, noise))[0].reason.clone();
        assert!(reason(0.3).contains("runs would tell"), "{}", reason(0.3));
        assert!(reason(0.9).contains("longer runs"), "{}", reason(0.9));
    }

    #[test]
    fn a_gate_that_makes_no_sense_says_how_it_is_written() {
        for (text, expected) in [
            ("p99", "compares nothing"),
            ("p98 > +10%", "there are `rate`, `p50`"),
            ("p99 > ten", "has no percentage"),
            ("p99 < -10%", "`p99 > +10%`"),
            ("rate < 10%", "`rate < -10%`"),
        ] {
            let error = CompareGate::parse(text).expect_err(text);
            assert!(error.contains(expected), "{error}");
        }
    }
}
