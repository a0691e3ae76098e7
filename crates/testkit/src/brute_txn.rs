//! Decides isolation levels from their definitions, by trying every schedule or commit order. Only
//! for a handful of transactions.
//!
//! Serializability (Papadimitriou, 1979), snapshot isolation (Berenson et al., 1995) and prefix
//! consistency replay schedules. Read committed, read atomic and causal consistency use the axioms
//! of Biswas & Enea (2019). The submodules have Adya's levels and parallel snapshot isolation.

use std::collections::BTreeMap;

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, NEVER, Transactions, UNREAD};

use crate::brute::orders;

mod adya;
mod every;
mod parallel;
mod random;
mod statements;

pub use adya::{Adya, adya, agrees_with_itself};
pub use every::{Small, every_small_history};
pub use parallel::parallel;
pub use random::{Shape, random_transactions};
pub use statements::statement_snapshots;

/// The order that a level must respect besides data dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// None.
    Nothing,
    /// Session order.
    Sessions,
    /// Real time.
    RealTime,
}

/// Whether some serial order of the committed transactions explains every read.
pub fn serializable(history: &Transactions, keep: Keep) -> bool {
    any_committed_subset(history, |members| {
        orders(members, &|a, b| must_precede(history, keep, a, b), &mut |order| {
            let mut store = Store::default();
            order.iter().all(|t| {
                let view = store.clone();
                store.run(history, *t, &view)
            })
        })
    })
}

/// Whether some schedule of snapshots and commits explains every read. With `conflicts`, of two
/// transactions that overlap and write to one key at most one may commit: snapshot isolation;
/// without, prefix consistency.
pub fn snapshot(history: &Transactions, keep: Keep, conflicts: bool) -> bool {
    // Event 2t is the snapshot of t, 2t + 1 its commit.
    any_committed_subset(history, |members| {
        let events: Vec<u32> = members.iter().flat_map(|t| [2 * t, 2 * t + 1]).collect();
        let before = |a: u32, b: u32| match (a % 2, b % 2) {
            (0, 1) if a / 2 == b / 2 => true,
            (1, 0) => must_precede(history, keep, a / 2, b / 2),
            _ => false,
        };
        orders(&events, &before, &mut |order| {
            let commits: Vec<u32> = order.iter().filter(|event| *event % 2 == 1).map(|event| event / 2).collect();
            replay(history, order, conflicts) && lists_agree(history, &commits)
        })
    })
}

fn replay(history: &Transactions, order: &[u32], conflicts: bool) -> bool {
    let mut store = Store::default();
    let mut open: BTreeMap<u32, (Store, Vec<u32>)> = BTreeMap::new();
    for event in order {
        let t = event / 2;
        if event % 2 == 0 {
            open.insert(t, (store.clone(), Vec::new()));
            continue;
        }
        let Some((view, concurrent_writes)) = open.remove(&t) else { return false };
        let written_keys: Vec<u32> = history.ops(t).iter().filter(|op| writes(op)).map(|op| op.key).collect();
        if conflicts && written_keys.iter().any(|key| concurrent_writes.contains(key)) {
            return false;
        }
        open.values_mut().for_each(|(_, concurrent_writes)| concurrent_writes.extend(&written_keys));
        if !store.run(history, t, &view) {
            return false;
        }
    }
    true
}

/// The axioms of Biswas & Enea, with or without the order of sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Axiom {
    /// A read sees every transaction that an earlier read of its transaction read from.
    ReadCommitted,
    /// A read sees every transaction that its transaction reads from or follows in its session.
    ReadAtomic,
    /// A read sees the transitive closure of those.
    Causal,
}

/// Whether some commit order satisfies an axiom.
pub fn axiomatic(history: &Transactions, axiom: Axiom, keep: Keep) -> bool {
    any_committed_subset(history, |members| {
        let Some(reads_from) = ReadsFrom::new(history, members, keep) else { return false };
        let before = |a: u32, b: u32| must_precede(history, keep, a, b) || reads_from.direct(a, b);
        orders(members, &before, &mut |order| reads_from.satisfies(history, order, axiom))
    })
}

/// The reads-from relation and the causal order.
struct ReadsFrom {
    /// The reader, its micro-operation, the key and the writer (`None` is the initial version).
    reads: Vec<(u32, usize, u32, Option<u32>)>,
    /// The causal order, transitively closed.
    past: Vec<(u32, u32)>,
    members: Vec<u32>,
    keep: Keep,
}

impl ReadsFrom {
    /// `None` if a read has no valid writer or contradicts its own transaction.
    fn new(history: &Transactions, members: &[u32], keep: Keep) -> Option<ReadsFrom> {
        let mut reads = Vec::new();
        for t in members.iter().filter(|t| history.outcome[**t as usize] == Outcome::Ok) {
            for (index, op) in history.ops(*t).iter().enumerate().filter(|(_, op)| is_known_read(op)) {
                let own_writes: Vec<u32> =
                    history.ops(*t)[..index].iter().filter(|o| writes(o) && o.key == op.key).map(|o| o.value).collect();
                let external_version = if op.kind == MicroOpKind::Read {
                    if let Some(own_writes) = own_writes.last() {
                        if *own_writes != op.value {
                            return None;
                        }
                        continue;
                    }
                    (op.value != INITIAL).then_some(op.value)
                } else {
                    let list = history.list(op);
                    if !list.ends_with(&own_writes) {
                        return None;
                    }
                    list[..list.len() - own_writes.len()].last().copied()
                };
                let writer = match external_version {
                    None => None,
                    Some(version) => Some(final_writer(history, members, version).filter(|writer| writer != t)?),
                };
                reads.push((*t, index, op.key, writer));
            }
        }
        let mut reads_from = ReadsFrom { reads, past: Vec::new(), members: members.to_vec(), keep };
        reads_from.close(history);
        Some(reads_from)
    }

