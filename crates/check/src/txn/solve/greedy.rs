//! Guesses an order and repairs it by backtracking. This proves nearly every valid history in
//! near-linear time, but failure proves nothing.
//!
//! Each transaction runs as late as possible: at its completion, or when another needs it. It needs
//! the versions that it reads, and all readers of the versions that it overwrites. Of two writers,
//! one goes first if it completes before a reader of the other is invoked. At a dead end, a version
//! was installed too early: its writer is postponed, and the run rewinds to it, which in real time
//! is only a few transactions back.
//!
//! Where real time need not be respected, completions only suggest the order of trying.

use std::collections::BTreeMap;

use history::txn::{NEVER, Transactions};
use history::verdicts::{Limit, Variant};

use super::form::Form;
use super::problem::{Data, times};
use crate::txn::graph::{Adjacency, session_edges};
use crate::txn::weak::NOBODY;

const NONE: u32 = u32::MAX;
/// The maximum recursion depth of dependencies.
const MAX_DEPTH: usize = 1000;
/// The step budget per transaction.
const MAX_STEPS_PER_TRANSACTION: usize = 16;

/// An order of starts (`2 t`) and commits (`2 t + 1`), if one is found. Registers only.
pub fn schedule(
    transactions: &Transactions,
    data: &Data,
    form: Form,
    variant: Variant,
    limit: &Limit,
) -> Option<Vec<u32>> {
    if !data.edges.is_empty() || form == Form::Parallel {
        return None;
    }
    let steps = Greedy::new(transactions, data, form, variant).run(limit)?;
    if form.split() { Some(steps) } else { Some(steps.into_iter().flat_map(|commit| [commit - 1, commit]).collect()) }
}

/// An approximate order of all transactions: one that cannot run at its completion runs anyway.
pub fn approximate_order(transactions: &Transactions, data: &Data, variant: Variant, limit: &Limit) -> Vec<u32> {
    let mut greedy = Greedy::new(transactions, data, Form::Serial, variant);
    for (now, t, completion) in greedy.events().0 {
        greedy.now = now;
        if !completion {
            greedy.invoke(t);
            continue;
        }
        let log_len = greedy.log.len();
        let is_done = greedy.done[t as usize * 2 + 1];
        if !is_done && (limit.exceeded().is_some() || greedy.run_step(t * 2 + 1, 0).is_err()) {
            // Undo the steps made only for this transaction: they may block others.
            let undone = greedy.log.split_off(log_len);
            undone.into_iter().rev().for_each(|(step, _)| greedy.undo(step));
            greedy.apply(t * 2 + 1);
        }
    }
    greedy.log.into_iter().map(|(step, _)| step / 2).collect()
}

/// Why a step is blocked: for one of these pairs, the first must commit first. Empty if unknown.
type Blockers = Vec<(u32, u32)>;

/// The step that must come first, and the writer that ran too early if that is impossible.
struct Dependency {
    step: u32,
    too_early: u32,
    /// Whether this is only a heuristic.
    is_guess: bool,
}

impl Dependency {
    fn on(step: u32) -> Option<Dependency> {
        Some(Dependency { step, too_early: NOBODY, is_guess: false })
    }
}

struct Greedy<'a> {
    transactions: &'a Transactions,
    data: &'a Data,
    form: Form,
    /// Whether the order must respect real time.
    real_time: bool,
    /// Each transaction's session predecessor, if session order counts and real time does not.
    previous: Vec<u32>,
    /// A *slot* is a version: an index in [`Data::writes`], followed by one for each key's initial
    /// version.
    written: Adjacency,
    read: Adjacency,
    readers: Adjacency,
    /// Per slot: its unstarted readers, a cursor to the first, and their last invocation.
    unstarted_readers: Vec<u32>,
    first_unstarted: Vec<u32>,
    last_invoked: Vec<u32>,
    /// By key: its current slot, its started but uncommitted writer, and the slots of writers that
    /// were invoked and have not committed.
    current: Vec<u32>,
    active_writer: Vec<u32>,
    open_writes: Vec<Vec<u32>>,
    /// By step (start `2 t`, commit `2 t + 1`): whether it has run, and whether it is on the stack.
    done: Vec<bool>,
    on_stack: Vec<bool>,
    /// Learned constraints: the transactions that must commit before each transaction.
    before: BTreeMap<u32, Vec<u32>>,
    /// Choice points: the chosen pair, and the alternatives left.
    choices: Vec<(Option<(u32, u32)>, Blockers)>,
    /// The steps so far, each with its event; and the slots that commits replaced.
    log: Vec<(u32, usize)>,
    replaced: Vec<u32>,
    cursor: usize,
    now: u32,
    steps_left: usize,
}

