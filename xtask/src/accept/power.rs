//! Cuts the power of real databases a hundred times. They must lose nothing, and must be caught
//! when their syncing is switched off.

use super::{Acceptance, FinishedRun};

/// The plans in `examples/power`. Those that end in `no-sync` must be invalid.
const PLANS: &[&str] = &[
    "sqlite",
    "sqlite-journal",
    "sqlite-no-sync",
    "lmdb",
    "lmdb-writemap",
    "lmdb-no-sync",
    "postgres",
    "postgres-no-sync",
    "etcd",
    "etcd-no-sync",
    "mariadb",
    "mariadb-no-sync",
];

/// Runs all plans, or those that are named (`accept power/lmdb`), with `--times` cuts or a few more.
pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    eprintln!("{:18} {:8} {:>5} {:>10} {:>7}", "plan", "verdict", "cuts", "operations", "s");
    let (parts, wanted) = (std::mem::take(&mut acceptance.parts), acceptance.runs);
    // A cut comes every 1.5 s on average, and none in the last seconds.
    let load = format!("phases.load={}s", wanted * 8 / 5 + 6);
    for plan in PLANS.iter().filter(|plan| parts.is_empty() || parts.iter().any(|part| plan.contains(part.as_str()))) {
        let path = format!("examples/power/{plan}.toml");
        let finished = FinishedRun::from_plan(&path, 1, &[&load], &acceptance.folder(plan)?)?;
        let (verdict, cuts) = (finished.verdict(), finished.results["faults"].as_array().map_or(0, Vec::len) as u64);
        eprintln!("{plan:18} {verdict:8} {cuts:>5} {:>10} {:>7.1}", finished.operations(), finished.seconds);
        let expected = if plan.ends_with("no-sync") { "invalid" } else { "valid" };
        acceptance.expect(verdict == expected, || format!("{plan} is {verdict}: {}", finished.reason()));
        acceptance.expect(cuts >= wanted, || format!("{plan} had only {cuts} power cuts"));
    }
    Ok(())
}
