//! One virtual user: walks through the blocks of its scenario from request to request.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{Time, mix};
use history::{Answer, Datum, ErrorKind, Invocation};

use super::condition::Condition;
use super::data::RowPool;
use super::flow::{Block, Choice, PacingGroup, within};
use super::headers::OnFailedCheck;
use super::script::Script;
use super::step::StepPosition;
use super::template::{StepTemplate, Values, as_list};
use super::values::{Bindings, between};
use super::{LAST_MARK, POLL_PENDING, TRANSACTION_TIMES};
use crate::mix::unit;

/// After this many moves through blocks without a request, a user pauses for at least
/// [`IDLE_PAUSE`], and twice as long each further time. So a loop that sends nothing cannot keep
/// the load thread busy.
const MAX_IDLE_MOVES: u32 = 2000;
const IDLE_PAUSE: Duration = Duration::from_millis(100);
const MAX_IDLE_PAUSE: Duration = Duration::from_secs(5);

/// A virtual user and its current iteration.
#[derive(Clone, Debug, Default)]
pub(super) struct User {
    /// The operation index of the iteration.
    pub index: Option<u64>,
    pub values: Values,
    /// The extracted values that are redacted in the history.
    pub redacted: Values,
    /// The (data set, row) pairs held for this iteration; `kept_rows` are held for the whole run.
    pub rows: Vec<(usize, usize)>,
    pub kept_rows: Vec<(usize, usize)>,
    /// The think time before the next request.
    pub pause: Duration,
    /// A log of skips, choices and pauses, for `assize try`.
    pub notes: Option<Vec<String>>,
    pub now: Time,
    /// The next step to send; `None` until [`advance`](User::advance) finds one.
    pub step: Option<usize>,
    iteration: Iteration,
    /// The enclosing blocks, innermost last.
    stack: Vec<Frame>,
    /// The blocks and times of the transactions that have ended since the last response.
    ended_transactions: Vec<(usize, Duration)>,
    /// How many iterations it has begun.
    pub iterations: u64,
    /// With `pacing`: the earliest time for its next iteration.
    paced_until: Time,
    /// When its last block with `pacing` began.
    last_paced_block: Option<Time>,
    /// How many users run under its load, and under all loads.
    pub running: [u32; 2],
    /// For each data set, how many rows `next_row` has given it.
    rows_taken: BTreeMap<usize, u64>,
    /// Whether its last request failed, or failed a check.
    last_failed: bool,
    idle_moves: u32,
    idle_pause: Duration,
    /// The `once` blocks that are done.
    pub done_once: BTreeSet<usize>,
    /// The scenarios with loops or conditions of which it has completed an iteration.
    pub completed_scenarios: BTreeSet<usize>,
    /// The round-robin counter of each group with `choose = "in-turn"`.
    round_robin: BTreeMap<usize, usize>,
    /// For each scenario, the `[values, redacted]` from `once` steps, which outlive an iteration.
    kept_values: BTreeMap<usize, [Values; 2]>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Iteration {
    scenario: usize,
    began: Time,
    /// The seed of all users.
    seed: u64,
    /// How many random numbers it has drawn.
    draws: u64,
    requests: u64,
    /// The tries of the current poll so far.
    tries: u32,
    /// The steps that failed or failed a check.
    failures: u32,
    /// Whether a step got no answer, or an unexpected status.
    has_error: bool,
}

/// A stack frame: the user's position within one block.
#[derive(Clone, Debug)]
struct Frame {
    block: usize,
    /// The pass of its loop, from 1; 0 before the first.
    pass: u64,
    passes: u64,
    /// The list of `for_each`.
    items: Datum,
    /// The children that this pass has yet to run.
    children: std::ops::Range<usize>,
    /// The failures of the iteration when the block was entered.
    failures: u32,
    /// The sum of the latencies and of the pauses of polls in this pass; `None` before its first response.
    time: Option<Duration>,
}

impl User {
    /// Begins an iteration with `values` plus the values kept from `once` steps.
    pub(super) fn begin(&mut self, script: &Script, scenario: usize, index: u64, seed: u64, values: Values) {
        self.index = Some(index);
        self.step = None;
        self.values = values;
        self.redacted = script.redacted.clone();
        if let Some([values, redacted]) = self.kept_values.remove(&scenario) {
            self.values.extend(values);
            self.redacted.extend(redacted);
        }
        self.iteration = Iteration { scenario, began: self.now, seed, ..Iteration::default() };
        self.iterations += 1;
        self.stack.clear();
        self.enter(script, script.scenarios[scenario].root);
    }

