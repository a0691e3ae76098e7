//! Repeats a trial with care: workers get their time, and the pages are read.

use std::collections::BTreeSet;
use std::time::Duration;

use super::experiment::{LINGER, NewIds, StepExperiment};
use super::schedule::{FirstTrial, TrialSchedule};
use super::{faults, races, repeats};
use crate::file::recording::StepId;
use crate::judging::answers::ApiResponse;
use crate::judging::evidence::StateEvidence;
use crate::judging::model::{Execution, Order, SerialModel};
use crate::judging::rows::table_of;
use crate::judging::state::{FieldId, STATUS};
use crate::observing::serial::SLOW_PAUSE;
use crate::output::recorded_finding::RecordedViolation;
use crate::output::suspect::ApiSuspect;
use crate::sending::channel::Sent;

/// A job that runs once a minute may repair what a race has left.
const PERIODIC_JOB_WAIT: Duration = Duration::from_secs(60);

/// Queues often deliver a lost task again after five minutes.
const REDELIVERY_WAIT: Duration = Duration::from_secs(300);

/// One trial, and the serial runs beside it.
struct Examination {
    trial: Execution,
    serial: SerialModel,
    /// How long the trial was watched.
    waited: Duration,
    /// How long it went on changing, which is the time that each serial run gets.
    wait: Duration,
    /// The recorded pages to read, and what they have shown after the trial and after each serial run.
    pages: Vec<StepId>,
    trial_pages: Execution,
    serial_pages: SerialModel,
    /// The lines that the users of the trial have seen, and those of no serial run.
    own_messages: BTreeSet<String>,
}

/// Examines a trial that has left these wrong fields, unless it has none or its bug is known. Returns
/// whether it did.
pub(super) async fn examine_if_new(
    experiment: &mut StepExperiment<'_>,
    schedule: &TrialSchedule,
    model: &SerialModel,
    wrong: &[FieldId],
) -> Sent<bool> {
    let first_sight = ApiSuspect::new(experiment.names(), wrong);
    if wrong.is_empty() || experiment.session.examined_bugs.iter().any(|known| known.explains(&first_sight)) {
        return Ok(false);
    }
    let Some(violation) = examine(experiment, schedule, model).await? else { return Ok(true) };
    let again = violation.evidence.wrong_fields();
    if !again.iter().any(|field| wrong.contains(field)) {
        return Ok(true);
    }
    let suspect = ApiSuspect::new(experiment.names(), &again);
    experiment.session.examined_bugs.push(suspect.clone());
    if experiment.undoes() {
        let trial = FirstTrial {
            schedule: schedule.clone(),
            tables: differing_tables(&violation.evidence),
            masks: violation.evidence.serial.masks,
        };
        experiment.session.record.suspects.push(ApiSuspect { trial: trial.to_json(), ..suspect });
    } else {
        violation.record(experiment.session);
    }
    Ok(true)
}

/// Those in which the trial differs from any serial run.
fn differing_tables(StateEvidence { trial, serial, .. }: &StateEvidence) -> BTreeSet<String> {
    let fields = serial.states().flat_map(|state| trial.state.differences(state, &serial.masks));
    fields.map(|field| table_of(&field.view).into()).collect()
}

/// Undoes nothing. `None` if the trial leaves a legal state.
pub(super) async fn examine_first(
    experiment: &mut StepExperiment<'_>,
    trial: &FirstTrial,
) -> Sent<Option<RecordedViolation>> {
    let replay = &mut *experiment.replay;
    let ignored = replay.file.ignore.len();
    replay.file.ignore.extend(replay.stores.tables().keys().filter(|table| !trial.tables.contains(*table)).cloned());
    let earlier = SerialModel { runs: Vec::new(), masks: trial.masks.clone() };
    experiment.forbid_undo().await;
    let violation = examine(experiment, &trial.schedule, &earlier).await;
    experiment.allow_undo();
    experiment.replay.file.ignore.truncate(ignored);
    violation
}

