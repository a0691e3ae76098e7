//! Decides on a trial that is not legal at first sight.
//!
//! It gets time to come right. Then it is compared with new serial runs that have had as much time, with
//! and without a pause between their requests. Fresh objects wait side by side. Any other trial is
//! watched before the next execution destroys it, and its serial runs wait for as long as it has changed.

use std::collections::BTreeSet;
use std::time::Duration;

use super::schedule::Schedule;
use super::{Engine, LINGER, Reset, Subject, Violation};
use crate::engine::abort::ApiResult;
use crate::engine::judging::evidence::{Evidence, StateEvidence};
use crate::engine::judging::model::{Execution, NEVER, ONCE, Order, SerialModel};
use crate::engine::judging::repeats;
use crate::engine::judging::state::{FieldId, STATUS, TAG};
use crate::engine::judging::verdict::{UndecidedReason, Verdict};

/// The least pause between the requests of a slow serial run.
const SLOW_PAUSE: Duration = Duration::from_secs(1);
/// So many serial runs show a value that one in ten has by chance, but for 2 times in 1000. A number
/// that is off is seldom chance.
const RUNS_AGAINST_CHANCE: usize = 60;
const RUNS_AGAINST_CHANCE_OF_NUMBER: usize = 12;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Sighting {
    First,
    /// The same schedule has just been wrong.
    Second,
    /// It has been wrong in an earlier run, which has also shown what is noise.
    OfSuspect,
}

pub(super) enum Decision {
    Legal,
    Undecided(UndecidedReason),
    /// Its request was refused in words, so the same trial needs a retry.
    MustRetry,
    /// It may be chance, so it counts only if it comes again.
    SendAgain(Box<Evidence>),
    Illegal {
        evidence: Box<Evidence>,
        waited: Option<Duration>,
    },
}

/// The trials that are still wrong, while they get their time.
#[derive(Default)]
pub(super) struct Watch {
    pub trials: Vec<Execution>,
    /// The serial runs that wait beside them.
    beside: Vec<Execution>,
    waited: Duration,
    /// How long they went on changing.
    pub changing: Duration,
    /// The fields that count reads, or time.
    pub unsteady: BTreeSet<String>,
}

impl Decision {
    /// For a verdict that needs no further run.
    fn new(verdict: Verdict, waited: Option<Duration>) -> Decision {
        match verdict {
            Verdict::Legal => Decision::Legal,
            Verdict::Undecided(why) => Decision::Undecided(why),
            Verdict::MustRetry => Decision::MustRetry,
            Verdict::Illegal(evidence) => Decision::Illegal { evidence, waited },
            Verdict::Needs(_) => unreachable!("the callers send what the judge needs"),
        }
    }
}

impl<S: Subject> Engine<S> {
    /// Confirms the first of these executions that stays wrong. They are of fresh objects, and were
    /// acknowledged during faults.
    pub async fn confirm_acknowledged(&mut self, trials: Vec<Execution>) -> ApiResult<()> {
        if let Some(Verdict::Illegal(evidence)) = trials.first().map(|trial| self.verdict(trial)) {
            self.shows_by_chance(&evidence).await?;
        }
        let watch = self.watch_side_by_side(trials, &[ONCE.into()]).await?;
        if let Decision::Illegal { evidence, waited } = self.compare_with_care(&watch, Sighting::First).await? {
            let schedule = Schedule::InTurn { order: ONCE.into(), pause: Duration::ZERO };
            self.report.violations.push(Violation { schedule, evidence: *evidence, waited });
        }
        Ok(())
    }

    pub(super) async fn decide(
        &mut self,
        mut trial: Execution,
        schedule: &Schedule,
        sighting: Sighting,
    ) -> ApiResult<Decision> {
        match self.verdict(&trial) {
            Verdict::Illegal(_) | Verdict::Needs(_) if self.was_repaired(&trial) => return Ok(Decision::Legal),
            // A fresh run decides on it, should it clear the known one.
            Verdict::Illegal(evidence) if self.pacing.reset == Reset::Undo && self.is_like_known(&evidence) => {
                return Ok(Decision::Illegal { evidence, waited: None });
            }
            Verdict::Illegal(_) | Verdict::Needs(_) => {}
            verdict => return Ok(Decision::new(verdict, None)),
        }
        let mut watch = Watch::default();
        if self.pacing.reset != Reset::FreshObjects {
            watch = self.watch(vec![trial], Vec::new()).await?;
            let Some(watched) = watch.trials.first_mut() else { return Ok(Decision::Legal) };
            self.subject.read_pages(watched).await?;
            trial = watched.clone();
        }
        if sighting == Sighting::OfSuspect {
            return match self.decide_in_same_start(&watch, schedule).await? {
                Some(decision) => Ok(decision),
                None => self.compare_with_care(&watch, sighting).await,
            };
        }
        let evidence = match self.verdict_with_repeats(&trial).await? {
            Verdict::Illegal(evidence) if !self.is_like_known(&evidence) => evidence,
            verdict => return Ok(Decision::new(verdict, None)),
        };
        if sighting == Sighting::First && self.must_come_again(&evidence).await? {
            return Ok(Decision::SendAgain(evidence));
        }
        if self.pacing.reset == Reset::FreshObjects {
            if self.shows_by_chance(&evidence).await? {
                return Ok(Decision::Legal);
            }
            watch = self.watch_side_by_side(vec![trial], &orders_of(&evidence)).await?;
        }
        self.compare_with_care(&watch, sighting).await
    }