    fn direct(&self, a: u32, b: u32) -> bool {
        self.reads.iter().any(|(reader, _, _, writer)| *reader == b && *writer == Some(a))
    }

    fn close(&mut self, history: &Transactions) {
        let members = self.members.clone();
        let pairs = members.iter().flat_map(|a| members.iter().map(move |b| (*a, *b)));
        self.past = pairs.filter(|&(a, b)| self.direct(a, b) || must_precede(history, self.keep, a, b)).collect();
        for middle in &members {
            for a in &members {
                for b in &members {
                    let through = self.past.contains(&(*a, *middle)) && self.past.contains(&(*middle, *b));
                    if through && !self.past.contains(&(*a, *b)) {
                        self.past.push((*a, *b));
                    }
                }
            }
        }
    }

    fn satisfies(&self, history: &Transactions, order: &[u32], axiom: Axiom) -> bool {
        let index = |t: u32| order.iter().position(|o| *o == t);
        let must_see = |other: u32, reader: u32, read_index: usize| match axiom {
            Axiom::ReadCommitted => {
                self.reads.iter().any(|(r, p, _, w)| *r == reader && *p < read_index && *w == Some(other))
            }
            Axiom::ReadAtomic => self.direct(other, reader) || must_precede(history, self.keep, other, reader),
            Axiom::Causal => self.past.contains(&(other, reader)),
        };
        let axiom_holds = self.reads.iter().all(|(reader, read_index, key, writer)| {
            order.iter().all(|other| {
                let applies = Some(*other) != *writer
                    && other != reader
                    && history.ops(*other).iter().any(|op| writes(op) && op.key == *key)
                    && must_see(*other, *reader, *read_index);
                !applies || writer.is_some_and(|writer| index(*other) < index(writer))
            })
        });
        axiom_holds && lists_agree(history, order)
    }
}

/// Whether every list read is a prefix of the appends in this commit order.
fn lists_agree(history: &Transactions, order: &[u32]) -> bool {
    let mut lists: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    let appends = order.iter().flat_map(|t| history.ops(*t)).filter(|op| op.kind == MicroOpKind::Append);
    appends.for_each(|op| lists.entry(op.key).or_default().push(op.value));
    reads_are_prefixes(history, &lists)
}

/// Whether every list read is a prefix of its key's final list.
fn reads_are_prefixes(history: &Transactions, lists: &BTreeMap<u32, Vec<u32>>) -> bool {
    let ok = (0..history.len() as u32).filter(|t| history.outcome[*t as usize] == Outcome::Ok);
    ok.flat_map(|t| history.ops(t)).filter(|op| op.kind == MicroOpKind::ReadList && op.value != UNREAD).all(|op| {
        let list = history.list(op);
        list.is_empty() || lists.get(&op.key).is_some_and(|all| all.starts_with(list))
    })
}

fn final_writer(history: &Transactions, members: &[u32], version: u32) -> Option<u32> {
    let key = history.version_key[version as usize];
    members.iter().copied().find(|t| {
        let mut ops = history.ops(*t).iter().filter(|op| writes(op) && op.key == key);
        ops.next_back().is_some_and(|op| op.value == version)
    })
}

fn writes(op: &MicroOp) -> bool {
    matches!(op.kind, MicroOpKind::Append | MicroOpKind::Write)
}

fn is_known_read(op: &MicroOp) -> bool {
    matches!(op.kind, MicroOpKind::Read | MicroOpKind::ReadList) && op.value != UNREAD
}

fn must_precede(history: &Transactions, keep: Keep, a: u32, b: u32) -> bool {
    let first = a as usize;
    let second = b as usize;
    match keep {
        Keep::Nothing => false,
        Keep::Sessions => {
            history.process[first] == history.process[second]
                && history.invoked[first] < history.invoked[second]
                && history.outcome[first] == Outcome::Ok
        }
        Keep::RealTime => history.completed[first] != NEVER && history.completed[first] < history.invoked[second],
    }
}

/// Whether `holds` for some set of committed transactions: all `ok` ones, and any indeterminate
/// ones.
fn any_committed_subset(history: &Transactions, mut holds: impl FnMut(&[u32]) -> bool) -> bool {
    let all = 0..history.len() as u32;
    let indeterminate: Vec<u32> = all.clone().filter(|t| history.outcome[*t as usize] == Outcome::Info).collect();
    (0..1u32 << indeterminate.len()).any(|mask| {
        let is_committed = |t: &u32| match history.outcome[*t as usize] {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Info => indeterminate.iter().position(|u| u == t).is_some_and(|bit| mask >> bit & 1 == 1),
        };
        holds(&all.clone().filter(is_committed).collect::<Vec<u32>>())
    })
}

/// The versions of every key, oldest first.
#[derive(Clone, Default)]
struct Store(BTreeMap<u32, Vec<u32>>);

impl Store {
    /// Runs a transaction that reads from `view` and writes to the store; false if a read differs
    /// from what was recorded.
    fn run(&mut self, history: &Transactions, t: u32, view: &Store) -> bool {
        let mut view = view.clone();
        for op in history.ops(t) {
            let versions = view.0.entry(op.key).or_default();
            if writes(op) {
                versions.push(op.value);
                self.0.entry(op.key).or_default().push(op.value);
            } else if history.outcome[t as usize] == Outcome::Ok && op.value != UNREAD {
                let read_matches = match op.kind {
                    MicroOpKind::Read => versions.last().copied().unwrap_or(INITIAL) == op.value,
                    _ => versions == history.list(op),
                };
                if !read_matches {
                    return false;
                }
            }
        }
        true
    }
}
