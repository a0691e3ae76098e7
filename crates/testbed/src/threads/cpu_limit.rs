//! How many processors a process may use.

use std::fs;

use rustix::process::Pid;
use rustix::thread::sched_getaffinity;

/// The lower of its affinity and the quota of its control group.
pub(super) fn of_process(pid: u32) -> Option<f64> {
    let allowed = sched_getaffinity(Some(Pid::from_raw(pid as i32)?)).ok()?.count();
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    Some(groups.lines().filter_map(quota).fold(allowed.into(), f64::min))
}

/// For a line `ID:CONTROLLERS:PATH` (cgroups(7)). Version 2 names no controllers.
fn quota(line: &str) -> Option<f64> {
    let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
    let read = |file: &str| fs::read_to_string(format!("/sys/fs/cgroup/{controllers}{path}/{file}")).ok();
    let text = match controllers {
        "" => read("cpu.max")?,
        "cpu" | "cpu,cpuacct" => read("cpu.cfs_quota_us")? + &read("cpu.cfs_period_us")?,
        _ => return None,
    };
    // Without a limit, the quota is `max` or -1.
    let mut numbers = text.split_whitespace().map_while(|word| word.parse::<u32>().ok()).map(f64::from);
    Some(numbers.next()? / numbers.next()?)
}
