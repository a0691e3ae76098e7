//! The limits and counters of a process's control group, and of the groups above it.
//!
//! The files are those of the kernel's `cgroup-v2.rst`, `psi.rst`, `sched-bwc.rst` and `cgroup-v1/memory.rst`.

use std::fs;
use std::path::{Path, PathBuf};

use diagnosis::GroupCounters;

const MOUNT_POINT: &str = "/sys/fs/cgroup";
/// Version 1 has a number near 2⁶³ in place of no limit.
const NO_LIMIT: u64 = 1 << 60;

/// Of their counters, only the pressure and those of groups with a limit are read.
#[derive(Default)]
pub(super) struct ControlGroups {
    /// As in `/proc/PID/cgroup`.
    memberships: String,
    quotas: Vec<CpuQuota>,
    /// The folder of each group with a limit on memory, and that limit.
    memory_limits: Vec<(PathBuf, u64)>,
    /// The group of version 2 whose pressure counts.
    unified: Option<PathBuf>,
    totals: GroupCounters,
}

struct CpuQuota {
    folder: PathBuf,
    processors: f64,
    /// Its path, unless it is the process's own group.
    parent: Option<String>,
    throttled: f64,
}

impl ControlGroups {
    /// Changes to the groups of a process, if it has others and has not ended.
    pub fn follow(&mut self, pid: u32) {
        let memberships = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok();
        if let Some(memberships) = memberships.filter(|it| !it.is_empty() && *it != self.memberships) {
            *self = ControlGroups::open(Path::new(MOUNT_POINT), &memberships);
        }
    }

    /// `memberships` has lines `ID:CONTROLLERS:PATH` (cgroups(7)). Version 2 names no controllers.
    fn open(mount_point: &Path, memberships: &str) -> ControlGroups {
        let mut groups = ControlGroups { memberships: memberships.into(), ..ControlGroups::default() };
        for (controllers, own) in memberships.lines().filter_map(|line| line.split_once(':')?.1.split_once(':')) {
            let folder_of = |path: &Path| mount_point.join(controllers).join(path.strip_prefix("/").unwrap_or(path));
            for path in Path::new(own).ancestors() {
                let parent = (path != Path::new(own)).then(|| path.display().to_string());
                groups.add_limits(folder_of(path), parent);
            }
            let folder = folder_of(Path::new(own));
            if controllers.is_empty() && folder.join("memory.pressure").exists() {
                groups.unified = Some(folder);
            }
        }
        groups.take_counters();
        groups
    }

    fn add_limits(&mut self, folder: PathBuf, parent: Option<String>) {
        let read = |file: &str| fs::read_to_string(folder.join(file)).unwrap_or_default();
        // Without a limit, the quota is `max` or -1.
        let quota = [read("cpu.max"), read("cpu.cfs_quota_us"), read("cpu.cfs_period_us")].join(" ");
        let mut numbers = quota.split_whitespace().map_while(|word| word.parse::<u32>().ok()).map(f64::from);
        if let Some((quota, period)) = numbers.next().zip(numbers.next()) {
            self.quotas.push(CpuQuota { folder: folder.clone(), processors: quota / period, parent, throttled: 0.0 });
        }
        let limits = ["memory.max", "memory.high", "memory.limit_in_bytes"].map(read);
        let lowest = limits.iter().filter_map(|text| text.trim().parse::<u64>().ok()).min();
        self.memory_limits.extend(lowest.filter(|bytes| *bytes < NO_LIMIT).map(|bytes| (folder, bytes)));
    }

    /// The lowest quota.
    pub fn processors(&self) -> Option<f64> {
        self.quotas.iter().map(|quota| quota.processors).reduce(f64::min)
    }

    /// What was counted since the last call.
    pub fn take_counters(&mut self) -> GroupCounters {
        let totals = self.memory_totals();
        let mut counters = GroupCounters {
            memory_limit: self.memory_limits.iter().map(|(_, bytes)| *bytes).min(),
            memory_limit_hits: (totals.memory_limit_hits - self.totals.memory_limit_hits).max(0.0),
            refaults: (totals.refaults - self.totals.refaults).max(0.0),
            memory_stall: (totals.memory_stall - self.totals.memory_stall).max(0.0),
            ..GroupCounters::default()
        };
        self.totals = totals;
        for quota in &mut self.quotas {
            let stat = quota.folder.join("cpu.stat");
            let [micros, nanos] = sums(&stat, [&["throttled_usec"], &["throttled_time"]]);
            let total = micros / 1e6 + nanos / 1e9;
            let throttled = total - std::mem::replace(&mut quota.throttled, total);
            if throttled > counters.throttled {
                counters.throttled = throttled;
                counters.throttled_parent.clone_from(&quota.parent);
            }
        }
        counters
    }

