//! Orders threads by random priorities with a few change points, after PCT (Burckhardt et al., ASPLOS 2010).
//!
//! A thread waits at each *switch point*. All others run on until they block or reach one too, and then
//! the waiting thread with the highest priority goes on. So a runtime has handed out its work by then:
//! a new goroutine is on a thread of its own, and Python's lock has gone round. That takes no
//! virtual time, so it lets no timeout run out. Only the one starvation does, as in rr's chaos mode.
//!
//! The paper draws the numbers of its change points. Here each pass of a place draws for itself, so
//! that a change point can be removed without moving the others.

use std::collections::BTreeMap;
use std::rc::Rc;

use base::{Rng, Seed};

use crate::ids::{Pid, ThreadId};
use crate::thread_order::{OrderStats, ThreadOrder};
use crate::time::NEVER;

/// Threads that stay runnable without a switch point delay the next turn by at most this.
const MAX_TURN_NS: i64 = 200_000;
/// After a pause the next turn waits so long, which lets threads meet whose timers are close.
const TIMER_SLACK_NS: i64 = 100_000;
const MIN_PAUSE_NS: i64 = 900_000;
/// The thread that has waited longest misses only so many turns, since the others may be polling for it.
const MAX_MISSED_TURNS: u32 = 500;
/// A saved plan lists them all.
const MAX_CHANGES: usize = 1_000;

/// What has a priority: a thread or a goroutine of a process.
pub(crate) type PriorityOwner = (Pid, u64);

#[derive(Clone)]
pub(crate) struct SwitchPlace {
    pub name: Rc<str>,
    /// Whether the name has a line of the source, so that no stack is needed.
    pub has_line: bool,
}

#[derive(Clone)]
pub(crate) struct SwitchPoint {
    pub thread: ThreadId,
    pub owner: PriorityOwner,
    pub place: SwitchPlace,
}

pub(crate) struct Turn {
    pub thread: ThreadId,
    /// Where the thread of the previous turn waits, if it could have gone on.
    pub overtaken: Option<SwitchPoint>,
}

pub(crate) struct Priorities {
    pub options: ThreadOrder,
    pub stats: OrderStats,
    seed: Seed,
    rng: Rng,
    /// The chance that a new thread has a lower priority than the running one.
    starter_share: f64,
    priorities: BTreeMap<PriorityOwner, f64>,
    lowest: f64,
    passes: BTreeMap<Rc<str>, u64>,
    waiting: Vec<SwitchPoint>,
    running: Option<PriorityOwner>,
    missed_turns: u32,
    /// It shrinks while threads stay runnable, as those that poll do.
    turn_limit_ns: i64,
    /// When the latest turn began, or the next one may.
    turn_start: i64,
}

impl Priorities {
    pub fn new(options: ThreadOrder, seed: Seed) -> Priorities {
        let mut rng = seed.rng();
        Priorities {
            options,
            stats: OrderStats::default(),
            seed,
            starter_share: rng.unit(),
            rng,
            priorities: BTreeMap::new(),
            lowest: 0.0,
            passes: BTreeMap::new(),
            waiting: Vec::new(),
            running: None,
            missed_turns: 0,
            turn_limit_ns: MAX_TURN_NS,
            turn_start: 0,
        }
    }

    /// Counts a switch point, and returns whether it is a change point.
    pub fn count_point(&mut self, point: &SwitchPoint) -> bool {
        self.stats.points += 1;
        let is_change = self.draw_change(&point.place.name);
        if !self.priorities.contains_key(&point.owner) {
            let of_starter = self.running.map_or(0.0, |owner| self.priorities[&owner]);
            let priority = of_starter + self.rng.unit() - self.starter_share;
            self.set_priority(point.owner, priority);
        }
        if is_change {
            self.set_priority(point.owner, self.lowest - 1.0);
        }
        is_change
    }

    /// Lets a thread wait for its turn at a point that has been counted.
    pub fn enqueue(&mut self, point: SwitchPoint, now: i64) {
        if self.waiting.is_empty() {
            let follows_pause = now - self.turn_start >= MIN_PAUSE_NS;
            self.turn_start = if follows_pause { now + TIMER_SLACK_NS } else { now };
        }
        self.waiting.push(point);
    }

