//! Executes an audit: the checks of files, the run with its watchers, and the checks after the load.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use base::Fingerprint;
use local_backend::{LocalBackend, LocalNodes, Network};
use runner::{Backend, Event, Folder, Journal, RunPlan, RunRequest, Stop};
use sut::RunError;

use crate::audit_plan::AuditPlan;
use crate::checks::{CHECKS, Check, CheckResult, LoadGate, Stage};
use crate::operations::Operations;
use crate::outcome::{Outcome, Status};
use crate::report::AuditReport;
use crate::scope;
use crate::target::{FIRST_CLIENT, RunProgress, Target};

/// A plan to audit, and where to put the run.
pub struct AuditRequest<'a> {
    /// The plan.
    pub plan: &'a AuditPlan<'a>,
    /// The folder in which the run folder is created.
    pub runs: &'a Path,
    /// Set when the user wants to stop.
    pub stop: &'a Stop,
    /// The words of the command that repeats the audit, without its seed.
    pub command: Vec<String>,
    /// Whether a fault that cannot be injected is an error.
    pub strict: bool,
}

impl<'a> AuditRequest<'a> {
    /// An audit that leaves out the faults which cannot be injected.
    pub fn new(plan: &'a AuditPlan<'a>, runs: &'a Path, stop: &'a Stop, command: Vec<String>) -> AuditRequest<'a> {
        AuditRequest { plan, runs, stop, command, strict: false }
    }
}

/// Audits a plan, and writes the reports. Everything that was started is stopped when this returns.
///
/// # Errors
/// If the run could not be carried out; findings are no error.
pub fn execute(request: &AuditRequest<'_>, emit: &mut dyn FnMut(&Event)) -> Result<AuditReport, RunError> {
    let plan = request.plan;
    let mut run_plan = request.plan.with_client(&[])?;
    run_plan.execution.strict = request.strict;
    let mut outcomes = Vec::new();
    let mut selected = Vec::new();
    for check in CHECKS {
        match (check.select(plan), check.stage) {
            (Err(reason), _) => outcomes.push(Outcome {
                check: check.name.into(),
                required: check.is_named(plan),
                ..Outcome::not_run(reason)
            }),
            (Ok(()), Stage::BeforeStart(run)) => {
                emit(&Event::Phase { at: 0.0, phase: format!("audit: {}", check.name) });
                outcomes.push(check.conclude(plan, run(plan)));
            }
            (Ok(()), _) => selected.push(check),
        }
    }
    if let Some(refusal) = outcomes.iter().find(|outcome| outcome.status == Status::Failed) {
        let reason = format!("nothing was started, because `{}` failed", refusal.check);
        outcomes.extend(selected.iter().map(|check| check.conclude(plan, Err(reason.clone()))));
        let folder = Folder::create(request.runs, &run_plan.name, run_plan.seed.0)?;
        return AuditReport::without_run(request, &run_plan, &folder, outcomes);
    }
    let (gate, opened) = mpsc::channel();
    let auditor = Auditor {
        request,
        checks: selected,
        progress: RunProgress::default(),
        gate: Mutex::new(Some(gate)),
        outcomes: Mutex::new(outcomes),
    };
    let mut on_event = |event: &Event| {
        if !matches!(event, Event::Finished { .. }) {
            emit(event);
        }
        if matches!(event, Event::Ready { .. }) {
            auditor.progress.is_ready.store(true, Ordering::Relaxed);
            // Blocks until every watcher has dropped its gate.
            let _ = opened.recv();
        }
    };
    let run = RunRequest::new(run_plan, request.runs, request.stop);
    let results = runner::execute_on(&auditor, plan.registry, run, &mut on_event)?;
    let outcomes = auditor.outcomes.into_inner().unwrap_or_else(PoisonError::into_inner);
    AuditReport::of_run(request, results, outcomes, auditor.progress.has_reply.into_inner())
}

/// The local backend, with checks beside and after the phases.
struct Auditor<'a> {
    request: &'a AuditRequest<'a>,
    checks: Vec<&'static Check>,
    progress: RunProgress,
    gate: Mutex<Option<LoadGate>>,
    outcomes: Mutex<Vec<Outcome>>,
}

