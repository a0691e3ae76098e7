//! Analyzes a run: checks its history, measures it, and writes the reports. [`results`] alone decides
//! the verdict of a run. It reads nothing but the run folder, so it gives the same results when it
//! is repeated later.

use std::cell::OnceCell;
use std::path::Path;
use std::time::{Duration, Instant};

use base::{NodeNames, Time};
use check::{Limit, Model, Options};
use history::event::Events;
use history::{ErrorKind, History, OpenError, Operation, OperationSource, Phase, RecordStream, agent_times};
use measure::{ClientStats, FaultSpan, LoopMode, Measurement, ObjectiveInputs, ResourceSample, Span, Trust};
use report::{AgentsReport, Finding, FindingKind, NoteKind, RunResults, Verdict};
use sut::{MessageRecord, MessageTrace, RunError, SentOperation};

use self::error_reasons::ErrorReasons;
use self::lost_writes::LostWrites;
use self::outside_work::EvaluatedObjective;
use self::steps::StepStats;
use crate::checking::evidence::credentials::{EXPIRY_HINT, FixedCredential};
use crate::checking::evidence::{self, Evidence};
use crate::checking::history_check::HistoryChecker;
use crate::checking::oracles::OracleFindings;
use crate::plan::RunOptions;
use crate::plan::RunPlan;
use crate::registry::Registry;
use crate::run_folder::end_record::{self, EndRecord};
use crate::run_folder::fault_facts::FaultFactsById;
use crate::run_folder::folder::Folder;
use crate::run_folder::record::{
    AdminRecord, EarlyStopRecord, FaultRecord, Metrics, OPTIONAL_FAULTS_FILE, RunRecord, Usage,
};

mod blame;
mod bottleneck;
mod context;
mod cut_short;
mod default_objectives;
mod diagram;
mod early_stop;
mod error_reasons;
mod excerpt;
mod fault_phases;
mod findings;
mod log_excerpt;
mod log_traffic;
mod lost_writes;
mod mentions;
mod node_metrics;
mod outside_work;
mod over_time;
mod recorded;
mod restart_waits;
mod servers;
mod service_names;
mod statuses;
mod steps;
mod summary;
mod timeline;
mod totals;
mod transactions;
mod waits;

/// Analyzes a run folder and writes `results.json`, `report.html` and `junit.xml` into it. A check
/// that `limit` stops is `unknown`.
///
/// # Errors
/// If the history cannot be read or a file cannot be written.
pub fn write_reports(
    registry: &Registry,
    folder: &Folder,
    limit: Limit,
    options: RunOptions,
) -> Result<RunResults, RunError> {
    let mut run = StoredRun { limit, ..StoredRun::open(registry, folder)? };
    run.plan.execution.options = options;
    let results = run.results(None)?;
    folder.write("results.json", results.to_json().as_bytes())?;
    if results.exit_code == 0 && !options.writes_pages_of_pass {
        return Ok(results);
    }
    folder.write("report.html", results.to_html().as_bytes())?;
    folder.write("junit.xml", results.to_junit().as_bytes())?;
    Ok(results)
}

/// Analyzes a run folder without writing to it.
///
/// # Errors
/// If the history or the plan cannot be read.
pub fn results(registry: &Registry, folder: &Folder) -> Result<RunResults, RunError> {
    StoredRun::open(registry, folder)?.results(None)
}

/// Like [`results`], but reuses the caller's report for one of the plan's models.
///
/// # Errors
/// As [`results`].
pub fn results_with(registry: &Registry, folder: &Folder, checked: &check::Report) -> Result<RunResults, RunError> {
    StoredRun::open(registry, folder)?.results(Some(checked))
}

/// A page with the timeline of a run, in full detail around this second.
///
/// # Errors
/// If the history or the plan cannot be read.
pub fn timeline_page(registry: &Registry, folder: &Folder, at: f64) -> Result<String, RunError> {
    let mut run = StoredRun::open(registry, folder)?;
    run.read_excerpt(Some(Time((at * 1e9) as u64)))?;
    let mut results = run.base_results();
    run.add_timeline(&mut results, &[], Some(at));
    Ok(results.to_timeline_html())
}

/// Measures a run without checking its history.
///
/// # Errors
/// If the history or the plan cannot be read.
pub fn measurement(registry: &Registry, folder: &Folder) -> Result<Measurement, RunError> {
    Ok(StoredRun::open(registry, folder)?.measure())
}

/// Why a run cannot be `valid`, whatever its history satisfies: it was cut short, a node has ended,
/// the system did not recover, a fault had no effect. `None` if nothing is missing, or `path` is no
/// run folder.
pub fn missing_evidence(registry: &Registry, path: &Path) -> Option<String> {
    let run = match StoredRun::open(registry, &Folder::open(path).ok()?) {
        Ok(run) => run,
        Err(error) => return Some(error.to_string()),
    };
    let mut results = run.base_results();
    run.conclude(&mut results, run.evidence().checks);
    (results.verdict != Verdict::Valid).then(|| results.reasons.join("; "))
}