async fn examine(
    experiment: &mut StepExperiment<'_>,
    schedule: &TrialSchedule,
    earlier: &SerialModel,
) -> Sent<Option<RecordedViolation>> {
    let is_fresh = !experiment.undoes();
    let trial = experiment.send_trial(schedule, NewIds::Recorded).await?;
    let requests = experiment.requests.clone();
    let is_served = !trial.responses.iter().any(ApiResponse::is_inconclusive);
    if !(if schedule.is_race() { is_served } else { trial.fault.is_some() }) {
        return Ok(None);
    }
    let long_wait = match (is_fresh, schedule.is_race()) {
        (false, true) => None,
        (true, false) => Some(REDELIVERY_WAIT.min(experiment.session.recovery_timeout)),
        _ => Some(PERIODIC_JOB_WAIT.min(experiment.session.recovery_timeout)),
    };
    let mut examination = Examination::begin(experiment, trial, &earlier.masks, long_wait).await?;
    if experiment.is_undo_forbidden() {
        examination.read_trial_pages(experiment).await?;
    }
    experiment.session.count_trial();
    let orders = match schedule {
        TrialSchedule::AtOnce(_) => examination.orders_of_race(experiment).await?,
        TrialSchedule::WithFault { .. } => examination.orders_after_fault(experiment).await?,
    };
    let Some(orders) = orders else { return Ok(None) };
    if examination.wait == experiment.lag() {
        examination.mask_drift(earlier);
    }
    record_masks(experiment, &examination.serial);
    let noise = repeats::unsteady_fields(&evidence(&examination.trial_pages, &examination.serial_pages));
    examination.serial_pages.masks.extend(noise);
    let Examination { trial, serial, trial_pages, serial_pages, waited: wait, .. } = examination;
    let [evidence, pages] = [(trial, serial), (trial_pages, serial_pages)].map(|(trial, mut serial)| {
        serial.runs.retain(|run| orders.contains(&run.order));
        StateEvidence { trial, orders: orders.clone(), serial, effect: None }
    });
    let names = experiment.names();
    let violation = RecordedViolation { names, requests, earlier: earlier_steps(experiment), evidence, pages, wait };
    Ok((!violation.evidence.wrong_fields().is_empty()).then_some(violation))
}

impl Examination {
    /// Reads the state of a trial. With `long_wait`, a periodic job or a retry gets the time to repair it.
    async fn begin(
        experiment: &mut StepExperiment<'_>,
        mut trial: Execution,
        masks: &BTreeSet<String>,
        long_wait: Option<Duration>,
    ) -> Sent<Examination> {
        let mut wait = experiment.lag();
        // Where pages are the state, reading them takes the messages away.
        let mut own_messages = BTreeSet::new();
        if !experiment.replay.file.undo {
            own_messages = experiment.messages(&trial, &trial).await?;
        }
        trial.state = experiment.observe(wait).await?;
        let mut masks = masks.clone();
        let mut waited = wait;

        for further in [experiment.session.settings.settle].into_iter().chain(long_wait) {
            let later = experiment.observe(further).await?;
            waited += further;
            if later != trial.state {
                wait = waited;
                // A page may count its readers.
                masks.extend(later.unstable_fields(&experiment.observe(Duration::ZERO).await?));
            }
            trial.state = later;
        }
        if experiment.replay.file.undo {
            own_messages = experiment.messages(&trial, &trial).await?;
        }
        let serial = SerialModel { runs: Vec::new(), masks };
        Ok(Examination {
            trial,
            serial,
            wait,
            waited,
            pages: Vec::new(),
            trial_pages: Execution::default(),
            serial_pages: SerialModel::default(),
            own_messages,
        })
    }

