//! Reads `events` and `heartbeat` of a step: how a stream is read and checked, and what keeps a
//! WebSocket open.

use std::time::Duration;

use history::Datum;
use plan::Table;

use super::check::Check;
use super::scope::PlaceholderScope;
use super::template::{Lookup, StepTemplate};

/// One of those two tables.
#[derive(Clone, Debug)]
pub(super) struct StreamSettings {
    key: &'static str,
    /// The numbers, in the form that the client reads.
    fixed: Vec<(&'static str, Datum)>,
    texts: Vec<(&'static str, StepTemplate)>,
    each: Option<Check>,
}

impl StreamSettings {
    pub(super) fn from_plan(step: &Table<'_>, method: &str, scope: &PlaceholderScope) -> Vec<StreamSettings> {
        let events = step.table("events").map(|table| {
            if matches!(method, "WS-OPEN" | "WS-SEND" | "WS-CLOSE" | "HEAD") {
                step.error("events", format!("`{method}` has no events"), "use `GET`, `POST`, `GRPC` or `WS`");
            }
            let times = [("lasts", "lasts_ns"), ("first_within", "first_within_ns"), ("gap_within", "gap_within_ns")];
            let mut events = StreamSettings::read("events", &table, &["until", "name"], &times, scope);
            for key in ["count", "at_least"] {
                let count = table.get::<u32>(key);
                if count == Some(0) {
                    table.error(key, format!("`{key}` is 0"), "choose at least 1, or take it out");
                }
                events.fixed.extend(count.map(|count| (key, count.into())));
            }
            StreamSettings { each: table.table("each").map(|each| Check::from_plan(&each, scope, &[])), ..events }
        });
        let heartbeat = step.table("heartbeat").map(|table| {
            let has = |key| table.keys().contains(&key);
            if !(method.starts_with("WS") && has("send") && (has("on") || has("every"))) {
                let help =
                    "write it like `{ on = \"ping\", send = \"pong\" }` or `{ every = \"20s\", send = \"ping\" }`";
                step.error("heartbeat", "a heartbeat needs a `WS` request, `send`, and `on` or `every`", help);
            }
            StreamSettings::read("heartbeat", &table, &["send", "on"], &[("every", "every_ns")], scope)
        });
        events.into_iter().chain(heartbeat).collect()
    }

    fn read(
        key: &'static str,
        table: &Table<'_>,
        texts: &[&'static str],
        times: &[(&str, &'static str)],
        scope: &PlaceholderScope,
    ) -> StreamSettings {
        let text = |key: &&'static str| {
            let template = StepTemplate::plain(&table.get::<String>(key)?);
            scope.check(table, key, &template);
            Some((*key, template))
        };
        let time = |(key, field): &(&str, &'static str)| {
            let time = table.get::<Duration>(key)?;
            if time < Duration::from_millis(1) {
                table.error(key, format!("`{key}` is too short"), "choose at least `1ms`");
            }
            Some((*field, Datum::from(time.as_nanos().min(i64::MAX as u128) as i64)))
        };
        let fixed = times.iter().filter_map(time).collect();
        let texts = texts.iter().filter_map(text).collect();
        StreamSettings { key, fixed, texts, each: None }
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = &StepTemplate> {
        self.texts.iter().map(|(_, text)| text).chain(self.each.iter().flat_map(Check::templates))
    }

    /// The field for the client.
    pub(super) fn describe(&self, lookup: Lookup<'_, '_>) -> (&'static str, Datum) {
        let texts = self.texts.iter().map(|(key, text)| (*key, Datum::from(&*text.render(lookup))));
        let each = self.each.iter().map(|each| ("each", Datum::map(each.describe(lookup))));
        (self.key, Datum::map(self.fixed.iter().cloned().chain(texts).chain(each)))
    }
}