    /// Ends the iteration, if there is one.
    pub(super) fn end_iteration(&mut self, script: &Script) {
        let names = &script.scenarios[self.iteration.scenario].kept_values;
        self.pace(script);
        if self.index.take().is_some() && !names.is_empty() {
            let kept = |values: &mut Values| names.iter().filter_map(|name| values.remove_entry(name)).collect();
            self.kept_values.insert(self.iteration.scenario, [kept(&mut self.values), kept(&mut self.redacted)]);
        }
        self.step = None;
    }

    /// Takes over the `once` steps that another user has done, with their values.
    pub(super) fn restore_session(&mut self, other: &User) {
        self.done_once.clone_from(&other.done_once);
        self.kept_values.clone_from(&other.kept_values);
    }

    /// Extends the pause after an iteration to what the scenario's `pacing` leaves of it.
    fn pace(&mut self, script: &Script) {
        let Some(pacing) = script.scenarios[self.iteration.scenario].pacing.filter(|_| self.index.is_some()) else {
            return;
        };
        // An iteration of an open loop may have been due before the user was free.
        self.paced_until = self.paced_until.max(self.iteration.began) + within(pacing, unit(self.draw()));
        self.pause = self.pause.max(self.paced_until.since(self.now));
        self.paced_until = self.now + self.pause;
    }

    /// Advances to the next request or the end of the iteration, and sums the pauses on the way.
    pub(super) fn advance(&mut self, script: &Script, pools: &mut [RowPool]) {
        while self.step.is_none() {
            let Some(frame) = self.stack.last_mut() else { return self.end_iteration(script) };
            let block = &script.blocks[frame.block];
            if self.idle_moves == MAX_IDLE_MOVES {
                self.idle_pause = (2 * self.idle_pause).clamp(IDLE_PAUSE, MAX_IDLE_PAUSE);
                self.idle_moves = 0;
                self.pause = self.pause.max(self.idle_pause);
                return;
            }
            self.idle_moves += 1;
            match frame.children.next() {
                Some(child) => self.enter(script, block.children[child]),
                None => self.next_pass(script, block, pools),
            }
        }
    }

    /// Builds the invocation of `step` from this user's values.
    pub(super) fn invocation(&self, script: &Script, step: usize) -> Invocation {
        let scenario = &script.scenarios[self.iteration.scenario];
        let is_first = self.iteration.requests == 0;
        let blocks = self.stack.iter().filter(|frame| frame.time.is_none()).map(|frame| &script.blocks[frame.block]);
        let begins = Vec::from_iter(blocks.filter(|it| it.is_transaction).map(|it| Datum::from(&*it.name)));
        let position = StepPosition {
            begins: &begins,
            session: scenario.keeps_cookies.then_some(self.iteration.scenario),
            is_first,
            marks_first: is_first && !scenario.is_linear,
            tries: self.iteration.tries,
        };
        script.steps[step].invocation(step as u32, &self.bindings(script), position)
    }

