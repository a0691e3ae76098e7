//! The only phase of a trial: chooses one operation of each kind, and sends them one at a time.
//! Then it looks for a write, so that the history shows whether the plan can read what it writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::Time;
use history::{Answer, Datum, Function, Invocation, Outcome, Phase};
use load::{Stage, Work};
use proto::Target;
use sut::RunError;
use workload::scenario::Sessions;
use workload::{Access, Continuation, Generator, PROBE_SPACING};

use super::PhaseRunner;
use super::late_writes::Backoff;
use crate::backend::interface::Stages;
use crate::checking::history_check::HistoryChecker;
use crate::plan::tap::{Exchange, Tap};
use crate::reading::sessions;
use crate::run_folder::folder::Folder;

pub(super) mod node_calls;

/// For how long after the start an operation is retried: a cluster may still be electing a leader.
const RETRY_SPAN: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// A workload whose operations depend on responses is followed for at most this many.
const MAX_SESSION_OPERATIONS: usize = 100;

/// How a trial waits for a write to appear.
pub(crate) struct ReadBack {
    checker: HistoryChecker,
    folder: Folder,
    timeout: Duration,
}

impl ReadBack {
    fn misses_writes(&self) -> bool {
        self.checker.unread_writes_of_trial(self.folder.path()).is_some()
    }
}

impl PhaseRunner<'_> {
    /// `None` if the plan has no reads of its own that return what was written.
    pub(super) fn read_back(&self) -> Option<ReadBack> {
        if !self.checker.expects_read_back() {
            return None;
        }
        let folder = self.folder.clone()?;
        // A write that comes later than the model allows is no mistake in the plan either.
        let lag = if self.model_allows_lag() { self.recovery.timeout } else { RETRY_SPAN };
        let timeout = lag + self.tasks.map_or(Duration::ZERO, |tasks| tasks.within);
        Some(ReadBack { checker: self.checker.clone(), folder, timeout })
    }
}

/// Sends the operations of a trial.
pub(crate) struct TrialSender<'a> {
    generator: &'a mut dyn Generator,
    stages: &'a mut dyn Stages,
    tap: &'a Tap,
    /// The nodes to try, in turn.
    targets: Vec<Target>,
    timeout: Duration,
    retry_until: Time,
    /// Notes to attach to the next exchange.
    notes: Vec<String>,
    /// The keys of the steps that were sent.
    sent_steps: BTreeSet<u32>,
    /// The last write that was acknowledged.
    last_write: Option<Invocation>,
    /// The latest request of each step whose operations are all reads.
    reading_steps: BTreeMap<u32, Invocation>,
    has_failed: bool,
}

/// The kind of an operation: its function, whether it writes, its scenario step, and the user's own name for it.
type OperationKind = (Function, bool, u32, Option<String>);

impl<'a> TrialSender<'a> {
    pub(crate) fn new(
        generator: &'a mut dyn Generator,
        stages: &'a mut dyn Stages,
        tap: &'a Tap,
        targets: Vec<Target>,
        timeout: Duration,
    ) -> Self {
        TrialSender {
            retry_until: stages.now() + RETRY_SPAN,
            generator,
            stages,
            tap,
            targets,
            timeout,
            notes: Vec::new(),
            sent_steps: BTreeSet::new(),
            last_write: None,
            reading_steps: BTreeMap::new(),
            has_failed: false,
        }
    }

    pub(crate) fn send_all(&mut self, read_back: Option<&ReadBack>) -> Result<(), RunError> {
        self.stages.enter("try")?;
        let mut sent = BTreeSet::new();
        if !self.run_setup()? {
            return Ok(());
        }
        for invocation in self.generator.initial_operations() {
            self.send_once(&invocation, &mut sent)?;
        }
        if let Some(sessions) = self.generator.sessions() {
            sessions.scheduled_scenarios().into_iter().try_for_each(|scenario| self.run_scenario(scenario))?;
        } else if self.generator.listens() {
            self.follow_session(&mut sent)?;
        } else {
            for invocation in self.samples() {
                if is_delete(&invocation) {
                    self.wait_for_write(read_back)?;
                }
                self.send(&invocation, true)?;
                sent.insert(self.kind(&invocation));
            }
        }
        self.generator.final_reads().iter().try_for_each(|invocation| self.send_once(invocation, &mut sent))?;
        self.wait_for_write(read_back)
    }

