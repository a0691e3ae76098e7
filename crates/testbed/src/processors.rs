//! Measures how a run shares the processors with other work on the machine.

use std::fs;
use std::time::Duration;

use rustix::thread::sched_getaffinity;

use crate::cpu_account::CpuAccount;
use crate::process::{self, Process};

/// The use of the processors on which this process may run. Each time is a total since some start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessorUse {
    /// How many there are.
    pub processors: u32,
    /// The user and system time of all programs. Interrupts are left out, because most are the run's own.
    pub busy: Duration,
    /// The time that other virtual machines have taken.
    pub stolen: Duration,
    /// The CPU time of the run.
    pub own: Duration,
    /// How long the run's programs, without assize, have waited for a processor.
    pub wait: Duration,
}

/// Follows the processes of a run.
#[derive(Debug, Default)]
pub struct ProcessorMeter {
    account: CpuAccount,
}

impl ProcessorMeter {
    /// The run is this process, the `roots`, and their descendants. `None` without `/proc`.
    pub fn sample(&mut self, roots: &[u32]) -> Option<ProcessorUse> {
        let own = Process::own()?;
        let mut processes = process::find(|process| process.parent == own.pid || roots.contains(&process.pid));
        processes.push(own);
        self.account.update(&processes);
        let allowed = sched_getaffinity(None).ok()?;
        let is_allowed = |processor| processor < rustix::thread::CpuSet::MAX_CPU && allowed.is_set(processor);
        let machine = from_stat(&fs::read_to_string("/proc/stat").ok()?, is_allowed);
        Some(ProcessorUse { own: self.account.cpu(), wait: self.account.wait(), ..machine })
    }
}

/// Adds up the lines `cpuN` of `/proc/stat`.
fn from_stat(text: &str, is_allowed: impl Fn(usize) -> bool) -> ProcessorUse {
    let time = |ticks: u64| Duration::from_millis(ticks.saturating_mul(1000) / rustix::param::clock_ticks_per_second());
    let mut sum = ProcessorUse::default();
    for (processor, ticks) in text.lines().filter_map(|line| line.strip_prefix("cpu")?.split_once(' ')) {
        let ticks: Vec<u64> = ticks.split_whitespace().map_while(|number| number.parse().ok()).collect();
        if let [user, nice, system, _idle, _disk, _interrupts, _soft_interrupts, stolen, ..] = ticks[..]
            && processor.parse().is_ok_and(&is_allowed)
        {
            sum.processors += 1;
            sum.busy += time(user) + time(nice) + time(system);
            sum.stolen += time(stolen);
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_allowed_processors_count() {
        let text = "cpu  900 0 0 0 0 0 0 0 0 0\ncpu0 500 0 0 0 0 0 0 0 0 0\ncpu1 10 20 30 99 99 99 99 7 0 0\nintr 5";
        let found = from_stat(text, |processor| processor == 1);
        assert_eq!((found.processors, found.busy.as_millis(), found.stolen.as_millis()), (1, 600, 70));
    }
}
