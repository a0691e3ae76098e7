//! The rule for `valid`: a run passes only with positive evidence, for every workload and testbed.
//!
//! A checker only says that the history holds no contradiction. That is also true of a system that
//! was dead or got no requests. So these checks run in addition:
//!
//! - [`recovery`]: the system accepts writes and answers reads at the end;
//! - [`final_reads`]: acknowledged writes were looked for;
//! - [`replicas`]: the nodes' own copies have converged;
//! - [`failover`]: another node took over wherever the plan says so;
//! - [`answers`]: every answer had the shape that its operation expects;
//! - [`steps`]: every step of every scenario succeeded.
//!
//! [`load`] qualifies the measurements: latency objectives, and what limited the load. Each fault's
//! record says whether it took effect. The report combines all of this into the verdict.

use base::Time;
use history::event::Events;
use history::{History, Operation, Phase};
use measure::Span;
use report::{Check, EvidenceLine, Finding, Verdict};

use crate::end_record::EndRecord;
use crate::plan::RunPlan;
use crate::record::{FaultRecord, Metrics};

pub mod answers;
mod failover;
mod final_reads;
pub mod load;
mod recovery;
mod replicas;
mod steps;

/// The parts of a finished run that evidence is drawn from.
pub(crate) struct EvidenceSource<'a> {
    pub plan: &'a RunPlan,
    pub folder: &'a crate::folder::Folder,
    pub history: &'a History,
    /// The same operations with their values and error texts. Reads the history again.
    pub events: &'a dyn Fn() -> Option<&'a Events>,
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
    pub notes: Vec<String>,
}

impl Evidence {
    /// Applies every rule.
    pub(crate) fn collect(run: &EvidenceSource<'_>) -> Evidence {
        let mut evidence = Evidence::default();
        for rule in [recovery::check, final_reads::check, replicas::check, failover::check, steps::check, load::check] {
            rule(run, &mut evidence);
        }
        evidence
    }

    /// Adds a check whose verdict and reason follow from its findings. It passes without any.
    fn report(&mut self, name: &str, mut findings: Vec<Finding>) {
        self.checks.push(Check::from_findings(name, &mut findings));
        self.findings.extend(findings);
    }

    fn pass(&mut self, name: &str) {
        self.fail(name, Verdict::Valid, String::new());
    }

    fn fail(&mut self, name: &str, verdict: Verdict, reason: String) {
        self.checks.push(Check { model: name.into(), verdict, reason, ..Check::default() });
    }
}

impl EvidenceSource<'_> {
    /// The operations of the load phase that were sent.
    fn load(&self) -> impl Iterator<Item = Operation> {
        self.history.iter().filter(|operation| operation.phase == Phase::Load)
    }

    fn first_fault(&self) -> Time {
        self.faults.iter().map(|fault| Time(fault.start_ns)).min().unwrap_or(Time::MAX)
    }

    /// The end of these nodes' logs, as evidence.
    fn log_lines(&self, wanted: impl Fn(&str) -> bool) -> Vec<EvidenceLine> {
        let logs = self.end.iter().flat_map(|end| &end.logs).filter(|(node, _)| wanted(node));
        logs.flat_map(|(node, lines)| lines.iter().map(move |line| EvidenceLine::log(node, line))).collect()
    }
}