    /// Reads the key of the last write until some write has been seen, or the time is over.
    fn wait_for_write(&mut self, read_back: Option<&ReadBack>) -> Result<(), RunError> {
        let Some(read_back) = read_back else { return Ok(()) };
        let reads = if self.generator.sessions().is_none() {
            let Some(write) = self.last_write.take() else { return Ok(()) };
            self.reads_of(&write)
        } else if read_back.misses_writes() {
            self.reading_steps.values().cloned().collect()
        } else {
            return Ok(());
        };
        let start = self.stages.now();
        let mut backoff = Backoff::until(start + read_back.timeout);
        while !self.has_failed {
            reads.iter().try_for_each(|read| self.send(read, false).map(drop))?;
            let is_seen = !read_back.misses_writes();
            if is_seen && backoff.has_waited() {
                let seconds = self.stages.now().since(start).as_secs_f64();
                self.tap.add_notes(&mut vec![format!("a later read has found a write, after {seconds:.1} s")]);
            }
            if is_seen || !backoff.wait(self.stages)? {
                break;
            }
        }
        Ok(())
    }

    fn reads_of(&self, write: &Invocation) -> Vec<Invocation> {
        if write.request.function != Function::Txn {
            return self
                .generator
                .final_reads()
                .into_iter()
                .filter(|read| read.request.key == write.request.key)
                .collect();
        }
        let keys = write.body.items().iter().filter_map(|step| step.items().get(1));
        let reads = Datum::list(keys.map(|key| ["r".into(), key.clone(), Datum::Nil].into()));
        vec![Invocation::new(write.object, Function::Txn, 0, reads)]
    }

    /// One operation of each kind, writes first, and on one key where the workload allows. Before
    /// them comes a read, because a missing key often has a response of its own.
    fn samples(&mut self) -> Vec<Invocation> {
        let start = self.generator.preload();
        let mut all: Vec<Invocation> =
            (start..start + PROBE_SPACING).map(|index| self.generator.invocation(index, 0)).collect();
        let order = |invocation: &Invocation| match Access::of(invocation) {
            Some(Access::Write) => 0,
            // A delete comes last, so that the read finds the value.
            None if is_delete(invocation) => 3,
            None => 1,
            Some(_) => 2,
        };
        let key = all.iter().min_by_key(|invocation| order(invocation)).map(|first| first.request.key);
        all.sort_by_key(|invocation| (order(invocation), Some(invocation.request.key) != key));
        let mut seen = BTreeSet::new();
        all.retain(|invocation| seen.insert(self.kind(invocation)));
        // A transfer shows only as the difference between two reads.
        let is_read_early = |invocation: &Invocation| invocation.is_plain() || invocation.object == "bank";
        let early_read = all.iter().find(|it| is_read_early(it) && !it.request.function.is_mutation());
        early_read.cloned().into_iter().chain(all).collect()
    }

    /// Acts as one process of a workload whose operations depend on the responses, until one fails.
    fn follow_session(&mut self, sent: &mut BTreeSet<OperationKind>) -> Result<(), RunError> {
        let mut continuation = None;
        for index in 0..MAX_SESSION_OPERATIONS as u64 {
            let invocation = self.generator.invocation(continuation.unwrap_or(index), 0);
            let is_new = sent.insert(self.kind(&invocation));
            let Some(answer) = self.send(&invocation, is_new)? else { break };
            self.generator.on_complete(0, &invocation, &mut answer.clone(), None);
            continuation = self.generator.think_time(0).then;
            if !answer.completion.is_answer() {
                break;
            }
        }
        Ok(())
    }

    /// Runs the setup of scenarios, if there is one. Returns whether it succeeded.
    fn run_setup(&mut self) -> Result<bool, RunError> {
        self.collect_notes();
        let Some(index) = self.generator.sessions_mut().and_then(Sessions::begin_setup) else { return Ok(true) };
        let succeeded = self.run_iteration(index, usize::MAX)?;
        let values = self.generator.sessions_mut().map(Sessions::end_setup).unwrap_or_default();
        sessions::share(self.generator, &values);
        Ok(succeeded)
    }

    fn run_scenario(&mut self, (number, name): (usize, String)) -> Result<(), RunError> {
        self.collect_notes();
        self.notes.push(format!("scenario `{name}`"));
        self.generator.sessions_mut().into_iter().for_each(|sessions| sessions.begin_scenario(number));
        self.run_iteration(number as u64, MAX_SESSION_OPERATIONS).map(drop)
    }

