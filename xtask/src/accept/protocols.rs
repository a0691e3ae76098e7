//! Tests that the seed search finds each planted bug soon.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::{Acceptance, assize};
use crate::read;

/// The limit on the median processor time until a bug is found, in seconds.
const SECONDS: f64 = 5.0;

/// Tries all protocols, or those that are named (`accept protocols/locks`).
pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let folder = acceptance.folder("searches")?;
    let parts = std::mem::take(&mut acceptance.parts);
    let mut searches = BTreeMap::new();
    if parts.is_empty() {
        searches.extend(bugs(None, &folder, acceptance.runs)?);
    }
    for protocol in &parts {
        searches.extend(bugs(Some(protocol), &folder, acceptance.runs)?);
    }
    eprintln!("{:16} {:28} {:>9} {:>9}", "protocol", "planted", "found", "median s");
    for ((protocol, bug), seconds) in &searches {
        let found = seconds.iter().flatten().count();
        let median = median(seconds);
        let result = median.map_or("never".into(), |median| format!("{median:.2}"));
        eprintln!("{protocol:16} {bug:28} {:>9} {result:>9}", format!("{found} of {}", seconds.len()));
        acceptance
            .expect(median.is_some_and(|median| median <= SECONDS), || format!("{protocol} with {bug}: {result} s"));
    }
    Ok(())
}

/// By protocol and bug, the processor time of each search; none if it found nothing.
type SearchTimes = BTreeMap<(String, String), Vec<Option<f64>>>;

fn bugs(protocol: Option<&str>, folder: &Path, base_seeds: u64) -> Result<SearchTimes, String> {
    let file = folder.join(protocol.unwrap_or("all")).with_extension("jsonl");
    let mut command = assize();
    command
        .args(["sim", "--bugs", "--times", &base_seeds.to_string(), "--threads", "1", "--save"])
        .arg(&file)
        .args(protocol);
    let output = command.output().map_err(|error| format!("assize does not start: {error}"))?;
    if output.status.code().is_none_or(|code| code > 1) {
        return Err(format!("the searches ended with {}: {}", output.status, String::from_utf8_lossy(&output.stderr)));
    }
    let text = read(&file)?;
    let mut searches = SearchTimes::new();
    for row in text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        let name = |field: &str| row[field].as_str().unwrap_or_default().to_string();
        searches.entry((name("specimen"), name("bug"))).or_default().push(row["seconds"].as_f64());
    }
    Ok(searches)
}

/// The median search time; `None` if more than half of the searches found nothing.
fn median(seconds: &[Option<f64>]) -> Option<f64> {
    let mut found: Vec<f64> = seconds.iter().flatten().copied().collect();
    found.sort_by(f64::total_cmp);
    found.get(seconds.len().saturating_sub(1) / 2).copied()
}
