//! Finds livelocks: the nodes make more than `virtual.max_calls` system calls while no fault is in
//! force and no write succeeds.

use base::NodeId;
use history::Function;
use report::{Finding, FindingKind};
use tracer::World;

use crate::activity::node_calls;

/// How many threads the report names.
const MAX_LISTED_THREADS: usize = 5;

#[derive(Default)]
pub(crate) struct LivelockDetector {
    max_calls: Option<u64>,
    /// The nodes' calls at the last progress; `None` if there has just been progress.
    calls_at_progress: Option<u64>,
    /// Until the workload writes, reads count as progress.
    has_written: bool,
}

impl LivelockDetector {
    pub(crate) fn new(max_calls: Option<u64>) -> LivelockDetector {
        LivelockDetector { max_calls, ..LivelockDetector::default() }
    }

    pub(crate) fn operation_completed(&mut self, function: Function, is_answered: bool) {
        self.has_written |= function.is_mutation();
        if is_answered && function.is_mutation() == self.has_written {
            self.calls_at_progress = None;
        }
    }

    /// The busiest node and its finding, if there is a livelock. The count then starts again.
    pub(crate) fn check(&mut self, world: &World, is_healed: bool) -> Option<(NodeId, Finding)> {
        let max_calls = self.max_calls?;
        let calls = node_calls(world);
        let since = self.calls_at_progress.filter(|_| is_healed).unwrap_or(calls);
        self.calls_at_progress = Some(since).filter(|_| calls - since <= max_calls);
        if self.calls_at_progress.is_some() {
            return None;
        }
        let threads = world.busiest_threads();
        let node = NodeId(threads.first()?.node as u16);
        let mut evidence = vec![format!(
            "by {:.1} s the nodes had made more than {max_calls} system calls (`virtual.max_calls`) without a fault in force \
             and without a successful {}; {node} was then killed. The busiest threads:",
            world.now().seconds(),
            if self.has_written { "write" } else { "operation" }
        )];
        evidence.extend(threads.iter().take(MAX_LISTED_THREADS).map(|it| {
            let node = NodeId(it.node as u16);
            let name = plan::secret::redact(&it.name);
            format!("{node} thread {} (`{name}`) has made {} calls, the last `{}`", it.id, it.calls, it.last_call)
        }));
        let finding = Finding::new(FindingKind::Livelock).with("node", node).with_time(world.now().seconds());
        Some((node, finding.with_evidence(evidence)))
    }
}
