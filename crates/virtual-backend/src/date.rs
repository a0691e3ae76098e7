//! The setting `virtual.date`: the nodes' wall-clock time at the start of a run.

use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use plan::Table;

const HOUR: i64 = 3600;

/// The start of 2200. Clocks count nanoseconds in 64 bits, and a fault may set one ahead.
const MAX_SECONDS: i64 = 7_258_118_400;

/// Reads the setting, if it is present and valid. The stored plan gets the resolved time of
/// `today`.
pub(crate) fn read(table: &Table<'_>) -> Option<SystemTime> {
    let text: String = table.get("date")?;
    let date = if text == "today" { today(Timestamp::now()) } else { parse(&text) };
    match date {
        Some(date) if text == "today" => table.pin("date", &date.to_string()),
        Some(_) => {}
        None => {
            let help = "write `\"today\"`, `\"2027-01-31\"` or `\"2027-01-31T12:00:00Z\"`";
            table.error("date", format!("`{text}` is not a date from 1970 to 2199"), help);
        }
    }
    date.map(|date| SystemTime::UNIX_EPOCH + Duration::from_secs(date.as_second().unsigned_abs()))
}

fn parse(text: &str) -> Option<Timestamp> {
    let date: Timestamp = text.parse().or_else(|_| format!("{text}T00:00:00Z").parse()).ok()?;
    (0..MAX_SECONDS).contains(&date.as_second()).then_some(date)
}

/// 23:00 UTC, or now if that is later. Files and certificates that were made today are then in the
/// past, and a seed gives the same run for most of the day.
fn today(now: Timestamp) -> Option<Timestamp> {
    let seconds = now.as_second() + 1;
    Timestamp::from_second(seconds.max(seconds - seconds % (24 * HOUR) + 23 * HOUR)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn today_is_never_in_the_past() {
        let today = |now: &str| today(parse(now).expect("a time")).expect("a time").to_string();
        assert_eq!(today("2027-01-31"), "2027-01-31T23:00:00Z");
        assert_eq!(today("2027-01-31T23:30:00Z"), "2027-01-31T23:30:01Z");
        assert_eq!([parse("1969-12-31"), parse("2200-01-01"), parse("tomorrow")], [None; 3]);
    }
}
