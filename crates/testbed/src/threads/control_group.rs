//! The limits and counters of a process's control group, and of the groups above it.
//!
//! The files are those of the kernel's `cgroup-v2.rst`, `psi.rst`, `sched-bwc.rst` and `cgroup-v1/memory.rst`.

use std::fs;
use std::path::{Path, PathBuf};

use diagnosis::GroupCounters;

use crate::control_groups::{MOUNT_POINT, Membership, cpu_quota, memory_limit, memory_limit_hits, refaults, sums};

/// Of their counters, only the pressure and those of groups with a limit are read.
#[derive(Default)]
pub(super) struct ControlGroups {
    /// As in `/proc/PID/cgroup`.
    memberships: String,
    quotas: Vec<CpuQuota>,
    /// The folder of each group with a limit on memory, and that limit.
    memory_limits: Vec<(PathBuf, u64)>,
    /// The group of version 2 whose pressure counts. It has only the node's processes.
    unified: Option<PathBuf>,
    totals: GroupCounters,
}

struct CpuQuota {
    folder: PathBuf,
    processors: f64,
    /// In seconds.
    period: f64,
    /// Its path, unless it is the process's own group.
    parent: Option<String>,
    /// The kernel's counters at the last look. The time is a sum over all processors.
    throttled_seconds: f64,
    throttled_periods: u64,
}

impl CpuQuota {
    /// For how many seconds it has stopped the group since the last call.
    ///
    /// A group that runs on `n` processors uses up its quota after `quota / n`, and then waits on each
    /// of them. So the kernel counts `n * period - quota` for that period, which gives `n`.
    fn take_throttled_time(&mut self) -> f64 {
        let keys: [&[&str]; 3] = [&["throttled_usec"], &["throttled_time"], &["nr_throttled"]];
        let [micros, nanos, total_periods] = sums(&self.folder.join("cpu.stat"), keys);
        let total_seconds = micros as f64 / 1e6 + nanos as f64 / 1e9;
        let seconds = total_seconds - std::mem::replace(&mut self.throttled_seconds, total_seconds);
        let periods = total_periods.saturating_sub(std::mem::replace(&mut self.throttled_periods, total_periods));
        let busy_processors = seconds / periods.max(1) as f64 / self.period + self.processors;
        seconds / busy_processors.max(1.0)
    }
}

impl ControlGroups {
    /// Changes to the groups of a process, if it has others and has not ended.
    pub fn follow(&mut self, pid: u32) {
        let memberships = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok();
        if let Some(memberships) = memberships.filter(|it| !it.is_empty() && *it != self.memberships) {
            let of_assize = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
            *self = ControlGroups::open(Path::new(MOUNT_POINT), &memberships, &of_assize);
        }
    }

    /// `memberships` is the text of `/proc/PID/cgroup`, and `of_assize` that of this process.
    fn open(mount_point: &Path, memberships: &str, of_assize: &str) -> ControlGroups {
        let mut groups = ControlGroups { memberships: memberships.into(), ..ControlGroups::default() };
        for own in Membership::all(memberships) {
            for path in own.path.ancestors() {
                let parent = (path != own.path).then(|| path.display().to_string());
                groups.add_limits(own.folder_of(mount_point, path), parent);
            }
            // A node without a group of its own inherits that of assize, which has other programs too.
            let is_shared = Membership::all(of_assize).any(|it| it.is_version_2() && it.path.starts_with(own.path));
            let folder = own.folder_of(mount_point, own.path);
            if own.is_version_2() && !is_shared && folder.join("memory.pressure").exists() {
                groups.unified = Some(folder);
            }
        }
        groups.take_counters();
        groups
    }

