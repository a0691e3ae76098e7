//! Models by which a process sees the last write that it knows of, in some order: the one of all,
//! or one of its own.
//!
//! - Causal convergence (CCv; Bouajjani et al., 2017, definition 3): of what a process knows of a
//!   key it sees the write that is last in the order of all.
//! - Causal memory (CM; definition 2) and PRAM (Lipton & Sandberg, 1988): the replay *is* an order
//!   of what the process knows, in which it must always see the last write. If it saw an older one,
//!   the last must come before that: so it is put there, and the replay begins anew. That assumes
//!   nothing, for the last write is there only because the process must know of it. What is never
//!   needed may follow in the end. So either there is an order at last, which is the proof, or some
//!   write would have to come before itself.

use super::causes::{Causes, INITIAL, NONE};
use super::models::Reader;
use super::walk::{Viewer, Walk};

/// What a process sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// Causes, and of each key the last write in the order of all.
    Convergence,
    /// Causes, and the last write in an order of its own.
    Memory,
    /// What others did in the order in which they did it, and the last write in an order of its
    /// own.
    Pram,
}

/// What processes see, one after another.
pub(super) struct View<'a> {
    causes: &'a Causes,
    rule: Rule,
    replay: u32,
    /// By key, the last write that was shown, and in which replay.
    last: Vec<(u32, u32)>,
    /// By write, the one of its key before it.
    below: Vec<u32>,
    /// By session, the last replay that has to explain what it saw.
    reader: Vec<u32>,
    forced: Forced,
}

/// That one write comes before another in the eyes of a process.
struct Forced {
    /// By the later one, its last pair.
    last: Vec<u32>,
    /// The earlier one, and the pair before it of the same later one.
    pairs: Vec<(u32, u32)>,
}

impl Forced {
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

impl Viewer for View<'_> {
    fn before(&self, op: u32, needed: &mut Vec<u32>) {
        let sees = self.rule != Rule::Pram || self.is_own(op);
        let source = if sees { self.causes.source[op as usize] } else { NONE };
        needed.extend([self.causes.previous[op as usize], source].into_iter().filter(|before| *before < INITIAL));
        needed.extend(self.forced.before(op));
    }

    fn show(&mut self, op: u32) -> bool {
        let (key, source) = (self.causes.key[op as usize] as usize, self.causes.source[op as usize]);
        let (last, replay) = self.last[key];
        let mut last = if replay == self.replay { last } else { INITIAL };
        if !self.causes.shows(last, op) && self.is_own(op) {
            if self.rule == Rule::Convergence || source == INITIAL {
                return false;
            }
            self.raise(source, last);
            last = source;
        }
        if self.causes.writes[op as usize] {
            self.below[op as usize] = last;
            let older = self.rule == Rule::Convergence && last < INITIAL && last > op;
            last = if older { last } else { op };
        }
        self.last[key] = (last, self.replay);
        true
    }
}

impl Reader for View<'_> {
    fn explain(&mut self, sessions: &[u32], walk: &mut Walk) -> Result<(), u32> {
        // Other processes mostly have the same order of writes, but need not.
        let known = !self.forced.pairs.is_empty();
        self.settle(sessions, walk).or_else(|place| {
            self.forced.clear();
            if known { self.settle(sessions, walk) } else { Err(place) }
        })
    }
}

impl<'a> View<'a> {
    pub fn new(causes: &'a Causes, rule: Rule) -> View<'a> {
        let none = vec![NONE; causes.key.len()];
        View {
            causes,
            rule,
            replay: 0,
            last: vec![(INITIAL, 0); causes.keys],
            below: none.clone(),
            reader: vec![0; causes.sessions.len()],
            forced: Forced { last: none, pairs: Vec::new() },
        }
    }

    /// Replays until nothing more has to come before anything else.
    fn settle(&mut self, sessions: &[u32], walk: &mut Walk) -> Result<(), u32> {
        loop {
            let known = self.forced.pairs.len();
            walk.begin();
            self.replay = walk.replay;
            sessions.iter().for_each(|session| self.reader[*session as usize] = self.replay);
            let mut own = sessions.iter().flat_map(|session| &self.causes.sessions[*session as usize]);
            if let Some(op) = own.find(|op| !walk.to(**op, self)) {
                return Err(*op);
            }
            if self.forced.pairs.len() == known {
                return Ok(());
            }
        }
    }

    fn is_own(&self, op: u32) -> bool {
        self.reader[self.causes.session[op as usize] as usize] == self.replay
    }

    /// Everything from `last` down to this write has to come before it; so it is the last from now
    /// on.
    fn raise(&mut self, write: u32, last: u32) {
        let mut above = last;
        loop {
            self.forced.add(above, write);
            let below = self.below[above as usize];
            if below == write {
                break;
            }
            above = below;
        }
        self.below[above as usize] = self.below[write as usize];
        self.below[write as usize] = last;
    }
}