/// The result of checking one model.
struct CheckedModel {
    /// The model's name in the plan.
    model: String,
    report: check::Report,
    seconds: f64,
}

/// The contents of a run folder.
struct StoredRun {
    folder: Folder,
    record: RunRecord,
    /// Whether it ran in virtual time.
    repeats_exactly: bool,
    plan_text: String,
    plan: RunPlan,
    checker: HistoryChecker,
    /// The steps of scenarios, if the plan has any.
    steps: Vec<workload::StepName>,
    /// For the checkers. The intervals of load agents are widened. If there is a `stream`, this is
    /// only an [`excerpt`] of it.
    history: History,
    /// All operations of a long load that no check needs at once.
    stream: Option<RecordStream>,
    /// With load agents: all operations with the times that were measured.
    as_measured: Option<RecordStream>,
    /// Where `history` ends, if an agent's operations are missing from then on.
    horizon: Option<Time>,
    agents: AgentsReport,
    faults: Vec<FaultRecord>,
    fault_facts: FaultFactsById,
    /// The ids of the optional faults that had no effect. They are not among `faults`.
    dropped_faults: Vec<u32>,
    admin: Vec<AdminRecord>,
    /// Missing if the run was killed.
    metrics: Option<Metrics>,
    end: Option<EndRecord>,
    early_stop: Option<EarlyStopRecord>,
    /// Empty for simulated runs and those of older versions.
    clients: ClientStats,
    /// Resource samples of the nodes; empty for runs in virtual time and those of older versions.
    footprints: Vec<ResourceSample>,
    /// The system's own review of the run; empty for most systems.
    review: report::Review,
    /// `history` as events, read on first use.
    events: OnceCell<Events>,
    transaction_stats: OnceCell<transactions::TransactionStats>,
    /// Ends the checks early.
    limit: Limit,
    /// Keeps the system's own node names in effect.
    _names: NodeNames,
}

impl StoredRun {
    fn open(registry: &Registry, folder: &Folder) -> Result<StoredRun, RunError> {
        let damaged = || RunError::History(format!("`{}` is damaged", folder.file("run.json").display()));
        let record: RunRecord = folder.read_json("run.json").ok_or_else(damaged)?;
        let plan = folder.file("plan.toml");
        let plan_text = std::fs::read_to_string(&plan).map_err(|error| base::io_error::at(&plan, error))?;
        let mut plan = registry.read_stored_plan(&plan_text)?;
        plan.schedule.optional_faults = folder.read_lines(OPTIONAL_FAULTS_FILE);
        let checker = HistoryChecker::from_plan(&plan).for_run(folder.path());
        let steps = plan.load.generator.steps();
        let names = plan.system.use_node_names();
        let has_history = record.complete || folder.has_history();
        let stream = if has_history { excerpt::open_long_load(&plan, folder)? } else { None };
        let history = if has_history && stream.is_none() {
            History::open(folder.path()).map_err(history_error)?
        } else {
            History::default()
        };
        let faults = folder.read_lines("faults.jsonl").into_iter();
        let (dropped, faults): (Vec<_>, _) =
            faults.partition(|fault| was_idle(fault) && plan.is_optional_fault(fault.id));
        let admin = folder.read_lines(AdminRecord::FILE);
        let metrics = folder.read_json("metrics.json");
        let end = folder.read_json(end_record::FILE);
        let footprints = folder.read_lines("footprints.jsonl");
        let review = folder.read_json(report::Review::FILE).unwrap_or_default();
        let mut run = StoredRun {
            folder: folder.clone(),
            repeats_exactly: registry.backends.iter().any(|kind| kind.name == record.testbed && kind.virtual_time),
            record,
            plan_text,
            plan,
            checker,
            steps,
            history,
            stream,
            as_measured: RecordStream::open_as_measured(folder.path()).map_err(history_error)?,
            horizon: agent_times::horizon(folder.path()),
            agents: folder.read_json(AgentsReport::FILE).unwrap_or_default(),
            faults,
            fault_facts: FaultFactsById::read(folder),
            dropped_faults: dropped.iter().map(|fault| fault.id).collect(),
            admin,
            metrics,
            end,
            early_stop: folder.read_json(EarlyStopRecord::FILE),
            clients: folder.read_json(ClientStats::FILE).unwrap_or_default(),
            footprints,
            review,
            events: OnceCell::new(),
            transaction_stats: OnceCell::new(),
            limit: Limit::default(),
            _names: names,
        };
        if !run.record.complete {
            run.excuse_early_end();
        }
        run.excuse_early_stop();
        run.read_excerpt(None)?;
        Ok(run)
    }

