//! Tests commit protocols on real nodes: how long participants block when coordinators die, and
//! that three-phase commit breaks in partitions.

use std::path::Path;

use super::{Acceptance, FinishedRun};
use crate::read_json;

/// Runs of each variant, at most.
const RUNS: u64 = 5;

/// Each with its settings, and the longest that participants may block; the nodes are dead for
/// three seconds.
const VARIANTS: &[(&str, &[&str], u64)] = &[
    ("2pc", &[], 4_000),
    ("3pc", &["system.protocol=3pc"], 2_000),
    ("3 coordinators", &["system.coordinators=3"], 2_000),
];

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let runs = acceptance.runs.min(RUNS);
    eprintln!("{:16} {:>10} {:>14} {:>14}", "coordinator", "valid", "blocked ms", "longest ms");
    for (name, settings, limit) in VARIANTS {
        let folder = acceptance.folder(&name.replace(' ', "-"))?;
        let (mut valid, mut blocked) = (0, Vec::new());
        for seed in 1..=runs {
            let finished = FinishedRun::from_plan("commit-kv-blocking", seed, settings, &folder)?;
            valid += u64::from(finished.verdict() == "valid");
            acceptance.expect_valid(&format!("{name} with seed {seed}"), &finished);
            blocked.push(longest_blocked(&folder)?);
        }
        blocked.sort_unstable();
        let (median, longest) = (blocked[blocked.len() / 2], blocked[blocked.len() - 1]);
        eprintln!("{name:16} {:>10} {median:>14} {longest:>14}", format!("{valid} of {runs}"));
        acceptance.expect(longest <= *limit, || format!("{name} blocks for {longest} ms"));
    }
    let folder = acceptance.folder("partition")?;
    for seed in 1..=runs {
        let finished = FinishedRun::from_plan("commit-kv-3pc", seed, &[], &folder)?;
        eprintln!("3pc in partitions, seed {seed}: {} {}", finished.verdict(), finished.reason());
        acceptance.expect(finished.verdict() == "invalid", || {
            format!("3pc in partitions is {} with seed {seed}", finished.verdict())
        });
    }
    Ok(())
}

/// The longest time that a transaction was in doubt on any node while its coordinator was silent,
/// in milliseconds.
fn longest_blocked(runs: &Path) -> Result<u64, String> {
    let metrics = read_json(&runs.join("latest/metrics.json"))?;
    let nodes = metrics["gauges"].as_object().ok_or("the run has no gauges")?;
    Ok(nodes.values().filter_map(|gauges| gauges["longest_blocked_ms"].as_u64()).max().unwrap_or(0))
}
