//! Reads Prometheus' text format, and with it that of OpenMetrics. Labels and values are parsed only
//! for the names that a selector asks for. Malformed lines are left out.

use std::collections::BTreeMap;

use runner::ScrapedValue;

use super::labels::{split_labels, split_name};
use super::sample::{SeriesSample, objection_to_sum};
use super::selector::SeriesSelector;

const MAX_NEAR_NAMES: usize = 3;
/// Comparing names is slow, so hints come from this many at most.
const MAX_COMPARED_NAMES: usize = 5000;
const MAX_HINT_CHARACTERS: usize = 400;

/// One answer of a node.
#[derive(Debug, Default)]
pub struct Exposition<'a> {
    /// The declared type of each metric.
    types: BTreeMap<&'a str, &'a str>,
    /// By name, the rest of each line.
    samples: BTreeMap<&'a str, Vec<&'a str>>,
}

impl<'a> Exposition<'a> {
    /// `None` if the text has lines, and none of them is in this format.
    pub fn parse(text: &'a str) -> Option<Exposition<'a>> {
        let mut exposition = Exposition::default();
        for line in text.lines().map(str::trim) {
            let (name, rest) = split_name(line);
            if let Some(comment) = line.strip_prefix('#') {
                let mut words = comment.split_whitespace();
                if words.next() == Some("TYPE") {
                    exposition.types.extend(words.next().zip(words.next()));
                }
            } else if !name.is_empty() && rest.starts_with(['{', ' ', '\t']) {
                exposition.samples.entry(name).or_default().push(rest);
            }
        }
        let has_sample = exposition.samples.values().flatten().any(|rest| parse_sample(rest).is_some());
        if has_sample || !exposition.types.is_empty() || text.trim().is_empty() { Some(exposition) } else { None }
    }

    /// The sum of the series that match; `None` if none has a finite value, or their sum means nothing.
    pub fn value(&self, selector: &SeriesSelector) -> Option<ScrapedValue> {
        let samples = self.matching(selector);
        if objection_to_sum(&selector.name, &samples).is_some() {
            return None;
        }
        let values = samples.iter().map(|sample| sample.value);
        let sum = values.filter(|value| value.is_finite()).reduce(|sum, value| sum + value)?;
        if !sum.is_finite() {
            return None;
        }
        Some(if self.is_counter(&selector.name) { ScrapedValue::Counter(sum) } else { ScrapedValue::Gauge(sum) })
    }

    /// What the node has in place of a selector without a value; empty if nothing is like it.
    pub fn hint(&self, selector: &SeriesSelector) -> String {
        let name = selector.name.as_str();
        let matching = self.matching(selector);
        let hint = match self.samples.get(name) {
            _ if !matching.is_empty() => {
                objection_to_sum(name, &matching).unwrap_or_else(|| "its value is not a finite number".into())
            }
            Some(lines) => format!("the labels differ, as in `{name}{}`", lines[0]),
            None => match self.near_names(name).as_slice() {
                [] => String::new(),
                names => format!("did you mean `{}`?", names.join("` or `")),
            },
        };
        plan::secret::printable_excerpt(&hint, MAX_HINT_CHARACTERS)
    }

    fn matching(&self, selector: &SeriesSelector) -> Vec<SeriesSample<'a>> {
        let lines = self.samples.get(selector.name.as_str()).into_iter().flatten();
        let samples = lines.filter_map(|rest| parse_sample(rest));
        samples.filter(|sample| selector.matches(&sample.labels)).collect()
    }

    fn is_counter(&self, name: &str) -> bool {
        let (family, suffix) = name.rsplit_once('_').unwrap_or_default();
        match (self.types.get(name).copied(), suffix) {
            (Some("counter"), _) => true,
            (Some("gauge" | "summary"), _) => false,
            (_, "total") => true,
            (_, "sum" | "count" | "bucket") => matches!(self.types.get(family).copied(), Some("histogram" | "summary")),
            _ => false,
        }
    }

    /// The names that contain this one, such as the parts of a histogram, or else the most similar one.
    fn near_names(&self, name: &str) -> Vec<&'a str> {
        let names = self.samples.keys().copied().take(MAX_COMPARED_NAMES);
        let longer = Vec::from_iter(names.clone().filter(|other| other.contains(name)).take(MAX_NEAR_NAMES));
        if longer.is_empty() { Vec::from_iter(plan::nearest(name, names)) } else { longer }
    }
}

/// Parses what follows the name. A timestamp or an exemplar after the value is ignored.
fn parse_sample(rest: &str) -> Option<SeriesSample<'_>> {
    let (labels, rest) = split_labels(rest)?;
    let value = rest.split_whitespace().next()?.parse().ok()?;
    Some(SeriesSample { labels, value })
}
