//! Measures one search on one core, up to its expected finding.

use std::fmt;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::bugs::KnownBug;
use crate::{error_at, read, read_json, write};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const FILE: &str = "cost.json";

#[derive(Clone, Copy, Default)]
pub struct SearchCost {
    pub cpu_seconds: f64,
    pub runs: u64,
    pub has_found: bool,
}

impl SearchCost {
    pub fn read(folder: &Path) -> Option<SearchCost> {
        let stored = read_json(&folder.join(FILE)).ok()?;
        Some(SearchCost {
            cpu_seconds: stored["cpu_seconds"].as_f64()?,
            runs: stored["runs"].as_u64()?,
            has_found: stored["has_found"].as_bool()?,
        })
    }

    pub fn write(self, folder: &Path) -> Result<(), String> {
        let stored = json!({ "cpu_seconds": self.cpu_seconds, "runs": self.runs, "has_found": self.has_found });
        write(&folder.join(FILE), &stored.to_string())
    }
}

impl fmt::Display for SearchCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = if self.has_found { "found" } else { "not found" };
        write!(f, "{outcome} after {:.1} s and {} runs", self.cpu_seconds, self.runs)
    }
}

/// The calling thread must be pinned to `core`. The search has the unpacked images, and no other cache.
pub fn measure(assize: &Path, bug: &KnownBug, seed: u64, core: usize, folder: &Path) -> Result<SearchCost, String> {
    let _ = std::fs::remove_dir_all(folder);
    let cache = folder.join("assize");
    std::fs::create_dir_all(&cache)
        .and_then(|()| std::os::unix::fs::symlink(super::folder().join("assize/images"), cache.join("images")))
        .map_err(|error| error_at(&cache, &error))?;
    let mut command = Command::new(assize);
    command.arg("explore").arg(&bug.plan).args(bug.options());
    command.args(["--for=1h", "--minimize-for=0s", "--json", &format!("--seed={seed}")]);
    // A version manager's `python3` would start twenty programs before each node.
    command.env("PATH", format!("/usr/bin:{}", std::env::var("PATH").unwrap_or_default()));
    command.env("XDG_CACHE_HOME", folder).current_dir(folder).stdout(Stdio::null());
    let mut search = command.spawn().map_err(|error| error_at(assize, &error))?;
    let cost = follow(&mut search, bug, core, &folder.join("runs/explore/latest/trials.jsonl"));
    if matches!(search.try_wait(), Ok(None)) {
        let _ = kill_process(Pid::from_child(&search), Signal::TERM);
    }
    let _ = search.wait();
    let _ = std::fs::remove_dir_all(cache);
    cost
}

fn follow(search: &mut Child, bug: &KnownBug, core: usize, trials: &Path) -> Result<SearchCost, String> {
    let start = busy_seconds(core)?;
    let mut cost = SearchCost::default();
    let mut reader = None;
    let mut line = Vec::new();
    while !cost.has_found && cost.cpu_seconds < bug.max_cpu_seconds() {
        if let Ok(Some(status)) = search.try_wait() {
            return Err(format!("the search for `{}` ended with {status}", bug.name));
        }
        std::thread::sleep(POLL_INTERVAL);
        cost.cpu_seconds = busy_seconds(core)? - start;
        reader = reader.or_else(|| File::open(trials).ok().map(BufReader::new));
        let Some(reader) = &mut reader else { continue };
        while reader.read_until(b'\n', &mut line).is_ok() && line.ends_with(b"\n") {
            let trial: Value = serde_json::from_slice(&line).map_err(|error| error_at(trials, &error))?;
            let symptoms = &trial["outcome"]["failed"];
            cost.runs += 1;
            cost.has_found |= symptoms.is_array() && bug.is_shown_by(&format!("{symptoms} {}", trial["evidence"]));
            line.clear();
        }
    }
    Ok(cost)
}

/// All work of a core. A process's own times would lack the programs that were killed after their parents.
fn busy_seconds(core: usize) -> Result<f64, String> {
    let all = read(Path::new("/proc/stat"))?;
    let line = all.lines().find_map(|line| line.strip_prefix(&format!("cpu{core} "))).unwrap_or_default();
    let ticks: Vec<f64> = line.split(' ').filter_map(|number| number.parse().ok()).collect();
    let [user, nice, system, _idle, _waiting, interrupts, soft_interrupts, ..] = ticks[..] else {
        return Err(format!("`/proc/stat` has no times of core {core}"));
    };
    Ok((user + nice + system + interrupts + soft_interrupts) / rustix::param::clock_ticks_per_second() as f64)
}