    async fn read_trial_pages(&mut self, experiment: &mut StepExperiment<'_>) -> Sent<()> {
        self.pages = experiment.pages();
        self.trial_pages.state = experiment.read_pages(&self.pages).await?;
        let again = experiment.read_pages(&self.pages).await?;
        self.serial_pages.masks.extend(self.trial_pages.state.unstable_fields(&again));
        Ok(())
    }

    async fn orders_of_race(&mut self, experiment: &mut StepExperiment<'_>) -> Sent<Option<Vec<Order>>> {
        self.add_orders(experiment, &races::whole_orders(experiment)).await?;
        let orders = races::legal_orders(experiment, races::refusals(&self.serial, &self.trial));
        self.add_orders(experiment, &orders).await?;
        if self.own_messages.is_empty() || self.is_legal(&orders) {
            return Ok(Some(orders));
        }
        // A message that no state explains may be a refusal.
        let with_refusals = races::legal_orders(experiment, [true; 2]);
        for order in with_refusals.chunks(1) {
            if !self.own_messages.is_empty() {
                self.add_orders(experiment, order).await?;
            }
        }
        Ok((self.own_messages.is_empty() || !self.is_legal(&with_refusals)).then_some(orders))
    }

    /// `None` if the request was refused, and not sent again.
    async fn orders_after_fault(&mut self, experiment: &mut StepExperiment<'_>) -> Sent<Option<Vec<Order>>> {
        let mut orders = faults::legal_orders(&self.trial);
        self.add_orders(experiment, &orders).await?;
        if !self.own_messages.is_empty() && !self.is_legal(&orders) {
            self.add_orders(experiment, &[Order::new()]).await?;
        }
        // What is wrong is better told beside the whole effect than beside none.
        if !self.is_legal(&orders) {
            orders.retain(|order| !order.is_empty());
        }
        let is_refused = faults::is_refused(&self.serial, &self.trial) || !self.own_messages.is_empty();
        Ok((!is_refused || self.trial.retry.is_some()).then_some(orders))
    }

    async fn add_orders(&mut self, experiment: &mut StepExperiment<'_>, orders: &[Order]) -> Sent<()> {
        if experiment.is_undo_forbidden() {
            return self.add_fewest_runs(experiment, orders).await;
        }
        for order in &self.missing(orders) {
            let first = self.run(experiment, order, Duration::ZERO, NewIds::Recorded).await?;
            self.serial.add(first);
            let second = self.run(experiment, order, Duration::ZERO, NewIds::Unused).await?;
            self.serial.add(second);
            if order.len() > 1 {
                // What a worker does between the two is another legal state, and no noise.
                let slow = self.run(experiment, order, self.slow_pause(), NewIds::Recorded).await?;
                self.serial.runs.push(slow);
            }
        }
        Ok(())
    }

    /// Each run costs a start. The suspect has been compared with repeated and slow runs already.
    async fn add_fewest_runs(&mut self, experiment: &mut StepExperiment<'_>, orders: &[Order]) -> Sent<()> {
        let missing = self.missing(orders);
        let has_workers = self.wait > LINGER;
        let slow = missing.iter().filter(|order| has_workers && order.len() > 1);
        let mut planned = Vec::from_iter(missing.iter().map(|order| (order, Duration::ZERO)));
        planned.extend(slow.map(|order| (order, self.slow_pause())));
        let first_index = self.serial.runs.len();
        for &(order, pause) in &planned {
            if self.is_legal(orders) {
                return Ok(());
            }
            let run = self.run(experiment, order, pause, NewIds::Recorded).await?;
            self.serial.runs.push(run);
        }
        for (index, (order, pause)) in (first_index..).zip(planned) {
            if !self.is_legal(orders) && self.is_in_doubt(index) {
                let again = self.run(experiment, order, pause, NewIds::Recorded).await?;
                self.serial.masks.extend(self.serial.runs[index].state.unstable_fields(&again.state));
                self.serial.runs.push(again);
            }
        }
        Ok(())
    }

