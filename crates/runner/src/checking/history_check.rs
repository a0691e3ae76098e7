//! Checks the history of a run with its plan's workload, model and initial values. The verdict is
//! `unknown` where a mistake in a user-defined client could explain an anomaly.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use check::workload::RETENTION;
use check::{AnomalyType, CheckError, CheckRequest, Loss, Model, Options, Report, Verdict};
use history::event::{EventKind, Events, Value};
use history::{Columns, ErrorKind, Function, History, NIL, Outcome, Phase};

use self::plan_mistakes::PlanRisks;
use crate::checking::custom_model;
use crate::checking::evidence::answers;
use crate::plan::RunPlan;
use crate::registry::Registry;
use crate::run_folder::end_record::EndRecord;
use crate::run_folder::folder::Folder;
use crate::run_folder::record::RunRecord;

mod banks_and_locks;
mod corrupt_values;
mod data_flow;
mod gaps;
mod plan_mistakes;
mod request;
mod scenario_reads;

/// The hint for when values are not read back as they were written.
const READ_HINT: &str = "; look at `client.get` in the plan: `json` says where in the answer the value stands, `request` must name \
                    the key that `client.put` writes, and `missing` has the status of a key that holds nothing";

/// Checks histories with the settings of one plan.
#[derive(Clone, Default)]
pub struct HistoryChecker {
    /// The initial value of every register; `None` for nil.
    pub initial: Option<String>,
    /// Whether the plan defines how values are read (`client.get`), so that a mistake in it can
    /// hide them.
    pub described: bool,
    /// The workload, as `assize check` names it; `None` for registers.
    pub workload: Option<&'static check::Workload>,
    /// The model that the plan names.
    pub model: Option<String>,
    /// Whether final reads are missing: the plan has none, some failed, or the run was cut short.
    lacks_end: bool,
    /// Whether the plan has `[tasks]`.
    has_tasks: bool,
    /// `workload.retention`.
    has_retention: bool,
    /// The run folder, which has the bytes of damaged values.
    folder: Option<PathBuf>,
    risks: PlanRisks,
}

impl HistoryChecker {
    /// The checker for a plan.
    pub fn from_plan(plan: &RunPlan) -> HistoryChecker {
        let checker = HistoryChecker::new(
            plan.load.workload,
            &plan.checks.objectives,
            plan.load.initial,
            plan.system.driver_properties().is_user_defined,
        );
        HistoryChecker {
            lacks_end: !plan.phases.final_reads,
            has_tasks: plan.checks.tasks.is_some(),
            has_retention: plan.settings.only(&["workload"]).root().section("workload").get(RETENTION) == Some(true),
            risks: PlanRisks::from_plan(plan),
            ..checker
        }
    }

    /// The checker for a workload, its objectives and its initial value.
    pub fn new(
        workload: &workload::Workload,
        objectives: &[measure::Objective],
        initial: Option<u64>,
        described: bool,
    ) -> HistoryChecker {
        let model = Some(crate::plan::model(objectives).to_string());
        let workload = check::Workload::find(workload.checked_as()).filter(|_| !workload.is_of_registers());
        HistoryChecker {
            initial: initial.map(|value| value.to_string()),
            described,
            workload,
            model,
            ..HistoryChecker::default()
        }
    }

    /// Adapts the checker to the run in this folder, which may have been cut short.
    pub(crate) fn for_run(self, folder: &Path) -> HistoryChecker {
        let lacks_reads = |run: Folder| match run.read_json::<EndRecord>(EndRecord::FILE) {
            Some(end) => end.final_reads.unanswered > 0,
            None => run
                .read_json::<RunRecord>("run.json")
                .is_some_and(|record| !record.complete || record.stopped_ns.is_some()),
        };
        let lacks_end = self.lacks_end || Folder::open(folder).is_ok_and(lacks_reads);
        HistoryChecker { lacks_end, folder: Some(folder.into()), ..self }
    }

