//! The registry of checks. A new check is one file here, and one line in [`CHECKS`].

use std::sync::mpsc::Sender;

use plan::secret::redact;

use crate::audit_plan::AuditPlan;
use crate::outcome::{Outcome, Status};
use crate::target::Target;

mod access;
pub(crate) mod advisories;
mod anonymous;
mod certificates;
mod lock;
mod logs;
mod malformed;
mod malware;
mod plaintext;
mod replay;
mod sockets;

pub use lock::{read_lock, write_lock};
pub use malformed::mutate::mutate;
pub use plaintext::parse_packet;
pub use replay::splice_requests;
pub use sockets::parse_socket_address;

/// Every check, in the order of execution. Malformed input comes last, because it may end nodes.
pub static CHECKS: &[Check] = &[
    lock::CHECK,
    malware::CHECK,
    sockets::CHECK,
    anonymous::CHECK,
    access::CHECK,
    plaintext::CHECK,
    certificates::TLS_REQUIRED,
    certificates::MISSING,
    certificates::FOREIGN,
    certificates::EXPIRED,
    replay::REPLAY,
    replay::FORGERY,
    logs::CHECK,
    advisories::CHECK,
    malformed::CHECK,
];

/// The rules of all findings but advisories, whose rules are their ids.
pub(crate) const RULES: &[&str] = &[
    "access-not-granted",
    "anonymous-read",
    "anonymous-write",
    "changed-file",
    "credential-in-log",
    "expired-certificate",
    "foreign-certificate",
    "forgery",
    "malformed-crash",
    "malformed-data-loss",
    "malformed-exception",
    "malformed-hang",
    "malformed-memory",
    "malware",
    "missing-certificate",
    "password-not-needed",
    "plaintext-clients",
    "plaintext-credentials",
    "plaintext-peers",
    "replay",
    "revoked-access",
    "tls-optional",
    "unexpected-local-port",
    "unexpected-port",
    "wildcard-address",
    "workload",
    "wrong-credentials",
];

/// The registry entry of a check.
pub struct Check {
    /// Its name in plans and reports.
    pub name: &'static str,
    /// What must hold, in one sentence.
    pub about: &'static str,
    /// Whether it may run on a system that the run did not start.
    pub on_endpoints: bool,
    pub(crate) stage: Stage,
    /// Whether the plan asks for it.
    pub(crate) demand: fn(&AuditPlan<'_>) -> Demand,
}

/// An outcome, or why the check could not run.
pub(crate) type CheckResult = Result<Outcome, String>;

/// The load begins when every watcher has dropped its gate.
pub(crate) type LoadGate = Sender<()>;

/// When a check runs.
#[derive(Clone, Copy)]
pub(crate) enum Stage {
    /// Before anything is executed. If it fails, nothing is.
    BeforeStart(fn(&AuditPlan<'_>) -> CheckResult),
    /// On a thread of its own, from before the nodes start until after the phases.
    DuringRun(fn(&Target<'_>, LoadGate) -> CheckResult),
    /// Alone, once the faults are healed.
    AfterLoad(fn(&Target<'_>) -> CheckResult),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    /// If it cannot run, the audit is undecided.
    Required,
    /// It runs if it can.
    Optional,
    /// It does not run, for this reason.
    Off(&'static str),
}

impl Demand {
    fn required_if(condition: bool, otherwise: &'static str) -> Demand {
        if condition { Demand::Required } else { Demand::Off(otherwise) }
    }
}

impl Check {
    /// A check that is always required, and runs only on nodes started by the run.
    const fn new(name: &'static str, about: &'static str, stage: Stage) -> Check {
        Check { name, about, on_endpoints: false, stage, demand: |_| Demand::Required }
    }

    /// `Ok` if the check should run; otherwise the reason to skip it.
    pub(crate) fn select(&self, plan: &AuditPlan<'_>) -> Result<(), &'static str> {
        let is_unlisted = plan.security.checks.as_ref().is_some_and(|checks| !checks.contains(&self.name));
        match (self.demand)(plan) {
            _ if plan.is_attached && !self.on_endpoints => Err("only for nodes that the run starts"),
            Demand::Off(reason) => Err(reason),
            // Choosing other checks must not get around the lock.
            _ if self.name == lock::CHECK.name => Ok(()),
            _ if plan.security.skip.contains(&self.name) || is_unlisted => Err("not selected"),
            _ => Ok(()),
        }
    }

    /// Whether `security.checks` lists the check, so that it must not be skipped silently.
    pub(crate) fn is_named(&self, plan: &AuditPlan<'_>) -> bool {
        plan.security.checks.as_ref().is_some_and(|checks| checks.contains(&self.name))
    }

    /// Converts the check's result into its final outcome, with secrets redacted.
    pub(crate) fn conclude(&self, plan: &AuditPlan<'_>, result: CheckResult) -> Outcome {
        let mut outcome = result.unwrap_or_else(Outcome::not_run);
        let clean = |text: &mut String| *text = base::escape::printable_line(&redact(text));
        outcome.check = self.name.into();
        outcome.required = (self.demand)(plan) == Demand::Required || self.is_named(plan);
        outcome.table.iter_mut().flatten().chain([&mut outcome.summary]).for_each(clean);
        for finding in &mut outcome.findings {
            debug_assert!(RULES.contains(&finding.rule.as_str()) || self.name == advisories::CHECK.name);
            finding.evidence.iter_mut().chain([&mut finding.title]).for_each(clean);
            finding.accepted = plan.security.accept.contains(&finding.rule);
            if !finding.accepted {
                outcome.status = Status::Failed;
            }
        }
        outcome
    }
}
