//! Tracks the final reads after the load. The workload decides what to read, and the driver from
//! which nodes. Failed reads are retried until none has succeeded for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::NodeId;
use history::{Answer, ErrorKind, Function, Invocation, Outcome};
use proto::Target;
use sut::System;
use workload::Generator;

use crate::checking::operation_tally::{is_refusal, is_unauthorized};
use crate::run_folder::end_record::{FailedRead, FinalReadsRecord, NodeFailure};
use crate::run_folder::error_response::ErrorResponse;
use crate::run_folder::node_text::excerpt;

/// The pause before a retry.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Reads that have yet to succeed.
pub(crate) struct FinalReads {
    pending: Vec<FinalRead>,
    /// For each read of the workload, whether some node has answered it.
    answered: Vec<bool>,
    /// How many reads there were at first, and how many are complete, counting each node.
    sent: u64,
    complete: u64,
    /// Limits the pages of one read, so that a log that invents records cannot keep the run going.
    max_pages: u64,
    /// The nodes that need not answer what another has answered.
    pub stopped: Vec<NodeId>,
}

/// One read from one node.
struct FinalRead {
    /// Its index among the workload's reads.
    id: usize,
    invocation: Invocation,
    target: Target,
    pages: u64,
    /// What went wrong with the last attempt.
    failure: Option<ReadFailure>,
}

#[derive(Clone)]
enum ReadFailure {
    Error(Answer),
    /// It was answered, but acknowledged writes were not there yet.
    Incomplete,
}

impl FinalReads {
    /// The final reads after a load of this many operations.
    pub(crate) fn after_load(generator: &dyn Generator, system: &System, operations: u64) -> FinalReads {
        FinalReads::from_reads(generator.final_reads(), system, operations)
    }

    /// These reads, each from the nodes that the driver chooses.
    pub(crate) fn from_reads(reads: Vec<Invocation>, system: &System, max_pages: u64) -> FinalReads {
        FinalReads::new(reads, |read| system.driver.final_targets(read, system.info().serving_nodes()), max_pages)
    }

    /// The reads that a workload needs before anything changes.
    pub(crate) fn before_load(generator: &dyn Generator) -> FinalReads {
        FinalReads::new(generator.initial_operations(), |_| vec![Target::Leader], 0)
    }

    fn new(reads: Vec<Invocation>, targets: impl Fn(&Invocation) -> Vec<Target>, max_pages: u64) -> FinalReads {
        let on_nodes = |(id, invocation): (usize, &Invocation)| {
            let read = |target| FinalRead { id, invocation: invocation.clone(), target, pages: 0, failure: None };
            targets(invocation).into_iter().map(read).collect::<Vec<FinalRead>>()
        };
        let pending: Vec<FinalRead> = reads.iter().enumerate().flat_map(on_nodes).collect();
        FinalReads {
            answered: vec![false; reads.len()],
            sent: pending.len() as u64,
            complete: 0,
            pending,
            max_pages,
            stopped: Vec::new(),
        }
    }

    /// The next reads to send. Empty once more attempts would add nothing.
    pub(crate) fn batch(&self, every_node: bool) -> Vec<(Invocation, Target)> {
        let is_stopped =
            |target| matches!(target, Target::Node(node) | Target::Only(node) if self.stopped.contains(&node));
        let must_answer = |read: &FinalRead| every_node && !read.was_redirected() && !is_stopped(read.target);
        let is_needed = |read: &FinalRead| (!self.answered[read.id] || must_answer(read)) && read.may_repeat();
        if !self.pending.iter().any(is_needed) {
            return Vec::new();
        }
        self.sendable().map(|read| (read.invocation.clone(), read.target)).collect()
    }

    /// While other reads make progress, those that have failed wait: a silent node would slow each
    /// batch down to the client's timeout.
    fn sendable(&self) -> impl Iterator<Item = &FinalRead> {
        let has_fresh = self.pending.iter().any(|read| read.failure.is_none());
        self.pending.iter().filter(move |read| read.is_sendable(has_fresh))
    }