    fn results(&self, cached_report: Option<&check::Report>) -> Result<RunResults, RunError> {
        let mut results = self.base_results();
        let mut gaps = Vec::new();
        results.performance.node_metrics = node_metrics::read(&self.folder, &mut gaps);
        results.add_notes(NoteKind::MissingDiagnostics.notes(gaps));
        if !self.plan.load.is_sent || (!self.record.complete && self.history.is_empty()) {
            return Ok(self.results_without_load(results));
        }
        let checked = self.check_models(cached_report)?;
        // The counterexamples are those of the first model that is violated.
        let violated = checked.iter().find(|checked| checked.report.verdict == check::Verdict::Invalid);
        let check = &violated.unwrap_or(&checked[0]).report;
        let measured = self.measure();
        let trust = self.trust();
        let steps = self.add_measurements(&mut results, &measured, &trust)?;
        results.checks.splice(..0, checked.iter().map(|checked| model_check(&checked.report, checked.seconds)));
        let mut evidence = self.evidence();
        let lost_tasks = evidence.findings.extract_if(.., |it| it.kind == FindingKind::LostTasks).next();
        let lost = LostWrites { lost_tasks, ..self.find_lost_writes() };
        self.check_logs(&lost, &mut evidence);
        results.add_notes(NoteKind::Review.notes(self.review.notes.clone()).chain(evidence.notes));
        (results.extras.tasks, results.extras.tables) = (self.review.tasks.clone(), self.review.tables.clone());
        results.add_client_stats(&self.clients, &measured);
        self.add_log_traffic(&mut results);
        self.add_statuses(&mut results);
        if !self.steps.is_empty() {
            results.add_request_times(&self.clients);
        }
        (results.findings, results.trace.messages) = self.anomaly_findings(check)?;
        let models: Vec<_> = checked.iter().map(|it| (it.model.clone(), is_valid(&it.report.verdict))).collect();
        let inputs = ObjectiveInputs { measured: &measured, trust: &trust, lost_writes: lost.count, models: &models };
        let mut objectives = self.objectives(&steps, &inputs);
        objectives.extend(self.unexpected_losses(check, &lost, &inputs));
        self.excuse_outside_work(&mut results, &mut objectives, &measured);
        results.performance.diagnosis = self.diagnose(&objectives);
        results.performance.over_time = self.over_time(&objectives);
        results.objectives = objectives.into_iter().map(|evaluated| evaluated.result.into()).collect();
        results.objectives.extend(
            self.plan.checks.call_limits.iter().flat_map(|it| it.evaluate(&results.performance.diagnosis.requests)),
        );
        self.add_findings(&mut results, &lost, evidence.findings);
        self.excuse_allowed_losses(&mut results, &lost);
        results.findings.extend(checked.iter().flat_map(|model| self.undecided_model(model)));
        if let Some(finding) = self.unexplained_stop(check) {
            findings::add_reason(&mut results, finding);
        }
        self.conclude(&mut results, evidence.checks);
        self.check_usual_errors(&mut results, &inputs);
        self.check_recovered_errors(&mut results, &inputs);
        self.check_totals(&mut results);
        // Lost writes of other objects than registers are anomalies too.
        let anomalies = check.anomalies.iter().map(|anomaly| anomaly.indices.clone());
        let of_object = || Some(check.anomalies.iter().find(|anomaly| anomaly.kind.is_loss())?.indices.clone());
        let first_loss = lost.register_writes.first().map(|lost| vec![lost.write, lost.read]).or_else(of_object);
        let witnesses =
            Vec::from_iter(lost.finding().map(|_| first_loss.unwrap_or_default()).into_iter().chain(anomalies));
        self.add_timeline(&mut results, &witnesses, None);
        self.blame_requests(&mut results.findings, &witnesses);
        let traffic = self.add_diagrams(&mut results.findings);
        self.add_summaries(&mut results, Some(check), traffic.as_ref());
        self.add_early_stop(&mut results);
        drop_untested_faults(&mut results, &evidence.untested_faults);
        Ok(results)
    }

    /// Completes the results of a run that has sent no load, or was cut short before it.
    fn results_without_load(&self, mut results: RunResults) -> RunResults {
        let evidence = self.evidence();
        let has_failed = !evidence.findings.is_empty() || self.nodes_check().verdict == Verdict::Invalid;
        if self.record.complete || !self.plan.load.is_sent || has_failed {
            results.add_notes(evidence.notes);
            results.extras.tables = self.review.tables.clone();
            results.trust.trusted = true;
            results.performance.nodes_over_time = report::growth::node_series(&self.footprints);
            self.add_findings(&mut results, &self.find_lost_writes(), evidence.findings);
        }
        self.conclude(&mut results, evidence.checks);
        self.check_totals(&mut results);
        self.add_timeline(&mut results, &[], None);
        let traffic = self.add_diagrams(&mut results.findings);
        self.add_summaries(&mut results, None, traffic.as_ref());
        drop_untested_faults(&mut results, &evidence.untested_faults);
        results
    }

