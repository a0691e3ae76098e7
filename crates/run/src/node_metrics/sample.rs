//! The value of one series, and which series must not be added up.

use super::labels::SeriesLabel;

/// The labels by which Prometheus' summaries and other exporters mark a quantile.
const QUANTILE_LABELS: [&str; 3] = ["quantile", "percentile", "phi"];
/// The upper bound of a bucket, which includes all lower buckets.
const BUCKET_LABEL: &str = "le";

#[derive(Debug)]
pub(crate) struct SeriesSample<'a> {
    pub labels: Vec<SeriesLabel<'a>>,
    pub value: f64,
}

impl SeriesSample<'_> {
    fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|label| label.name == name).map(|label| label.value.as_str())
    }

    /// The selector for this series alone.
    fn selector(&self, name: &str) -> String {
        let labels = Vec::from_iter(self.labels.iter().map(|label| format!("{}={:?}", label.name, label.value)));
        format!("{name}{{{}}}", labels.join(","))
    }
}

/// Why the sum of these series of a metric means nothing, and what to select instead. Buckets with
/// the same bound may be added: that merges their histograms.
pub(crate) fn objection_to_sum(name: &str, samples: &[SeriesSample<'_>]) -> Option<String> {
    let [first, .., last] = samples else { return None };
    let has_quantile_label = QUANTILE_LABELS.iter().any(|label| last.label(label).is_some());
    let kind = if has_quantile_label || name.split(['_', ':']).any(is_quantile_word) {
        "quantiles"
    } else if samples.iter().any(|sample| sample.label(BUCKET_LABEL) != first.label(BUCKET_LABEL)) {
        "buckets"
    } else {
        return None;
    };
    let count = samples.len();
    Some(format!("it matches {count} {kind}, which cannot be added up; choose one, like `{}`", last.selector(name)))
}

/// Some exporters have the quantile in the name, as in `latency_p99_seconds` or `read_99thpercentile`.
fn is_quantile_word(word: &str) -> bool {
    let word = word.to_ascii_lowercase();
    let digits = word.strip_prefix('p').unwrap_or_default();
    let is_short_form = digits.len() >= 2 && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_short_form || ["quantile", "percentile", "median"].iter().any(|ending| word.ends_with(ending))
}
