//! Extracts some transactions of a history as a history of their own.

use std::collections::{BTreeMap, BTreeSet};

use history::txn::{INITIAL, MicroOp, MicroOpKind, NEVER, Transactions, UNREAD};
use history::verdicts::{Edge, TxnAnomaly};

/// A sub-history, and the mapping back to the whole.
pub struct SubHistory {
    /// The extracted history. Its transactions, keys and versions are renumbered.
    pub history: Transactions,
    /// Its transactions' indices in the whole history, ascending.
    pub members: Vec<u32>,
    keys: Vec<u32>,
}

impl SubHistory {
    /// Extracts `members` (ascending). A value that `keep` rejects becomes unknown in a register
    /// read, and is removed from a list.
    pub fn extract(whole: &Transactions, members: &[u32], keep: impl Fn(u32) -> bool) -> SubHistory {
        let mut part = Numbering { whole, keys: Renumbering::default(), versions: Renumbering::default() };
        let mut history = Transactions {
            timed: whole.timed,
            anonymous: whole.anonymous,
            labels: whole.labels.clone(),
            numbers: members.to_vec(),
            ..Transactions::default()
        };
        for &t in members {
            history.process.push(whole.process[t as usize]);
            history.sent.push(whole.sent[t as usize]);
            history.done.push(whole.done[t as usize]);
            history.outcome.push(whole.outcome[t as usize]);
            history.first.push(history.ops.len() as u32);
            for op in whole.ops(t) {
                let op = part.renumber_op(op, &keep, &mut history.elements);
                history.ops.push(op);
            }
        }
        history.first.push(history.ops.len() as u32);
        renumber_events(whole, members, &mut history);
        part.copy_names(&mut history);
        SubHistory { history, members: members.to_vec(), keys: part.keys.global_ids }
    }

    /// Renumbers an anomaly of the whole history for the part.
    pub fn to_local(&self, anomaly: &TxnAnomaly) -> TxnAnomaly {
        let member = |t: u32| self.members.binary_search(&t).unwrap_or(0) as u32;
        let key = |key: u32| self.keys.iter().position(|global| *global == key).unwrap_or(0) as u32;
        let edge = |edge: &Edge| Edge::new(edge.kind(), member(edge.from), member(edge.to), key(edge.key()));
        TxnAnomaly {
            transactions: anomaly.transactions.iter().map(|t| member(*t)).collect(),
            cycle: anomaly.cycle.iter().map(edge).collect(),
            ..anomaly.clone()
        }
    }

    /// Renumbers transactions of the part for the whole history.
    pub fn to_global(&self, transactions: &[u32]) -> Vec<u32> {
        transactions.iter().map(|t| self.members[*t as usize]).collect()
    }
}

/// New numbers, in order of appearance.
#[derive(Default)]
struct Renumbering {
    to_local_id: BTreeMap<u32, u32>,
    global_ids: Vec<u32>,
}

impl Renumbering {
    fn local(&mut self, global: u32) -> u32 {
        *self.to_local_id.entry(global).or_insert_with(|| {
            self.global_ids.push(global);
            self.global_ids.len() as u32 - 1
        })
    }
}

struct Numbering<'a> {
    whole: &'a Transactions,
    keys: Renumbering,
    versions: Renumbering,
}

impl Numbering<'_> {
    fn renumber_op(&mut self, op: &MicroOp, keep: &impl Fn(u32) -> bool, elements: &mut Vec<u32>) -> MicroOp {
        let key = self.keys.local(op.key);
        let (value, length) = match op.kind {
            _ if op.value == UNREAD || op.kind == MicroOpKind::Read && op.value == INITIAL => (op.value, op.length),
            MicroOpKind::Read if !keep(op.value) => (UNREAD, 0),
            MicroOpKind::ReadList => {
                let at = elements.len();
                let kept = self.whole.list(op).iter().filter(|version| keep(**version));
                elements.extend(kept.map(|version| self.versions.local(*version)));
                (at as u32, (elements.len() - at) as u32)
            }
            _ => (self.versions.local(op.value), 0),
        };
        MicroOp { kind: op.kind, key, value, length }
    }

    /// Copies the names of keys and values.
    fn copy_names(&self, history: &mut Transactions) {
        history.keys = self.keys.global_ids.iter().map(|key| self.whole.keys[*key as usize].clone()).collect();
        history.texts.extend(self.whole.texts.get(&INITIAL).map(|initial| (INITIAL, initial.clone())));
        for (version, global) in (0..).zip(&self.versions.global_ids) {
            let key = self.whole.version_key[*global as usize];
            history.version_key.push(self.keys.to_local_id.get(&key).copied().unwrap_or(0));
            history.version_value.push(self.whole.version_value[*global as usize]);
            if let Some(text) = self.whole.texts.get(global) {
                history.texts.insert(version, text.clone());
            }
        }
    }
}

/// Renumbers the events without gaps.
fn renumber_events(whole: &Transactions, members: &[u32], history: &mut Transactions) {
    let times = members.iter().flat_map(|t| [whole.invoked[*t as usize], whole.completed[*t as usize]]);
    let times: BTreeSet<u32> = times.filter(|time| *time != NEVER).collect();
    let ranks: BTreeMap<u32, u32> = times.into_iter().zip(0..).collect();
    let rank = |time: u32| ranks.get(&time).copied().unwrap_or(NEVER);
    history.invoked = members.iter().map(|t| rank(whole.invoked[*t as usize])).collect();
    history.completed = members.iter().map(|t| rank(whole.completed[*t as usize])).collect();
}