    fn was_repaired(&self, trial: &Execution) -> bool {
        self.repaired.iter().any(|state| trial.state.differences(state, &self.model.masks).is_empty())
    }

    fn is_like_known(&self, evidence: &Evidence) -> bool {
        let parts = evidence.wrong_parts();
        (self.is_known)(evidence) || self.report.violations.iter().any(|it| it.evidence.wrong_parts() == parts)
    }

    /// A wrong outcome stands only beside two runs of each order, which show what is noise.
    async fn verdict_with_repeats(&mut self, trial: &Execution) -> ApiResult<Verdict> {
        loop {
            let verdict = self.verdict(trial);
            let next = match &verdict {
                Verdict::Needs(order) => Some(order.clone()),
                Verdict::Illegal(it) => orders_of(it).into_iter().find(|order| self.model.runs_of(order).count() < 2),
                _ => None,
            };
            let Some(order) = next else { return Ok(verdict) };
            let count = self.model.runs_of(&order).count() + 1;
            self.run_in_turn(&[order], count).await?;
        }
    }

    /// A slow background job may have met this one trial, and would not come again while we wait. Where
    /// each run costs a start, a second trial is also the cheapest test for chance.
    async fn must_come_again(&mut self, evidence: &Evidence) -> ApiResult<bool> {
        if self.pacing.reset == Reset::NewStart {
            return Ok(true);
        }
        let Evidence::State(evidence @ StateEvidence { effect: None, .. }) = evidence else { return Ok(false) };
        let is_of_rows = evidence.trial.state.is_of_rows();
        if !is_of_rows {
            self.run_in_turn(&[NEVER.into()], 1).await?;
        }
        let effects = self.model.effects();
        let is_direct = |field: &FieldId| {
            if is_of_rows {
                self.model.states().any(|state| state.view(&field.view).is_some())
            } else {
                field.field == STATUS || effects.contains(field)
            }
        };
        let is_indirect = !evidence.wrong_fields().iter().any(is_direct);
        Ok(is_indirect && !std::mem::replace(&mut self.has_seen_indirect, true))
    }

