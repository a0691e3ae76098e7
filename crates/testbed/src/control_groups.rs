//! Puts nodes under CPU and memory pressure, by lowering the limits of their control groups.
//!
//! - [`ControlGroup`]: the files of one group, in version 1 or 2.
//! - [`NodeGroups`]: makes a group for each node that is a process. A container has one already.
//! - [`NodeLimits`]: lowers and restores the limits as faults begin and end, and reads the evidence.
//!
//! The files are those of the kernel's `cgroup-v2.rst`, `sched-bwc.rst` and `cgroup-v1/memory.rst`.

use std::fs;
use std::path::{Path, PathBuf};

use fault::FaultSpec;
use serde::{Deserialize, Serialize};

mod group;
mod limits;
mod node_groups;
#[cfg(test)]
pub(crate) mod tests;

pub use group::{ControlGroup, PressureCounters};
pub use limits::{NodeLimit, NodeLimits};
pub(crate) use node_groups::NodeGroups;

pub(crate) const MOUNT_POINT: &str = "/sys/fs/cgroup";

/// A resource that a control group can limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Controller {
    /// CPU time.
    Cpu,
    /// Memory, including cached files.
    Memory,
}

impl Controller {
    /// The controller that a fault needs, if it needs one.
    pub fn of_fault(spec: &FaultSpec) -> Option<Controller> {
        let cpu = fault::SlowCpu::from_fault(spec).map(|_| Controller::Cpu);
        cpu.or(fault::LowMemory::from_fault(spec).map(|_| Controller::Memory))
    }

    /// The kernel's name for it.
    pub fn name(self) -> &'static str {
        match self {
            Controller::Cpu => "cpu",
            Controller::Memory => "memory",
        }
    }

    /// Whether a file such as `cgroup.controllers` names it.
    fn is_listed_in(self, file: &Path) -> bool {
        fs::read_to_string(file).is_ok_and(|names| names.split_whitespace().any(|name| name == self.name()))
    }
}

/// A line `ID:CONTROLLERS:PATH` of `/proc/PID/cgroup`; see cgroups(7).
#[derive(Clone, Copy)]
pub(crate) struct Membership<'a> {
    /// Separated by commas. Version 2 names none.
    controllers: &'a str,
    pub path: &'a Path,
}

impl<'a> Membership<'a> {
    /// All lines of such a file.
    pub fn all(text: &'a str) -> impl Iterator<Item = Membership<'a>> {
        let fields = text.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        fields.map(|(controllers, path)| Membership { controllers, path: Path::new(path) })
    }

    /// The line of a controller. Version 2 has all controllers that version 1 does not have.
    fn of_controller(text: &'a str, controller: Controller) -> Option<Membership<'a>> {
        let is_named = |line: &Membership<'_>| line.controllers.split(',').any(|name| name == controller.name());
        Membership::all(text).find(is_named).or_else(|| Membership::all(text).find(Membership::is_version_2))
    }

    pub fn is_version_2(&self) -> bool {
        self.controllers.is_empty()
    }

    /// The folder of the group with this path, in the same hierarchy.
    pub fn folder_of(&self, mount_point: &Path, path: &Path) -> PathBuf {
        mount_point.join(self.controllers).join(path.strip_prefix("/").unwrap_or(path))
    }
}

/// For each list of keys, the sum of their values in a file of lines `KEY VALUE`.
pub(crate) fn sums<const N: usize>(file: &Path, keys: [&[&str]; N]) -> [u64; N] {
    let text = fs::read_to_string(file).unwrap_or_default();
    keys.map(|keys| {
        let pairs = text.lines().filter_map(|line| line.split_once(' ')).filter(|(key, _)| keys.contains(key));
        pairs.filter_map(|(_, value)| value.parse::<u64>().ok()).sum()
    })
}

/// The CPU quota of the group in a folder and its period, in microseconds, if it has a quota.
pub(crate) fn cpu_quota(folder: &Path) -> Option<(u64, u64)> {
    let read = |file: &str| fs::read_to_string(folder.join(file)).unwrap_or_default();
    // Without a limit, the quota is `max` or -1.
    let words = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"].map(read).join(" ");
    let mut numbers = words.split_whitespace().map_while(|word| word.parse().ok());
    numbers.next().zip(numbers.next())
}

/// The lowest memory limit of the group in a folder, in bytes, if it has one.
pub(crate) fn memory_limit(folder: &Path) -> Option<u64> {
    // Version 1 has a number near 2⁶³ in place of no limit.
    const NO_LIMIT: u64 = 1 << 60;
    let limits = ["memory.max", "memory.high", "memory.limit_in_bytes"].map(|file| read_number(&folder.join(file)));
    limits.into_iter().flatten().min().filter(|bytes| *bytes < NO_LIMIT)
}

/// How often the group in a folder has met its memory limit.
pub(crate) fn memory_limit_hits(folder: &Path) -> u64 {
    let [hits] = sums(&folder.join("memory.events"), [&["high", "max"]]);
    hits + read_number(&folder.join("memory.failcnt")).unwrap_or(0)
}

/// How many pages the group in a folder has read again after they had been evicted.
pub(crate) fn refaults(folder: &Path) -> u64 {
    // Older kernels have one counter for both kinds of pages.
    const REFAULTS: &[&str] = &["workingset_refault", "workingset_refault_anon", "workingset_refault_file"];
    const REFAULTS_V1: &[&str] = &["total_workingset_refault_anon", "total_workingset_refault_file"];
    let [own, with_children] = sums(&folder.join("memory.stat"), [REFAULTS, REFAULTS_V1]);
    own.max(with_children)
}

fn read_number(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}
