//! Builds the fault schedule for Maelstrom's `--nemesis`.
//!
//! Maelstrom starts its first fault at once and then waits a random time between changes, so a fault
//! may last until the load ends. Here the first fault starts with the load and the last one ends
//! with it, however short the load is.

use std::fmt::Write as _;

/// The fault kinds that `--nemesis` accepts.
pub const KINDS: [&str; 3] = ["partition", "kill", "pause"];

/// More faults than this are a mistake in the options.
const MAX_FAULTS: u64 = 10_000;

/// The `[[faults.at]]` tables of a plan. Kinds take turns.
pub fn faults(kinds: &[&str], interval_ms: u64, load_ms: u64) -> Result<String, String> {
    let mut text = String::new();
    if kinds.is_empty() {
        return Ok(text);
    }
    let count =
        load_ms.saturating_add(interval_ms).div_ceil(interval_ms.saturating_mul(2)).max(kinds.len().max(2) as u64);
    if count > MAX_FAULTS {
        return Err(format!("that would be more than {MAX_FAULTS} faults; choose a longer `--nemesis-interval`"));
    }
    // At least a fifth of the load is free of faults.
    let lasts = interval_ms.min(load_ms / 5 * 4 / count);
    if lasts == 0 {
        return Err("`--time-limit` or `--nemesis-interval` is too short for a fault".into());
    }
    let mut shapes = ["halves", "isolate"].into_iter().cycle();
    for (index, kind) in (0..count).zip(kinds.iter().cycle()) {
        let at = (load_ms - lasts) * index / (count - 1);
        let _ = write!(text, "\n[[faults.at]]\nat = \"{at}ms\"\nlasts = \"{lasts}ms\"\nkind = \"{kind}\"\n");
        if *kind == "partition" {
            let _ = writeln!(text, "shape = \"{}\"", shapes.next().unwrap_or_default());
        }
        text.push_str("target = \"random\"\n");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Start, length and kind of each fault.
    fn schedule(kinds: &[&str], interval_ms: u64, load_ms: u64) -> String {
        let text = faults(kinds, interval_ms, load_ms).unwrap();
        let wanted = |line: &&str| ["at ", "lasts ", "kind "].iter().any(|key| line.starts_with(key));
        text.lines().filter(wanted).filter_map(|line| line.split('"').nth(1)).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn faults_begin_and_end_with_the_load() {
        assert_eq!(schedule(&["partition"], 10_000, 30_000), "0ms 10000ms partition 20000ms 10000ms partition");
        assert_eq!(schedule(&["partition"], 10_000, 10_000), "0ms 4000ms partition 6000ms 4000ms partition");
        assert_eq!(schedule(&KINDS, 10_000, 3_000), "0ms 800ms partition 1100ms 800ms kill 2200ms 800ms pause");
        assert_eq!(schedule(&[], 10_000, 3_000), "");
    }
}