impl Backend for Auditor<'_> {
    fn run(&self, plan: &mut RunPlan, _stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let network = match plan.backend.name {
            "namespaces" => Network::Namespaces,
            "auto" => Network::Auto,
            _ => Network::Loopback,
        };
        let relays = plan.settings.document().root().or_declared(&[local_backend::RELAYS], "relays");
        LocalBackend::new(network, relays)
            .with_nodes(plan, journal, &|nodes, plan, journal| self.audit(nodes, plan, journal))
    }
}

/// Ends the watchers also if the run panics, because the scope waits for them.
struct EndWatchers<'a>(&'a RunProgress);

impl Drop for EndWatchers<'_> {
    fn drop(&mut self) {
        self.0.has_failed.fetch_or(std::thread::panicking(), Ordering::Relaxed);
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}

impl Auditor<'_> {
    fn audit(&self, nodes: &dyn LocalNodes, plan: &mut RunPlan, journal: &mut Journal<'_>) -> Result<(), RunError> {
        scope::check_addresses(&plan.system, nodes.site())?;
        let (sender, notes) = mpsc::channel();
        let target = &self.target(nodes, plan, journal, sender)?;
        let gate = base::thread::lock(&self.gate).take().expect("an audit has one run");
        base::thread::scope(|scope| {
            let end = EndWatchers(&self.progress);
            for check in &self.checks {
                if let (Stage::DuringRun(watch), gate) = (check.stage, gate.clone()) {
                    scope.spawn(move || self.run_check(check, target, || watch(target, gate)));
                }
            }
            drop(gate);
            let done = local_backend::run_nodes(nodes, plan, target.stop, journal);
            self.progress.has_failed.store(done.is_err(), Ordering::Relaxed);
            drop(end);
            done.and_then(|()| journal.phase("audit"))
        })?;
        for check in &self.checks {
            let Stage::AfterLoad(run) = check.stage else { continue };
            if !target.stop.is_set() {
                journal.phase(&format!("audit: {}", check.name))?;
                with_notes(&notes, journal, || self.run_check(check, target, || run(target)))?;
            }
        }
        if target.stop.is_set() {
            Err(RunError::Interrupted { folder: journal.folder().path().display().to_string() })
        } else {
            Ok(())
        }
    }

    fn target<'t>(
        &'t self,
        nodes: &'t dyn LocalNodes,
        plan: &RunPlan,
        journal: &Journal<'_>,
        notes: Sender<String>,
    ) -> Result<Target<'t>, RunError> {
        // A seed repeats the same requests, except where other runs share the cluster.
        let unique = if nodes.is_attached() {
            Fingerprint::of(&(runner::secrets::generated_secret("audit prefix"), &nodes.site().prefix))
        } else {
            plan.seed.derive("audit prefix").0
        };
        Ok(Target {
            plan: self.request.plan,
            nodes,
            system: plan.system.clone(),
            operations: Operations::new(self.request.plan.with_client(&[])?),
            folder: journal.folder().clone(),
            epoch: journal.epoch(),
            timeout: plan.load.client.timeout,
            progress: &self.progress,
            stop: self.request.stop,
            notes,
            prefix: format!("assize_{:010x}_", unique >> 24),
            next_client: FIRST_CLIENT.into(),
            passwords: Mutex::default(),
        })
    }

    /// Runs a check on the calling thread, which moves to the clients' network for good. Outside
    /// that network the nodes' addresses would be those of other machines.
    fn run_check(&self, check: &Check, target: &Target<'_>, run: impl FnOnce() -> CheckResult) {
        let result = target.nodes.clients().enter().map_err(|error| error.to_string()).and_then(|()| run());
        base::thread::lock(&self.outcomes).push(check.conclude(target.plan, result));
    }
}

/// Runs `work` on a thread of its own, and shows its notes meanwhile.
fn with_notes(notes: &Receiver<String>, journal: &mut Journal<'_>, work: impl FnOnce() + Send) -> Result<(), RunError> {
    base::thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            if let Ok(text) = notes.recv_timeout(Duration::from_millis(10)) {
                journal.emit(Event::Note { text })?;
            }
        }
        Ok(())
    })
}
