//! The [`Journal`] records a run while it is in progress: it emits the event stream and writes the
//! files of the run folder.

use std::time::{Instant, SystemTime};

use base::{NodeId, Time};
use load::StageReport;
use measure::{ClientStats, Latency};
use report::{Finding, Note, NoteKind, Review, SkippedFault, Untested};
use sut::RunError;

use crate::backend::machine;
use crate::backend::online::Violation;
use crate::backend::recovery_watch::RecoveryWatch;
use crate::plan::RunPlan;
use crate::plan::items::planned_items;
use crate::run_folder::end_record::{self, EndRecord};
use crate::run_folder::event::{Event, Tick};
use crate::run_folder::fault_facts::FaultFacts;
use crate::run_folder::folder::SECRETS_MARKER;
use crate::run_folder::folder::{Folder, JsonLinesFile, log_tail, short_path};
use crate::run_folder::record::{
    AdminRecord, CAUSE_FILE, EarlyStopRecord, FORMAT, FaultRecord, LeaderRecord, Metrics, NODE_FINDINGS_FILE,
    NodeProblem, OPTIONAL_FAULTS_FILE, RunRecord,
};
use crate::run_folder::secrets::{as_stored, logs_have_secret, redact_folder};

/// Writes each event and record immediately, so that a kill loses nothing that was reported.
pub struct Journal<'a> {
    folder: Folder,
    record: RunRecord,
    /// The measurements that cannot be recomputed from the history.
    pub metrics: Metrics,
    events: JsonLinesFile,
    faults: JsonLinesFile,
    in_force: Vec<(u32, String)>,
    has_had_fault: bool,
    /// Set if the load must end with its errors within their limit.
    recovery: Option<RecoveryWatch>,
    node_warnings: Vec<Finding>,
    violations: usize,
    /// Whether the load ends after a count of operations, and so possibly early.
    ends_by_count: bool,
    /// Whether the workload may end its load early.
    has_script: bool,
    has_load: bool,
    meter: Option<load::LoadMeter>,
    on_event: &'a mut dyn FnMut(&Event),
    epoch: Instant,
    /// The run's clock, if it is not this machine's.
    virtual_now: Option<Time>,
}

/// How many violations of the online checker become notes. The final check reports the others.
const MAX_NOTED_VIOLATIONS: usize = 3;