    /// Adds the measurements of the load, and returns those of its steps.
    fn add_measurements(
        &self,
        results: &mut RunResults,
        measured: &Measurement,
        trust: &Trust,
    ) -> Result<StepStats<'_>, RunError> {
        let lateness = self.metrics.as_ref().map(|metrics| metrics.lateness.clone()).unwrap_or_default();
        results.measured(measured, &lateness, trust);
        let mut steps = StepStats::measure(self.timed_history(), self.span(), &self.steps);
        let sessions = self.plan.load.generator.sessions();
        if let Some(sessions) = sessions.filter(|it| (0..self.steps.len()).any(|step| it.marks_iterations(step))) {
            let mut marks = steps.count_marked(self.operations(), sessions);
            self.visit_events(&|_| true, &mut |events| marks.add(events))?;
        }
        steps.add_transactions(self.transactions(), self.measure_transactions()?);
        steps.add_to(&mut results.breakdown);
        results.breakdown.servers = servers::results(&self.plan.system, self.timed_history(), self.span());
        if self.has_reasons(results.load.operations) {
            let mut reasons = ErrorReasons::default();
            self.visit_events(&|it| it.completion.outcome != history::Outcome::Ok, &mut |events| reasons.add(events))?;
            results.breakdown.error_messages = reasons.most_frequent();
            let messages = results.breakdown.error_messages.iter().map(|report::ErrorCount { kind, count }| {
                NoteKind::Figure.note(if *count == 1 { kind.clone() } else { format!("{count} times: {kind}") })
            });
            results.add_notes(Vec::from_iter(messages));
        }
        results.performance.fault_phases = fault_phases::measure(&self.faults, &measured.series);
        // Moves skip operations, so their rate says nothing about an overload.
        if self.plan.schedule.moves.is_empty() {
            results.performance.stress = report::Stress::new(measured, &self.plan.checks.objectives);
        }
        results.performance.nodes_over_time = report::growth::node_series(&self.footprints);
        results.performance.resources =
            self.metrics.as_ref().and_then(|metrics| metrics.usage.as_ref()).map(|usage| resources(usage, measured));
        results.extras.load_agents = self.agents.clone();
        Ok(steps)
    }

    /// The findings of the checker's anomalies, with their context, and the messages around the first.
    fn anomaly_findings(&self, check: &check::Report) -> Result<(Vec<Finding>, Vec<report::Message>), RunError> {
        let contexts = self.anomaly_contexts(check)?;
        let mut trace = self.message_trace(&self.counterexample_operations(check)?);
        let mut mentions = check.anomalies.first().map(|first| self.log_mentions(first)).unwrap_or_default();
        let mut findings = Vec::new();
        for (anomaly, context) in check.anomalies.iter().zip(contexts) {
            let mut shown = counterexample(check, anomaly);
            shown.story.extend(context);
            // The messages and the mentions in logs are those of the first anomaly.
            shown.story.append(&mut trace.explanation);
            let finding = Finding::from_anomaly(anomaly.kind, &anomaly.name, &anomaly.location);
            findings.push(finding.with_counterexample(shown).with_evidence(mentions.drain(..)));
        }
        Ok((findings, trace.messages.into_iter().map(message).collect()))
    }

    /// The objectives of the plan, then those of its steps and transactions.
    fn objectives(&self, steps: &StepStats<'_>, inputs: &ObjectiveInputs) -> Vec<EvaluatedObjective> {
        let of_plan = |objective: &measure::Objective| EvaluatedObjective {
            objective: objective.clone(),
            step: None,
            result: self.evaluate(objective, inputs),
        };
        let of_step = |evaluated: EvaluatedObjective| EvaluatedObjective {
            result: self.unless_token_expired(self.unless_cut_short(evaluated.result)),
            ..evaluated
        };
        let mut of_steps = steps.evaluate(inputs, self.error_bar(), self.timed_history());
        self.count_waits(&mut of_steps, inputs);
        let of_steps = of_steps.into_iter().map(of_step);
        self.plan.checks.objectives.iter().map(of_plan).chain(of_steps).collect()
    }

    /// A reason, if the online checker stopped the run and the offline checker disagrees.
    fn unexplained_stop(&self, check: &check::Report) -> Option<Finding> {
        let is_explained = || check.verdict == check::Verdict::Invalid || self.has_plan_mistake();
        let reason = "a violation ended the run that the check of the whole history does not find (a bug in assize)";
        (self.was_stopped_by_checker() && !is_explained())
            .then(|| Finding::new(FindingKind::CheckerBug).with_detail(reason))
    }

    /// Whether a mistake in the plan would explain anomalies and lost writes.
    fn has_plan_mistake(&self) -> bool {
        let checker = &self.checker;
        if self.uses_registers() {
            return checker.hides_values(&self.history) || checker.mistake_of_registers(&self.history).is_some();
        }
        self.events().is_ok_and(|events| checker.hides_elements(events) || checker.mistake_of_objects(events).is_some())
    }

    /// Otherwise a run is stopped only by the failure of a node.
    fn was_stopped_by_checker(&self) -> bool {
        self.record.stopped_ns.is_some()
            && (self.plan.checks.online.stop || self.nodes_check().verdict == Verdict::Valid)
    }

    /// Adds all checks other than the model checks, and derives the verdict.
    fn conclude(&self, results: &mut RunResults, evidence_checks: Vec<report::Check>) {
        if self.record.complete {
            results.checks.push(self.nodes_check());
            results.checks.extend(self.oracles_check());
            results.checks.extend(self.agents_check());
            results.checks.extend(self.review.checks.iter().cloned().chain(evidence_checks));
        } else {
            results.checks.push(self.unfinished_check(&mut results.findings));
            let of_nodes = [self.nodes_check()].into_iter().chain(self.oracles_check());
            results.checks.extend(of_nodes.filter(|check| check.verdict == Verdict::Invalid).chain(evidence_checks));
            results.checks.extend(self.agents_check());
        }
        if self.was_stopped_by_checker() && !results.has_anomalies() && results.reasons.is_empty() {
            findings::add_reason(results, Finding::new(FindingKind::StoppedEarly));
        }
        for done in self.admin.iter().filter(|done| !done.is_ok()) {
            findings::add_reason(results, Finding::new(FindingKind::AdminFailed).with("operation", done.describe()));
        }
        results.scope.untested.accept(&self.plan.checks.accepted.untested);
        results.conclude();
    }

    /// Only failures for a run that was cut short or stopped at its first violation, since it cannot
    /// pass anyway.
    fn evidence(&self) -> Evidence {
        let Some(metrics) = self.metrics.as_ref().filter(|_| self.record.complete && self.record.stopped_ns.is_none())
        else {
            return self.proven_failures();
        };
        let mut evidence = Evidence::collect(&evidence::EvidenceSource {
            plan: &self.plan,
            folder: &self.folder,
            history: self.timed_history(),
            columns: &self.history.operations,
            events: &|| self.events().ok(),
            visit_events: &|is_wanted, visit| _ = self.visit_events(is_wanted, visit),
            span: self.span(),
            faults: &self.faults,
            metrics,
            clients: &self.clients,
            end: self.end.as_ref(),
        });
        let oracles: OracleFindings = self.folder.read_json(OracleFindings::FILE).unwrap_or_default();
        evidence.checks.extend(oracles.checks);
        if oracles.findings.is_empty() {
            evidence.findings.extend(oracles.problems.iter().map(Finding::from_problem));
        }
        evidence.findings.extend(oracles.findings);
        evidence.notes.extend(NoteKind::Exemption.notes(oracles.notes));
        evidence
    }

    /// All operations, also if `history` is an excerpt.
    fn operations(&self) -> &dyn OperationSource {
        self.stream.as_ref().map_or(&self.history, |stream| stream)
    }

    /// The same for measurements.
    fn timed_history(&self) -> &dyn OperationSource {
        self.as_measured.as_ref().map_or(self.operations(), |measured| measured)
    }

    /// Visits the events of all wanted operations, and maybe of others.
    fn visit_events(
        &self,
        is_wanted: &dyn Fn(&Operation) -> bool,
        visit: &mut dyn FnMut(&Events),
    ) -> Result<(), RunError> {
        match &self.stream {
            Some(stream) => stream.visit_events(is_wanted, visit).map_err(history_error),
            None => self.events().map(visit),
        }
    }

    fn agents_check(&self) -> Option<report::Check> {
        self.agents.check(self.horizon.map(Time::seconds))
    }

    fn events(&self) -> Result<&Events, RunError> {
        if self.events.get().is_none() {
            let events = history::recorded::events(self.folder.path()).map_err(history_error)?;
            let _ = self.events.set(events);
        }
        self.events.get().ok_or_else(|| RunError::History("it has no events".into()))
    }

    /// Whether clients have recorded error texts for operations that did not end as the plan
    /// expects.
    fn has_reasons(&self, operations: report::Operations) -> bool {
        let unexpected = |error: &ErrorKind| {
            matches!(
                error,
                ErrorKind::Other
                    | ErrorKind::Malformed
                    | ErrorKind::ForeignValue
                    | ErrorKind::Unavailable
                    | ErrorKind::Overloaded
            )
        };
        if self.steps.is_empty() && !self.plan.system.driver_properties().keeps_error_texts {
            self.checker.described && self.history.operations.error.iter().any(unexpected)
        } else {
            operations.total() > operations.answered
        }
    }

    /// The context of each counterexample: the servers' responses, the faults in force and, unless the explanation names
    /// them already, the nodes that got its operations.
    fn anomaly_contexts(&self, check: &check::Report) -> Result<Vec<Vec<String>>, RunError> {
        if check.anomalies.is_empty() {
            return Ok(Vec::new());
        }
        if self.uses_registers() {
            let interval = |it: &Operation| [it.sent.0, if it.done == Time::MAX { it.sent.0 } else { it.done.0 }];
            let times = |anomaly: &check::Anomaly| anomaly.operations.iter().flat_map(interval).collect::<Vec<u64>>();
            let describe = |anomaly: &check::Anomaly| {
                let sent = anomaly.operations.iter().map(|it| (it.sent, it.process.0.to_string()));
                context::responses(&self.folder, sent)
                    .into_iter()
                    .chain(context::faults(&self.faults, times(anomaly)))
                    .collect()
            };
            return Ok(check.anomalies.iter().map(describe).collect());
        }
        let events = self.events()?;
        let operations = events.operations().map_err(|error| RunError::History(error.message))?;
        let describe = |anomaly: &check::Anomaly| {
            let indices =
                || anomaly.indices.iter().map(|index| *index as usize).filter(|index| *index < operations.len());
            let invocations = || indices().map(|index| operations.get(index).invoke);
            let times: Vec<u64> = invocations().filter_map(|invoke| invoke.time()).collect();
            let sent = invocations().filter_map(|invoke| Some((Time(invoke.time()?), invoke.process()?.to_string())));
            let responses = context::responses(&self.folder, sent);
            context::nodes(invocations())
                .into_iter()
                .chain(responses)
                .chain(context::faults(&self.faults, times))
                .collect()
        };
        Ok(check.anomalies.iter().map(describe).collect())
    }

    /// The messages around these operations, if the run has kept its messages.
    fn message_trace(&self, operations: &[SentOperation]) -> MessageTrace {
        let Some(protocol) = self.plan.system.driver.stdio_protocol() else { return MessageTrace::default() };
        let mut log: Vec<MessageRecord> = self.folder.read_lines(MessageRecord::FILE);
        log.sort_by_key(|message| message.sent_ns);
        protocol.trace(&log, operations, self.load_start())
    }

    /// The operations of the first counterexample, if messages were kept.
    fn counterexample_operations(&self, check: &check::Report) -> Result<Vec<SentOperation>, RunError> {
        let Some(anomaly) = check.anomalies.first().filter(|_| self.folder.file(MessageRecord::FILE).exists()) else {
            return Ok(Vec::new());
        };
        let register_operation = |it: &Operation| (it.sent, it.node.to_string());
        if !anomaly.operations.is_empty() {
            return Ok(anomaly.operations.iter().map(register_operation).collect());
        }
        let events = self.events()?;
        let operations = events.operations().map_err(|error| RunError::History(error.message))?;
        let object_operation = |(_, it): (usize, history::event::EventPair<'_>)| {
            let node = it.invoke.extra().get("node").and_then(|node| node.word().map(str::to_string));
            Some((Time(it.invoke.time()?), node?))
        };
        let witness = operations.iter().enumerate().filter(|(index, _)| anomaly.indices.contains(&(*index as u32)));
        Ok(witness.filter_map(object_operation).collect())
    }

    /// Checks the history against each model of the plan, which has at least one.
    fn check_models(&self, cached_report: Option<&check::Report>) -> Result<Vec<CheckedModel>, RunError> {
        let models = self.plan.checks.objectives.iter().filter_map(|objective| match objective {
            measure::Objective::Model(model) => Some(model),
            _ => None,
        });
        let check = |model: &String| match cached_report.filter(|report| report.model == model) {
            Some(report) => Ok(CheckedModel { model: model.clone(), report: report.clone(), seconds: 0.0 }),
            None => self.check(model),
        };
        models.map(check).collect()
    }

    fn check(&self, model: &str) -> Result<CheckedModel, RunError> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let options = Options { threads, recheck: true, limit: self.limit.clone(), ..Options::default() };
        let start = Instant::now();
        let report = if self.uses_registers() {
            self.checker.check(&self.history, Model::find(model).unwrap_or(&check::LINEARIZABLE), &options)
        } else {
            self.check_object(model, options)?
        };
        Ok(CheckedModel { model: model.into(), report, seconds: start.elapsed().as_secs_f64() })
    }

    fn uses_registers(&self) -> bool {
        self.checker.workload.is_none()
    }

    fn check_object(&self, model: &str, options: Options) -> Result<check::Report, RunError> {
        let events = self.events()?;
        let options = Options { own_run: true, ..options };
        let request = check::CheckRequest { model: Some(model.into()), options, ..check::CheckRequest::default() };
        self.checker.check_events(events, &request).map_err(|refusal| match refusal {
            check::CheckError::Malformed(error) => RunError::History(error.message),
            check::CheckError::Unsupported(message) => RunError::History(message),
        })
    }

    /// Evaluates an objective. A performance objective that is missed while a node's disk was full
    /// is `unknown`. A full disk does not excuse anomalies or lost writes.
    fn evaluate(&self, objective: &measure::Objective, inputs: &ObjectiveInputs) -> measure::ObjectiveResult {
        let result = if objective.limits_errors() && self.plan.system.info().members.is_some() {
            let mut measured = Measurement { outcomes: Default::default(), ..inputs.measured.clone() };
            self.due_in(self.span()).filter(self.is_for_member()).for_each(|it| measured.outcomes.count(&it));
            objective.evaluate_within(&ObjectiveInputs { measured: &measured, ..inputs.clone() }, self.error_bar())
        } else {
            evidence::load::evaluate(objective, inputs, self.error_bar(), self.due_in(self.span()))
        };
        let is_safety = matches!(objective, measure::Objective::Model(_) | measure::Objective::LostWrites(_));
        let disk_was_full = self.metrics.iter().flat_map(|metrics| &metrics.problems).any(|problem| problem.starved);
        let result = match objective {
            _ if is_safety => result,
            measure::Objective::Growth(..) => self.unless_cut_short(result),
            _ => self.unless_token_expired(self.unless_cut_short(result)),
        };
        if is_safety || !disk_was_full || result.standing != measure::ObjectiveStatus::Missed {
            return result;
        }
        let reason = "the disk of a node was full".to_string();
        result.overruled(measure::ObjectiveStatus::Unknown, reason)
    }

    /// Requests that were refused for an expired token say nothing about performance.
    fn unless_token_expired(&self, result: measure::ObjectiveResult) -> measure::ObjectiveResult {
        if result.standing != measure::ObjectiveStatus::Missed {
            return result;
        }
        let credential = FixedCredential::find(&self.plan, &self.faults, self.operations());
        let refused = credential.map(|it| it.refused_kinds(|| self.events().ok())).unwrap_or_default();
        let has_failed_since = |since: &Time| {
            let mut later = self.operations().sent().filter(|it| it.phase == Phase::Load && it.sent >= *since);
            later.any(|operation| operation.completion.error == ErrorKind::Other)
        };
        if !refused.values().any(has_failed_since) {
            return result;
        }
        result.overruled(measure::ObjectiveStatus::Unknown, EXPIRY_HINT)
    }

    /// For a simulated run, checks that no invariant of the protocol was violated at any step.
    fn oracles_check(&self) -> Option<report::Check> {
        let reason = self.metrics.as_ref()?.oracles.clone()?;
        let verdict = if reason.is_empty() { Verdict::Valid } else { Verdict::Invalid };
        Some(report::Check { model: "invariants of the protocol".into(), verdict, reason, ..report::Check::default() })
    }

    /// The load phase; a run that was killed before it has an empty one.
    fn span(&self) -> Span {
        let start = self.load_start();
        let length = if self.record.load_start_ns.is_some() { self.record.load_length_ns } else { 0 };
        Span { start, end: start + Duration::from_nanos(length) }
    }

    fn load_start(&self) -> Time {
        Time(self.record.load_start_ns.unwrap_or(0))
    }

    fn measure(&self) -> Measurement {
        let disturbance =
            |fault: &FaultRecord| FaultSpan { id: fault.id, start: Time(fault.start_ns), end: Time(fault.end_ns) };
        let faults: Vec<FaultSpan> = self.faults.iter().map(disturbance).collect();
        let mode = if self.record.closed_loop { LoopMode::Closed } else { LoopMode::Open };
        let mut measured = Measurement::from_history(self.timed_history(), self.span(), &faults, mode);
        self.excuse_unobserved_recoveries(&mut measured);
        measured.recoveries.iter_mut().for_each(|recovery| restart_waits::deduct(recovery, &self.faults));
        measured.growths.extend(measure::growth::node_trends(&self.footprints, self.span()));
        measured
    }

    /// A closed loop has no schedule for which its generator could be late.
    fn error_bar(&self) -> Option<&measure::ErrorBar> {
        if self.record.closed_loop { None } else { self.clients.error_bar.as_ref() }
    }

    fn trust(&self) -> Trust {
        if self.agents.agents.iter().any(|agent| agent.lost.is_some()) {
            return Trust::Untrusted("a part of the load is missing, because an agent was lost".into());
        }
        match self.metrics.as_ref().filter(|_| self.record.complete) {
            // The generator was late or sent nothing; neither meets a latency or rate objective.
            Some(Metrics { untrusted: Some(reason), .. }) => Trust::Late(reason.clone()),
            Some(_) => Trust::Trusted,
            None => Trust::Untrusted("the run did not finish, so the generator's lateness is not known".into()),
        }
    }
}

