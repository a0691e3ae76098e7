//! Finds the processes of a run, and waits for what other processes do.

use std::time::{Duration, Instant};

/// The ids of the processes that carry a run's tag in their environment, in ascending order. A
/// zombie has no environment.
pub fn tagged_processes(run: &str) -> Vec<u32> {
    let tag = format!("ASSIZE_RUN={run}");
    let is_tagged = |pid: &u32| {
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|entry| entry == tag.as_bytes())
    };
    let entries = std::fs::read_dir("/proc").expect("/proc").flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_tagged).collect()
}

/// Waits until the condition holds, ten seconds at most.
pub fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(10), "never: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