    fn missing(&self, orders: &[Order]) -> Vec<Order> {
        orders.iter().filter(|order| self.serial.runs.iter().all(|run| run.order != **order)).cloned().collect()
    }

    fn slow_pause(&self) -> Duration {
        self.wait.max(SLOW_PAUSE)
    }

    fn is_in_doubt(&self, index: usize) -> bool {
        repeats::is_in_doubt(&evidence(&self.trial, &self.serial), index)
            || repeats::is_in_doubt(&evidence(&self.trial_pages, &self.serial_pages), index)
    }

    async fn run(
        &mut self,
        experiment: &mut StepExperiment<'_>,
        order: &Order,
        pause: Duration,
        ids: NewIds,
    ) -> Sent<Execution> {
        let mut run = experiment.send_in_turn(order, pause, ids).await?;
        if !experiment.replay.file.undo {
            self.remove_messages_of(experiment, &run).await?;
        }
        run.state = experiment.observe(self.wait).await?;
        if ids == NewIds::Recorded && experiment.replay.file.undo {
            self.remove_messages_of(experiment, &run).await?;
        }
        if experiment.is_undo_forbidden() {
            self.read_serial_pages(experiment, order).await?;
        }
        Ok(run)
    }

    async fn read_serial_pages(&mut self, experiment: &mut StepExperiment<'_>, order: &Order) -> Sent<()> {
        let state = experiment.read_pages(&self.pages).await?;
        let differs = !state.differences(&self.trial_pages.state, &self.serial_pages.masks).is_empty();
        // Once they are also read as late as the trial's, so that a text like "2 minutes ago" is masked.
        if differs && self.serial_pages.runs.is_empty() {
            experiment.session.channel.sleep(self.waited - self.wait).await?;
            self.serial_pages.masks.extend(state.unstable_fields(&experiment.read_pages(&self.pages).await?));
        }
        self.serial_pages.add(Execution { state, order: order.clone(), ..Execution::default() });
        Ok(())
    }

    async fn remove_messages_of(&mut self, experiment: &mut StepExperiment<'_>, run: &Execution) -> Sent<()> {
        self.own_messages = &self.own_messages - &experiment.messages(run, &self.trial).await?;
        Ok(())
    }

    /// Masks what differs between equal runs before and after the trial, such as an age in seconds.
    fn mask_drift(&mut self, earlier: &SerialModel) {
        for before in &earlier.runs {
            let after = self.serial.runs.iter().find(|run| run.order == before.order);
            self.serial.masks.extend(after.into_iter().flat_map(|after| before.state.unstable_fields(&after.state)));
        }
    }

    fn is_legal(&self, orders: &[Order]) -> bool {
        let has_run = self.serial.runs.iter().any(|run| orders.contains(&run.order));
        has_run && self.serial.differences(&self.trial.state, orders).is_empty()
    }
}

fn evidence(trial: &Execution, serial: &SerialModel) -> StateEvidence {
    StateEvidence { trial: trial.clone(), orders: Vec::new(), serial: serial.clone(), effect: None }
}

fn earlier_steps(experiment: &StepExperiment<'_>) -> Vec<String> {
    let replay = &*experiment.replay;
    let is_shown = |index: &usize| !replay.recording.steps[*index].is_read;
    (0..experiment.steps[0].index).filter(is_shown).map(|index| replay.recording.steps[index].name.clone()).collect()
}

pub(super) fn record_masks(experiment: &mut StepExperiment<'_>, model: &SerialModel) {
    let has_rows = experiment.replay.file.undo;
    let describe = |(view, field): (&str, &str)| match field {
        _ if !has_rows => format!("a part of step {view}"),
        STATUS => format!("the number of rows in {}", table_of(view)),
        column => format!("{}.{column}", table_of(view)),
    };
    experiment.session.record.masks.extend(model.masks.iter().filter_map(|mask| mask.split_once(": ")).map(describe));
}