    /// Follows the iteration that process 0 has begun, without its pauses except those of polls.
    /// Returns whether all its steps succeeded.
    fn run_iteration(&mut self, index: u64, max_steps: usize) -> Result<bool, RunError> {
        let mut succeeded = true;
        let mut is_over = false;
        for _ in 0..max_steps {
            let mut continuation = self.generator.prepare(index, 0, self.stages.now());
            self.collect_notes();
            if continuation.is_none() {
                let invocation = self.generator.invocation(index, 0);
                let Some(answer) = self.send(&invocation, true)? else { return Ok(false) };
                let step = invocation.request.key as usize;
                let may_fail = self.generator.sessions().is_some_and(|sessions| sessions.continues_on_error(step));
                succeeded &= may_fail || super::setup::failure_reason(&answer).is_none();
                self.generator.on_complete(0, &invocation, &mut answer.clone(), None);
                continuation = Some(self.generator.think_time(0));
            }
            let Continuation { pause, then } = continuation.unwrap_or_default();
            is_over = then.is_none() || self.stages.is_stopped();
            self.collect_notes();
            if is_over {
                break;
            }
            if self.generator.sessions().is_some_and(Sessions::is_polling) {
                self.stages.idle(pause)?;
            }
        }
        self.notes.extend((!is_over).then(|| format!("the trial leaves this scenario after {max_steps} steps")));
        self.tap.add_notes(&mut self.notes);
        Ok(succeeded)
    }

    fn collect_notes(&mut self) {
        self.notes.extend(self.generator.sessions_mut().map(Sessions::take_notes).unwrap_or_default());
    }

    fn kind(&self, invocation: &Invocation) -> OperationKind {
        let step = if self.generator.steps().is_empty() { 0 } else { invocation.request.key };
        let name = workload::custom::name(invocation).map(String::from);
        (invocation.request.function, Access::of(invocation) == Some(Access::Write), step, name)
    }

    fn send_once(&mut self, invocation: &Invocation, sent: &mut BTreeSet<OperationKind>) -> Result<(), RunError> {
        if sent.insert(self.kind(invocation)) { self.send(invocation, true).map(drop) } else { Ok(()) }
    }

    /// Sends an operation, and retries on the next node after a definite failure. Records the
    /// exchange if `is_shown`, or if it gets no answer.
    fn send(&mut self, invocation: &Invocation, is_shown: bool) -> Result<Option<Answer>, RunError> {
        let step = self.generator.steps().get(invocation.request.key as usize).map(|name| name.step.clone());
        let mut exchange = Exchange {
            invocation: invocation.clone(),
            is_repeated: step.is_some() && !self.sent_steps.insert(invocation.request.key),
            step,
            attempts: 0,
            transfers: Vec::new(),
            answer: None,
            notes_before: std::mem::take(&mut self.notes),
            notes_after: Vec::new(),
        };
        loop {
            let batch = [(invocation.clone(), self.targets[0])];
            let work = Work::Invocations { invocations: &batch, within: self.timeout };
            exchange.answer =
                self.stages.run(Stage { phase: Phase::Final, work, drain: self.timeout })?.pop().flatten();
            exchange.transfers = self.tap.take_transfers();
            exchange.attempts += 1;
            let is_round_over = exchange.attempts.is_multiple_of(self.targets.len());
            let is_refused = exchange.answer.as_ref().is_some_and(|it| it.completion.outcome == Outcome::Fail);
            if exchange.is_answered() || !is_refused || (is_round_over && self.stages.now() >= self.retry_until) {
                break;
            }
            self.targets.rotate_left(1);
            self.stages.idle(if is_round_over { RETRY_PAUSE } else { Duration::ZERO })?;
        }
        let answer = exchange.answer.clone();
        self.has_failed |= !exchange.is_answered();
        if Access::of(invocation) == Some(Access::Write) && answer.as_ref().is_some_and(Answer::is_ok) {
            self.last_write = Some(invocation.clone());
        }
        if is_reading_step(invocation) {
            self.reading_steps.insert(invocation.request.key, invocation.clone());
        }
        if is_shown || !exchange.is_answered() {
            self.tap.add_exchange(exchange);
        }
        Ok(answer)
    }
}

fn is_reading_step(invocation: &Invocation) -> bool {
    let operations = invocation.body.get("means").map(Datum::items).unwrap_or_default();
    !operations.is_empty() && operations.iter().all(|operation| operation.get("answer").is_some())
}

fn is_delete(invocation: &Invocation) -> bool {
    invocation.request.function == Function::Write && Access::of(invocation).is_none()
}