    /// Records the answers to the last [`batch`](FinalReads::batch), and returns whether any read
    /// made progress.
    pub(crate) fn record(&mut self, answers: Vec<Option<Answer>>, generator: &dyn Generator) -> bool {
        let has_fresh = self.pending.iter().any(|read| read.failure.is_none());
        let mut answers = answers.into_iter();
        let mut progress = false;
        let mut waiting = Vec::new();
        let mut failed = Vec::new();
        for mut read in std::mem::take(&mut self.pending) {
            let Some(answer) = read.is_sendable(has_fresh).then(|| answers.next().flatten()).flatten() else {
                waiting.push(read);
                continue;
            };
            if !answer.is_ok() && !workload::custom::is_refusal(&read.invocation, &answer) {
                failed.push(FinalRead { failure: Some(ReadFailure::Error(answer)), ..read });
                continue;
            }
            match generator.follow_up(&read.invocation, &answer) {
                Some(next) if next == read.invocation || read.pages > self.max_pages => {
                    failed.push(FinalRead { failure: Some(ReadFailure::Incomplete), ..read });
                    continue;
                }
                Some(next) => {
                    read.invocation = next;
                    read.pages += 1;
                    read.failure = None;
                    waiting.push(read);
                }
                None => (self.answered[read.id], self.complete) = (true, self.complete + 1),
            }
            progress = true;
        }
        // The latest failures move to the end of the queue, so that every read gets its turn.
        self.pending = waiting.into_iter().chain(failed).collect();
        progress
    }

    /// Whether the next batch repeats failed reads.
    pub(crate) fn is_retry(&self) -> bool {
        self.pending.iter().all(|read| read.failure.is_some())
    }

    /// The outcome of the reads.
    pub(crate) fn summary(&self) -> FinalReadsRecord {
        let mut nodes: BTreeMap<NodeId, NodeFailure> = BTreeMap::new();
        for read in self.pending.iter().filter(|read| self.answered[read.id] && !read.was_redirected()) {
            let Target::Only(node) = read.target else { continue };
            let failure =
                nodes.entry(node).or_insert(NodeFailure { node: node.0, refused: true, ..NodeFailure::default() });
            failure.reads += 1;
            if read.failure.is_some() || failure.error.is_empty() {
                failure.error = read.error();
            }
            failure.refused &=
                matches!(&read.failure, Some(ReadFailure::Error(answer)) if is_refusal(answer.completion.error));
        }
        let unanswered = self.pending.iter().filter(|read| !self.answered[read.id]);
        let error = unanswered.min_by_key(|read| read.failure.is_none() || read.was_redirected()).map(FinalRead::error);
        FinalReadsRecord {
            sent: self.sent,
            complete: self.complete,
            reads: self.answered.len() as u64,
            unanswered: self.answered.iter().filter(|answered| !**answered).count() as u64,
            error: error.unwrap_or_default(),
            nodes: nodes.into_values().collect(),
            failed: self.failed_reads(),
        }
    }

    /// The unanswered reads that the system is to blame for. A response that was not understood may be
    /// a mistake in the plan, and a restart may end the session of an audit.
    fn failed_reads(&self) -> Vec<FailedRead> {
        let untried = BTreeSet::from_iter(self.pending.iter().filter(|it| it.failure.is_none()).map(|it| it.id));
        let mut failed = BTreeMap::new();
        for read in self.pending.iter().filter(|read| !self.answered[read.id] && !untried.contains(&read.id)) {
            let Some(ReadFailure::Error(answer)) = &read.failure else { continue };
            let error = answer.completion.error;
            if error.is_bad_response()
                || is_unauthorized(&answer.completion)
                || read.was_redirected()
                || !read.may_repeat()
            {
                continue;
            }
            let key = read.invocation.request.key;
            let text = describe_argument(&read.invocation);
            let response = ErrorResponse::from_answer(answer);
            let record =
                FailedRead { key, text: text.clone(), error: read.error(), response, is_refused: is_refusal(error) };
            failed.entry((key, text)).or_insert(record);
        }
        failed.into_values().collect()
    }
}

