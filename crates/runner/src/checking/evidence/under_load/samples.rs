//! Collects the requests of some periods of a run, in one pass over its operations.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;

use base::{NodeId, Time};
use history::event::{EventPair, Events};
use history::{ErrorKind, Operation, Phase};
use measure::Span;

use super::service::{RequestOutcome, RequestSample};
use crate::checking::evidence::EvidenceSource;
use crate::checking::operation_tally::OperationKind;
use crate::run_folder::error_response::ErrorResponse;

/// Requests that must recover by themselves, so that the others cannot hide their failures.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RequestGroup {
    All,
    Kind(OperationKind),
    Node(NodeId),
}

type GroupSamples = BTreeMap<RequestGroup, Vec<RequestSample>>;
type Cursor<'a> = Peekable<Box<dyn Iterator<Item = Operation> + 'a>>;

pub(super) struct Sampler<'r, 'a> {
    run: &'r EvidenceSource<'a>,
    /// All that will be asked for, in order. They do not overlap.
    spans: &'r [Span],
    /// The operations that were sent, and the others.
    cursors: [Cursor<'a>; 2],
    /// Operations that were due after the last span, and have been read with it.
    read_ahead: Vec<Operation>,
    has_steps: bool,
    /// The time and the process of each step in the spans that got a status from 500 on.
    server_errors: OnceCell<BTreeSet<(Time, u32)>>,
}

impl<'r, 'a> Sampler<'r, 'a> {
    pub fn new(run: &'r EvidenceSource<'a>, spans: &'r [Span]) -> Sampler<'r, 'a> {
        Sampler {
            run,
            spans,
            cursors: [run.history.sent().peekable(), run.history.never_sent().peekable()],
            read_ahead: Vec::new(),
            has_steps: !run.plan.load.generator.steps().is_empty(),
            server_errors: OnceCell::new(),
        }
    }

    /// The wanted requests that were due in a span, which must follow that of the last call.
    pub fn take(&mut self, span: Span, is_wanted: impl Fn(&Operation) -> bool) -> GroupSamples {
        let mut groups = GroupSamples::new();
        for operation in self.due_in(span).iter().filter(|it| it.phase != Phase::Final && is_wanted(it)) {
            let sample = RequestSample {
                due: operation.due,
                latency: operation.done.since(operation.due),
                outcome: self.outcome(operation),
            };
            let kind = RequestGroup::Kind(OperationKind::from_request(&operation.request, self.has_steps));
            let node = (!operation.was_never_sent()).then_some(RequestGroup::Node(operation.node));
            for group in [RequestGroup::All, kind].into_iter().chain(node) {
                groups.entry(group).or_default().push(sample);
            }
        }
        groups.values_mut().for_each(|samples| samples.sort_by_key(|sample| sample.due));
        groups
    }

    fn due_in(&mut self, span: Span) -> Vec<Operation> {
        // An operation waits in the client for at most its timeout. The second one allows for lateness.
        let last_sent = span.end + 2 * self.run.plan.load.client.timeout;
        let mut operations = std::mem::take(&mut self.read_ahead);
        operations.retain(|operation| operation.due >= span.start);
        for cursor in &mut self.cursors {
            let read = std::iter::from_fn(|| cursor.next_if(|operation| operation.sent <= last_sent));
            operations.extend(read.filter(|operation| operation.due >= span.start));
        }
        self.read_ahead = operations.extract_if(.., |operation| operation.due >= span.end).collect();
        operations
    }

    fn outcome(&self, operation: &Operation) -> RequestOutcome {
        match operation.completion.error {
            _ if operation.completion.is_answer() => RequestOutcome::Answered,
            ErrorKind::Timeout | ErrorKind::NeverSent | ErrorKind::Abandoned => RequestOutcome::TimedOut,
            ErrorKind::Other if self.has_steps && !self.is_server_error(operation) => RequestOutcome::Rejected,
            _ => RequestOutcome::Failed,
        }
    }

    fn is_server_error(&self, operation: &Operation) -> bool {
        self.server_errors.get_or_init(|| self.find_server_errors()).contains(&(operation.sent, operation.process.0))
    }

    fn find_server_errors(&self) -> BTreeSet<(Time, u32)> {
        let is_sampled = |due: Time| {
            let next = self.spans.partition_point(|span| span.end <= due);
            self.spans.get(next).is_some_and(|span| span.contains(due))
        };
        let is_wanted = |it: &Operation| it.completion.error == ErrorKind::Other && is_sampled(it.due);
        let server_error = |step: EventPair<'_>| {
            let status = ErrorResponse::from_event(&step.complete?)?.status;
            (status >= 500).then_some((Time(step.invoke.time()?), step.invoke.process()?))
        };
        let mut found = BTreeSet::new();
        (self.run.visit_events)(&is_wanted, &mut |events: &Events| {
            if let Ok(steps) = events.operations() {
                found.extend(steps.iter().filter_map(server_error));
            }
        });
        found
    }
}
