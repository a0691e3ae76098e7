//! The rule for `valid`: a run passes only with positive evidence, for every workload and testbed.
//!
//! A checker only says that the history holds no contradiction. That is also true of a system that
//! was dead or got no requests. So these checks run in addition:
//!
//! - [`recovery`]: the nodes are ready, and each function and scenario works at the end;
//! - [`under_load`]: as a part of that, the system has served its load again after each heal;
//! - [`final_reads`]: acknowledged writes were looked for, and none stays unreadable;
//! - [`preload`]: a sample of the preloaded keys is intact;
//! - [`tasks`]: background tasks were done in time, and not too often;
//! - [`tested_faults`]: work has met each fault, and not all hit [`unused_services`];
//! - [`replicas`]: the nodes' own copies have converged;
//! - [`failover`]: another node took over wherever the plan says so;
//! - [`planned_changes`]: no rollout or eviction has lost a request;
//! - [`answers`]: every answer had the shape that its operation expects;
//! - [`steps`]: every step of every scenario succeeded.
//!
//! [`credentials`] that have expired are no failure of the system.
//! [`omissions`] names the steps of the end that a plan or its workload leaves out.
//! [`load`] qualifies the measurements: latency objectives, and what limited the load. Each fault's
//! record says whether it took effect. The report combines all of this into the verdict.

use base::{NodeId, Time};
use history::event::Events;
use history::{Columns, Operation, OperationSource, Phase};
use measure::Span;
use report::{Check, EvidenceLine, Finding, FindingKind, Note};

use self::credentials::FixedCredential;
use crate::plan::RunPlan;
use crate::run_folder::end_record::EndRecord;
use crate::run_folder::error_response::ErrorResponse;
use crate::run_folder::folder::Folder;
use crate::run_folder::members::MemberHistory;
use crate::run_folder::record::{FaultRecord, Metrics, NODE_FINDINGS_FILE};

pub mod answers;
pub mod credentials;
mod failover;
mod failure_streaks;
mod final_reads;
pub mod load;
mod omissions;
mod planned_changes;
mod preload;
mod recovery;
mod replicas;
mod steps;
mod tasks;
mod tested_faults;
mod under_load;
mod unreadable_keys;
mod unused_services;

pub(crate) type EventVisit<'a> = dyn Fn(&dyn Fn(&Operation) -> bool, &mut dyn FnMut(&Events)) + 'a;

/// The parts of a finished run that evidence is drawn from.
pub(crate) struct EvidenceSource<'a> {
    pub plan: &'a RunPlan,
    pub folder: &'a Folder,
    pub history: &'a dyn OperationSource,
    /// The same operations, or of a long load an excerpt.
    pub columns: &'a Columns,
    /// Those with their values and error texts. Reads the history again.
    pub events: &'a dyn Fn() -> Option<&'a Events>,
    /// Visits the events of all operations that pass a filter, and maybe of others.
    pub visit_events: &'a EventVisit<'a>,
    /// The load phase.
    pub span: Span,
    pub faults: &'a [FaultRecord],
    pub metrics: &'a Metrics,
    pub clients: &'a measure::ClientStats,
    pub end: Option<&'a EndRecord>,
}

/// The checks, findings and notes that the rules have produced.
#[derive(Default)]
pub(crate) struct Evidence {
    pub checks: Vec<Check>,
    pub findings: Vec<Finding>,
    pub notes: Vec<Note>,
    /// The ids of the optional faults that no work has met.
    pub untested_faults: Vec<u32>,
}

impl Evidence {
    /// Applies every rule.
    pub(crate) fn collect(run: &EvidenceSource<'_>) -> Evidence {
        let mut evidence = Evidence::default();
        let rules = [
            recovery::check,
            final_reads::check,
            preload::check,
            tasks::check,
            replicas::check,
            failover::check,
            planned_changes::check,
            steps::check,
            tested_faults::check,
            load::check,
            omissions::check,
        ];
        for rule in rules {
            rule(run, &mut evidence);
        }
        evidence
    }

    /// Adds a check whose verdict and reason follow from its findings. It passes without any.
    fn report(&mut self, name: &str, mut findings: Vec<Finding>) {
        self.checks.push(Check::from_findings(name, &mut findings));
        self.findings.extend(findings);
    }
}

impl EvidenceSource<'_> {
    /// The operations of the load phase that were sent.
    fn load(&self) -> impl Iterator<Item = Operation> {
        self.history.sent().filter(|operation| operation.phase == Phase::Load)
    }

    fn first_fault(&self) -> Time {
        self.faults.iter().map(|fault| Time(fault.start_ns)).min().unwrap_or(Time::MAX)
    }

    /// Why the system is not to blame if it stays broken: the run has left an operator's action half done.
    fn unfinished_action(&self) -> Option<String> {
        let fault = self.faults.iter().find(|fault| fault.is_cut_off)?;
        Some(format!("the action of fault #{} was cut off before it was done", fault.id))
    }

    fn credential(&self) -> Option<FixedCredential<'_>> {
        FixedCredential::find(self.plan, self.faults, self.history)
    }

    fn may_be_expired_token(&self, response: Option<&ErrorResponse>, error: &str, last_success: Time) -> bool {
        let Some(response) = ErrorResponse::from_stored(response, error) else { return false };
        self.credential().is_some_and(|credential| credential.explains(&response, last_success))
    }

    /// Then failures are this machine's fault.
    fn disk_was_full(&self) -> bool {
        self.metrics.problems.iter().any(|problem| problem.starved)
    }

    /// Why a node need not work at the end; `None` if it must.
    fn exemption(&self, node: NodeId) -> Option<&'static str> {
        let name = node.to_string();
        let is_member = self.metrics.gauges.get(&name).and_then(|gauges| gauges.get("member")) != Some(&0);
        // A node that was removed may never learn of it.
        if !is_member || !MemberHistory::read(self.folder, self.plan.system.info()).is_member(node, Time::MAX) {
            return Some("it is not a member of the cluster");
        }
        let findings: Vec<Finding> = self.folder.read_json(NODE_FINDINGS_FILE).unwrap_or_default();
        let mut stops =
            findings.iter().filter(|it| it.kind == FindingKind::DamageDetected && it.field("exit").is_some());
        if stops.any(|stop| stop.field("node") == Some(name.as_str())) {
            return Some("a node may stop when its files are damaged");
        }
        let was_wiped = self
            .faults
            .iter()
            .any(|fault| fault.impact() == fault::FaultImpact::LostDisk && fault.nodes.contains(&name));
        was_wiped.then_some("a node that lost its disk may need an operator to rejoin")
    }

    /// The end of these nodes' logs, as evidence.
    fn log_lines(&self, wanted: impl Fn(&str) -> bool) -> Vec<EvidenceLine> {
        let logs = self.end.iter().flat_map(|end| &end.logs).filter(|(node, _)| wanted(node));
        logs.flat_map(|(node, lines)| lines.iter().map(move |line| EvidenceLine::log(node, line))).collect()
    }
}
