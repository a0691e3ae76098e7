//! Models by which a process sees *some* write of a key that nothing it must know of replaces:
//! causal consistency (CC; Bouajjani et al., 2017, definition 1) and the session guarantees (Terry
//! et al., 1994).
//!
//! | model | what a read must know of |
//! | --- | --- |
//! | `causal` | the causes of the operation |
//! | `read-your-writes` | what its process wrote before |
//! | `monotonic-reads` | what its process saw so far |
//! | `monotonic-writes` | that, and what the writers of that had written before |
//! | `writes-follow-reads` | that, and what the writers of that had seen before, and so on |
//!
//! One write replaces another of the same key if its process wrote both in this order, or
//! (`causal`, `writes-follow-reads`) had to know of the other or one that replaces it. A read is
//! explained by an order of the writes of its key in which the one that it saw is the last of those
//! that it must know of. So none of these may replace it, and the initial value is seen only where
//! there are none. That is enough for `causal`, where each operation has an order of its own, and
//! for `read-your-writes`, where only writes of the same process are known. For the others all
//! reads of a process share the order: so what was known already when it saw something else cannot
//! come back. Then "comes before" has no cycle: along one, each read would have to be later than
//! the one before.

use super::causes::{Causes, INITIAL, NONE};
use super::models::Reader;
use super::walk::{Viewer, Walk};

/// Most writes that others replace, over all processes.
const MOST: usize = 1 << 28;

/// What a process must know of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    Causal,
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

/// What processes know of, one after another.
pub(super) struct Known<'a> {
    causes: &'a Causes,
    rule: Rule,
    replay: u32,
    /// Whether what was seen is judged; else it is only found out what each write replaces.
    judges: bool,
    /// By write, the one that its process wrote to the key before it, or [`NONE`].
    older: Vec<u32>,
    /// By write, which of `replaced` its process had to know of and the older one had not replaced.
    replaces: Vec<(u32, u32)>,
    replaced: Vec<u32>,
    /// By write, the last replays in which it was known, which writes are newer was looked up, and
    /// it was known to be replaced.
    since: Vec<Since>,
    keys: Vec<Key>,
    /// How many writes have become known.
    count: u32,
}

/// What a replay knows of a write.
#[derive(Clone, Copy, Default)]
struct Since {
    known: u32,
    /// Its number among those that are known.
    count: u32,
    passed: u32,
    replaced: u32,
}

/// What a replay knows of a key.
#[derive(Clone, Default)]
struct Key {
    replay: u32,
    /// Writes that became known since the process wrote to the key itself.
    fresh: Vec<u32>,
    is_written: bool,
    /// What was seen last, and how much was known then.
    seen: u32,
    count: u32,
}

impl Viewer for Known<'_> {
    fn before(&self, op: u32, needed: &mut Vec<u32>) {
        let (previous, source) = (self.causes.previous[op as usize], self.causes.source[op as usize]);
        let all = match self.rule {
            Rule::Causal | Rule::WritesFollowReads => [previous, source],
            Rule::MonotonicWrites => [previous, NONE],
            Rule::ReadYourWrites | Rule::MonotonicReads => [NONE; 2],
        };
        needed.extend(all.into_iter().filter(|before| *before < INITIAL));
    }

    fn show(&mut self, op: u32) -> bool {
        let write = match self.rule {
            Rule::WritesFollowReads => self.causes.source[op as usize],
            _ if self.causes.writes[op as usize] => op,
            _ => NONE,
        };
        if write < INITIAL {
            self.learn(write);
        }
        true
    }
}

impl Reader for Known<'_> {
    fn explain(&mut self, sessions: &[u32], walk: &mut Walk) -> Result<(), u32> {
        if !self.judges && matches!(self.rule, Rule::Causal | Rule::WritesFollowReads) {
            (0..self.causes.sessions.len() as u32).try_for_each(|session| self.replay(&[session], walk))?;
        }
        self.judges = true;
        self.replay(sessions, walk)
    }
}

impl<'a> Known<'a> {
    pub fn new(causes: &'a Causes, rule: Rule) -> Known<'a> {
        let count = causes.key.len();
        Known {
            causes,
            rule,
            replay: 0,
            judges: false,
            older: causes.older(),
            replaces: vec![(0, 0); count],
            replaced: Vec::new(),
            since: vec![Since::default(); count],
            keys: vec![Key::default(); causes.keys],
            count: 0,
        }
    }

    fn replay(&mut self, sessions: &[u32], walk: &mut Walk) -> Result<(), u32> {
        walk.begin();
        (self.replay, self.count) = (walk.replay, 0);
        let mut own = sessions.iter().flat_map(|session| &self.causes.sessions[*session as usize]);
        own.find(|op| !self.take(**op, walk)).map_or(Ok(()), |op| Err(*op))
    }

    /// The next operation of the process itself.
    fn take(&mut self, op: u32, walk: &mut Walk) -> bool {
        let source = self.causes.source[op as usize];
        let needed = match self.rule {
            Rule::WritesFollowReads => op,
            Rule::ReadYourWrites => NONE,
            _ => source,
        };
        if needed < INITIAL && !walk.to(needed, self) {
            return false;
        }
        if self.judges && source != NONE && !self.may_see(self.causes.key[op as usize], source) {
            return false;
        }
        if !self.judges && self.causes.writes[op as usize] {
            let fresh = std::mem::take(&mut self.key(self.causes.key[op as usize]).fresh);
            let start = self.replaced.len() as u32;
            self.replaced.extend(fresh);
            self.replaces[op as usize] = (start, self.replaced.len() as u32);
            if self.replaced.len() > MOST {
                walk.give_up();
                return false;
            }
        }
        !matches!(self.rule, Rule::Causal | Rule::ReadYourWrites) || walk.to(op, self)
    }

    fn key(&mut self, key: u32) -> &mut Key {
        let known = &mut self.keys[key as usize];
        if known.replay != self.replay {
            *known = Key { replay: self.replay, seen: NONE, ..Key::default() };
        }
        known
    }

    /// A write becomes known, and with it what it replaces.
    fn learn(&mut self, write: u32) {
        let (replay, judges) = (self.replay, self.judges);
        let since = &mut self.since[write as usize];
        if std::mem::replace(&mut since.known, replay) == replay {
            return;
        }
        self.count += 1;
        since.count = self.count;
        let key = self.key(self.causes.key[write as usize]);
        key.is_written = true;
        if !judges {
            return key.fresh.push(write);
        }
        let mut at = write;
        while at != NONE && std::mem::replace(&mut self.since[at as usize].passed, replay) != replay {
            let (start, end) = self.replaces[at as usize];
            for other in &self.replaced[start as usize..end as usize] {
                self.since[*other as usize].replaced = replay;
            }
            at = self.older[at as usize];
            if at != NONE {
                self.since[at as usize].replaced = replay;
            }
        }
    }

    /// Whether the process can see this write, or the initial value.
    fn may_see(&mut self, key: u32, source: u32) -> bool {
        let (count, replay) = (self.count, self.replay);
        let shares = !matches!(self.rule, Rule::Causal | Rule::ReadYourWrites);
        let since = self.since.get(source as usize).copied().unwrap_or_default();
        let key = self.key(key);
        if source == INITIAL {
            return !key.is_written;
        }
        let returns = shares && key.seen != source && since.count <= key.count;
        (key.seen, key.count) = (source, count);
        since.replaced != replay && !returns
    }
}