    /// Handles its step's answer, which came at `now`, and advances. Marks the answer if it completes
    /// transactions or the iteration.
    pub(super) fn complete(&mut self, script: &Script, pools: &mut [RowPool], answer: &mut Answer, now: Time) {
        let latency = now.since(std::mem::replace(&mut self.now, now));
        let Some(step_index) = self.step else { return };
        let step = &script.steps[step_index];
        (self.idle_moves, self.idle_pause, self.pause) = Default::default();
        self.iteration.requests += 1;
        self.stack.iter_mut().for_each(|frame| *frame.time.get_or_insert_default() += latency);
        self.ended_transactions.clear();
        if let Some(poll) = step.poll.as_ref().filter(|_| answer.completion.result == POLL_PENDING) {
            self.iteration.tries += 1;
            self.pause = poll.every;
            self.stack.iter_mut().for_each(|frame| *frame.time.get_or_insert_default() += poll.every);
            self.iteration.draws += 1;
            return;
        }
        if answer.is_ok() {
            self.store_extracted(&answer.body)
        } else {
            self.store_after_error(script, step_index, answer)
        }
        let failed_check = answer.completion.error == ErrorKind::Unexpected;
        self.last_failed = failed_check || !answer.is_ok();
        self.iteration.failures += u32::from(self.last_failed);
        self.iteration.has_error |= !answer.completion.is_answer();
        // Later steps depend on a login or a poll, so there a failed check counts as an error.
        let is_prerequisite = step.schedule.is_once || step.poll.is_some();
        let has_failed = !answer.is_ok() || !step.has_all_values(answer) || (failed_check && is_prerequisite);
        self.step = None;
        self.iteration.tries = 0;
        if (has_failed && !step.continues_on_error) || (failed_check && step.on_failed_check == OnFailedCheck::End) {
            self.note(|| format!("the iteration ends, because `{}` failed", step.name.step));
            self.think(script);
            return self.end_iteration(script);
        }
        self.advance(script, pools);
        if !self.ended_transactions.is_empty() && answer.is_ok() {
            let entry = |(block, time): &(usize, Duration)| {
                (Datum::from(&*script.blocks[*block].name), Datum::from(time.as_nanos() as i64))
            };
            let times = Datum::map(self.ended_transactions.iter().map(entry));
            answer.body = with_field(&answer.body, TRANSACTION_TIMES, &times);
        }
        let is_complete = self.index.is_none() && !self.iteration.has_error && answer.is_ok();
        if is_complete && !script.scenarios[self.iteration.scenario].is_linear {
            self.completed_scenarios.insert(self.iteration.scenario);
            let duration = Datum::from(self.now.since(self.iteration.began).as_nanos() as i64);
            answer.body = with_field(&answer.body, LAST_MARK, &duration);
        }
    }

    /// Whether its next request repeats a poll.
    pub(super) fn is_polling(&self) -> bool {
        self.step.is_some() && self.iteration.tries > 0
    }

    pub(super) fn is_in_while_loop(&self, script: &Script) -> bool {
        self.index.is_some() && self.stack.iter().any(|frame| !script.blocks[frame.block].while_conditions.is_empty())
    }

    /// Stores the values extracted from a response.
    fn store_extracted(&mut self, result: &Datum) {
        let taken = result.get("took").map_or(&[][..], Datum::pairs);
        let recorded = result.recorded().get("took");
        for (name, value) in taken.iter().filter_map(|(name, value)| Some((name.text()?, value))) {
            let recorded = recorded.and_then(|recorded| recorded.get(name)).filter(|recorded| *recorded != value);
            self.store(name, value.clone(), recorded.cloned());
        }
    }

    /// Stores what `take_on_error` gives, and leaves only the error's text in the answer.
    fn store_after_error(&mut self, script: &Script, step: usize, answer: &mut Answer) {
        script.steps[step].defaults_on_error().for_each(|(name, value)| self.store(name, value.clone(), None));
        if let Some(result) = answer.body.get("result") {
            self.store_extracted(result);
            answer.body = answer.body.recorded().clone();
        }
    }

    fn store(&mut self, name: &str, value: Datum, recorded: Option<Datum>) {
        self.values.insert(name.to_string(), value);
        match recorded {
            Some(recorded) => self.redacted.insert(name.to_string(), recorded),
            None => self.redacted.remove(name),
        };
    }