/// What a read asks for, beside its key. A poll is named by its log.
fn describe_argument(read: &Invocation) -> String {
    let body = read.body.recorded();
    if read.request.function == Function::Poll
        && let [step] = body.items()
        && let [_, offsets] = step.items()
        && let [(log, _)] = offsets.pairs()
    {
        return excerpt(&format!("log {log}"));
    }
    if body.is_nil() { String::new() } else { excerpt(&body.to_string()) }
}

impl FinalRead {
    fn is_sendable(&self, has_fresh: bool) -> bool {
        self.may_repeat() && (self.failure.is_none() || !has_fresh)
    }

    /// A step of a scenario that may have changed something is not sent twice.
    fn may_repeat(&self) -> bool {
        let may_have_happened =
            matches!(&self.failure, Some(ReadFailure::Error(answer)) if answer.completion.outcome == Outcome::Info);
        let is_step = self.invocation.object == workload::scenario::OBJECT;
        !(may_have_happened && is_step && self.invocation.request.function == Function::Submit)
    }

    /// Whether the node refused the read because it is not the leader.
    fn was_redirected(&self) -> bool {
        matches!(&self.failure, Some(ReadFailure::Error(answer)) if answer.completion.error == ErrorKind::NoLeader)
    }

    fn error(&self) -> String {
        match &self.failure {
            Some(ReadFailure::Error(answer)) => describe_error(answer),
            Some(ReadFailure::Incomplete) => {
                format!("`{}` returns nothing more, although more was acknowledged", self.invocation.value())
            }
            None => "not sent, because earlier reads took all the time".into(),
        }
    }
}

/// The client's error text, or else the kind of the error.
pub(crate) fn describe_error(answer: &Answer) -> String {
    const MAX_CHARACTERS: usize = 300;
    let text = plan::secret::redact(answer.body.recorded().error_message().unwrap_or(answer.completion.error.name()));
    text.chars().take(MAX_CHARACTERS).collect()
}

#[cfg(test)]
mod tests {
    use base::Seed;
    use history::{Completion, Datum, Request};
    use workload::register::{Options, Register};

    use super::*;

    /// One key on two nodes, after these answers to the first batch.
    fn after(answers: [Completion; 2]) -> FinalReads {
        let mut reads =
            FinalReads::new(vec![Request::read(0).into()], |_| NodeId::all(2).map(Target::Only).collect(), 0);
        reads.record(answers.map(|answer| Some(answer.into())).to_vec(), &Register::new(Seed(1), &Options::default()));
        reads
    }

    #[test]
    fn a_poll_is_named_by_its_log() {
        let step = ["poll".into(), Datum::map([(2u32, Datum::Integer(48))])].into();
        let poll = Invocation::new("log", Function::Poll, 0, Datum::list([step]));
        assert_eq!(describe_argument(&poll), "log 2");
    }

    #[test]
    fn a_silent_node_is_retried_and_named() {
        let reads = after([Completion::ok(1), Completion::info(ErrorKind::Timeout)]);
        assert_eq!(reads.batch(true), [(Request::read(0).into(), Target::Only(NodeId(1)))]);
        assert_eq!(reads.batch(false), []);
        let summary = reads.summary();
        assert_eq!(summary.unanswered, 0);
        assert_eq!(summary.nodes, [NodeFailure { node: 1, reads: 1, error: "timeout".into(), refused: false }]);
    }

    #[test]
    fn a_follower_may_point_to_the_leader_only_if_some_node_answers() {
        let redirect = Completion::fail(ErrorKind::NoLeader);
        let reads = after([Completion::ok(1), redirect]);
        assert_eq!((reads.batch(true).len(), reads.summary().nodes.len()), (0, 0));
        let reads = after([redirect, redirect]);
        assert_eq!((reads.batch(true).len(), reads.summary().unanswered), (2, 1));
    }
}
