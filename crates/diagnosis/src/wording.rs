//! Numbers and names in sentences.

use std::time::Duration;

use base::units::{show_count, show_duration};

/// A mean, with no more digits than it deserves: `0.33`, `2.1`, `140`.
pub fn show_amount(amount: f64) -> String {
    match amount {
        ..0.005 => "0".into(),
        ..0.995 => format!("{amount:.2}"),
        ..9.95 => format!("{amount:.1}"),
        _ => show_count(amount.round() as u64),
    }
}

pub(crate) fn time(seconds: f64) -> String {
    Duration::try_from_secs_f64(seconds).map_or("-".into(), show_duration)
}

pub(crate) fn percent(share: f64) -> String {
    format!("{:.0} %", share.clamp(0.0, 1.0) * 100.0)
}

pub(crate) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "'"))
}

/// A mean as a whole number of at least one: `1 request`, `2 requests`.
pub(crate) fn rounded_count(count: f64, noun: &str) -> String {
    base::text::counted(count.round().max(1.0), noun)
}

/// The first few of some names.
pub(crate) fn first_names<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    const MAX_NAMES: usize = 4;
    let more = names.len().checked_sub(MAX_NAMES).filter(|more| *more > 0).map(|more| format!("{more} more"));
    Vec::from_iter(names.take(MAX_NAMES).map(quoted).chain(more)).join(", ")
}
