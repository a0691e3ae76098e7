//! Reads the summary of k6, which has metrics such as `iterations...: 3`.
//!
//! Checks are `checks_failed...: 50.00% 1 out of 2`. Before k6 1.0 they are `checks...: 50.00% 1 out of 2`
//! or `checks...: 50.00% ✓ 1 ✗ 1`, which count the passes.

use super::{TestSummary, split_count};

const NO_ITERATION: &str = "no iteration of k6 has finished";

#[derive(Default)]
pub(super) struct K6Reader {
    /// Whether the last line was the heading `checks` in the list of thresholds.
    is_after_checks: bool,
    /// Whether a threshold on `checks` holds. The script then says itself how many may fail.
    has_checks_threshold: bool,
}

impl K6Reader {
    pub fn read(&mut self, line: &str, summary: &mut TestSummary) {
        let is_after_checks = std::mem::replace(&mut self.is_after_checks, line == "checks");
        self.has_checks_threshold |= is_after_checks && line.starts_with("✓ '");
        summary.has_failed |= line.contains("level=error") && line.contains("msg=\"thresholds on metrics ");
        if line.contains("level=error") && line.ends_with("source=stacktrace") {
            summary.failed_checks = Some(line.into());
        }
        if line.starts_with("running (")
            && let Some((complete, rest)) = line.rsplit(", ").next().and_then(split_count)
            && rest.starts_with("complete and ")
        {
            summary.add_counts(NO_ITERATION, [(complete, "passed")].into_iter());
        }
        let Some((metric, values)) = line.split_once("..:") else { return };
        self.has_checks_threshold |= metric.trim_end_matches('.') == "✓ checks";
        let metric = metric.trim_matches(['.', ' ', '✓', '✗']);
        let values = Vec::from_iter(values.split_whitespace().take(6));
        let has_failed_checks = match (metric, &values[..]) {
            ("checks_failed", [_, failed, "out", ..]) | ("checks", [_, "✓", _, "✗", failed]) => *failed != "0",
            ("checks", [_, passed, "out", "of", all]) => passed != all,
            _ => false,
        };
        if has_failed_checks && !self.has_checks_threshold {
            summary.failed_checks = Some(format!("{metric}: {}", values.join(" ")));
        }
        // A metric without samples is left out, but `data_sent` is always there.
        if matches!(metric, "iterations" | "data_sent") {
            summary.closing_line.get_or_insert(NO_ITERATION.into());
        }
        if matches!(metric, "iterations" | "checks_total" | "checks") {
            summary.has_passed |=
                values.first().is_some_and(|count| !["0", "0.00%"].contains(count)) || has_failed_checks;
        }
    }
}