    /// Whether the history of a run in progress has an anomaly that a short search finds.
    pub(crate) fn finds_anomaly_so_far(&self, folder: &Path) -> bool {
        const BUDGET: usize = 20_000;
        let checker = HistoryChecker { lacks_end: true, ..self.clone() };
        let options = Options { budget: BUDGET, anomalies: 1, own_run: true, ..Options::default() };
        let report = || {
            if self.workload.is_none() {
                let model = Model::find(self.model.as_deref()?)?;
                return Some(checker.check(&History::open(folder).ok()?, model, &options));
            }
            let events = history::recorded::events(folder).ok()?;
            checker.check_events(&events, &CheckRequest { options, ..CheckRequest::default() }).ok()
        };
        report().is_some_and(|report| report.verdict == Verdict::Invalid)
    }

    /// Drops the anomalies that the missing end of a run could explain. `is_final` says whether an
    /// operation is a final read.
    fn without_unproven(&self, mut report: Report, is_final: impl Fn(usize) -> bool) -> Report {
        if !self.lacks_end || report.model == check::LINEARIZABLE.name || report.verdict != Verdict::Invalid {
            return report;
        }
        let before = report.anomalies.len();
        report.anomalies.retain(|anomaly| {
            let has_final_read = anomaly.indices.iter().any(|index| is_final(*index as usize));
            let kind = anomaly.kind;
            // Only a fully drained queue proves that a value is lost.
            kind != AnomalyType::LostValue && (has_final_read || !kind.needs_final_read())
        });
        match report.anomalies.len() {
            left if left == before => report,
            0 => Report::new(report.model, Verdict::unknown("the final reads are missing"), report.operations),
            broken => Report { broken, ..report },
        }
    }

    /// Checks the history of an object other than registers, like an imported history.
    ///
    /// # Errors
    /// If the history is malformed, or the workload does not support the requested model.
    pub fn check_events(&self, events: &Events, request: &CheckRequest) -> Result<Report, CheckError> {
        let unknown = || CheckError::Unsupported("the workload of this history is unknown".to_string());
        let workload = self.workload.ok_or_else(unknown)?;
        if workload.name == workload::custom::CUSTOM.name {
            return custom_model::stored_report(self.folder.as_deref(), events);
        }
        let mut request = CheckRequest { model: request.model.clone().or(self.model.clone()), ..request.clone() };
        if self.has_retention && self.is_of_logs() {
            request.settings.entry(RETENTION.into()).or_insert("true".into());
        }
        if let Some(reason) = answers::malformed_transactions(events, workload.name) {
            let model = workload.models.iter().find(|model| request.model.as_deref() == Some(model));
            return Ok(Report::new(model.unwrap_or(&workload.models[0]), Verdict::unknown(reason), 0));
        }
        let operations = std::cell::LazyCell::new(|| events.operations().ok());
        let is_final = |index| {
            let invoked = operations.as_ref().filter(|all| index < all.len()).map(|all| all.get(index).invoke);
            invoked.and_then(|event| event.extra().get("phase")?.word()) == Some(Phase::Final.name())
        };
        let mut report = self.without_unproven(workload.check(events, &request)?, is_final);
        if self.has_tasks {
            // Lost tasks have a finding that counts them, so one counterexample is enough.
            report.anomalies.dedup_by_key(|anomaly| anomaly.kind);
        }
        let unread = self.has_own_reads().then(|| self.nothing_came_out(events)).flatten();
        if report.verdict == Verdict::Invalid
            && let Some(reason) = unread
        {
            // The client does not read what the system holds.
            return Ok(Report::new(report.model, Verdict::unknown(reason), report.operations));
        }
        self.add_hint_at_empty_reads(&mut report, events);
        let failures = || Some(self.with_mistake(never_ok(events)?, events));
        if let Some(reason) = answers::malformed_objects(events).or_else(failures).or(unread) {
            report.verdict = report.verdict.merge(Verdict::unknown(reason));
        }
        Ok(self.unless_mistaken(corrupt_values::add_objects(report, events), || self.unwritten_objects(events)))
    }

