//! Reads the field `events` of a step, and applies its checks to the events of a stream.

use std::time::Duration;

use history::Datum;

use super::extract::{self, StepResponse};
use super::page::{BodyText, ResponseBody};
use super::redact::Redactor;
use crate::http::events::{EventRules, Events};

pub(super) fn rules(step: &Datum) -> Option<EventRules> {
    let events = step.get("events")?;
    let text = |name| events.get(name)?.text().map(String::from);
    Some(EventRules {
        count: number(events, "count"),
        until: text("until"),
        lasts: number(events, "lasts_ns").map(Duration::from_nanos),
        name: text("name"),
        are_kept: events.get("each").is_some() || extract::needs_body(step),
        label: format!(" of `{}`", super::step_name(step)),
    })
}

fn number(events: &Datum, name: &str) -> Option<u64> {
    events.get(name)?.integer().map(|number| number as u64)
}

/// The first check of the events that fails, in words.
pub(super) fn mismatch(
    step: &Datum,
    events: &Events,
    response: &StepResponse<'_>,
    redactor: &Redactor,
) -> Option<String> {
    let rules = step.get("events")?;
    if let Some(least) = number(rules, "at_least").filter(|least| events.count < *least) {
        return Some(format!("expected at least {least} events, not {}", events.count));
    }
    let times = [
        ("first_within_ns", "the first event", events.first),
        ("gap_within_ns", "each further event", events.longest_gap),
    ];
    for (name, what, time) in times {
        if let Some(limit) = number(rules, name).map(Duration::from_nanos).filter(|limit| time > *limit) {
            return Some(format!("expected {what} within {limit:?}, not {time:.1?}"));
        }
    }
    let check = rules.get("each")?;
    let redacted = step.recorded().get("events")?.get("each")?;
    events.data.iter().zip(1..).find_map(|(data, number): (&String, u64)| {
        let body = BodyText::decode(data.as_bytes(), None);
        let StepResponse { status, headers, jar, elapsed, .. } = *response;
        let event = StepResponse { status, headers, page: ResponseBody::new(&body), jar, elapsed };
        Some(format!("{} (event {number})", event.mismatch(check, redacted, redactor)?))
    })
}