    /// `is_idle` says that no other thread is runnable.
    pub fn next_turn(&mut self, now: i64, is_idle: bool) -> Option<Turn> {
        let due = if is_idle { self.turn_start } else { self.turn_start + self.turn_limit_ns };
        if now < due {
            return None;
        }
        let next = self.take_highest()?;
        let previous = self.running.replace(next.owner);
        self.turn_limit_ns = if is_idle { MAX_TURN_NS } else { (self.turn_limit_ns / 2).max(1) };
        self.turn_start = now;
        let overtaken = self.waiting.iter().find(|point| Some(point.owner) == previous).cloned();
        self.stats.switches += u64::from(overtaken.is_some());
        Some(Turn { thread: next.thread, overtaken })
    }

    pub(super) fn next_due(&self) -> i64 {
        if self.waiting.is_empty() { NEVER } else { self.turn_start }
    }

    pub(super) fn remove(&mut self, thread: ThreadId) {
        self.waiting.retain(|point| point.thread != thread);
    }

    fn take_highest(&mut self) -> Option<SwitchPoint> {
        let priorities = self.waiting.iter().map(|point| self.priorities[&point.owner]);
        let (mut index, highest) = priorities.enumerate().max_by(|(_, a), (_, b)| a.total_cmp(b))?;
        if self.missed_turns >= MAX_MISSED_TURNS {
            index = 0;
            self.set_priority(self.waiting[0].owner, highest + 1.0);
        }
        self.missed_turns = if index == 0 { 0 } else { self.missed_turns + 1 };
        Some(self.waiting.remove(index))
    }

    fn draw_change(&mut self, place: &Rc<str>) -> bool {
        let pass = self.passes.entry(Rc::clone(place)).or_default();
        *pass += 1;
        let name = || format!("{place}#{pass}");
        let is_change = match &self.options.changes {
            Some(listed) => listed.contains(&name()),
            None if self.stats.changes.len() >= MAX_CHANGES => false,
            None => self.seed.derive(place).nth(*pass).rng().below(self.options.one_in.max(1)) == 0,
        };
        self.stats.changes.extend(is_change.then(name));
        is_change
    }

    fn set_priority(&mut self, owner: PriorityOwner, priority: f64) {
        self.lowest = self.lowest.min(priority);
        self.priorities.insert(owner, priority);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The turns of the threads `a` and `b`, which each pass a place of that name so often.
    fn turns(options: &ThreadOrder, seed: u64, passes: usize) -> (String, OrderStats) {
        const NAMES: [&str; 2] = ["a", "b"];
        let arrive = |order: &mut Priorities, index: usize| {
            let place = SwitchPlace { name: NAMES[index].into(), has_line: true };
            let point = SwitchPoint { thread: ThreadId(index), owner: (Pid(1), index as u64), place };
            order.count_point(&point);
            order.enqueue(point, 0);
        };
        let mut order = Priorities::new(options.clone(), Seed(seed));
        arrive(&mut order, 0);
        arrive(&mut order, 1);
        let mut turns = String::new();
        while let Some(Turn { thread: ThreadId(index), .. }) = order.next_turn(0, true) {
            turns += NAMES[index];
            if turns.matches(NAMES[index]).count() < passes {
                arrive(&mut order, index);
            }
        }
        (turns, order.stats)
    }

    fn with_changes(changes: Vec<String>) -> ThreadOrder {
        ThreadOrder { changes: Some(changes), ..ThreadOrder::default() }
    }

    #[test]
    fn every_interleaving_is_drawn_and_repeats_from_its_change_points() {
        let mut seen = BTreeSet::new();
        for seed in 0..500 {
            let (drawn, stats) = turns(&ThreadOrder { one_in: 2, ..ThreadOrder::default() }, seed, 3);
            assert_eq!(turns(&with_changes(stats.changes), seed, 3).0, drawn);
            seen.insert(drawn);
        }
        assert_eq!(seen.len(), 20);
    }

    #[test]
    fn a_thread_runs_until_its_change_point() {
        let options = with_changes(vec!["a#3".into()]);
        let seen = BTreeSet::from_iter((0..20).map(|seed| turns(&options, seed, 3).0));
        assert_eq!(Vec::from_iter(seen), ["aabbba", "bbbaaa"]);
    }

    #[test]
    fn a_polling_thread_lets_the_other_run() {
        let (turns, _) = turns(&with_changes(Vec::new()), 1, 600);
        assert!(turns.contains("ab") && turns.contains("ba"));
    }
}