    /// Stores a value rendered from `source`. The value is redacted if any of its inputs is.
    fn assign(&mut self, script: &Script, name: &str, value: Datum, source: &StepTemplate) {
        let is_hidden = script.secrets.contains(name) || source.placeholders().any(|it| self.redacted.contains_key(it));
        self.store(name, value, is_hidden.then_some(Datum::Nil));
    }

    /// Enters a block, unless it is skipped.
    fn enter(&mut self, script: &Script, number: usize) {
        let block = &script.blocks[number];
        if block.once && self.done_once.contains(&number) {
            return self.note(|| format!("skipped `{}`: it runs once, and is done", block.name));
        }
        if !self.all_hold(script, &block.conditions, || format!("skipped `{}`", block.name)) {
            return;
        }
        if let Some(chance) = block.chance.filter(|chance| unit(self.draw()) >= *chance) {
            return self.note(|| format!("skipped `{}`: its chance is {:.0}%", block.name, chance * 100.0));
        }
        self.done_once.extend(block.exactly_once.then_some(number));
        if let Some(pacing) = block.pacing {
            let users = match block.share_pacing {
                Some(PacingGroup::Load) => self.running[0].max(1),
                Some(PacingGroup::All) => self.running[1].max(1),
                None => 1,
            };
            let due = self.last_paced_block.map(|last| last + within(pacing, unit(self.draw())).saturating_mul(users));
            self.pause = self.pause.max(due.unwrap_or(self.now).max(self.now).since(self.now));
            self.last_paced_block = Some(self.now + self.pause);
        }
        let items = block.for_each.as_ref().map(|(_, list)| as_list(self.evaluate(script, list)));
        let passes = match (block.repeat, &items) {
            (Some((min, max)), _) => between(min, max, self.draw()) as u64,
            (None, Some(items)) => items.items().len() as u64,
            (None, None) if block.is_loop() => u64::MAX,
            (None, None) => 1,
        };
        if passes == 0 {
            self.note(|| format!("skipped `{}`: its loop has no pass", block.name));
        }
        let items = items.unwrap_or_default();
        let failures = self.iteration.failures;
        self.stack.push(Frame { block: number, pass: 0, passes, items, children: 0..0, failures, time: None });
    }

    /// Ends the pass through the innermost block, and begins another or leaves the block.
    fn next_pass(&mut self, script: &Script, block: &Block, pools: &mut [RowPool]) {
        self.think(script);
        let Some(frame) = self.stack.last_mut() else { return };
        self.ended_transactions.extend(frame.time.take().filter(|_| block.is_transaction).map(|it| (frame.block, it)));
        frame.pass += 1;
        let Frame { block: number, pass, passes, failures, .. } = *frame;
        let item = frame.items.items().get(pass as usize - 1).cloned();
        if let (Some(item), Some((name, list))) = (item, &block.for_each) {
            self.assign(script, name, item, list);
        }
        let exit_note = || format!("the loop `{}` ends before pass {pass}", block.name);
        if pass > passes || !self.all_hold(script, &block.while_conditions, exit_note) {
            if block.once && self.iteration.failures == failures {
                self.done_once.insert(number);
            }
            return drop(self.stack.pop());
        }
        for &data in &block.next_row {
            let earlier = *self.rows_taken.entry(data).and_modify(|rows| *rows += 1).or_default();
            let row = pools[data].take(&script.data[data], 0, earlier);
            self.values.extend(row.into_iter().flat_map(|row| script.row(data, row)));
        }
        for (name, template) in &block.set {
            let value = self.evaluate(script, template);
            self.assign(script, name, value, template);
        }
        let children = self.children_of_pass(script, number);
        self.stack.last_mut().into_iter().for_each(|frame| frame.children = children.clone());
        self.step = block.step;
        self.iteration.draws += 1;
    }