    /// The checker for a run folder; the default if the folder has no plan.
    pub fn from_folder(registry: &Registry, folder: &Path) -> HistoryChecker {
        let text = std::fs::read_to_string(folder.join("plan.toml")).unwrap_or_default();
        registry
            .read_stored_plan(&text)
            .map(|plan| HistoryChecker::from_plan(&plan).for_run(folder))
            .unwrap_or_default()
    }

    /// Checks a history of registers.
    pub fn check(&self, history: &History, model: &Model, options: &Options) -> Report {
        let report = self.check_model(history, model, options);
        let report = corrupt_values::add_registers(report, history, self.folder.as_deref());
        self.unless_mistaken(report, || self.unwritten_registers(history))
    }

    fn check_model(&self, history: &History, model: &Model, options: &Options) -> Report {
        let initial = options.initial.clone().or_else(|| self.initial.clone());
        let report = check::check(history, model, &Options { own_run: true, initial, ..options.clone() });
        let mut report =
            self.without_unproven(report, |index| history.operations.phase.get(index) == Some(&Phase::Final));
        // Only a user-defined system can have an initial value, so no other gets the hint.
        for anomaly in report.anomalies.iter_mut().filter(|it| it.facts.has_initial_hint && !self.described) {
            anomaly.story.pop();
            anomaly.facts.has_initial_hint = false;
        }
        let report = report.unless_unobserved(|| check::workload::observed::registers(&history.operations));
        let Some(unread) = self.never_read_reason(&history.operations) else {
            let reason = self.malformed_reason(&history.operations);
            let Some(reason) = reason.or_else(|| answers::failed_deletes(&history.operations)) else { return report };
            return Report { verdict: report.verdict.merge(Verdict::unknown(reason)), order: None, ..report };
        };
        let reason = answers::malformed_registers(&history.operations)
            .map_or(unread.clone(), |misread| format!("{misread}; {unread}"));
        match report.verdict {
            // The client does not read what the system holds.
            Verdict::Invalid if self.described => {
                Report::new(report.model, Verdict::unknown(reason), report.operations)
            }
            Verdict::Invalid => report,
            verdict => Report { verdict: verdict.merge(Verdict::unknown(reason)), order: None, ..report },
        }
    }

    /// Whether the run in its [folder](Self::from_folder) has read registers, and never got back a
    /// whole value that it wrote.
    pub fn reads_nothing_back(&self) -> bool {
        let Some(Ok(history)) = self.folder.as_deref().map(History::open) else { return false };
        let columns = &history.operations;
        let initial = self.initial.as_ref().and_then(|initial| initial.parse().ok());
        let is_new = |value: &u64| *value != NIL && Some(*value) != initial;
        let written: BTreeSet<u64> = columns.argument.iter().copied().filter(is_new).collect();
        let is_whole = |it: history::Operation| it.completion.is_answer() && written.contains(&it.completion.result);
        columns.function.contains(&Function::Read) && !columns.iter().any(is_whole)
    }

    /// The writes of registers that the final reads contradict.
    pub(crate) fn lost_writes(&self, history: &History) -> Vec<check::LostWrite> {
        match &self.initial {
            Some(initial) => check::lost_writes(&history.with_initial_value(initial)),
            None => check::lost_writes(history),
        }
    }

    /// The same for other objects; `None` if they are unknown.
    pub fn losses(&self, events: &Events) -> Option<Vec<Loss>> {
        if self.has_retention && self.is_of_logs() {
            return check::losses_with_retention(events);
        }
        check::losses(events, self.workload?.name)
    }

