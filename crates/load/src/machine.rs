//! Raises the engine thread's scheduling priority, and measures its CPU time, run-queue wait and
//! steal time to explain untrusted results.

use std::fmt;
use std::fs;
use std::num::NonZeroU64;
use std::time::Duration;

use base::units::show_duration;
use rustix::process;
use rustix::thread;
use serde::{Deserialize, Serialize};

/// The kernel's scheduling statistics for the engine's thread and the machine, over an interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchedulerStats {
    /// Processor time of the engine's thread.
    pub cpu: Duration,
    /// How long the thread was runnable but not running.
    pub run_queue: Duration,
    /// The number of time slices that it ran.
    pub slices: u64,
    /// The steal time of all cores, at a resolution of 10 ms.
    pub stolen: Duration,
}

impl SchedulerStats {
    /// The current counters, or zeros where `/proc` lacks them.
    pub(crate) fn now() -> SchedulerStats {
        let sched = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
        let mut numbers = sched.split_whitespace().filter_map(|word| word.parse::<u64>().ok());
        let mut nanos = || Duration::from_nanos(numbers.next().unwrap_or(0));
        let cpu = nanos();
        let run_queue = nanos();
        SchedulerStats { cpu, run_queue, slices: numbers.next().unwrap_or(0), stolen: stolen() }
    }

    /// The difference since `earlier`.
    pub(crate) fn since(self, earlier: SchedulerStats) -> SchedulerStats {
        SchedulerStats {
            cpu: self.cpu.saturating_sub(earlier.cpu),
            run_queue: self.run_queue.saturating_sub(earlier.run_queue),
            slices: self.slices.saturating_sub(earlier.slices),
            stolen: self.stolen.saturating_sub(earlier.stolen),
        }
    }

    /// Combines the statistics of two concurrent threads. Steal time is per machine, so it is not
    /// added.
    pub(crate) fn merge(self, other: SchedulerStats) -> SchedulerStats {
        SchedulerStats {
            cpu: self.cpu + other.cpu,
            run_queue: self.run_queue + other.run_queue,
            slices: self.slices + other.slices,
            stolen: self.stolen.max(other.stolen),
        }
    }

    /// The mean wait for a processor.
    pub fn mean_wait(&self) -> Duration {
        Duration::from_nanos((self.run_queue.as_nanos() as u64).checked_div(self.slices).unwrap_or(0))
    }
}

impl fmt::Display for SchedulerStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the generator used {} of processor time and waited {} for a processor ({} each time); other virtual machines took {}",
            show_duration(self.cpu),
            show_duration(self.run_queue),
            show_duration(self.mean_wait()),
            show_duration(self.stolen),
        )
    }
}

fn stolen() -> Duration {
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let ticks = stat.lines().next().and_then(|cpu| cpu.split_whitespace().nth(8)?.parse::<u64>().ok());
    Duration::from_millis(10 * ticks.unwrap_or(0))
}

/// The nice value of the engine's thread during a stage. It is best effort, because it needs a
/// privilege.
const STAGE_NICENESS: i32 = -10;

/// Makes the calling thread wake up on time. Dropping it restores the settings, so that threads
/// started later do not inherit them.
pub(crate) struct PriorityGuard {
    slack: Option<NonZeroU64>,
    priority: Option<i32>,
    real_time: bool,
}

impl PriorityGuard {
    /// With `real_time`, the thread uses `SCHED_FIFO` if permitted (root, `CAP_SYS_NICE`). That
    /// suits a generator that mostly sleeps; a busy one would starve the system under test.
    pub(crate) fn new(real_time: bool) -> Self {
        let slack = thread::current_timer_slack().ok().and_then(NonZeroU64::new);
        let _ = thread::set_current_timer_slack(NonZeroU64::new(1));
        let before = process::getpriority_process(None).ok();
        let priority =
            before.filter(|&nice| nice > STAGE_NICENESS && process::setpriority_process(None, STAGE_NICENESS).is_ok());
        let real_time = real_time && schedule(libc::SCHED_FIFO | libc::SCHED_RESET_ON_FORK, 1);
        PriorityGuard { slack, priority, real_time }
    }
}

impl Drop for PriorityGuard {
    fn drop(&mut self) {
        let _ = thread::set_current_timer_slack(self.slack);
        if self.real_time {
            schedule(libc::SCHED_OTHER, 0);
        }
        if let Some(priority) = self.priority {
            let _ = process::setpriority_process(None, priority);
        }
    }
}

/// Sets the scheduling policy of the calling thread; false if that is not permitted.
fn schedule(policy: i32, priority: i32) -> bool {
    let parameters = libc::sched_param { sched_priority: priority };
    // SAFETY: the call reads `parameters`, which lives until it returns, and touches nothing else;
    // 0 is the calling thread.
    unsafe { libc::sched_setscheduler(0, policy, &parameters) == 0 }
}