impl<'a> Journal<'a> {
    /// Starts the journal of a run.
    pub fn open(
        plan: &RunPlan,
        folder: Folder,
        command: Vec<String>,
        on_event: &'a mut dyn FnMut(&Event),
    ) -> Result<Journal<'a>, RunError> {
        let mut versions = vec![("assize".to_string(), base::release::description().to_string())];
        versions.extend(plan.system.deployment.versions());
        versions.dedup();
        let unix = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let record = RunRecord {
            format: FORMAT,
            run: folder.id(),
            plan: plan.name.clone(),
            seed: plan.seed.0,
            system: plan.system.info().name.to_string(),
            nodes: plan.system.nodes(),
            command: command.iter().map(|word| plan::secret::redact(word)).collect(),
            versions,
            machine: machine::describe(),
            started_unix: unix.as_secs(),
            closed_loop: matches!(plan.load.profile, workload::Profile::Closed { .. }),
            load_length_ns: plan.phases.load.as_nanos() as u64,
            planned_items: planned_items(plan),
            ..RunRecord::default()
        };
        folder.write_json("run.json", &record)?;
        let events = folder.append("events.jsonl")?;
        let faults = folder.append("faults.jsonl")?;
        let metrics = Metrics::default();
        let in_force = Vec::new();
        let violations = 0;
        let epoch = Instant::now();
        let virtual_now = None;
        Ok(Journal {
            folder,
            record,
            metrics,
            events,
            faults,
            in_force,
            has_had_fault: false,
            recovery: RecoveryWatch::from_plan(plan),
            node_warnings: Vec::new(),
            violations,
            has_script: plan.system.driver_properties().has_script,
            ends_by_count: crate::plan::ends_by_count(&plan.load.shape, Some(&*plan.load.generator)),
            has_load: plan.load.is_sent,
            meter: plan.execution.meter.clone(),
            on_event,
            epoch,
            virtual_now,
        })
    }

    /// The run folder.
    pub fn folder(&self) -> &Folder {
        &self.folder
    }

    /// The meter to which the backend adds the load, if somebody watches the run.
    pub fn meter(&self) -> Option<&load::LoadMeter> {
        self.meter.as_ref()
    }

    /// When the run's clock started.
    pub fn epoch(&self) -> Instant {
        self.epoch
    }

    /// Sets the time of a run whose clock is virtual.
    pub fn set_now(&mut self, now: Time) {
        base::logging::set_virtual_time(now);
        self.virtual_now = Some(now);
    }

    fn now(&self) -> Time {
        self.virtual_now.unwrap_or_else(|| Time(self.epoch.elapsed().as_nanos() as u64))
    }

    /// Replaces the system's versions, for a backend whose programs are not this machine's. Call it
    /// before [`started`](Self::started).
    pub fn set_versions(&mut self, versions: impl IntoIterator<Item = (String, String)>) {
        self.record.versions.truncate(1);
        self.record.versions.extend(std::collections::BTreeSet::from_iter(versions));
    }

    /// Records the backend that the system will run on, with notes about it.
    pub fn started(&mut self, plan: &RunPlan, testbed: &str, notes: &[String]) -> Result<(), RunError> {
        self.record.testbed = testbed.to_string();
        self.save_record()?;
        self.emit(Event::Started {
            run: self.folder.id(),
            folder: short_path(self.folder.path()),
            plan: plan.name.clone(),
            seed: plan.seed.0,
            system: plan.system.info().name.to_string(),
            testbed: testbed.to_string(),
            nodes: plan.system.nodes(),
            seconds: plan.phases.total().as_secs_f64(),
        })?;
        let regions = plan.schedule.regions.as_ref().map(|regions| format!("regions: {regions}"));
        let warnings = [plan.early_stop_warning(), plan.memory_warning()];
        self.notes(NoteKind::Setup, notes.iter().cloned().chain(regions))?;
        self.notes(NoteKind::PlanWarning, plan.warnings.iter().cloned().chain(warnings.into_iter().flatten()))
    }

    /// Records the faults that the backend cannot inject. The report lists them separately.
    pub fn left_out(&mut self, faults: Vec<SkippedFault>) -> Result<(), RunError> {
        let notes = report::skipped::describe(&faults);
        self.record.left_out = faults;
        self.save_record()?;
        notes.into_iter().try_for_each(|text| self.emit(Event::Note { text }))
    }

    /// Shows a note now, and keeps it for the report. Its kind says whether the run may still pass.
    pub fn note(&mut self, note: Note) -> Result<(), RunError> {
        let text = note.text.clone();
        self.record.notes.push(note);
        self.save_record()?;
        self.emit(Event::Note { text })
    }

    /// The same for several notes of one kind.
    pub fn notes(&mut self, kind: NoteKind, texts: impl IntoIterator<Item = String>) -> Result<(), RunError> {
        kind.notes(texts).try_for_each(|note| self.note(note))
    }

    /// Records that a service which is no node has ended with an error. `exit` follows "ended with".
    pub fn service_ended(&mut self, service: &str, exit: &str) -> Result<(), RunError> {
        let text = format!("the service `{service}` ended with {exit}");
        let note = if self.has_had_fault {
            NoteKind::EndedService.note(format!("{text}; if a fault has caused that, give it a restart policy"))
        } else {
            NoteKind::CrashedService.note(text)
        };
        self.note(note.about(service))
    }

    /// Records the commands of the teardown that have failed.
    pub fn teardown_failed(&mut self, failures: Vec<String>) -> Result<(), RunError> {
        NoteKind::FailedHook.notes(failures).try_for_each(|note| self.note(note.about("fixture.teardown")))
    }

    /// The notes so far.
    pub(crate) fn recorded_notes(&self) -> &[Note] {
        &self.record.notes
    }

    /// Records something that the plan asks for, and that this run does not test.
    pub fn untested(&mut self, entry: Untested) -> Result<(), RunError> {
        let text = entry.finding().sentence();
        let mut review = Review::default();
        review.untested.push(entry);
        self.folder.add_review(review)?;
        self.emit(Event::Note { text })
    }

    /// Records the start of a phase.
    pub fn phase(&mut self, name: &str) -> Result<(), RunError> {
        log::debug!("phase: {name}");
        let at = self.now().seconds();
        self.emit(Event::Phase { at, phase: name.to_string() })
    }

    /// Records the start of the load phase, where measuring begins.
    pub fn load_began(&mut self, at: Time) -> Result<(), RunError> {
        log::debug!("phase: load");
        self.record.load_start_ns = Some(at.nanos());
        self.recovery.iter_mut().for_each(|watch| watch.load_began(at));
        self.save_record()?;
        self.emit(Event::Phase { at: at.seconds(), phase: "load".into() })
    }

    /// How much longer than planned the load is to go on, because its errors are not back within their limit. A
    /// backend passes it to the load engine after each [`tick`](Self::tick).
    pub fn overtime(&self) -> std::time::Duration {
        self.recovery.as_ref().map(RecoveryWatch::overtime_with_reserve).unwrap_or_default()
    }

    /// Whether the errors of the load are back within their limit, or need not be.
    pub fn has_load_recovered(&self) -> bool {
        self.recovery.as_ref().is_none_or(|watch| watch.unrecovered().is_none())
    }

    /// Records the length of a load phase that has ended by a count, or has gone on until the system recovered.
    pub fn load_lasted(&mut self, length: std::time::Duration) -> Result<(), RunError> {
        if let Some(watch) = self.recovery.take()
            && self.record.stopped_ns.is_none()
        {
            self.record.unrecovered = watch.unrecovered();
            if !watch.overtime().is_zero() {
                self.record.load_length_ns = self.record.load_length_ns.min(length.as_nanos() as u64);
                let lasted = Time(self.record.load_length_ns).seconds();
                let text = format!("the load lasted {lasted:.1} s, to show whether its errors end after the faults");
                self.note(NoteKind::Event.note(text))?;
            }
        }
        let length = length.as_nanos() as u64;
        if self.ends_by_count && length >= self.record.load_length_ns {
            let reason = "the load reached `phases.load` before its `count` or `iterations`; raise `phases.load`";
            return self.untested(Untested::new(report::UntestedKind::OutOfTime, "the rest of the load", reason));
        }
        if self.ends_by_count || (self.has_script && length < self.record.load_length_ns) {
            // Intervals are half open, and the last operation may have taken no time.
            self.record.load_length_ns = length + 1;
        }
        Ok(())
    }

    /// Records the statistics of the finished load phase.
    pub fn load_ended(&mut self, report: &StageReport) -> Result<(), RunError> {
        // The engines start a moment after the phase has begun.
        let delay = self.record.load_start_ns.map(|start| report.started.since(Time(start))).unwrap_or_default();
        self.load_lasted(delay + report.lasted())?;
        if self.record.stopped_ns.is_some() {
            self.record.load_length_ns = report.ended.since(report.started).as_nanos() as u64;
            if report.asked == 0 {
                self.metrics.untrusted = Some("the run was ended before the load".into());
                return Ok(());
            }
        }
        self.metrics.lateness = report.lateness.clone();
        self.metrics.generator = report.machine.to_string();
        if !self.record.closed_loop {
            self.metrics.untrusted = report.trust().warning().map(str::to_string);
        }
        Ok(())
    }

    /// Records what the clients have counted and timed in the load phase.
    pub fn clients_ended(&mut self, report: &StageReport, mut clients: ClientStats) -> Result<(), RunError> {
        clients.error_bar = Some(report.error_bar());
        Ok(self.folder.write_json(ClientStats::FILE, &clients)?)
    }

    /// Records the outcome of the final reads and the probes, while the nodes still run.
    pub fn ended(&mut self, mut end: EndRecord) -> Result<(), RunError> {
        self.metrics.final_reads = (end.final_reads.sent, end.final_reads.complete);
        if end.has_failures() {
            let tail = |node: NodeId| log_tail(&self.folder.file(&format!("nodes/{node}/log")), 0, 5);
            end.logs = NodeId::all(self.record.nodes).map(|node| (node.to_string(), tail(node))).collect();
        }
        Ok(self.folder.write_json(end_record::FILE, &end)?)
    }

    /// Emits load statistics. `checked` counts the operations checked so far and the violated keys.
    pub fn tick(&mut self, tick: &load::Tick, checked: Option<(u64, u64)>) -> Result<(), RunError> {
        if !self.has_load {
            return Ok(());
        }
        if let Some(watch) = &mut self.recovery {
            watch.add(tick);
            self.record.load_length_ns = watch.load_length().as_nanos() as u64;
        }
        self.emit(Event::Tick(Tick {
            faults: self.in_force.iter().map(|(_, text)| text.clone()).collect(),
            checked: checked.map(|(checked, _)| checked),
            broken: checked.map_or(0, |(_, broken)| broken),
            ..tick_event(tick)
        }))
    }

    /// Emits a violation that the online checker found. The first few also go into the report.
    pub fn violation(&mut self, violation: &Violation) -> Result<(), RunError> {
        let Violation { at, key, title, because } = violation;
        if self.violations < MAX_NOTED_VIOLATIONS {
            let text = format!("found while the load ran, at {at}: {title} of key {key}: {because}");
            self.record.notes.push(NoteKind::Event.note(text));
            self.save_record()?;
        }
        self.violations += 1;
        let at = at.seconds();
        let kind = title.to_string();
        self.emit(Event::Violation { at, key: *key, kind, because: because.clone() })
    }

    /// Records that the run stops early because of a violation at `found_at`.
    pub fn stopped(&mut self, found_at: Time) -> Result<(), RunError> {
        let at = self.now();
        let load = self.record.load_start_ns.map(Time).filter(|start| *start <= found_at);
        let within = load.map_or("in the warm-up".into(), |start| {
            format!("{:.1} s into the load", found_at.since(start).as_secs_f64())
        });
        let reason = format!("the first violation, found at {found_at}, {within}, ended the run (`check.stop`)");
        self.record.stopped_ns = Some(at.nanos());
        self.record.notes.push(NoteKind::Event.note(&reason));
        self.save_record()?;
        self.emit(Event::Stopped { at: at.seconds(), reason })
    }

    /// Records that the load ends now, before its time. `reason` follows "because".
    pub fn load_ends_early(&mut self, reason: &str) -> Result<(), RunError> {
        let length = self.shorten_load(self.now());
        let text = format!("the load was ended after {:.1} s, because {reason}", length.as_secs_f64());
        self.note(NoteKind::Event.note(text))
    }

    /// Records that the load ends at this time, because these objectives can no longer be met.
    pub(crate) fn objectives_lost(&mut self, at: Time, objectives: Vec<String>, why: &str) -> Result<(), RunError> {
        let overtime = self.recovery.as_ref().map(RecoveryWatch::overtime).unwrap_or_default();
        let planned = Time(self.record.load_length_ns).seconds() - overtime.as_secs_f64();
        let lasted = self.shorten_load(at).as_secs_f64();
        let reason = format!("the load ended after {lasted:.1} s of {planned} s, because {why}");
        let record = EarlyStopRecord { at_ns: at.nanos(), objectives, reason: reason.clone() };
        self.folder.write_json(EarlyStopRecord::FILE, &record)?;
        self.save_record()?;
        self.emit(Event::Stopped { at: at.seconds(), reason })
    }

    /// Lets the measured load end at this time, and returns its length.
    fn shorten_load(&mut self, end: Time) -> std::time::Duration {
        let length = end.since(Time(self.record.load_start_ns.unwrap_or_default()));
        self.record.load_length_ns = self.record.load_length_ns.min(length.as_nanos() as u64 + 1);
        self.ends_by_count = false;
        self.recovery = None;
        length
    }

    /// Whether the time of the load phase has begun, and is not over.
    pub(crate) fn is_in_load(&self, now: Time) -> bool {
        let is_within = |start: u64| now.nanos() < start.saturating_add(self.record.load_length_ns);
        self.record.stopped_ns.is_none() && self.record.load_start_ns.is_some_and(is_within)
    }

    /// Records that the run has no final reads and probes, because a node has failed.
    pub fn stopped_by_node(&mut self) {
        self.record.stopped_ns = Some(self.now().nanos());
    }

    /// Records the failures of nodes that no fault explains.
    pub fn nodes_ended(&mut self, findings: Vec<Finding>) {
        let mut findings = Vec::from_iter(findings.into_iter().map(Finding::with_crash_site));
        findings.append(&mut self.node_warnings);
        findings.iter_mut().flat_map(Finding::texts_mut).for_each(|text| *text = plan::secret::redact(text));
        self.metrics.problems = findings.iter().map(NodeProblem::from_finding).collect();
        if !findings.is_empty() {
            // The disk may be full. The analysis then falls back on the metrics.
            let _ = self.folder.write_json(NODE_FINDINGS_FILE, &findings);
        }
    }

    /// Keeps a warning for [`nodes_ended`](Self::nodes_ended), unless it is known.
    pub(crate) fn warn_of_node(&mut self, warning: Finding) {
        if !self.node_warnings.contains(&warning) {
            self.node_warnings.push(warning);
        }
    }

    /// Records a change of leader.
    pub(crate) fn leader(&mut self, change: &LeaderRecord) -> Result<(), RunError> {
        let at = Time(change.at_ns).seconds();
        self.emit(Event::Leader { at, node: change.node.clone(), epoch: change.epoch })
    }

    /// Records the start of a fault.
    pub(crate) fn fault_began(&mut self, fault: &FaultRecord, facts: &FaultFacts) -> Result<(), RunError> {
        self.folder.append(FaultFacts::FILE)?.push(facts)?;
        let text = describe_fault(fault);
        self.in_force.push((fault.id, text.clone()));
        self.has_had_fault = true;
        self.recovery.iter_mut().for_each(RecoveryWatch::fault_began);
        self.emit(Event::FaultBegan { at: Time(fault.start_ns).seconds(), id: fault.id, fault: text })
    }

    /// Records the end of a fault.
    pub(crate) fn fault_ended(&mut self, fault: &FaultRecord) -> Result<(), RunError> {
        self.in_force.retain(|(id, _)| *id != fault.id);
        if self.in_force.is_empty()
            && let Some(watch) = &mut self.recovery
        {
            watch.healed(Time(fault.end_ns));
        }
        self.faults.push(fault)?;
        let evidence = if fault.proven { fault.evidence.clone() } else { Vec::new() };
        let at = Time(fault.end_ns).seconds();
        self.emit(Event::FaultEnded { at, id: fault.id, fault: describe_fault(fault), evidence })
    }

    /// Records a fault that never began.
    pub(crate) fn fault_missed(&mut self, fault: &FaultRecord) -> Result<(), RunError> {
        Ok(self.faults.push(fault)?)
    }

    /// Records that a fault is dropped if it has no effect, although the plan does not say so.
    pub(crate) fn make_optional(&mut self, id: u32) -> Result<(), RunError> {
        Ok(self.folder.append(OPTIONAL_FAULTS_FILE)?.push(&id)?)
    }

    /// Records the outcome of an admin operation.
    pub(crate) fn admin_completed(&mut self, operation: &AdminRecord) -> Result<(), RunError> {
        self.folder.append(AdminRecord::FILE)?.push(operation)?;
        let at = self.now().seconds();
        self.emit(Event::Admin { at, action: operation.describe() })
    }

    /// Writes an event to `events.jsonl` and passes it to the caller's callback.
    pub fn emit(&mut self, event: Event) -> Result<(), RunError> {
        self.events.push(&event)?;
        if !plan::secret::any_registered() {
            (self.on_event)(&event);
            return Ok(());
        }
        self.folder.mark_secrets()?;
        (self.on_event)(&as_stored(event));
        Ok(())
    }

    /// Takes the secrets that the run has learned out of what it wrote before it knew them.
    pub(crate) fn redact_again(&mut self) -> Result<(), RunError> {
        if plan::secret::any_registered() {
            self.folder.mark_secrets()?;
            if !plan::secret::any_declared() && logs_have_secret(&self.folder) {
                self.folder.write(SECRETS_MARKER, b"")?;
            }
            let redacted = redact_folder(&self.folder);
            self.events = self.folder.append("events.jsonl")?;
            redacted?;
        }
        Ok(())
    }

    /// Writes `metrics.json` and `run.json`. `error` is the error that cut the run short, if any.
    pub(crate) fn save(&mut self, error: Option<&RunError>) -> Result<(), RunError> {
        let cause = error.map(|error| match error {
            RunError::Interrupted { .. } => "it was interrupted".to_string(),
            error => error.to_string().lines().next().unwrap_or_default().to_string(),
        });
        cause.iter().try_for_each(|cause| self.folder.write(CAUSE_FILE, cause.as_bytes()))?;
        self.record.complete = error.is_none();
        self.record.seconds = self.epoch.elapsed().as_secs_f64();
        self.folder.write_json("metrics.json", &self.metrics)?;
        self.save_record()
    }

    fn save_record(&self) -> Result<(), RunError> {
        Ok(self.folder.write_json("run.json", &self.record)?)
    }
}

/// Converts the load engine's statistics into those of the event stream.
pub fn tick_event(tick: &load::Tick) -> Tick {
    let micros = |latency: Option<Latency>| latency.map(Latency::micros).filter(|micros| micros.is_finite());
    let counts = &tick.counts;
    Tick {
        at: tick.at.seconds(),
        phase: tick.phase.name().to_string(),
        asked: tick.asked_per_s,
        achieved: tick.achieved_per_s,
        p50_us: micros(tick.p50),
        p99_us: micros(tick.p99),
        ok: counts.ok,
        fail: counts.fail + counts.never_sent,
        info: counts.info,
        errors: counts.errors().map(|(kind, count)| (kind.to_string(), count)).collect(),
        in_flight: tick.in_flight as u64,
        queued: tick.queued as u64,
        ..Tick::default()
    }
}

fn describe_fault(fault: &FaultRecord) -> String {
    if fault.nodes.is_empty() || fault.nodes == [fault.target.clone()] {
        fault.text.clone()
    } else {
        format!("{} ({})", fault.text, fault.nodes.join(", "))
    }
}