    /// Whether the objects are logs. They promise to lose no acknowledged record, whatever the objectives.
    pub fn is_of_logs(&self) -> bool {
        self.workload.is_some_and(|workload| workload.name == workload::kafka::KAFKA.name)
    }

    /// Whether the reads say nothing about the system, because the plan parses them wrongly.
    pub fn hides_values(&self, history: &History) -> bool {
        self.described && self.never_read_reason(&history.operations).is_some()
    }

    /// Like [`hides_values`](Self::hides_values), for other objects than registers.
    pub(crate) fn hides_elements(&self, events: &Events) -> bool {
        self.has_own_reads() && self.nothing_came_out(events).is_some()
    }

    /// The reason for `unknown` if no written value was ever read.
    fn never_read_reason(&self, columns: &Columns) -> Option<String> {
        // A compare-and-set that succeeds has seen a value too, but not by `client.get`.
        let only_reads = self.described && columns.function.contains(&Function::Read);
        let written = unobserved_writes(columns, only_reads)?;
        let values = if written == 1 { "value" } else { "values" };
        Some(format!(
            "none of the {written} {values} written was ever read{}",
            if self.described { READ_HINT } else { "" }
        ))
    }

    /// The reason for `unknown` if any response was malformed.
    fn malformed_reason(&self, columns: &Columns) -> Option<String> {
        Some(answers::malformed_registers(columns)? + if self.described { READ_HINT } else { "" })
    }
}

/// What a write of a register did: `wrote 5`, `deleted the key`.
pub(crate) fn describe_write(write: &history::Operation) -> String {
    match write.request.argument {
        NIL => "deleted the key".into(),
        value => format!("wrote {value}"),
    }
}

/// Names the functions that were invoked and never `ok`, with a reason. The run proves nothing
/// about them.
fn never_ok(events: &Events) -> Option<String> {
    // A group may refuse the offsets of logs that it has just given to another member.
    let is_refused_commit = |function: &str, error: Value<'_>| {
        function == Function::Commit.name() && answers::error_text(error, ErrorKind::Precondition).is_some()
    };
    let ok = events.iter().filter(|it| it.kind() == EventKind::Ok || is_refused_commit(it.function(), it.error()));
    let ok: BTreeSet<&str> = ok.map(|event| event.function()).collect();
    let never_succeeded: Vec<&str> = events.functions().filter(|function| !ok.contains(function)).collect();
    let explained = reasons(events).find(|(function, _, _)| never_succeeded.contains(function));
    let because = explained.map(|(_, _, reason)| format!(": {reason}")).unwrap_or_default();
    (!never_succeeded.is_empty()).then(|| format!("no {} was ever ok{because}", never_succeeded.join(" and no ")))
}

fn is_nothing(value: Value<'_>) -> bool {
    value.is_nil() || (value.is_sequence() && value.items().next().is_none())
}

/// The function, error kind and error text of each operation that has an error text.
fn reasons(events: &Events) -> impl Iterator<Item = (&str, &str, &str)> {
    events.iter().filter_map(|event| {
        let (error, reason) = event.error().word()?.split_once(": ")?;
        Some((event.function(), error, reason))
    })
}

/// The number of acknowledged writes, if there are any and no written value was ever observed. With
/// `only_reads`, a compare-and-set does not count as an observation.
fn unobserved_writes(columns: &Columns, only_reads: bool) -> Option<usize> {
    let all = || 0..columns.len();
    let ok = |at: &usize| columns.outcome[*at] == Outcome::Ok;
    let seen = all().filter(ok).filter_map(|at| match columns.function[at] {
        Function::Read => Some(columns.result[at]),
        Function::Cas if !only_reads => Some(columns.expected[at]),
        _ => None,
    });
    let mut seen = seen.filter(|value| *value != NIL).peekable();
    let first = seen.peek().copied();
    let wrote = |at: usize, value: u64| columns.function[at].is_mutation() && columns.argument[at] == value;
    // Nearly always the first value that was read is one that was written.
    if first.is_some_and(|value| all().any(|at| wrote(at, value))) {
        return None;
    }
    let written: BTreeSet<u64> = match first {
        Some(_) => all().filter(|at| columns.function[*at].is_mutation()).map(|at| columns.argument[at]).collect(),
        None => BTreeSet::new(),
    };
    if seen.any(|value| written.contains(&value)) {
        return None;
    }
    let stores_value = |at: &usize| columns.function[*at].is_mutation() && columns.argument[*at] != NIL;
    let acknowledged = all().filter(|at| ok(at) && stores_value(at)).count();
    (acknowledged > 0).then_some(acknowledged)
}