    /// Repeats the serial runs, and returns whether one has the same state: a payment may be declined
    /// now and then, whatever else happens.
    async fn shows_by_chance(&mut self, evidence: &Evidence) -> ApiResult<bool> {
        let Evidence::State(StateEvidence { trial, orders, .. }) = evidence else { return Ok(false) };
        let fields = self.model.differences(&trial.state, orders);
        let runs = fields.iter().map(|field| self.runs_against_chance(trial, field)).min().unwrap_or(0);
        for count in 1..=runs / orders.len() {
            self.run_in_turn(orders, count).await?;
            if self.model.differences(&trial.state, orders).is_empty() {
                let masked = fields.iter().map(FieldId::name).filter(|name| self.model.masks.contains(name));
                self.report.random_fields.extend(masked);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn runs_against_chance(&self, trial: &Execution, field: &FieldId) -> usize {
        let values = [trial, &self.model.runs[0]].map(|execution| execution.state.show(field));
        let is_sent = values.iter().any(|it| it.contains(TAG)) || self.rules.updated_fields.contains(&field.name());
        if field.field == STATUS || is_sent {
            0
        } else if values[0].parse::<f64>().is_ok() && self.model.effects().contains(field) {
            RUNS_AGAINST_CHANCE_OF_NUMBER
        } else {
            RUNS_AGAINST_CHANCE
        }
    }

    /// New serial runs wait just as long and are read at the same times, so that background jobs and shared
    /// values affect all.
    async fn watch_side_by_side(&mut self, trials: Vec<Execution>, orders: &[Order]) -> ApiResult<Watch> {
        let slow = trials.iter().map(Execution::duration).fold(SLOW_PAUSE, Duration::max);
        // All objects exist before any is deleted, so that no two get the same id.
        let mut prepared = Vec::new();
        for order in orders {
            for pause in [Duration::ZERO, Duration::ZERO, if order.len() > 1 { slow } else { Duration::ZERO }] {
                prepared.push((self.subject.prepare().await?, order, pause));
            }
        }
        let mut beside = Vec::new();
        for (mut run, order, pause) in prepared {
            // A trial was read at once too, which may have filled a cache.
            self.send_in_turn(&mut run, order, pause, self.pacing.lag).await?;
            beside.push(run);
        }
        self.watch(trials, beside).await
    }

    async fn watch(&mut self, trials: Vec<Execution>, beside: Vec<Execution>) -> ApiResult<Watch> {
        let first_states = Vec::from_iter(trials.iter().map(|trial| trial.state.clone()));
        let lag = self.pacing.lag;
        let mut watch = Watch { trials, beside, waited: lag, changing: lag, unsteady: BTreeSet::new() };
        for (round, wait) in self.pacing.waits.clone().into_iter().enumerate() {
            self.subject.wait(wait).await?;
            watch.waited += wait;
            self.look_again(&mut watch, round == 0).await?;
            let mut serial = if watch.beside.is_empty() { self.model.clone() } else { self.model_beside(&watch) };
            serial.masks.extend(watch.unsteady.iter().cloned());
            watch.trials.retain(|trial| !matches!(self.judge(&serial).verdict(trial), Verdict::Legal));
            if watch.trials.is_empty() {
                // After a fault, one state may or may not have a task that repairs it.
                if self.rules.kind.is_race() && watch.changing > lag {
                    self.repaired.extend(first_states);
                }
                break;
            }
        }
        Ok(watch)
    }

    async fn look_again(&mut self, watch: &mut Watch, is_first_round: bool) -> ApiResult<()> {
        let is_side_by_side = !watch.beside.is_empty();
        if is_side_by_side {
            watch.unsteady.clear();
        }
        for run in &mut watch.beside {
            self.subject.observe(run).await?;
        }
        for trial in &mut watch.trials {
            let mut earlier = trial.state.clone();
            self.subject.observe(trial).await?;
            if trial.state == earlier {
                continue;
            }
            watch.changing = watch.waited;
            if !is_side_by_side {
                // Its serial runs will be as old, so only what a read changes is noise.
                earlier = trial.state.clone();
                self.subject.observe(trial).await?;
            } else if is_first_round {
                continue;
            }
            watch.unsteady.extend(earlier.unstable_fields(&trial.state));
        }
        Ok(())
    }

    fn model_beside(&self, watch: &Watch) -> SerialModel {
        let mut model = SerialModel::with_masks(&(&self.model.masks | &watch.unsteady));
        watch.beside.iter().for_each(|run| model.add(run.clone()));
        model
    }

    /// Adds serial runs until one is like the first trial, or none is left that could be.
    pub(super) async fn compare_with_care(&mut self, watch: &Watch, sighting: Sighting) -> ApiResult<Decision> {
        let Some(trial) = watch.trials.first() else { return Ok(Decision::Legal) };
        let mut serial = self.model_beside(watch);
        loop {
            let verdict = self.judge(&serial).verdict(trial);
            let next = match &verdict {
                Verdict::Needs(order) => Some((order.clone(), Duration::ZERO)),
                Verdict::Illegal(evidence) => self.next_careful_run(evidence, watch, sighting),
                _ => None,
            };
            let Some((order, pause)) = next else { return Ok(Decision::new(verdict, Some(watch.waited))) };
            let mut run = self.serial_run(&order, pause, watch.changing).await?;
            self.subject.read_pages(&mut run).await?;
            // What differs between equal runs before and after the trial has drifted, such as an age in seconds.
            for earlier in self.quick_runs_like(&run, watch) {
                serial.masks.extend(earlier.state.unstable_fields(&run.state));
            }
            serial.add(run);
        }
    }

    fn quick_runs_like<'a>(&'a self, run: &'a Execution, watch: &Watch) -> impl Iterator<Item = &'a Execution> {
        let is_comparable = run.pause.is_zero() && watch.changing == self.pacing.lag;
        self.model.runs_of(&run.order).take(usize::from(is_comparable))
    }

    /// Each order gets a slow run and a repeat. For a suspect each may cost a start, and it has had both
    /// already. So it gets them only for its workers, and for values that may be random in each start.
    fn next_careful_run(&self, evidence: &Evidence, watch: &Watch, sighting: Sighting) -> Option<(Order, Duration)> {
        let (trial, serial) = evidence.executions()?;
        let is_of_suspect = sighting == Sighting::OfSuspect;
        let lacks_slow_run = |order: &Order| order.len() > 1 && serial.runs_of(order).all(|run| run.pause.is_zero());
        if let Some(order) = orders_of(evidence).into_iter().find(lacks_slow_run)
            && (!is_of_suspect || watch.changing > LINGER)
        {
            return Some((order, SLOW_PAUSE.max(watch.changing).max(trial.duration())));
        }
        let is_single = |run: &Execution| {
            let equal_runs = serial.runs_of(&run.order).filter(|other| other.pause == run.pause);
            equal_runs.chain(self.quick_runs_like(run, watch)).count() == 1
        };
        let pages = StateEvidence::of_pages(trial, serial);
        let is_in_doubt = |index: usize| match evidence {
            _ if !is_of_suspect => serial.runs[index].pause.is_zero(),
            Evidence::State(state) if repeats::is_in_doubt(state, index) => true,
            _ => index < pages.serial.runs.len() && repeats::is_in_doubt(&pages, index),
        };
        let (_, run) = serial.runs.iter().enumerate().find(|(index, run)| is_single(run) && is_in_doubt(*index))?;
        Some((run.order.clone(), run.pause))
    }
}

fn orders_of(evidence: &Evidence) -> Vec<Order> {
    let runs = evidence.executions().into_iter().flat_map(|(_, serial)| serial.one_of_each_order());
    runs.map(|run| run.order.clone()).collect()
}