/// A pass does not claim the optional faults that no work has met. A failure keeps them, because they
/// may be its cause.
fn drop_untested_faults(results: &mut RunResults, untested: &[u32]) {
    if results.verdict == Verdict::Valid && !untested.is_empty() {
        results.scope.faults.retain(|fault| !untested.contains(&fault.id));
        results.scope.dropped_faults.extend(untested);
        results.add_notes([NoteKind::Exemption.note(format!("optional faults that met no work: {}", untested.len()))]);
    }
}

/// Whether a fault never began or had nothing to affect. A kill or a pause without evidence does
/// not count: its node may have been dead already.
fn was_idle(fault: &FaultRecord) -> bool {
    let kind = fault::FAULTS.iter().find(|kind| kind.name == fault.kind);
    let spares_processes = kind.is_some_and(|kind| !kind.needs.contains(&fault::Requirement::ProcessControl));
    !fault.proven && !fault.is_cut_off && (fault.nodes.is_empty() || spares_processes)
}

fn message((message, text): (MessageRecord, String)) -> report::Message {
    let MessageRecord { sent_ns, came_ns, from, to, lost, .. } = message;
    let seconds = |nanos| Time(nanos).seconds();
    report::Message { sent: seconds(sent_ns), came: came_ns.map(seconds), from, to, text, lost }
}