#[cfg(test)]
mod tests {
    use base::{NodeId, ProcessId, Time};
    use history::import::{self, Format};
    use history::{Completion, Operation, Request};

    use super::*;

    /// The verdict on these sequential operations of a user-defined client.
    fn verdict(operations: &[(Request, Completion)]) -> Verdict {
        let operation = |(at, (request, completion)): (u64, &(Request, Completion))| {
            let sent = Time(10 * at);
            let done = Time(10 * at + 5);
            let process = ProcessId(0);
            let node = NodeId(0);
            let phase = Phase::Load;
            Operation { process, node, request: *request, due: sent, sent, done, completion: *completion, phase }
        };
        let history = History::from_operations((1..).zip(operations).map(operation));
        let checker = HistoryChecker { described: true, ..HistoryChecker::default() };
        checker.check(&history, &check::LINEARIZABLE, &Options::default()).verdict
    }

    #[track_caller]
    fn is_unknown(verdict: &Verdict, part: &str) {
        assert!(matches!(verdict, Verdict::Unknown { reason, .. } if reason.contains(part)), "{verdict:?}");
    }

    #[test]
    fn a_plan_that_reads_nothing_is_no_lost_data() {
        let write = Request::write(0, 1);
        let cas = Request::cas(0, 1, 2);
        let ok = Completion::ok(NIL);
        is_unknown(&verdict(&[(write, ok), (cas, ok), (Request::read(0), ok)]), "`client.get`");
        assert_eq!(verdict(&[(write, ok), (cas, ok), (Request::read(0), Completion::ok(2))]), Verdict::Valid);
        assert_eq!(verdict(&[(write, ok), (cas, ok)]), Verdict::Valid, "nothing was read");
    }

    #[test]
    fn an_answer_that_is_no_value_leaves_the_verdict_open() {
        let misread = (Request::read(0), Completion::fail(ErrorKind::Malformed));
        let read = (Request::read(0), Completion::ok(1));
        is_unknown(&verdict(&[(Request::write(0, 1), Completion::ok(NIL)), read, misread]), "one read was answered");
    }

    #[test]
    fn a_queue_out_of_which_nothing_ever_came_may_be_another() {
        let verdict = |taken: &str| {
            let text = format!(
                "{{\"process\":0,\"f\":\"enqueue\",\"value\":1,\"outcome\":\"ok\",\"sent\":1,\"done\":2}}\n\
                 {{\"process\":0,\"f\":\"dequeue\",\"value\":{taken},\"outcome\":\"ok\",\"sent\":3,\"done\":4}}\n\
                 {{\"process\":0,\"f\":\"drain\",\"value\":[],\"outcome\":\"ok\",\"sent\":5,\"done\":6}}\n"
            );
            let events = import::read(text.as_bytes(), Format::JsonLines).expect("a history");
            let workload = check::Workload::find("total-queue");
            let checker = HistoryChecker { described: true, workload, ..HistoryChecker::default() };
            checker.check_events(&events, &CheckRequest::default()).expect("it is checked").verdict
        };
        is_unknown(&verdict("null"), "look at `client.dequeue`");
        assert_eq!(verdict("1"), Verdict::Valid);
    }
}