    fn add_limits(&mut self, folder: PathBuf, parent: Option<String>) {
        if let Some((quota_us, period_us)) = cpu_quota(&folder) {
            self.quotas.push(CpuQuota {
                folder: folder.clone(),
                processors: quota_us as f64 / period_us as f64,
                period: period_us as f64 / 1e6,
                parent,
                throttled_seconds: 0.0,
                throttled_periods: 0,
            });
        }
        self.memory_limits.extend(memory_limit(&folder).map(|bytes| (folder, bytes)));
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
            let throttled = quota.take_throttled_time();
            if throttled > counters.throttled {
                counters.throttled = throttled;
                counters.throttled_parent.clone_from(&quota.parent);
            }
        }
        counters
    }

    fn memory_totals(&self) -> GroupCounters {
        let mut totals = GroupCounters {
            memory_limit_hits: self.memory_limits.iter().map(|(folder, _)| memory_limit_hits(folder) as f64).sum(),
            refaults: self.memory_limits.first().map_or(0.0, |(innermost, _)| refaults(innermost) as f64),
            ..GroupCounters::default()
        };
        if let Some(folder) = &self.unified {
            let pressure = fs::read_to_string(folder.join("memory.pressure")).unwrap_or_default();
            let total =
                pressure.lines().find(|line| line.starts_with("some ")).and_then(|line| line.split_once("total="));
            totals.memory_stall = total.and_then(|(_, micros)| micros.parse().ok()).unwrap_or(0.0) / 1e6;
        }
        totals
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control_groups::tests::write;

    #[test]
    fn version_2_has_the_quota_of_a_parent_and_the_pressure_of_the_group() {
        let root = tempfile::tempdir().unwrap();
        let count = |throttled: u32, hits: u32, refaults: u32, stalled: u32| {
            let periods = throttled / 50_000;
            let pressure = |total| format!("avg10=0.00 avg60=0.00 avg300=0.00 total={total}\n");
            let files = [
                ("pod/cpu.stat", &*format!("usage_usec 9\nnr_throttled {periods}\nthrottled_usec {throttled}\n")),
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
        let mut groups = ControlGroups::open(root.path(), "0::/pod/app\n", "0::/shell\n");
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
        let mut groups = ControlGroups::open(root.path(), "4:memory:/app\n1:cpu,cpuacct:/app\n0::/\n", "0::/\n");
        write(root.path(), &[("cpu,cpuacct/app/cpu.stat", "nr_throttled 8\nthrottled_time 500000000\n")]);
        let counters = groups.take_counters();
        assert_eq!((groups.processors(), counters.throttled), (Some(0.2), 0.5));
        assert_eq!((counters.throttled_parent, counters.memory_limit), (None, None));
    }

    #[test]
    fn the_time_that_is_throttled_on_several_processors_counts_once() {
        let root = tempfile::tempdir().unwrap();
        write(root.path(), &[("app/cpu.max", "40000 100000\n")]);
        let mut groups = ControlGroups::open(root.path(), "0::/app\n", "0::/shell\n");
        // For a second, four threads run for 10 ms of each period, and wait for 90 ms.
        write(root.path(), &[("app/cpu.stat", "nr_periods 10\nnr_throttled 10\nthrottled_usec 3600000\n")]);
        let throttled = groups.take_counters().throttled;
        assert!((throttled - 0.9).abs() < 1e-9, "{throttled}");
    }

    #[test]
    fn the_pressure_of_a_group_that_assize_shares_is_not_the_nodes() {
        let stall_with_assize_in = |of_assize: &str| {
            let root = tempfile::tempdir().unwrap();
            write(root.path(), &[("shell/memory.pressure", "some avg10=0.00 avg60=0.00 avg300=0.00 total=0\n")]);
            let mut groups = ControlGroups::open(root.path(), "0::/shell\n", of_assize);
            write(root.path(), &[("shell/memory.pressure", "some avg10=9.00 avg60=2.00 avg300=0.00 total=500000\n")]);
            groups.take_counters().memory_stall
        };
        assert_eq!(["0::/shell\n", "0::/shell/assize\n", "0::/other\n"].map(stall_with_assize_in), [0.0, 0.0, 0.5]);
    }
}