/// The resources that the load phase used, per operation.
fn resources(usage: &Usage, measured: &Measurement) -> report::Resources {
    let nodes = usage.nodes.iter().map(|(node, usage)| report::NodeResources {
        node: node.clone(),
        cpu_seconds: usage.cpu_ns.map(|nanos| nanos as f64 / 1e9),
        syncs: usage.syncs,
    });
    let writes = measured.functions.iter().filter(|(function, _)| function.is_mutation());
    let written = writes.map(|(_, metrics)| metrics.outcomes.ok).sum();
    let generator = usage.generator_cpu_ns as f64 / 1e9;
    let bench = usage.bench_cpu_ns as f64 / 1e9;
    let ok = measured.outcomes.ok;
    let messages_per_ok = usage.messages.filter(|_| ok > 0).map(|messages| messages as f64 / ok as f64);
    let resources = report::Resources::new(nodes.collect(), generator, bench, ok, written);
    report::Resources { messages_per_ok, ..resources }
}

fn model_check(check: &check::Report, seconds: f64) -> report::Check {
    let reason = match &check.verdict {
        check::Verdict::Unknown { reason, .. } => reason.clone(),
        check::Verdict::Invalid => match check.anomalies.first() {
            Some(first) if check.broken > 1 => {
                // `broken` counts keys for registers, and kinds of anomaly for other objects.
                let counts_keys = !first.operations.is_empty() && first.kind.is_of_one_register();
                let what = if counts_keys { [" key", " keys"][usize::from(check.broken > 2)] } else { "" };
                format!("{}, and {}{what} more", first.title, check.broken - 1)
            }
            Some(first) => first.title.clone(),
            None => String::new(),
        },
        check::Verdict::Valid => String::new(),
    };
    let verdict = match &check.verdict {
        check::Verdict::Valid => Verdict::Valid,
        check::Verdict::Unknown { .. } => Verdict::Unknown,
        check::Verdict::Invalid => Verdict::Invalid,
    };
    report::Check { model: check.model.to_string(), verdict, reason, operations: check.operations as u64, seconds }
}

fn counterexample(check: &check::Report, violation: &check::Anomaly) -> report::Anomaly {
    report::Anomaly {
        model: check.model.to_string(),
        title: violation.title.clone(),
        story: violation.story.clone(),
        svg: violation.svg(),
    }
}

fn is_valid(verdict: &check::Verdict) -> Option<bool> {
    match verdict {
        check::Verdict::Valid => Some(true),
        check::Verdict::Invalid => Some(false),
        check::Verdict::Unknown { .. } => None,
    }
}

fn history_error(error: OpenError) -> RunError {
    if error.is_missing() { RunError::NotFound(error.to_string()) } else { RunError::History(error.to_string()) }
}

/// The names of a run's scenario steps, indexed by key, like `buy: pay`; empty without scenarios.
pub fn step_names(registry: &Registry, folder: &Path) -> Vec<String> {
    let plan =
        std::fs::read_to_string(folder.join("plan.toml")).ok().and_then(|text| registry.read_stored_plan(&text).ok());
    let name = |name: workload::StepName| {
        if name.scenario.is_empty() { name.step } else { format!("{}: {}", name.scenario, name.step) }
    };
    plan.map_or(Vec::new(), |plan| plan.load.generator.steps().into_iter().map(name).collect())
}
