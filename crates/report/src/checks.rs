//! The names of the checks that require positive evidence, as in `checks[].model` of
//! `results.json`. The reason of such a check is a complete sentence.

use measure::{ClientStats, Incident};

use crate::results::{Check, Verdict};
use crate::{Finding, FindingKind};

/// The run was not cut short. Only a run that fails this check has it.
pub const FINISHED: &str = "runs to its end";
/// What worked before the faults worked again after they had healed.
pub const RECOVERY: &str = "works at the end";
/// Acknowledged writes were looked for.
pub const FINAL_READS: &str = "final reads answered";
/// The final polls of logs have every acknowledged record. Only a run that fails this check has it.
pub const RECORDS: &str = "logs keep their records";
/// A sample of `workload.preload` was read back whole.
pub const PRELOAD: &str = "preload is intact";
/// Background tasks were done as often and as soon as `[tasks]` demands.
pub const TASKS: &str = "tasks are done";
/// The nodes' own copies of the data are the same at the end.
pub const REPLICAS: &str = "replicas converge";
/// Another node took over after each fault that has `failover = true`.
pub const FAILOVER: &str = "failover happened";
/// No rollout or eviction has lost a request through a Service.
pub const PLANNED_CHANGES: &str = "planned changes lose no request";
/// Work overlapped each fault, or later work looked for what was written before it. Only a run that
/// fails this check has it.
pub const TESTED_FAULTS: &str = "faults are tested";
/// Every step of every scenario succeeded at least once.
pub const STEPS: &str = "every step succeeds";
/// The load agents have sent and reported the whole load.
pub const AGENTS: &str = "agents stay up";
/// No stream or WebSocket was dropped. Only a run that fails this check has it.
pub const STREAMS: &str = "streams stay open";
/// Hardly any answer was a redirect that led nowhere. Only a run that fails this check has it.
pub const PAGES: &str = "redirects lead somewhere";

/// No node has exited or panicked. Its reason only lists the nodes' findings.
pub const NODES: &str = "nodes stay up";

/// No service beside the nodes has ended with an error. Only a run that fails this check has it.
pub const SERVICES: &str = "services stay up";

/// No assertion inside a node has failed.
pub const ASSERTIONS: &str = "assertions hold";
/// No log has a line that `check.log_patterns` forbids.
pub const LOG_PATTERNS: &str = "logs are clean";
/// `check.command` has accepted the nodes' data.
pub const DATA: &str = "data is intact";
/// The plan's test commands have run and passed.
pub const TESTS: &str = "test commands pass";

pub(crate) fn is_evidence(name: &str) -> bool {
    [FINISHED, RECOVERY, FINAL_READS, REPLICAS, FAILOVER, STEPS, AGENTS, ASSERTIONS, LOG_PATTERNS, DATA, TESTS]
        .contains(&name)
        || [STREAMS, PAGES, TESTED_FAULTS, PRELOAD, TASKS, RECORDS, PLANNED_CHANGES, SERVICES].contains(&name)
}

/// The failed check [`STREAMS`], if a stream was dropped. `setting` is how a user allows that.
pub fn streams_stay_open(clients: &ClientStats, setting: &str) -> Option<Check> {
    let (count, first) = clients.incident(Incident::DroppedStream)?;
    let reason = format!("streams were dropped without a fault: {count} ({first}); {setting} allows a share of errors");
    Some(Check { model: STREAMS.into(), verdict: Verdict::Invalid, reason, ..Check::default() })
}

/// The finding of [`PAGES`], if too many of the `answers` were redirects that the client did not follow.
pub fn unfollowed_redirects(clients: &ClientStats, answers: u64) -> Option<Finding> {
    let (count, first) = clients.incident(Incident::UnfollowedRedirect)?;
    let mut finding = Finding::new(FindingKind::OnlyRedirects).with_detail(first);
    if *count < answers {
        finding = finding.with("count", count).with("answers", answers);
    }
    (*count as f64 > measure::DEFAULT_ERROR_SHARE * answers as f64).then_some(finding)
}

/// The finding of [`PAGES`], if nine tenths of the `answers` came from one page that their steps did not ask for.
pub fn diverted_steps(clients: &ClientStats, answers: u64) -> Option<Finding> {
    let (count, first) = clients.incident(Incident::Diversion)?;
    let finding = Finding::new(FindingKind::DivertedSteps).with("count", count).with("answers", answers);
    (10 * count >= 9 * answers).then(|| finding.with_detail(first))
}
