//! The objectives that hold unless the plan has its own: no acknowledged write is lost, at most 1 % of
//! the operations fail outside faults, and the errors end after the faults. A report shows them only
//! if they are not met.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{NodeId, Time};
use history::{ErrorKind, Operation, Outcome};
use measure::{
    DEFAULT_ERROR_SHARE, Measurement, Objective, ObjectiveInputs, ObjectiveResult, ObjectiveStatus, Outcomes, Span,
};
use report::{FindingKind, RunResults, Severity, Verdict};

use super::StoredRun;
use super::lost_writes::LostWrites;
use super::outside_work::EvaluatedObjective;
use crate::run_folder::end_record::StepOutcome;
use crate::run_folder::error_response::ErrorResponse;
use crate::run_folder::members::MemberHistory;

const RECOVERED_ERRORS: &str = "error share after the faults";

impl StoredRun {
    /// The missed objective for losses that the model allows, and that the plan does not mention.
    pub(super) fn unexpected_losses(
        &self,
        check: &check::Report,
        lost: &LostWrites,
        inputs: &ObjectiveInputs<'_>,
    ) -> Option<EvaluatedObjective> {
        let is_bounded = self.plan.checks.objectives.iter().any(|it| matches!(it, Objective::LostWrites(_)));
        // Logs and tasks have checks of their own for losses.
        let fails_anyway =
            check.verdict == check::Verdict::Invalid || self.checker.is_of_logs() || lost.lost_tasks.is_some();
        if is_bounded || self.plan.checks.accepted.any_losses || fails_anyway || lost.finding().is_none() {
            return None;
        }
        let objective = Objective::LostWrites(0);
        let mut result = objective.evaluate(inputs);
        result.reason = "to allow losses, set `objectives.lost_writes` to a number or to `\"any\"`".into();
        Some(EvaluatedObjective { objective, step: None, result })
    }

    /// Losses that the plan allows are no failure.
    pub(super) fn excuse_allowed_losses(&self, results: &mut RunResults, lost: &LostWrites) {
        let allows = |it: &Objective| matches!(it, Objective::LostWrites(limit) if lost.count <= Some(*limit));
        let is_allowed = self.plan.checks.accepted.any_losses || self.plan.checks.objectives.iter().any(allows);
        if is_allowed && results.checks.iter().all(|check| check.verdict != Verdict::Invalid) {
            let losses = results.findings.iter_mut().filter(|it| it.kind == FindingKind::LostWrites);
            losses.filter(|loss| loss.check.is_empty()).for_each(|loss| loss.severity = Severity::Minor);
        }
    }

    /// Keeps a run with too many errors from passing.
    pub(super) fn check_usual_errors(&self, results: &mut RunResults, inputs: &ObjectiveInputs<'_>) {
        let is_bounded = self.plan.checks.objectives.iter().any(Objective::limits_errors);
        // A script provokes errors on purpose, and judges them itself. Moves skip the operations of calm times.
        let is_meaningless = self.plan.system.driver_properties().has_script || !self.plan.schedule.moves.is_empty();
        if is_bounded || is_meaningless || has_other_reason(results) {
            return;
        }
        let outcomes = self.outcomes_outside(self.disturbed_spans(inputs.measured));
        let percent = (inputs.measured.outcomes.error_share().unwrap_or(1.0) * 100.0).ceil();
        let when = if self.faults.is_empty() { "without any fault" } else { "outside the faults and their recovery" };
        let reason = format!("{when}; to allow the errors of this run, set `objectives.error_share = \"{percent}%\"`");
        if let Some(missed) = outcomes.missed_limit(DEFAULT_ERROR_SHARE, reason, inputs) {
            self.add_missed_limit(results, missed, inputs);
        }
    }

    /// Keeps a run from passing whose load has ended before its errors were back within their limit.
    pub(super) fn check_recovered_errors(&self, results: &mut RunResults, inputs: &ObjectiveInputs<'_>) {
        let Some(load) = self.record.unrecovered else { return };
        if has_other_reason(results) {
            return;
        }
        // A node may stop when its files are damaged.
        if results.findings.iter().any(|finding| finding.kind == FindingKind::DamageDetected) {
            return;
        }
        let since = Time(load.since_ns);
        let outcomes = self.outcomes_outside(vec![Span { start: Time::ZERO, end: since }]);
        let reason = format!(
            "from {:.1} s on, when the system should have recovered; if it only needs longer, raise `recovery.timeout`",
            since.seconds()
        );
        let Some(mut missed) = outcomes.missed_limit(self.plan.recovered_error_share(), reason, inputs) else { return };
        missed.result.name = RECOVERED_ERRORS.into();
        let are_rejections = self.are_all_rejections(since);
        if are_rejections && self.have_steps_run_out(since) {
            return;
        }
        let doubt = if !load.has_timed_out {
            Some("the load has ended before its errors did; let it last longer after the last fault")
        } else {
            are_rejections.then_some("requests are refused, as if their data had run out or their sessions had ended")
        };
        if let Some(doubt) = doubt {
            missed.result = missed.result.overruled(ObjectiveStatus::Unknown, doubt);
        }
        missed.result = self.unless_token_expired(missed.result);
        self.add_missed_limit(results, missed, inputs);
    }