    fn children_of_pass(&mut self, script: &Script, number: usize) -> std::ops::Range<usize> {
        let block = &script.blocks[number];
        let choice = match block.choose {
            None => return 0..block.children.len(),
            Some(Choice::Random) => self.draw() as usize,
            Some(Choice::InTurn) => *self.round_robin.entry(number).and_modify(|turn| *turn += 1).or_default(),
        };
        let child = choice % block.children.len();
        self.note(|| format!("`{}` chose `{}`", block.name, script.blocks[block.children[child]].name));
        child..child + 1
    }

    /// Adds the pause after a pass through the innermost block.
    fn think(&mut self, script: &Script) {
        let Some(frame) = self.stack.last().filter(|frame| frame.pass > 0) else { return };
        let block = &script.blocks[frame.block];
        if block.think.is_none() {
            return;
        }
        let random = match block.step.filter(|_| script.scenarios[self.iteration.scenario].is_linear) {
            Some(step) => mix(self.iteration.seed ^ 2, mix(self.index.unwrap_or(0), step as u64)),
            None => self.draw(),
        };
        let pause = block.pause(unit(random));
        self.pause = self.pause.saturating_add(pause);
        self.note(|| format!("a run would pause here for {:.2} s", pause.as_secs_f64()));
    }

    /// Whether all conditions hold. If one is false, logs it with the text from `consequence`.
    fn all_hold(&mut self, script: &Script, conditions: &[Condition], consequence: impl Fn() -> String) -> bool {
        if conditions.is_empty() {
            return true;
        }
        self.iteration.draws += 1;
        let bindings = self.bindings(script);
        let Some(failed) = conditions.iter().find(|it| !it.holds(&|name| bindings.real(name))) else { return true };
        if self.notes.is_some() {
            bindings.rewind();
            let values = failed.render(&|name| bindings.shown(name));
            self.note(|| format!("{}: `{}` is false ({values})", consequence(), failed.text));
        }
        false
    }

    fn evaluate(&mut self, script: &Script, template: &StepTemplate) -> Datum {
        self.iteration.draws += 1;
        let bindings = self.bindings(script);
        template.value(&|name| bindings.real(name))
    }

    fn draw(&mut self) -> u64 {
        self.iteration.draws += 1;
        self.random()
    }

    fn random(&self) -> u64 {
        mix(mix(self.iteration.seed ^ 3, self.index.unwrap_or(0)), self.iteration.draws)
    }

    /// The placeholder values for the next request. `{now}` includes the pending pause.
    pub(super) fn bindings<'a>(&'a self, script: &'a Script) -> Bindings<'a> {
        let innermost = self.stack.iter().rfind(|frame| script.blocks[frame.block].is_loop());
        Bindings {
            user_values: &self.values,
            shared: &script.shared,
            redacted: &self.redacted,
            secrets: &script.secrets,
            calendar: script.calendar,
            now: self.now,
            pending_pause: self.pause,
            iteration: self.iterations,
            index: self.index.unwrap_or(0),
            pass: innermost.map_or(1, |frame| frame.pass),
            last_failed: self.last_failed,
            seed: self.random(),
            draws: Cell::new(0),
            date: Cell::new(None),
            derived_secrets: RefCell::default(),
        }
    }

    fn note(&mut self, text: impl FnOnce() -> String) {
        if let Some(notes) = &mut self.notes {
            notes.push(text());
        }
    }
}

/// The body of an answer with one more field, also in its recorded form.
fn with_field(body: &Datum, name: &str, value: &Datum) -> Datum {
    let extended = |body: &Datum| {
        let pairs = body.pairs().iter().filter(|(key, _)| !key.is_nil()).cloned();
        Datum::map(pairs.chain([(name.into(), value.clone())]))
    };
    if std::ptr::eq(body, body.recorded()) {
        extended(body)
    } else {
        extended(body).recorded_as(extended(body.recorded()))
    }
}
