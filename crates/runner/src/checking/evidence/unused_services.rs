//! `system.require_traffic`: faults behind an application test nothing unless its requests get there.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{NodeId, Time};
use fault::FlowEffect;
use history::Phase;

use super::EvidenceSource;
use crate::run_folder::record::{FaultRecord, IDLE_NODES_FILE};

/// A request that takes this much longer than the median has waited for a broken service.
const NOTICEABLE_DELAY: Duration = Duration::from_millis(100);

/// Why none of the run's faults was tested, if requests have reached no service that they broke.
pub(super) fn reason(run: &EvidenceSource<'_>) -> Option<String> {
    let system = run.plan.system.info();
    if !system.requires_traffic || !run.plan.tests().is_empty() {
        return None;
    }
    let faults = || run.faults.iter().filter(|fault| fault.proven);
    let mut unused: BTreeSet<String> = run.folder.read_json(IDLE_NODES_FILE).unwrap_or_default();
    // Traffic whose delay slows no read is background work. A write may be passed on after its response.
    if !run.history.sent().any(|operation| operation.request.function.is_mutation()) {
        unused.extend(faults().filter(|fault| is_long_delay(run, fault)).flat_map(|fault| fault.nodes.clone()));
    }
    let endpoints = Vec::from_iter(NodeId::all(system.serving_nodes()).map(|node| node.to_string()));
    let mut broken = BTreeSet::new();
    for fault in faults() {
        // A fault on a link may name both its ends.
        let behind = Vec::from_iter(fault.nodes.iter().filter(|node| !endpoints.contains(node)));
        if behind.is_empty() {
            return None;
        }
        broken.extend(behind.into_iter().cloned());
    }
    if broken.is_empty() || !broken.is_subset(&unused) || has_disturbed_requests(run) {
        return None;
    }
    let names = Vec::from_iter(broken).join("` or `");
    Some(format!(
        "no request has reached `{names}`; send requests that read or write data, or draft them with `--openapi`"
    ))
}

fn is_long_delay(run: &EvidenceSource<'_>, fault: &FaultRecord) -> bool {
    let Some(planned) = run.plan.schedule.faults.iter().find(|planned| planned.id == fault.id) else { return false };
    match planned.spec.flows().map(|flows| &flows.effect) {
        Some(FlowEffect::Rules(rules)) => rules.iter().any(|rule| rule.messages.delay > NOTICEABLE_DELAY),
        _ => false,
    }
}

/// Whether a request has failed since the first fault, or was slow during one. That also shows a use that
/// is no traffic, such as that of a Unix socket.
fn has_disturbed_requests(run: &EvidenceSource<'_>) -> bool {
    let first_fault = run.first_fault();
    let early = run.history.sent().filter(|operation| operation.done < first_fault);
    let mut latencies = Vec::from_iter(early.map(|operation| operation.done.since(operation.sent)));
    latencies.sort_unstable();
    let limit = latencies.get(latencies.len() / 2).copied().unwrap_or_default() + NOTICEABLE_DELAY;
    run.history.sent().filter(|it| it.phase != Phase::Final && it.done >= first_fault).any(|operation| {
        let overlaps = |it: &FaultRecord| operation.sent <= Time(it.end_ns) && Time(it.start_ns) <= operation.done;
        let is_slow = operation.done.since(operation.sent) > limit;
        !operation.completion.is_answer() || (is_slow && run.faults.iter().any(overlaps))
    })
}