impl<'a> Greedy<'a> {
    fn new(transactions: &'a Transactions, data: &'a Data, form: Form, variant: Variant) -> Greedy<'a> {
        let count = transactions.len();
        let keys = transactions.keys.len();
        let versions = data.writes.len() as u32;
        let reads = reads(data);
        let slots = versions as usize + keys;
        let pairs = data.writes.iter().zip(0u32..);
        let mut unstarted_readers = vec![0; slots];
        let mut last_invoked = vec![0; slots];
        for (reader, slot) in &reads {
            unstarted_readers[*slot as usize] += 1;
            let last = &mut last_invoked[*slot as usize];
            *last = transactions.invoked[*reader as usize].max(*last);
        }
        let real_time = variant == Variant::Realtime && transactions.timed;
        Greedy {
            transactions,
            data,
            form,
            real_time,
            previous: if real_time || variant == Variant::Plain { Vec::new() } else { previous(transactions, data) },
            written: Adjacency::new(count, pairs.map(|((_, writer), slot)| (*writer, slot))),
            read: Adjacency::new(count, reads.iter().copied()),
            readers: Adjacency::new(slots, reads.iter().map(|(reader, slot)| (*slot, *reader))),
            unstarted_readers,
            first_unstarted: vec![0; slots],
            last_invoked,
            current: (versions..slots as u32).collect(),
            active_writer: vec![NONE; keys],
            open_writes: vec![Vec::new(); keys],
            done: vec![false; count * 2],
            on_stack: vec![false; count * 2],
            before: BTreeMap::new(),
            choices: Vec::new(),
            log: Vec::with_capacity(data.members.len() * if form.split() { 2 } else { 1 }),
            replaced: Vec::with_capacity(data.writes.len()),
            cursor: 0,
            now: 0,
            steps_left: MAX_STEPS_PER_TRANSACTION * (data.members.len() + 64),
        }
    }

    fn run(mut self, limit: &Limit) -> Option<Vec<u32>> {
        let (events, last) = self.events();
        let mut polled = 0u32;
        while let Some((now, t, completion)) = events.get(self.cursor).copied() {
            self.now = now;
            polled += 1;
            if polled.is_multiple_of(4096) && limit.exceeded().is_some() {
                return None;
            }
            if !completion {
                self.invoke(t);
                self.cursor += 1;
                continue;
            }
            match self.run_step(t * 2 + 1, 0) {
                Err(blockers) if self.real_time || self.cursor >= last => self.repair(blockers)?,
                _ => self.cursor += 1, // A blocked transaction is retried at the end.
            }
        }
        Some(self.log.into_iter().map(|(step, _)| step).collect())
    }

    /// The events as (time, transaction, is completion), and the index from which the remaining
    /// transactions are completed artificially.
    fn events(&self) -> (Vec<(u32, u32, bool)>, usize) {
        let members = &self.data.members;
        let mut events: Vec<(u32, u32, bool)> = Vec::with_capacity(members.len() * 3);
        if self.transactions.timed {
            for t in members {
                events.push((self.transactions.invoked[*t as usize], *t, false));
                events.push((self.transactions.completed[*t as usize], *t, true));
            }
            events.retain(|(at, ..)| *at != NEVER);
            events.sort_unstable();
        } else {
            let mut order: Vec<(u64, u32)> =
                times(self.transactions, members).into_iter().zip(members.iter().copied()).collect();
            order.sort_unstable();
            events.extend(order.into_iter().map(|(_, t)| (0, t, true)));
        }
        let last = events.len();
        events.extend(members.iter().map(|t| (NEVER, *t, true)));
        (events, last)
    }

    fn invoke(&mut self, t: u32) {
        for slot in self.written.targets(t) {
            let key = self.key(slot);
            if !self.done[t as usize * 2 + 1] && !self.open_writes[key].contains(&slot) {
                self.open_writes[key].push(slot);
            }
        }
    }

    fn key(&self, slot: u32) -> usize {
        match self.data.writes.get(slot as usize) {
            Some((key, _)) => *key as usize,
            None => slot as usize - self.data.writes.len(),
        }
    }

    fn writer(&self, slot: u32) -> u32 {
        self.data.writes.get(slot as usize).map_or(NOBODY, |(_, writer)| *writer)
    }

    /// Runs a step, after the steps that it depends on.
    fn run_step(&mut self, step: u32, depth: usize) -> Result<(), Blockers> {
        let step = if self.form.split() { step } else { step | 1 };
        if self.done[step as usize] {
            return Ok(());
        }
        let too_early = self.real_time && self.transactions.invoked[step as usize / 2] > self.now;
        if too_early || self.on_stack[step as usize] || depth > MAX_DEPTH || self.steps_left == 0 {
            return Err(Blockers::new());
        }
        self.steps_left -= 1;
        self.on_stack[step as usize] = true;
        let result = self.run_dependencies(step, depth);
        self.on_stack[step as usize] = false;
        result?;
        self.apply(step);
        Ok(())
    }

    fn run_dependencies(&mut self, step: u32, depth: usize) -> Result<(), Blockers> {
        let mut guessing = true;
        while let Some(dependency) = self.dependency(step, guessing) {
            if dependency.step == NONE {
                return Err(Blockers::new());
            }
            match self.run_step(dependency.step, depth + 1) {
                Ok(()) => {}
                Err(_) if dependency.is_guess => guessing = false,
                Err(mut blockers) => {
                    blockers.extend(Some((step / 2, dependency.too_early)).filter(|(_, early)| *early != NOBODY));
                    return Err(blockers);
                }
            }
        }
        Ok(())
    }

    /// The next step that `step` must wait for.
    fn dependency(&mut self, step: u32, guessing: bool) -> Option<Dependency> {
        let t = step / 2;
        let is_commit = step % 2 == 1;
        let split = self.form.split();
        if split && is_commit && !self.done[step as usize - 1] {
            return Dependency::on(step - 1);
        }
        if !(split && is_commit)
            && let Some(start) = self.before_start(t)
        {
            return Some(start);
        }
        // Of two writers of a key, one must have committed before the other starts.
        if is_commit || self.form == Form::Snapshot {
            let learned = self.before.get(&t).and_then(|txns| txns.iter().find(|p| !self.done[**p as usize * 2 + 1]));
            if let Some(p) = learned {
                return Dependency::on(p * 2 + 1);
            }
        }
        if is_commit { self.before_commit(t, guessing) } else { None }
    }

    fn before_start(&self, t: u32) -> Option<Dependency> {
        let committed = |t: u32| self.done[t as usize * 2 + 1];
        if let Some(previous) = self.previous.get(t as usize).filter(|p| **p != NONE && !committed(**p)) {
            return Dependency::on(previous * 2 + 1);
        }
        if let Some(slot) = self.read.targets(t).find(|slot| self.current[self.key(*slot)] != *slot) {
            let writer = self.writer(slot);
            return Dependency::on(if writer == NOBODY || committed(writer) { NONE } else { writer * 2 + 1 });
        }
        let mut active_writers = self.written.targets(t).map(|slot| self.active_writer[self.key(slot)]);
        let active_writer = active_writers.find(|active_writer| *active_writer != NONE && *active_writer != t);
        active_writer.and_then(|active_writer| Dependency::on(active_writer * 2 + 1))
    }

    fn before_commit(&mut self, t: u32, guessing: bool) -> Option<Dependency> {
        for at in self.written.range(t) {
            let slot = self.written.at(at).0;
            let key = self.key(slot);
            if let Some(reader) = self.unstarted_reader(self.current[key], t) {
                return Some(Dependency {
                    step: reader * 2,
                    too_early: self.writer(self.current[key]),
                    is_guess: false,
                });
            }
            let mut writers = self.open_writes[key].iter().map(|other| self.writer(*other)).filter(|other| *other != t);
            if let Some(other) = writers.find(|other| guessing && self.precedes(*other, slot)) {
                return Some(Dependency { step: other * 2 + 1, too_early: NOBODY, is_guess: true });
            }
        }
        None
    }

    /// Whether `writer` has been invoked, and completes before some reader of `slot` is invoked.
    fn precedes(&self, writer: u32, slot: u32) -> bool {
        let invoked = &self.transactions.invoked;
        let completed = &self.transactions.completed;
        invoked[writer as usize] <= self.now && completed[writer as usize] < self.last_invoked[slot as usize]
    }

    /// A reader of a version that has not started, other than `t`.
    fn unstarted_reader(&mut self, slot: u32, t: u32) -> Option<u32> {
        if self.unstarted_readers[slot as usize] == 0 {
            return None;
        }
        let range = self.readers.range(slot);
        let first_unstarted = &mut self.first_unstarted[slot as usize];
        while self.done[self.readers.at(range.start + *first_unstarted as usize).0 as usize * 2] {
            *first_unstarted += 1;
        }
        let rest = range.start + *first_unstarted as usize..range.end;
        rest.map(|at| self.readers.at(at).0).find(|reader| *reader != t && !self.done[*reader as usize * 2])
    }

    fn apply(&mut self, step: u32) {
        let t = step / 2;
        self.log.push((step, self.cursor));
        if step.is_multiple_of(2) || !self.form.split() {
            self.done[t as usize * 2] = true;
            self.read.targets(t).for_each(|slot| self.unstarted_readers[slot as usize] -= 1);
            if self.form == Form::Snapshot {
                self.set_active_writer(t, t);
            }
        }
        if step % 2 == 1 {
            self.done[step as usize] = true;
            for slot in self.written.targets(t) {
                let key = self.key(slot);
                self.replaced.push(std::mem::replace(&mut self.current[key], slot));
                self.open_writes[key].retain(|open_writes| *open_writes != slot);
            }
            if self.form == Form::Snapshot {
                self.set_active_writer(t, NONE);
            }
        }
    }

    fn set_active_writer(&mut self, t: u32, active_writer: u32) {
        for slot in self.written.targets(t) {
            let key = self.key(slot);
            self.active_writer[key] = active_writer;
        }
    }

    /// Orders the first untried pair; if there is none, backtracks to the last choice point.
    fn repair(&mut self, mut blockers: Blockers) -> Option<()> {
        blockers.retain(|(earlier, later)| earlier != later && !self.is_constrained(*earlier, *later));
        blockers.reverse();
        self.choices.push((None, blockers));
        while self.steps_left > 0 {
            let (chosen, others) = self.choices.last_mut()?;
            if let Some((_, later)) = chosen.take() {
                self.before.entry(later).or_default().pop();
            }
            let Some((earlier, later)) = others.pop() else {
                self.choices.pop();
                continue;
            };
            *chosen = Some((earlier, later));
            self.before.entry(later).or_default().push(earlier);
            self.rewind(later);
            return Some(());
        }
        None
    }

    fn is_constrained(&self, earlier: u32, later: u32) -> bool {
        self.before.get(&later).is_some_and(|learned| learned.contains(&earlier))
    }

    /// Rewinds to before a transaction's commit, or its start if writers must not overlap.
    fn rewind(&mut self, later: u32) {
        let until = if self.form == Form::Snapshot { later * 2 } else { later * 2 + 1 };
        while self.done[until as usize] {
            let Some((step, cursor)) = self.log.pop() else { return };
            self.steps_left = self.steps_left.saturating_sub(1);
            self.undo(step);
            self.cursor = cursor;
        }
    }

    fn undo(&mut self, step: u32) {
        let t = step / 2;
        if step % 2 == 1 {
            self.done[step as usize] = false;
            for at in self.written.range(t).rev() {
                let slot = self.written.at(at).0;
                let key = self.key(slot);
                self.current[key] = self.replaced.pop().unwrap_or(NONE);
                self.open_writes[key].push(slot);
            }
            if self.form == Form::Snapshot {
                self.set_active_writer(t, t);
            }
        }
        if step.is_multiple_of(2) || !self.form.split() {
            self.done[t as usize * 2] = false;
            for slot in self.read.targets(t) {
                self.unstarted_readers[slot as usize] += 1;
                self.first_unstarted[slot as usize] = 0;
            }
            if self.form == Form::Snapshot {
                self.set_active_writer(t, NONE);
            }
        }
    }
}

/// (reader, slot) of every read.
pub(super) fn reads(data: &Data) -> Vec<(u32, u32)> {
    let mut slot = 0;
    let version = |(key, writer, reader): &(u32, u32, u32)| {
        while data.writes.get(slot).is_some_and(|written| *written < (*key, *writer)) {
            slot += 1;
        }
        let slot = if *writer == NOBODY { data.writes.len() + *key as usize } else { slot };
        (*reader, slot as u32)
    };
    data.reads.iter().map(version).collect()
}

/// Each transaction's predecessor in its session.
fn previous(transactions: &Transactions, data: &Data) -> Vec<u32> {
    let mut previous = vec![NONE; transactions.len()];
    for edge in session_edges(transactions, &data.members) {
        previous[data.members[edge.to as usize] as usize] = data.members[edge.from as usize];
    }
    previous
}
