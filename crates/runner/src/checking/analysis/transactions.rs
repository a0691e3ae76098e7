//! Measures the transactions of scenarios, from the marks that users leave in the history.
//!
//! Each pass through a transaction becomes an [`Operation`] whose latency is the time of the pass. Its key
//! follows those of the steps, so objectives and charts treat a transaction as one more step.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{Time, mix};
use history::event::{Event, EventKind, Events, Value};
use history::{Completion, ErrorKind, Operation, Outcome, Phase, Request};
use measure::{Span, StepMetrics};
use sut::RunError;
use workload::StepName;
use workload::scenario::{BEGINS_TRANSACTIONS, TRANSACTION_TIMES, Transaction};

use super::StoredRun;
use crate::plan::step_names::step_label;

/// Beyond so many passes, only a sample of them is kept.
const MAX_KEPT_PASSES: usize = 200_000;

/// The measurements of all transactions.
#[derive(Default)]
pub(super) struct TransactionStats {
    /// By key.
    pub metrics: BTreeMap<u32, StepMetrics>,
    /// The passes that were not refused, or an even sample of them.
    pub passes: Vec<Operation>,
    /// By key: how long each pass had taken that the end of the load has cut off.
    pub cut_off: BTreeMap<u32, Vec<Duration>>,
    /// The sample has one of `2^halvings` passes.
    halvings: u32,
}

impl StoredRun {
    pub(super) fn transactions(&self) -> &[Transaction] {
        self.plan.load.generator.sessions().map_or(&[], |sessions| sessions.transactions())
    }

    /// The name of the step or the transaction with this key.
    pub(super) fn name_of_key(&self, key: u32) -> &StepName {
        self.steps.get(key as usize).unwrap_or_else(|| &self.transactions()[key as usize - self.steps.len()].name)
    }

    /// The passes that are kept. There are none before [`measure_transactions`](Self::measure_transactions).
    pub(super) fn passes(&self) -> impl Iterator<Item = Operation> {
        self.transaction_stats.get().into_iter().flat_map(|stats| stats.passes.iter().copied())
    }

    /// How many of so many passes would be kept.
    pub(super) fn sampled_passes(&self, count: u64) -> u64 {
        count >> self.transaction_stats.get().map_or(0, |stats| stats.halvings)
    }

    pub(super) fn measure_transactions(&self) -> Result<&TransactionStats, RunError> {
        let mut reader = PassReader::new(&self.steps, self.transactions(), self.span());
        if !self.transactions().is_empty() {
            self.visit_events(&|it| it.phase == Phase::Load, &mut |events| reader.add(events))?;
            self.operations().never_sent().for_each(|operation| reader.add_never_sent(&operation));
        }
        Ok(self.transaction_stats.get_or_init(|| reader.finish()))
    }
}

impl TransactionStats {
    fn add(&mut self, pass: Operation) {
        let metrics = self.metrics.entry(pass.request.key).or_default();
        // A refused pass has not sent all its requests, so its time would flatter.
        if pass.completion.outcome == Outcome::Fail && pass.completion.is_answer() {
            return metrics.outcomes.count(&pass);
        }
        metrics.count(&pass);
        let is_kept = |pass: &Operation, halvings| mix(pass.due.0, pass.process.0.into()).trailing_zeros() >= halvings;
        self.passes.extend(is_kept(&pass, self.halvings).then_some(pass));
        if self.passes.len() > MAX_KEPT_PASSES {
            self.halvings += 1;
            self.passes.retain(|pass| is_kept(pass, self.halvings));
        }
    }
}

/// Pairs the marks of each process.
struct PassReader<'a> {
    transactions: &'a [Transaction],
    first_key: usize,
    /// The indices of the transactions around each step, by the step's label.
    around: BTreeMap<String, Vec<usize>>,
    span: Span,
    /// For each process, its passes by the index of their transaction.
    open: BTreeMap<u32, BTreeMap<usize, OpenPass>>,
    stats: TransactionStats,
}

#[derive(Clone, Copy)]
struct OpenPass {
    began: Time,
    /// Its time so far, and since when that has been running. It does not run while the user pauses.
    time: Duration,
    running_since: Time,
    /// How a request was refused, if one was. The user may go on, and still meet an error.
    refusal: Option<Completion>,
}

enum PassState {
    Open,
    /// With its time and its outcome.
    Ended(Duration, Completion),
    /// It counts only for the objectives that it has already missed.
    CutOff,
}

impl OpenPass {
    fn count_time_until(&mut self, now: Time) {
        self.time += now.since(std::mem::replace(&mut self.running_since, now));
    }

    /// Its state if the user has left it, and no response has marked its end.
    fn without_end(self) -> PassState {
        self.refusal.map_or(PassState::CutOff, |refusal| PassState::Ended(Duration::ZERO, refusal))
    }
}

