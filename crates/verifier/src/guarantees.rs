//! Verifies the models in which a read may return any write that no visible ("known") write
//! supersedes: causal consistency (CC; Bouajjani et al., 2017, definition 1) and the session
//! guarantees (Terry et al., 1994).
//!
//! | model | what a read must know of |
//! | --- | --- |
//! | `causal` | its causal past |
//! | `read-your-writes` | the earlier writes of its process |
//! | `monotonic-reads` | the writes that its process has seen |
//! | `monotonic-writes` | those, and the earlier writes of their processes |
//! | `writes-follow-reads` | those, and what their processes had seen, transitively |
//!
//! A write supersedes another of the same key if one process wrote both in this order, or
//! (`causal`, `writes-follow-reads`) its process had to know of the other or of one that supersedes
//! it. No known write may supersede the one that was read, and the initial value may be read only
//! if no write is known. That suffices for `causal`, where each operation has its own order, and
//! for `read-your-writes`. In the other models all reads of a process share one order, so a write
//! that was already known when another was read cannot be read later. This rules out cycles: along
//! one, each read would have to be later than the one before.

use super::causes::{CausalOrder, INITIAL, NONE};
use super::models::SessionChecker;
use super::traversal::{Traversal, Visitor};

/// The maximum total number of superseded writes that are recorded.
const MAX_SUPERSEDED: usize = 1 << 28;

/// Which writes a process must know of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    Causal,
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

/// Replays the knowledge of one process after another.
pub(super) struct Knowledge<'a> {
    causes: &'a CausalOrder,
    rule: Rule,
    replay: u32,
    /// Whether reads are checked. If not, the replay only computes what each write supersedes.
    checks_reads: bool,
    /// Per write: the previous write of its process to the key, or [`NONE`].
    previous_writes: Vec<u32>,
    /// Per write: the range in `replaced` of the writes that it newly supersedes.
    replaces: Vec<(u32, u32)>,
    replaced: Vec<u32>,
    /// Per write: the last replays in which it was known, was expanded, and was superseded.
    write_state: Vec<WriteState>,
    keys: Vec<KeyKnowledge>,
    /// How many writes have become known.
    count: u32,
}

/// The state of one write in a replay.
#[derive(Clone, Copy, Default)]
struct WriteState {
    known: u32,
    /// Its rank among the known writes.
    count: u32,
    expanded: u32,
    replaced: u32,
}

/// The state of one key in a replay.
#[derive(Clone, Default)]
struct KeyKnowledge {
    replay: u32,
    /// Writes that became known since the process wrote to the key itself.
    newly_known: Vec<u32>,
    is_written: bool,
    /// The write that was read last, and how many writes were known then.
    last_read: u32,
    count: u32,
}

impl Visitor for Knowledge<'_> {
    fn dependencies(&self, op: u32, needed: &mut Vec<u32>) {
        let previous = self.causes.previous[op as usize];
        let source = self.causes.source[op as usize];
        let all = match self.rule {
            Rule::Causal | Rule::WritesFollowReads => [previous, source],
            Rule::MonotonicWrites => [previous, NONE],
            Rule::ReadYourWrites | Rule::MonotonicReads => [NONE; 2],
        };
        needed.extend(all.into_iter().filter(|before| *before < INITIAL));
    }

    fn apply(&mut self, op: u32) -> bool {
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

impl SessionChecker for Knowledge<'_> {
    fn explain(&mut self, sessions: &[u32], traversal: &mut Traversal) -> Result<(), u32> {
        if !self.checks_reads && matches!(self.rule, Rule::Causal | Rule::WritesFollowReads) {
            (0..self.causes.sessions.len() as u32).try_for_each(|session| self.replay(&[session], traversal))?;
        }
        self.checks_reads = true;
        self.replay(sessions, traversal)
    }
}

impl<'a> Knowledge<'a> {
    pub fn new(causes: &'a CausalOrder, rule: Rule) -> Knowledge<'a> {
        let count = causes.key.len();
        Knowledge {
            causes,
            rule,
            replay: 0,
            checks_reads: false,
            previous_writes: causes.previous_writes(),
            replaces: vec![(0, 0); count],
            replaced: Vec::new(),
            write_state: vec![WriteState::default(); count],
            keys: vec![KeyKnowledge::default(); causes.keys],
            count: 0,
        }
    }

    fn replay(&mut self, sessions: &[u32], traversal: &mut Traversal) -> Result<(), u32> {
        traversal.begin();
        self.replay = traversal.replay;
        self.count = 0;
        let mut session_ops = sessions.iter().flat_map(|session| &self.causes.sessions[*session as usize]);
        session_ops.find(|op| !self.take(**op, traversal)).map_or(Ok(()), |op| Err(*op))
    }

    /// Replays the process's next operation. Returns false if it is impossible.
    fn take(&mut self, op: u32, traversal: &mut Traversal) -> bool {
        let source = self.causes.source[op as usize];
        let needed = match self.rule {
            Rule::WritesFollowReads => op,
            Rule::ReadYourWrites => NONE,
            _ => source,
        };
        if needed < INITIAL && !traversal.visit(needed, self) {
            return false;
        }
        if self.checks_reads && source != NONE && !self.may_read(self.causes.key[op as usize], source) {
            return false;
        }
        if !self.checks_reads && self.causes.writes[op as usize] {
            let newly_known = std::mem::take(&mut self.key(self.causes.key[op as usize]).newly_known);
            let start = self.replaced.len() as u32;
            self.replaced.extend(newly_known);
            self.replaces[op as usize] = (start, self.replaced.len() as u32);
            if self.replaced.len() > MAX_SUPERSEDED {
                traversal.give_up();
                return false;
            }
        }
        !matches!(self.rule, Rule::Causal | Rule::ReadYourWrites) || traversal.visit(op, self)
    }

    fn key(&mut self, key: u32) -> &mut KeyKnowledge {
        let known = &mut self.keys[key as usize];
        if known.replay != self.replay {
            *known = KeyKnowledge { replay: self.replay, last_read: NONE, ..KeyKnowledge::default() };
        }
        known
    }

    /// Marks a write as known, and what it supersedes as superseded.
    fn learn(&mut self, write: u32) {
        let replay = self.replay;
        let checks_reads = self.checks_reads;
        let write_state = &mut self.write_state[write as usize];
        if std::mem::replace(&mut write_state.known, replay) == replay {
            return;
        }
        self.count += 1;
        write_state.count = self.count;
        let key = self.key(self.causes.key[write as usize]);
        key.is_written = true;
        if !checks_reads {
            return key.newly_known.push(write);
        }
        let mut at = write;
        while at != NONE && std::mem::replace(&mut self.write_state[at as usize].expanded, replay) != replay {
            let (start, end) = self.replaces[at as usize];
            for other in &self.replaced[start as usize..end as usize] {
                self.write_state[*other as usize].replaced = replay;
            }
            at = self.previous_writes[at as usize];
            if at != NONE {
                self.write_state[at as usize].replaced = replay;
            }
        }
    }

    /// Whether the process may read this write, or the initial value.
    fn may_read(&mut self, key: u32, source: u32) -> bool {
        let count = self.count;
        let replay = self.replay;
        let shares_order = !matches!(self.rule, Rule::Causal | Rule::ReadYourWrites);
        let write_state = self.write_state.get(source as usize).copied().unwrap_or_default();
        let key = self.key(key);
        if source == INITIAL {
            return !key.is_written;
        }
        let goes_back = shares_order && key.last_read != source && write_state.count <= key.count;
        key.last_read = source;
        key.count = count;
        write_state.replaced != replay && !goes_back
    }
}
