//! Verifies the models in which a read returns the last write visible to its process.
//!
//! - Causal convergence (CCv; Bouajjani et al., 2017, definition 3): "last" refers to one global
//!   order.
//! - Causal memory (CM; definition 2) and PRAM (Lipton & Sandberg, 1988): each process has its own
//!   order, which the replay builds. If a read returns write `w` while a later write `v` is
//!   applied, the constraint "`v` before `w`" is added and the replay restarts. Every valid order
//!   needs that constraint, because only writes that the process must see are applied. The result
//!   is an order (the proof) or a cycle of constraints (a violation).

use super::causes::{CausalOrder, INITIAL, NONE};
use super::models::SessionChecker;
use super::traversal::{Traversal, Visitor};

/// Which writes a process sees, and in which order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// A process sees its causal past, in the global order.
    Convergence,
    /// A process sees its causal past, in its own order.
    Memory,
    /// A process sees all other processes' writes in program order, interleaved in its own way.
    Pram,
}

/// Replays the view of one process after another.
pub(super) struct View<'a> {
    causes: &'a CausalOrder,
    rule: Rule,
    /// The number of the current replay. Entries stamped with another number are stale.
    replay: u32,
    /// Per key: the last write applied, and the number of the replay that applied it.
    last: Vec<(u32, u32)>,
    /// Per write: the previous write of its key.
    previous_write: Vec<u32>,
    /// Per session: the number of the last replay that checks its reads.
    checked_in: Vec<u32>,
    forced: ForcedOrder,
}

/// Forced orderings between writes, in the view of one process.
struct ForcedOrder {
    /// Per later write: its last entry in `pairs`.
    last: Vec<u32>,
    /// Linked lists: the earlier write, and the previous entry.
    pairs: Vec<(u32, u32)>,
}

impl ForcedOrder {
    fn before(&self, op: u32) -> impl Iterator<Item = u32> + '_ {
        let pair = |at: u32| self.pairs.get(at as usize).copied();
        std::iter::successors(pair(self.last[op as usize]), move |(_, next)| pair(*next)).map(|(before, _)| before)
    }

    fn add(&mut self, before: u32, op: u32) {
        let next = std::mem::replace(&mut self.last[op as usize], self.pairs.len() as u32);
        self.pairs.push((before, next));
    }

    fn clear(&mut self) {
        self.pairs.clear();
        self.last.fill(NONE);
    }
}

impl Visitor for View<'_> {
    fn dependencies(&self, op: u32, needed: &mut Vec<u32>) {
        let follows_source = self.rule != Rule::Pram || self.is_checked(op);
        let source = if follows_source { self.causes.source[op as usize] } else { NONE };
        needed.extend([self.causes.previous[op as usize], source].into_iter().filter(|before| *before < INITIAL));
        needed.extend(self.forced.before(op));
    }

    fn apply(&mut self, op: u32) -> bool {
        let key = self.causes.key[op as usize] as usize;
        let source = self.causes.source[op as usize];
        let (last, replay) = self.last[key];
        let mut last = if replay == self.replay { last } else { INITIAL };
        if !self.causes.explains(last, op) && self.is_checked(op) {
            if self.rule == Rule::Convergence || source == INITIAL {
                return false;
            }
            self.make_latest(source, last);
            last = source;
        }
        if self.causes.writes[op as usize] {
            self.previous_write[op as usize] = last;
            let is_superseded = self.rule == Rule::Convergence && last < INITIAL && last > op;
            last = if is_superseded { last } else { op };
        }
        self.last[key] = (last, self.replay);
        true
    }
}

impl SessionChecker for View<'_> {
    fn explain(&mut self, sessions: &[u32], traversal: &mut Traversal) -> Result<(), u32> {
        // Try the previous process's constraints first. They usually fit; if not, retry without.
        let reuses_constraints = !self.forced.pairs.is_empty();
        self.replay_to_fixed_point(sessions, traversal).or_else(|position| {
            self.forced.clear();
            if reuses_constraints { self.replay_to_fixed_point(sessions, traversal) } else { Err(position) }
        })
    }
}

impl<'a> View<'a> {
    pub fn new(causes: &'a CausalOrder, rule: Rule) -> View<'a> {
        let none = vec![NONE; causes.key.len()];
        View {
            causes,
            rule,
            replay: 0,
            last: vec![(INITIAL, 0); causes.keys],
            previous_write: none.clone(),
            checked_in: vec![0; causes.sessions.len()],
            forced: ForcedOrder { last: none, pairs: Vec::new() },
        }
    }

    /// Replays until no further ordering is forced.
    fn replay_to_fixed_point(&mut self, sessions: &[u32], traversal: &mut Traversal) -> Result<(), u32> {
        loop {
            let constraint_count = self.forced.pairs.len();
            traversal.begin();
            self.replay = traversal.replay;
            sessions.iter().for_each(|session| self.checked_in[*session as usize] = self.replay);
            let mut checked_ops = sessions.iter().flat_map(|session| &self.causes.sessions[*session as usize]);
            if let Some(op) = checked_ops.find(|op| !traversal.visit(**op, self)) {
                return Err(*op);
            }
            if self.forced.pairs.len() == constraint_count {
                return Ok(());
            }
        }
    }

    fn is_checked(&self, op: u32) -> bool {
        self.checked_in[self.causes.session[op as usize] as usize] == self.replay
    }

    /// Makes `write` the latest write of its key, by ordering all writes after it up to `last`
    /// before it.
    fn make_latest(&mut self, write: u32, last: u32) {
        let mut newer = last;
        loop {
            self.forced.add(newer, write);
            let older = self.previous_write[newer as usize];
            if older == write {
                break;
            }
            newer = older;
        }
        self.previous_write[newer as usize] = self.previous_write[write as usize];
        self.previous_write[write as usize] = last;
    }
}
