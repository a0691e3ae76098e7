//! Selectors as in PromQL: `http_requests_total{code=~"5..",method!="GET"}`.

use regex::Regex;

use super::labels::{SeriesLabel, split_labels, split_name};

const MAX_SELECTOR_BYTES: usize = 1024;

/// Selects the series of one metric by their labels.
#[derive(Debug)]
pub struct SeriesSelector {
    /// As it was written.
    pub text: String,
    pub(crate) name: String,
    matchers: Vec<LabelMatcher>,
}

#[derive(Debug)]
struct LabelMatcher {
    label: String,
    pattern: Regex,
    is_negated: bool,
}

impl SeriesSelector {
    /// Reads a selector. The error says what is wrong with it.
    pub fn parse(text: &str) -> Result<SeriesSelector, String> {
        if text.len() > MAX_SELECTOR_BYTES {
            return Err(format!("a selector is longer than {MAX_SELECTOR_BYTES} bytes"));
        }
        let (name, rest) = split_name(text.trim());
        let (labels, rest) = split_labels(rest).ok_or_else(|| format!("the labels of `{text}` are malformed"))?;
        if name.is_empty() || !rest.is_empty() {
            return Err(format!("`{text}` is not the name of a metric, with or without labels"));
        }
        let matchers = labels.iter().map(LabelMatcher::from_label).collect::<Result<_, _>>()?;
        Ok(SeriesSelector { text: text.into(), name: name.into(), matchers })
    }

    /// A label that is absent counts as empty.
    pub(crate) fn matches(&self, labels: &[SeriesLabel<'_>]) -> bool {
        self.matchers.iter().all(|matcher| {
            let label = labels.iter().find(|label| label.name == matcher.label);
            matcher.pattern.is_match(label.map_or("", |label| label.value.as_str())) != matcher.is_negated
        })
    }
}

impl LabelMatcher {
    fn from_label(label: &SeriesLabel<'_>) -> Result<LabelMatcher, String> {
        let SeriesLabel { name, operator, value } = label;
        let pattern = if operator.ends_with('~') { value.clone() } else { regex::escape(value) };
        let pattern = Regex::new(&format!("^(?s:{pattern})$"))
            .map_err(|error| format!("`{value}` is not a regular expression: {error}"))?;
        Ok(LabelMatcher { label: name.to_string(), pattern, is_negated: operator.starts_with('!') })
    }
}
