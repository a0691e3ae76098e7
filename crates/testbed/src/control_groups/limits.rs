//! The limits that faults have put on nodes. Where faults overlap, the lowest limit applies.

use std::collections::BTreeMap;
use std::io;

use base::NodeId;
use fault::SlowCpu;
use serde::{Deserialize, Serialize};

use super::Controller;
use super::group::{ControlGroup, PressureCounters, Setting, write_settings};
use crate::undo_shell::UndoShell;

/// A node is stopped for a moment while its memory limit is lowered, so it may also have to be resumed.
const WATCHDOG_FUNCTIONS: &str = r#"restore() { printf %s "$2" > "$1"; }
resume() { kill -CONT $(grep -vx 0 "$1/cgroup.procs"); }"#;

/// What a fault does to a node.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum NodeLimit {
    /// It gets this many processors.
    Processors(f64),
    /// It loses this share of the memory that it uses.
    MemoryLoss(f64),
}

/// Lowers and restores limits. They are also restored when this is dropped, or this process is killed.
#[derive(Default)]
pub struct NodeLimits {
    active: Vec<ActiveLimit>,
    originals: BTreeMap<ControlGroup, OriginalLimit>,
    /// It is started for the first fault.
    watchdog: Option<UndoShell>,
}

/// The limit of a group before its first fault.
struct OriginalLimit {
    settings: Vec<Setting>,
    processors: Option<f64>,
}

/// The limit of one fault on one group.
struct ActiveLimit {
    fault: u32,
    node: NodeId,
    group: ControlGroup,
    /// In processors or in bytes.
    amount: f64,
    freed_bytes: u64,
    counters_at_start: PressureCounters,
    latest_counters: PressureCounters,
}

impl NodeLimit {
    /// The controller that enforces it.
    pub fn controller(self) -> Controller {
        match self {
            NodeLimit::Processors(_) => Controller::Cpu,
            NodeLimit::MemoryLoss(_) => Controller::Memory,
        }
    }
}

impl NodeLimits {
    /// Lowers the limit of one of a node's groups, and describes the new limit. Call
    /// [`end`](Self::end) even if this fails.
    ///
    /// # Errors
    /// If the limit cannot be set.
    pub fn begin(&mut self, fault: u32, node: NodeId, group: &ControlGroup, limit: NodeLimit) -> io::Result<String> {
        self.save_original(group)?;
        let counters = group.counters().unwrap_or_default();
        let active = |amount| ActiveLimit {
            fault,
            node,
            group: group.clone(),
            amount,
            freed_bytes: 0,
            counters_at_start: counters,
            latest_counters: counters,
        };
        match limit {
            NodeLimit::Processors(wanted) => {
                // A fault never raises the group's own quota.
                let processors = self.originals[group].processors.map_or(wanted, |own| own.min(wanted));
                self.active.push(active(processors));
                self.apply(group)?;
                Ok(SlowCpu::describe_quota(node, processors))
            }
            NodeLimit::MemoryLoss(loss) => {
                let used = group.memory_usage()?;
                let wanted = (used as f64 * (1.0 - loss)) as u64;
                let accepted = group.limit_memory(wanted)?;
                self.active.push(ActiveLimit { freed_bytes: used.saturating_sub(accepted), ..active(accepted as f64) });
                let remark = if accepted > wanted { ", because the kernel cannot free more" } else { "" };
                Ok(format!(
                    "{node} used {} of memory, and is limited to {}{remark}",
                    mebibytes(used),
                    mebibytes(accepted)
                ))
            }
        }
    }

    /// Reads the counters of all limited groups. Those of a container vanish when it stops.
    pub fn sample(&mut self) {
        for limit in &mut self.active {
            limit.latest_counters = limit.group.counters().unwrap_or(limit.latest_counters);
        }
    }

    /// Ends a fault on a node, and returns what the kernel has counted since it began.
    ///
    /// # Errors
    /// If a limit cannot be restored.
    pub fn end(&mut self, fault: u32, node: NodeId) -> io::Result<PressureCounters> {
        self.sample();
        let ended = Vec::from_iter(self.active.extract_if(.., |limit| (limit.fault, limit.node) == (fault, node)));
        let mut total = PressureCounters::default();
        for limit in ended {
            let counted = limit.latest_counters.combine(limit.counters_at_start, u64::saturating_sub);
            total = total.combine(PressureCounters { freed_bytes: limit.freed_bytes, ..counted }, u64::saturating_add);
            // The group of a container may be removed at any moment.
            if limit.group.exists()
                && let Err(error) = self.apply(&limit.group)
                && limit.group.exists()
            {
                return Err(error);
            }
        }
        Ok(total)
    }

    /// Gives a group the lowest limit of its faults, or else its original one.
    fn apply(&self, group: &ControlGroup) -> io::Result<()> {
        let amounts = self.active.iter().filter(|limit| limit.group == *group).map(|limit| limit.amount);
        match (amounts.reduce(f64::min), group.controller) {
            (Some(processors), Controller::Cpu) => group.limit_cpu(processors),
            (Some(bytes), Controller::Memory) => group.limit_memory(bytes as u64).map(drop),
            (None, _) => write_settings(&self.originals[group].settings),
        }
    }

    fn save_original(&mut self, group: &ControlGroup) -> io::Result<()> {
        if self.originals.contains_key(group) {
            return Ok(());
        }
        let settings = group.settings()?;
        let watchdog = match &self.watchdog {
            Some(watchdog) => watchdog,
            None => self.watchdog.insert(UndoShell::start(WATCHDOG_FUNCTIONS)?),
        };
        for (file, value) in &settings {
            watchdog.on_exit(&["restore", &file.to_string_lossy(), value])?;
        }
        if group.controller == Controller::Memory {
            watchdog.on_exit(&["resume", &group.folder.to_string_lossy()])?;
        }
        self.originals.insert(group.clone(), OriginalLimit { settings, processors: group.processors() });
        Ok(())
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}
