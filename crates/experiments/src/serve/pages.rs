//! The pages of the site, and the parts that they share.

pub mod coverage;
pub mod failures;
pub mod loads;
pub mod overview;
mod progress;
pub mod run;
mod running_searches;
pub mod runs;
pub mod searches;
pub mod suites;
pub mod trends;

use std::time::Duration;

use base::draw::{Markup, html, markup};

/// A word in the colour of its meaning: `passed`, `failed`, `new`.
fn status(word: &str) -> Markup {
    markup!("<span class=\"status {0}\">{0}</span>", word)
}

/// A bar whose parts have the colours of their statuses and the widths of their weights.
fn bar(parts: &[(&str, f64)]) -> Markup {
    let part = |(class, weight): &(&str, f64)| markup!("<i class=\"{}\" style=\"flex:{:.0}\"></i>", class, weight);
    markup!("<div class=\"bar\">{}</div>", parts.iter().filter(|it| it.1 > 0.0).map(part).collect::<Markup>())
}

/// A bar that is filled to a share in `0..=1`.
fn share_bar(class: &str, share: f64) -> Markup {
    bar(&[(class, share * 1000.0), ("pending", (1.0 - share) * 1000.0)])
}

/// Names with their values; those without a value are left out.
fn facts(facts: impl IntoIterator<Item = (&'static str, Markup)>) -> Markup {
    let known = facts.into_iter().filter(|(_, value)| !value.is_empty());
    let entries: Markup =
        known.map(|(name, value)| markup!("<div><dt>{}</dt><dd>{}</dd></div>", name, value)).collect();
    markup!("<dl class=\"facts\">{}</dl>\n", entries)
}

/// Links that look like buttons.
fn choices(links: impl IntoIterator<Item = Markup>) -> Markup {
    markup!("<p class=\"choices\">{}</p>\n", links.into_iter().collect::<Markup>())
}

/// `content`, or the `fallback` text if it is empty.
fn or_else(content: Markup, fallback: &str) -> Markup {
    if content.is_empty() { markup!("<p class=\"muted\">{}</p>\n", html::prose(fallback)) } else { content }
}

fn text(text: &str) -> Markup {
    markup!("{}", text)
}

fn seconds(seconds: f64) -> String {
    Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|it| !it.is_zero())
        .map_or(String::new(), base::units::show_duration)
}

/// An RFC 3339 time in UTC as `2026-11-21 10:46:00`.
fn time(rfc3339: &str) -> String {
    rfc3339.replace('T', " ").chars().take(19).collect()
}