    fn memory_totals(&self) -> GroupCounters {
        // Older kernels have one counter for both kinds of pages.
        const REFAULTS: &[&str] = &["workingset_refault", "workingset_refault_anon", "workingset_refault_file"];
        const REFAULTS_V1: &[&str] = &["total_workingset_refault_anon", "total_workingset_refault_file"];
        let mut totals = GroupCounters::default();
        for (folder, _) in &self.memory_limits {
            let [hits] = sums(&folder.join("memory.events"), [&["high", "max"]]);
            let failures = fs::read_to_string(folder.join("memory.failcnt")).unwrap_or_default();
            totals.memory_limit_hits += hits + failures.trim().parse().unwrap_or(0.0);
        }
        if let Some((innermost, _)) = self.memory_limits.first() {
            let [own, with_children] = sums(&innermost.join("memory.stat"), [REFAULTS, REFAULTS_V1]);
            totals.refaults = own.max(with_children);
        }
        if let Some(folder) = &self.unified {
            let pressure = fs::read_to_string(folder.join("memory.pressure")).unwrap_or_default();
            let total =
                pressure.lines().find(|line| line.starts_with("some ")).and_then(|line| line.split_once("total="));
            totals.memory_stall = total.and_then(|(_, micros)| micros.parse().ok()).unwrap_or(0.0) / 1e6;
        }
        totals
    }
}

/// For each list of keys, the sum of their values in a file of lines `KEY VALUE`.
fn sums<const N: usize>(file: &Path, keys: [&[&str]; N]) -> [f64; N] {
    let text = fs::read_to_string(file).unwrap_or_default();
    keys.map(|keys| {
        let pairs = text.lines().filter_map(|line| line.split_once(' ')).filter(|(key, _)| keys.contains(key));
        pairs.filter_map(|(_, value)| value.parse::<f64>().ok()).sum()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, files: &[(&str, &str)]) {
        for (name, text) in files {
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), text).unwrap();
        }
    }

    #[test]
    fn version_2_has_the_quota_of_a_parent_and_the_pressure_of_the_group() {
        let root = tempfile::tempdir().unwrap();
        let count = |throttled: u32, hits: u32, refaults: u32, stalled: u32| {
            let pressure = |total| format!("avg10=0.00 avg60=0.00 avg300=0.00 total={total}\n");
            let files = [
                ("pod/cpu.stat", &*format!("usage_usec 9\nnr_periods 7\nnr_throttled 3\nthrottled_usec {throttled}\n")),
                ("pod/app/memory.events", &format!("low 0\nhigh {hits}\nmax {hits}\noom 0\noom_kill 0\n")),
                (
                    "pod/app/memory.stat",
                    &format!("anon 5\nworkingset_refault_anon 1\nworkingset_refault_file {refaults}\n"),
                ),
                ("pod/app/memory.pressure", &format!("some {}full {}", pressure(stalled), pressure(7))),
            ];
            write(root.path(), &files);
        };
        write(root.path(), &[("pod/cpu.max", "50000 100000\n"), ("pod/memory.max", "max\n")]);
        write(root.path(), &[("pod/app/cpu.max", "max 100000\n"), ("pod/app/memory.max", "4096\n")]);
        count(1_000_000, 1, 10, 1_000_000);
        let mut groups = ControlGroups::open(root.path(), "0::/pod/app\n");
        count(1_250_000, 3, 90, 1_500_000);
        let counters = groups.take_counters();
        assert_eq!((groups.processors(), counters.memory_limit), (Some(0.5), Some(4096)));
        assert_eq!((counters.throttled, counters.throttled_parent.as_deref()), (0.25, Some("/pod")));
        assert_eq!([counters.memory_limit_hits, counters.refaults, counters.memory_stall], [4.0, 80.0, 0.5]);
    }

    #[test]
    fn version_1_has_a_folder_for_each_controller() {
        let root = tempfile::tempdir().unwrap();
        let limits = [
            ("cpu,cpuacct/cpu.cfs_quota_us", "-1\n"),
            ("cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
            ("cpu,cpuacct/app/cpu.cfs_quota_us", "20000\n"),
            ("cpu,cpuacct/app/cpu.cfs_period_us", "100000\n"),
            ("memory/app/memory.limit_in_bytes", "9223372036854771712\n"),
        ];
        write(root.path(), &limits);
        let mut groups = ControlGroups::open(root.path(), "4:memory:/app\n1:cpu,cpuacct:/app\n0::/\n");
        write(root.path(), &[("cpu,cpuacct/app/cpu.stat", "nr_throttled 2\nthrottled_time 500000000\n")]);
        let counters = groups.take_counters();
        assert_eq!((groups.processors(), counters.throttled), (Some(0.2), 0.5));
        assert_eq!((counters.throttled_parent, counters.memory_limit), (None, None));
    }
}