impl<'a> PassReader<'a> {
    fn new(steps: &[StepName], transactions: &'a [Transaction], span: Span) -> PassReader<'a> {
        let mut around = BTreeMap::<String, Vec<usize>>::new();
        for (index, transaction) in transactions.iter().enumerate() {
            for step in &steps[transaction.steps.clone()] {
                around.entry(step_label(step)).or_default().push(index);
            }
        }
        let stats = TransactionStats::default();
        PassReader { transactions, first_key: steps.len(), around, span, open: BTreeMap::new(), stats }
    }

    fn add(&mut self, events: &Events) {
        for event in events.iter() {
            let Some(process) = event.process() else { continue };
            self.count_time(process, event);
            match event.kind() {
                EventKind::Invoke => self.begin(process, event),
                EventKind::Ok if event.value().get("wrong").is_none() => self.complete(process, event),
                _ => self.fail(process, event),
            }
        }
    }

    /// Requests count for the time of a pass, and so does the pause before each further try of a poll.
    fn count_time(&mut self, process: u32, event: Event<'_>) {
        let (Some(passes), Some(now)) = (self.open.get_mut(&process), event.time().map(Time)) else { return };
        let number_of_try = event.value().get("try").and_then(|tries| tries.items().next()?.integer());
        let ends_pause = event.kind() == EventKind::Invoke && number_of_try <= Some(1);
        for pass in passes.values_mut() {
            if ends_pause {
                pass.running_since = now;
            }
            pass.count_time_until(now);
        }
    }

    fn begin(&mut self, process: u32, event: Event<'_>) {
        let names = event.value().get(BEGINS_TRANSACTIONS);
        if names.is_none() && !self.open.contains_key(&process) {
            return;
        }
        let around = event.value().get("step").and_then(|step| self.around.get(step.word()?));
        let transactions = self.transactions;
        let begins = |index: &usize| {
            let is_its_name = |name: Value<'_>| name.word() == Some(&transactions[*index].name.step);
            names.is_some_and(|names| names.items().any(is_its_name))
        };
        let (begun, continued): (Vec<usize>, Vec<usize>) = around.into_iter().flatten().copied().partition(begins);
        // A pass whose last request was refused has no mark at its end.
        self.close(
            process,
            |index, pass| if continued.contains(&index) { PassState::Open } else { pass.without_end() },
        );
        let Some(began) = event.time().map(Time).filter(|sent| self.span.contains(*sent)) else { return };
        for index in begun {
            let pass = OpenPass { began, time: Duration::ZERO, running_since: began, refusal: None };
            self.open.entry(process).or_default().insert(index, pass);
        }
    }

    fn complete(&mut self, process: u32, event: Event<'_>) {
        let Some(times) = event.value().get(TRANSACTION_TIMES) else { return };
        let transactions = self.transactions;
        self.close(process, |index, pass| {
            let name = &transactions[index].name.step;
            // A key that looks like a number is read as one.
            let is_its_name =
                |key: Value<'_>| key.word() == Some(name) || key.integer().is_some_and(|it| name.parse() == Ok(it));
            let Some(nanos) = times.pairs().find(|(key, _)| is_its_name(*key)).and_then(|(_, time)| time.integer())
            else {
                return PassState::Open;
            };
            PassState::Ended(Duration::from_nanos(nanos as u64), pass.refusal.unwrap_or(Completion::ok(0)))
        });
    }

    /// An error or a failed check ends all transactions that the user is in.
    fn fail(&mut self, process: u32, event: Event<'_>) {
        let kind = event.error().word().and_then(|text| text.split(':').next());
        let known = ErrorKind::ALL.iter().copied().find(|known| Some(known.name()) == kind);
        let completion = Completion::fail(known.unwrap_or(ErrorKind::Unexpected));
        if !completion.is_answer() {
            return self.close(process, |_, _| PassState::Ended(Duration::ZERO, completion));
        }
        for pass in self.open.get_mut(&process).into_iter().flat_map(BTreeMap::values_mut) {
            pass.refusal = Some(completion);
        }
    }

    /// Records the passes of a process that have ended, and keeps those that are still open.
    fn close(&mut self, process: u32, state: impl Fn(usize, OpenPass) -> PassState) {
        for (index, pass) in self.open.remove(&process).unwrap_or_default() {
            match state(index, pass) {
                PassState::Open => _ = self.open.entry(process).or_default().insert(index, pass),
                PassState::Ended(time, end) => self.record(process, index, (pass.began, pass.began + time), end),
                PassState::CutOff => {
                    self.stats.cut_off.entry((self.first_key + index) as u32).or_default().push(pass.time)
                }
            }
        }
    }

    fn finish(mut self) -> TransactionStats {
        while let Some(&process) = self.open.keys().next() {
            self.close(process, |_, pass| pass.without_end());
        }
        self.stats
    }

    /// An iteration that was never sent has missed the transactions with which it would have begun.
    fn add_never_sent(&mut self, operation: &Operation) {
        let is_counted = operation.phase == Phase::Load && self.span.contains(operation.due);
        for (index, transaction) in self.transactions.iter().enumerate() {
            if is_counted && transaction.steps.contains(&(operation.request.key as usize)) {
                self.record(operation.process.0, index, (operation.due, operation.due), operation.completion);
            }
        }
    }

    fn record(&mut self, process: u32, index: usize, times: (Time, Time), completion: Completion) {
        let request = Request::read((self.first_key + index) as u32);
        self.stats.add(Operation::new(process, request, times, completion));
    }
}
