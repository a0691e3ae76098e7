//! Extracts some transactions of a history as a history of their own.

use std::collections::{BTreeMap, BTreeSet};

use check_types::{Edge, TxnAnomaly};
use history::txn::{INITIAL, MicroOp, MicroOpKind, NEVER, Transactions, UNREAD};

/// A sub-history, and the mapping back to the whole.
pub struct SubHistory {
    /// The part. Its transactions, keys and versions are numbered anew.
    pub alone: Transactions,
    /// Its transactions, ascending.
    pub members: Vec<u32>,
    keys: Vec<u32>,
}

impl SubHistory {
    /// Extracts `members` (ascending). A value that `keep` rejects becomes unknown in a register
    /// read, and is removed from a list.
    pub fn extract(whole: &Transactions, members: &[u32], keep: impl Fn(u32) -> bool) -> SubHistory {
        let mut part = Numbering { whole, keys: Renumbering::default(), versions: Renumbering::default() };
        let mut alone = Transactions {
            timed: whole.timed,
            anonymous: whole.anonymous,
            labels: whole.labels.clone(),
            numbers: members.to_vec(),
            ..Transactions::default()
        };
        for &t in members {
            alone.process.push(whole.process[t as usize]);
            alone.sent.push(whole.sent[t as usize]);
            alone.done.push(whole.done[t as usize]);
            alone.outcome.push(whole.outcome[t as usize]);
            alone.first.push(alone.ops.len() as u32);
            for op in whole.ops(t) {
                let op = part.micro(op, &keep, &mut alone.elements);
                alone.ops.push(op);
            }
        }
        alone.first.push(alone.ops.len() as u32);
        rank(whole, members, &mut alone);
        part.name(&mut alone);
        SubHistory { alone, members: members.to_vec(), keys: part.keys.all }
    }

    /// Renumbers an anomaly of the whole history for the part.
    pub fn inside(&self, anomaly: &TxnAnomaly) -> TxnAnomaly {
        let member = |t: u32| self.members.binary_search(&t).unwrap_or(0) as u32;
        let key = |key: u32| self.keys.iter().position(|outside| *outside == key).unwrap_or(0) as u32;
        let edge = |edge: &Edge| Edge::new(edge.kind(), member(edge.from), member(edge.to), key(edge.key()));
        TxnAnomaly {
            transactions: anomaly.transactions.iter().map(|t| member(*t)).collect(),
            cycle: anomaly.cycle.iter().map(edge).collect(),
            ..anomaly.clone()
        }
    }

    /// Renumbers transactions of the part for the whole history.
    pub fn outside(&self, transactions: &[u32]) -> Vec<u32> {
        transactions.iter().map(|t| self.members[*t as usize]).collect()
    }
}

/// New numbers, in order of appearance.
#[derive(Default)]
struct Renumbering {
    known: BTreeMap<u32, u32>,
    all: Vec<u32>,
}

impl Renumbering {
    fn of(&mut self, outside: u32) -> u32 {
        *self.known.entry(outside).or_insert_with(|| {
            self.all.push(outside);
            self.all.len() as u32 - 1
        })
    }
}

struct Numbering<'a> {
    whole: &'a Transactions,
    keys: Renumbering,
    versions: Renumbering,
}

impl Numbering<'_> {
    fn micro(&mut self, op: &MicroOp, keep: &impl Fn(u32) -> bool, elements: &mut Vec<u32>) -> MicroOp {
        let key = self.keys.of(op.key);
        let (value, length) = match op.kind {
            _ if op.value == UNREAD || op.kind == MicroOpKind::Read && op.value == INITIAL => (op.value, op.length),
            MicroOpKind::Read if !keep(op.value) => (UNREAD, 0),
            MicroOpKind::ReadList => {
                let at = elements.len();
                let kept = self.whole.list(op).iter().filter(|version| keep(**version));
                elements.extend(kept.map(|version| self.versions.of(*version)));
                (at as u32, (elements.len() - at) as u32)
            }
            _ => (self.versions.of(op.value), 0),
        };
        MicroOp { kind: op.kind, key, value, length }
    }

    /// Copies the names of keys and values.
    fn name(&self, alone: &mut Transactions) {
        alone.keys = self.keys.all.iter().map(|key| self.whole.keys[*key as usize].clone()).collect();
        alone.texts.extend(self.whole.texts.get(&INITIAL).map(|initial| (INITIAL, initial.clone())));
        for (version, outside) in (0..).zip(&self.versions.all) {
            let key = self.whole.version_key[*outside as usize];
            alone.version_key.push(self.keys.known.get(&key).copied().unwrap_or(0));
            alone.version_value.push(self.whole.version_value[*outside as usize]);
            if let Some(text) = self.whole.texts.get(outside) {
                alone.texts.insert(version, text.clone());
            }
        }
    }
}

/// Renumbers the events without gaps.
fn rank(whole: &Transactions, members: &[u32], alone: &mut Transactions) {
    let times = members.iter().flat_map(|t| [whole.invoked[*t as usize], whole.completed[*t as usize]]);
    let times: BTreeSet<u32> = times.filter(|time| *time != NEVER).collect();
    let ranks: BTreeMap<u32, u32> = times.into_iter().zip(0..).collect();
    let rank = |time: u32| ranks.get(&time).copied().unwrap_or(NEVER);
    alone.invoked = members.iter().map(|t| rank(whole.invoked[*t as usize])).collect();
    alone.completed = members.iter().map(|t| rank(whole.completed[*t as usize])).collect();
}
