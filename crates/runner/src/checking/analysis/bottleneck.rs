//! Collects what a diagnosis is made from.

use std::time::Duration;

use base::{NodeId, Time};
use diagnosis::{ActivityInterval, CallMeter, Diagnosis, ObservedLoad, Symptom};
use measure::{ProcessorSample, Span};

use super::StoredRun;
use super::outside_work::EvaluatedObjective;
use super::service_names::ServiceNames;
use crate::plan::step_names::step_label;
use crate::run_folder::calls::{self, Call, CallRecord};

/// The load before the first fault is diagnosed if it is at least this long.
const MIN_UNDISTURBED: Duration = Duration::from_secs(2);
/// The calls of a run in virtual time are added up in so many intervals.
const INTERVALS: u32 = 50;

impl StoredRun {
    pub(super) fn diagnose(&self, objectives: &[EvaluatedObjective]) -> Diagnosis {
        if !self.plan.is_diagnosed() {
            return Diagnosis::default();
        }
        let mut load = ObservedLoad::new(self.timed_history(), self.span(), self.plan.load.client.timeout);
        let faults = self.faults.iter().filter(|fault| fault.has_begun()).map(|fault| fault.start_ns);
        let disturbed = faults.chain(self.admin.iter().map(|operation| operation.sent_ns)).min().map(Time);
        match disturbed {
            _ if self.repeats_exactly || !self.record.complete => load.symptom = Symptom::Unmeasurable,
            _ if self.nodes_check().verdict != report::Verdict::Valid => load.symptom = Symptom::Unmeasurable,
            Some(at) if at < load.span.start + MIN_UNDISTURBED => load.symptom = Symptom::Unmeasurable,
            Some(at) => load.span.end = load.span.end.min(at),
            None => {
                let results = objectives.iter().map(|it| (&it.objective, it.result.standing));
                load.symptom = Symptom::from_objectives(results, self.record.closed_loop);
            }
        }
        load.activity = if self.repeats_exactly && self.record.nodes > 1 {
            replay(calls::read_unbroken(&self.folder), load.span, load.timeout)
        } else {
            self.folder.read_lines(ActivityInterval::FILE)
        };
        if load.activity.is_empty() && load.symptom == Symptom::Unmeasurable {
            return Diagnosis::default();
        }
        self.add_names(&mut load);
        load.processors = self.folder.read_lines(ProcessorSample::FILE);
        if let Some(metrics) = &self.metrics {
            load.lateness = metrics.lateness.mean().unwrap_or(0.0) / 1e9;
            let cpu = metrics.usage.as_ref().map(|usage| usage.generator_cpu_ns as f64 / usage.span_ns.max(1) as f64);
            load.generator_cpu = cpu.unwrap_or(0.0) / self.plan.load.client.threads as f64;
        }
        let mut diagnosis = load.diagnose();
        if diagnosis.bottleneck.is_some() && diagnosis.links.is_empty() {
            diagnosis.notes.push("no calls were seen; the testbeds `namespaces` and `compose` measure them".into());
        }
        diagnosis
    }

    fn add_names(&self, load: &mut ObservedLoad<'_>) {
        let names = ServiceNames::from_deployment(self.plan.system.info()).with_only_server();
        load.activity.iter_mut().for_each(|interval| interval.rename(&|node| names.rename(node)));
        load.nodes = NodeId::all(self.record.nodes).map(|node| names.rename(&node.to_string())).collect();
        // An audit has no scenario, and is no part of the load.
        let label = |step: &workload::StepName| if step.scenario.is_empty() { String::new() } else { step_label(step) };
        load.steps = self.steps.iter().map(label).collect();
    }
}

/// Adds recorded calls up, as the watcher of a network does.
fn replay(calls: Vec<CallRecord>, span: Span, timeout: Duration) -> Vec<ActivityInterval> {
    // A call without a reply ends with the next one on its connection.
    let mut next_sent = std::collections::BTreeMap::new();
    let mut events = Vec::new();
    for (index, call) in calls.iter().enumerate().rev() {
        let next = next_sent.insert(call.connection, call.sent).unwrap_or(Time::MAX);
        let abandoned = if call.sent < span.start { call.sent } else { next.min(call.sent + timeout) };
        events.push((call.sent, index, CallStep::Sent));
        events.push((call.replied.unwrap_or(abandoned), index, CallStep::Ended));
    }
    events.sort_unstable();
    let mut events = events.into_iter().peekable();
    let mut meter = CallMeter::default();
    let mut intervals = Vec::new();
    for end in (0..=INTERVALS).map(|count| span.start + span.length() * count / INTERVALS) {
        if events.peek().is_none() {
            break;
        }
        while let Some((at, index, step)) = events.next_if(|(at, ..)| *at < end) {
            meter.advance(at);
            step.apply(&calls[index], &mut meter);
        }
        meter.advance(end);
        intervals.push(meter.end_interval());
    }
    intervals
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CallStep {
    Sent,
    Ended,
}

impl CallStep {
    fn apply(self, record: &CallRecord, meter: &mut CallMeter) {
        if self == CallStep::Ended {
            return meter.end_call(record.connection, record.reply.as_ref(), false);
        }
        let mut call = Call::new(record.protocol, &record.name, record.kind);
        call.tls = record.tls;
        meter.open(record.connection, &record.from, &record.to, record.port);
        meter.send(record.connection, call);
    }
}
