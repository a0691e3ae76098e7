//! Says before a run if the check of its history will not fit into memory.

use base::units::show_count;

use super::RunPlan;
use super::budgets::most_operations;

/// What an operation takes during a check, with the checker's own tables.
const BYTES_OF_REGISTER_OPERATION: u64 = 200;
const BYTES_OF_OTHER_OPERATION: u64 = 1000;

impl RunPlan {
    /// Whether a check needs all operations at once. Steps that declare no operation are judged one by one.
    pub(crate) fn needs_whole_history(&self) -> bool {
        let generator = &self.load.generator;
        let is_judged_alone = |model: &str| generator.sessions().is_some() && generator.model() == Some(model);
        let mut models = self.checks.objectives.iter().filter_map(|objective| match objective {
            measure::Objective::Model(model) => Some(model),
            _ => None,
        });
        self.checks.tasks.is_some() || !models.all(|model| is_judged_alone(model))
    }

    /// A warning, if the load can send more operations than a check can hold.
    pub(crate) fn memory_warning(&self) -> Option<String> {
        let operations = most_operations(self).filter(|_| self.load.is_sent && self.needs_whole_history())?;
        let is_of_registers = self.load.workload.is_of_registers();
        let each = if is_of_registers { BYTES_OF_REGISTER_OPERATION } else { BYTES_OF_OTHER_OPERATION };
        let needed = operations.saturating_mul(each);
        let memory_bytes = usable_memory();
        let or_else = if self.load.generator.sessions().is_some() { ", or take `means` out of its steps" } else { "" };
        (needed > memory_bytes).then(|| {
            format!(
                "checking up to {} operations needs about {:.1} GB of memory, and there are {:.1} GB; shorten the load{or_else}",
                show_count(operations),
                needed as f64 / 1e9,
                memory_bytes as f64 / 1e9
            )
        })
    }
}

/// The bytes of this machine, or the limit of the container.
fn usable_memory() -> u64 {
    let machine = rustix::system::sysinfo();
    let limit = std::fs::read_to_string("/sys/fs/cgroup/memory.max").ok().and_then(|text| text.trim().parse().ok());
    (machine.totalram * u64::from(machine.mem_unit)).min(limit.unwrap_or(u64::MAX))
}
