//! Describes the machine that a run ran on, for the report, and reads CPU clocks.

use std::fs;
use std::time::Duration;

/// The properties of this machine that affect measurements, as names and values.
pub fn describe() -> Vec<(String, String)> {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let facts = [
        ("cores", cores.to_string()),
        ("processor", processor()),
        ("memory", memory()),
        ("kernel", fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default().trim().to_string()),
        ("system", line_of("/etc/os-release", "PRETTY_NAME").trim_matches('"').to_string()),
    ];
    facts.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name.to_string(), value)).collect()
}

fn line_of(file: &str, name: &str) -> String {
    let text = fs::read_to_string(file).unwrap_or_default();
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.split_once([':', '=']));
    value.map(|(_, value)| value.trim().to_string()).unwrap_or_default()
}

/// On ARM64, Linux has no name for it, but the numbers of its maker and its model.
fn processor() -> String {
    let [name, maker, model] = ["model name", "CPU implementer", "CPU part"].map(|it| line_of("/proc/cpuinfo", it));
    if name.is_empty() && !maker.is_empty() { format!("ARM, implementer {maker}, part {model}") } else { name }
}

fn memory() -> String {
    let kilobytes = line_of("/proc/meminfo", "MemTotal");
    let number: f64 = kilobytes.trim_end_matches(" kB").trim().parse().unwrap_or(0.0);
    format!("{:.1} GiB", number / f64::from(1 << 20))
}

/// Processor time of this thread.
pub fn thread_cpu() -> Duration {
    cpu(rustix::time::ClockId::ThreadCPUTime)
}

/// Processor time of all threads of this process.
pub fn process_cpu() -> Duration {
    cpu(rustix::time::ClockId::ProcessCPUTime)
}

fn cpu(clock: rustix::time::ClockId) -> Duration {
    let spent = rustix::time::clock_gettime(clock);
    Duration::new(spent.tv_sec.max(0) as u64, spent.tv_nsec.max(0) as u32)
}