    fn add_missed_limit(&self, results: &mut RunResults, missed: EvaluatedObjective, inputs: &ObjectiveInputs<'_>) {
        let mut missed = [missed];
        self.excuse_outside_work(results, &mut missed, inputs.measured);
        results.objectives.extend(missed.map(|evaluated| evaluated.result.into()));
        results.reasons.clear();
        results.conclude();
    }

    /// Whether every step that has failed since then got a status of 4xx, other than 429, once the system answered.
    fn are_all_rejections(&self, since: Time) -> bool {
        let is_late_error = |it: &Operation| it.due >= since && !it.completion.is_answer();
        let has_status = |it: Operation| it.completion.error == ErrorKind::Other;
        let mut errors = self.due_in(self.span()).filter(is_late_error);
        let mut are_rejections = !self.steps.is_empty() && errors.any(has_status) && errors.all(has_status);
        let _ = self.visit_events(&is_late_error, &mut |events| {
            let late = events.iter().filter(|event| event.time() >= Some(since.nanos()));
            are_rejections &= late.filter_map(|event| ErrorResponse::from_event(&event)).all(|it| it.status < 500);
        });
        are_rejections
    }

    /// Whether each step that has failed since then has always failed, because a probe has found its data used up, or
    /// because its users log in only once.
    fn have_steps_run_out(&self, since: Time) -> bool {
        let Some(sessions) = self.plan.load.generator.sessions() else { return false };
        let has_run_out = |step: usize| {
            let mut probes = self.end.iter().flat_map(|end| &end.steps);
            let mut earlier = (0..step).filter(|other| self.steps[*other].scenario == self.steps[step].scenario);
            probes.any(|probe| probe.step == step && probe.outcome == StepOutcome::Refused)
                || earlier.any(|other| sessions.schedule(other).is_once)
        };
        let late = self.due_in(Span { start: since, end: self.span().end });
        let outcomes = BTreeSet::from_iter(late.map(|it| (it.request.key as usize, it.completion.is_answer())));
        let mut failing = outcomes.iter().filter(|(_, is_answer)| !is_answer);
        failing.all(|(step, _)| !outcomes.contains(&(*step, true)) && has_run_out(*step))
    }

    /// Of the operations that were due outside these spans, and not sent to a spare node or refused by a standby.
    fn outcomes_outside(&self, mut disturbed: Vec<Span>) -> CalmOutcomes {
        disturbed.sort_by_key(|span| span.start);
        // With the latest end so far, one search decides about each operation.
        let mut latest_end = Time::ZERO;
        for span in &mut disturbed {
            latest_end = latest_end.max(span.end);
            span.end = latest_end;
        }
        // The calm periods lie between the disturbed spans. Each is numbered by the spans before it.
        let calm_period = |operation: &Operation| {
            let begun = disturbed.partition_point(|span| span.start <= operation.due);
            disturbed[..begun].last().is_none_or(|span| operation.due >= span.end).then_some(begun)
        };
        let undisturbed = || {
            let counted = self.due_in(self.span()).filter(self.is_for_member());
            counted.filter_map(|operation| Some((calm_period(&operation)?, operation)))
        };
        let standbys = self.standbys(undisturbed().filter(|(_, operation)| !operation.was_never_sent()));
        let mut outcomes = CalmOutcomes::default();
        for (period, operation) in undisturbed() {
            if operation.was_never_sent() {
                outcomes.never_sent += 1;
            } else if !(is_refusal(&operation) && standbys.contains(&(period, operation.node))) {
                outcomes.sent.count(&operation);
            }
        }
        outcomes
    }

    /// A filter for the operations that were not sent to a spare node, which has to refuse them.
    pub(super) fn is_for_member(&self) -> impl Fn(&Operation) -> bool {
        let members = MemberHistory::from_records(&self.admin, self.plan.system.info().first_members());
        // Further hosts have the numbers after those of the nodes.
        move |it| {
            it.was_never_sent() || it.node.index() >= self.plan.system.nodes() || members.is_member(it.node, it.due)
        }
    }

