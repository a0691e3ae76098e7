//! Definitions and data structures that the four session guarantees share (Terry et al., *Session
//! Guarantees for Weakly Consistent Replicated Data*, 1994; formalised as in Viotti & Vukolić,
//! 2016).
//!
//! Each process has its own order of each key's writes, and a read returns the latest write that is
//! *visible* to it. The guarantees differ in what must be visible. Two assumptions are added,
//! without which little could be refuted: everyone orders one process's writes to a key in program
//! order; and for monotonic writes and writes follow reads, reads are monotonic. The orders of
//! different processes need not agree; that would be causal convergence.

use super::clocks::Edges;
use super::sessions::{NONE, Sessions};

/// The operations of each session in order, one session after another.
pub(super) struct BySession {
    count: u32,
    ops: Edges,
}

impl BySession {
    /// Linear.
    pub fn from_sessions(sessions: &Sessions) -> BySession {
        let pairs = sessions.session.iter().enumerate().map(|(op, session)| (op as u32, *session));
        BySession { count: sessions.sessions as u32, ops: Edges::from_pairs(pairs, sessions.sessions) }
    }

    /// Each session and its operations.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &[u32])> {
        (0..self.count).map(|session| (session, self.ops.to(session)))
    }
}

/// A table that is logically cleared whenever the session changes.
pub(super) struct SessionTable<T> {
    session: Vec<u32>,
    values: Vec<T>,
}

impl<T: Copy + Default> SessionTable<T> {
    pub fn new(size: usize) -> SessionTable<T> {
        SessionTable { session: vec![NONE; size], values: vec![T::default(); size] }
    }

    #[inline]
    pub fn get(&self, session: u32, index: u32) -> Option<T> {
        (self.session[index as usize] == session).then(|| self.values[index as usize])
    }

    #[inline]
    pub fn set(&mut self, session: u32, index: u32, value: T) {
        self.session[index as usize] = session;
        self.values[index as usize] = value;
    }
}

/// Groups the writes into *write sequences*: the writes of one process to one key, in order.
pub(super) struct WriteSequences {
    /// For each write, the index of its sequence.
    pub id: Vec<u32>,
    /// For each write, the next write of its sequence, or [`NONE`].
    pub next: Vec<u32>,
    /// The first write of each sequence.
    pub first: Vec<u32>,
}

impl WriteSequences {
    /// Linear.
    pub fn from_sessions(sessions: &Sessions, by_session: &BySession) -> WriteSequences {
        let mut writes = Self { id: vec![NONE; sessions.len()], next: vec![NONE; sessions.len()], first: Vec::new() };
        let mut latest: SessionTable<u32> = SessionTable::new(sessions.keys);
        for (session, ops) in by_session.iter() {
            for &op in ops.iter().filter(|op| sessions.writes[**op as usize]) {
                let key = sessions.key[op as usize];
                writes.id[op as usize] = match latest.get(session, key) {
                    Some(previous) => {
                        writes.next[previous as usize] = op;
                        writes.id[previous as usize]
                    }
                    None => {
                        writes.first.push(op);
                        writes.first.len() as u32 - 1
                    }
                };
                latest.set(session, key, op);
            }
        }
        writes
    }
}
