//! Tests programs in virtual time: all runs with the same seed have the same digest, and none
//! hangs.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use super::{Acceptance, assize};

/// What is run, and whether it is a cluster.
const PROGRAMS: &[(&str, bool)] = &[
    ("plans/etcd.toml", true),
    ("plans/raft-kv.toml", true),
    ("examples/store/right.toml", true),
    ("examples/postgres/serializable.toml", false),
    ("examples/redis/failover.toml", true),
    ("examples/race/racy.toml", false),
];
/// A run takes seconds, and minutes beside builds on a busy machine. One that takes so long hangs.
const LIMIT: Duration = Duration::from_secs(1800);
/// For clusters, whose plans take a while: a shorter load with a kill and a partition. What hangs
/// is what begins, breaks, and ends.
const SHORTER: [&str; 2] = [
    "phases.load=8s",
    "faults.at=[{at='1s',lasts='1s',kind='kill',target='n1'},{at='3s',lasts='1s',kind='partition',shape='isolate',target='n2'}]",
];

/// Runs each program again and again with one seed, as many at once as there are cores; or those
/// that are named (`accept virtual/etcd`).
pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    eprintln!("{:28} {:>6} {:>8} {:>6} {:>9}", "plan", "runs", "digests", "hangs", "slowest s");
    let parts = std::mem::take(&mut acceptance.parts);
    for (plan, is_cluster) in PROGRAMS {
        if !(parts.is_empty() || parts.iter().any(|part| plan.contains(part.as_str()))) {
            continue;
        }
        let name = Path::new(plan).with_extension("");
        let folder = acceptance.folder(&name.display().to_string().replace('/', "-"))?;
        let found = repeat(plan, if *is_cluster { &SHORTER } else { &[] }, &folder, acceptance.runs)?;
        let Repetitions { digests, hangs, slowest } = &found;
        eprintln!("{plan:28} {:>6} {:>8} {hangs:>6} {slowest:>9.1}", acceptance.runs, digests.len());
        acceptance.expect(digests.len() == 1, || format!("{plan} gives {} different runs", digests.len()));
        acceptance.expect(*hangs == 0, || format!("{plan} hangs {hangs} times"));
    }
    Ok(())
}

/// The results of the runs of one plan.
#[derive(Default)]
struct Repetitions {
    digests: BTreeMap<String, u64>,
    hangs: u64,
    slowest: f64,
}

fn repeat(plan: &str, set: &[&str], folder: &Path, runs: u64) -> Result<Repetitions, String> {
    let (next, found) = (AtomicU64::new(0), Mutex::new(Repetitions::default()));
    let lane = |lane: usize| -> Result<(), String> {
        // Each lane has a folder: `latest` is the newest run of one.
        let own = folder.join(lane.to_string());
        while next.fetch_add(1, Ordering::Relaxed) < runs {
            let began = Instant::now();
            let digest = ends(plan, set, &own)?.then(|| std::fs::read_to_string(own.join("latest/digest"))).transpose();
            let digest = digest.map_err(|error| format!("{plan} has no digest: {error}"))?;
            let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(digest) = digest else {
                found.hangs += 1;
                continue;
            };
            found.slowest = found.slowest.max(began.elapsed().as_secs_f64());
            let is_new = !found.digests.contains_key(&digest);
            *found.digests.entry(digest).or_default() += 1;
            match found.digests.len() {
                1 if is_new => keep(&own, &folder.join("first"))?,
                2.. if is_new => eprintln!("  {plan}: {}", difference(&own, &folder.join("first"))?),
                _ => {}
            }
        }
        Ok(())
    };
    let lanes = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        let lanes: Vec<_> = (0..lanes).map(|number| scope.spawn(move || lane(number))).collect();
        lanes.into_iter().try_for_each(|lane| lane.join().map_err(|_| "a lane panicked".to_string())?)
    })?;
    Ok(found.into_inner().unwrap_or_else(PoisonError::into_inner))
}

/// Others are compared with the first run.
fn keep(runs: &Path, first: &Path) -> Result<(), String> {
    let run = std::fs::canonicalize(runs.join("latest")).map_err(|error| error.to_string())?;
    std::fs::rename(&run, first).map_err(|error| error.to_string())
}

/// Whether a run comes to its end in time.
fn ends(plan: &str, set: &[&str], runs: &Path) -> Result<bool, String> {
    let mut command = assize();
    command.args(["run", plan, "--set", "testbed=virtual", "--seed", "1", "--quiet", "--runs"]).arg(runs);
    command.args(set.iter().flat_map(|set| ["--set", set]));
    let child = command.stdout(Stdio::null()).spawn().map_err(|error| format!("assize does not start: {error}"))?;
    let Some(code) = wait(child)? else { return Ok(false) };
    if code > 2 { Err(format!("{plan} ended with exit code {code}")) } else { Ok(true) }
}

/// The exit code; none if it had to be killed.
fn wait(mut child: Child) -> Result<Option<i32>, String> {
    let began = Instant::now();
    loop {
        if let Some(status) = child.try_wait().map_err(|error| error.to_string())? {
            return Ok(Some(status.code().unwrap_or(i32::MAX)));
        }
        if began.elapsed() > LIMIT {
            let _ = child.kill();
            let _ = child.wait();
            return Ok(None);
        }
        thread::sleep(Duration::from_millis(20));
    }
}

/// Where the last run of a folder first differed from the first of all.
fn difference(runs: &Path, first: &Path) -> Result<String, String> {
    let mut command = assize();
    command.arg("check").arg(runs.join("latest")).arg("--same-as").arg(first);
    let output = command.output().map_err(|error| format!("assize does not start: {error}"))?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_string())
}