    /// The nodes that were standbys in each calm period: they have refused all its writes, and some
    /// other node has not.
    fn standbys(&self, operations: impl Iterator<Item = (usize, Operation)>) -> BTreeSet<(usize, NodeId)> {
        // In a scenario every error status is a refusal, so a broken replica would look like a standby.
        if self.plan.load.generator.sessions().is_some() {
            return BTreeSet::new();
        }
        let is_write = |operation: &Operation| operation.request.function.is_mutation();
        // Any failed read is `fail`. Only a write, of any period, shows that the node's error means a refusal.
        let refused_writes = self.due_in(self.span()).filter(|operation| is_write(operation) && is_refusal(operation));
        let refusing_nodes = BTreeSet::from_iter(refused_writes.map(|write| write.node));
        let mut refusing = BTreeSet::new();
        let mut accepting = BTreeSet::new();
        for (period, operation) in operations.filter(|(_, operation)| refusing_nodes.contains(&operation.node)) {
            if is_refusal(&operation) {
                refusing.insert((period, operation.node));
            } else if is_write(&operation) {
                accepting.insert((period, operation.node));
            }
        }
        let standbys = &refusing - &accepting;
        let count_in = |period: usize| standbys.iter().filter(|standby| standby.0 == period).count();
        let serving_nodes = self.plan.system.info().serving_nodes();
        standbys.iter().copied().filter(|(period, _)| count_in(*period) < serving_nodes).collect()
    }

    /// An operation that is in flight when a fault begins may fail too.
    fn disturbed_spans(&self, measured: &Measurement) -> Vec<Span> {
        let in_flight = self.plan.load.client.timeout.as_nanos() as u64;
        let span = |start: u64, end: Time| Span { start: Time(start.saturating_sub(in_flight)), end };
        let after = |end: u64, aftermath: Duration| Time(end.saturating_add(aftermath.as_nanos() as u64));
        let aftermath = measure::recovery::AFTERMATH.max(self.plan.system.info().settle);
        let mut spans = Vec::from_iter(self.faults.iter().map(|it| span(it.start_ns, after(it.end_ns, aftermath))));
        for recovery in &measured.recoveries {
            let recovered = recovery.recovered.time().map_or(Time::MAX, |time| recovery.start + time);
            spans.push(span(recovery.start.nanos(), recovered));
        }
        for operation in &self.admin {
            spans.push(span(operation.sent_ns, after(operation.done_ns.unwrap_or(u64::MAX), aftermath)));
        }
        spans
    }
}

#[derive(Default)]
struct CalmOutcomes {
    sent: Outcomes,
    never_sent: u64,
}

impl CalmOutcomes {
    /// The limit on errors, unless it is met. It is `unknown` if too few clients may be the cause.
    fn missed_limit(&self, limit: f64, reason: String, inputs: &ObjectiveInputs<'_>) -> Option<EvaluatedObjective> {
        let objective = Objective::ErrorShare(limit);
        let missed = |outcomes: Outcomes| {
            let measured = Measurement { outcomes, ..inputs.measured.clone() };
            let result = objective.evaluate(&ObjectiveInputs { measured: &measured, ..inputs.clone() });
            (result.standing == ObjectiveStatus::Missed).then_some(result)
        };
        let of_all = missed(Outcomes { fail: self.sent.fail + self.never_sent, ..self.sent })?;
        let result = if missed(self.sent).is_some() {
            ObjectiveResult { reason, ..of_all }
        } else {
            let count = base::units::show_count(self.never_sent);
            let why = format!(
                "{count} requests were never sent, because all clients were waiting for the system; unless it is \
                 overloaded, raise `client.processes`"
            );
            of_all.overruled(ObjectiveStatus::Unknown, why)
        };
        Some(EvaluatedObjective { objective, step: None, result })
    }
}

/// Errors are usually a consequence of another finding against the run, so the limits on them then have no say.
fn has_other_reason(results: &RunResults) -> bool {
    let has_finding =
        results.verdict == Verdict::Invalid || results.reasons.len() > results.scope.untested.open().count();
    results.exit_code != 0 && has_finding
}

/// Whether the node has said that it does not serve, and that the operation has had no effect.
fn is_refusal(operation: &Operation) -> bool {
    operation.completion.outcome == Outcome::Fail
        && matches!(operation.completion.error, ErrorKind::NoLeader | ErrorKind::Unavailable)
}
