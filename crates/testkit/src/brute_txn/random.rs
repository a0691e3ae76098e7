//! Generates small random histories of transactions that cover all isolation levels.

use std::collections::BTreeMap;

use base::{Rng, Time};
use history::Outcome;
use history::txn::{Builder, MicroOpKind, Transactions};

/// The parameters of [`random_transactions`].
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Transactions, at most.
    pub transactions: u64,
    /// Micro-operations of each, at most.
    pub ops: u64,
    /// Keys.
    pub keys: u64,
    /// Processes.
    pub processes: u64,
    /// Lists, or registers.
    pub lists: bool,
    /// Every write to a register follows a read of it.
    pub read_before_write: bool,
    /// Share of unknown outcomes; a third as many fail.
    pub pending: f64,
    /// Share of reads that are falsified.
    pub lies: f64,
}

impl Shape {
    /// A few short transactions on two lists, which brute force decides quickly.
    pub const LISTS: Shape = Shape {
        transactions: 4,
        ops: 3,
        keys: 2,
        processes: 3,
        lists: true,
        read_before_write: false,
        pending: 0.15,
        lies: 0.1,
    };
}

#[derive(Clone)]
struct Draft {
    process: u64,
    span: (u64, u64),
    outcome: Outcome,
    takes_effect: bool,
    /// Each micro-operation: whether it writes, its key, and the value written.
    ops: Vec<(bool, usize, i64)>,
    reads: Vec<Vec<i64>>,
}

/// Random transactions that run serially, on stale snapshots, or interleaved with dirty reads, so
/// that all isolation levels occur. Some reads are then falsified.
pub fn random_transactions(rng: &mut Rng, shape: Shape) -> Transactions {
    let mut drafts = drafts(rng, shape);
    if rng.chance(0.15) {
        interleave(rng, &mut drafts);
    } else {
        execute(rng, shape, &mut drafts);
    }
    build(shape, &drafts)
}

fn drafts(rng: &mut Rng, shape: Shape) -> Vec<Draft> {
    let mut next = 0;
    let mut idle_from = vec![0; shape.processes as usize];
    let count = rng.within(2..=shape.transactions);
    (0..count)
        .map(|at| {
            let process = rng.below(shape.processes);
            let begin = (at * 4 + rng.below(4)).max(idle_from[process as usize]);
            let end = begin + 1 + rng.below(12);
            idle_from[process as usize] = end + 1;
            let mut ops = Vec::new();
            for _ in 0..rng.within(1..=shape.ops) {
                let key = rng.below(shape.keys) as usize;
                let write = rng.chance(0.5);
                if write && shape.read_before_write && !ops.iter().any(|(_, k, _)| *k == key) {
                    ops.push((false, key, 0));
                }
                next += 1;
                ops.push((write, key, next));
            }
            let is_indeterminate = rng.chance(shape.pending);
            let failed = !is_indeterminate && rng.chance(shape.pending / 3.0);
            let outcome = if is_indeterminate {
                Outcome::Info
            } else if failed {
                Outcome::Fail
            } else {
                Outcome::Ok
            };
            let takes_effect = !failed && (!is_indeterminate || rng.chance(0.5));
            Draft { process, span: (begin, end), outcome, takes_effect, ops, reads: Vec::new() }
        })
        .collect()
}

fn execute(rng: &mut Rng, shape: Shape, drafts: &mut [Draft]) {
    let mut order: Vec<usize> = (0..drafts.len()).collect();
    if rng.chance(0.3) {
        rng.shuffle(&mut order);
    }
    let snapshot_choices = if rng.chance(0.5) { 3 } else { 1 };
    let mut states: Vec<BTreeMap<usize, Vec<i64>>> = vec![BTreeMap::new()];
    for at in order {
        let snapshot = states.len() - 1 - rng.below(snapshot_choices.min(states.len() as u64)) as usize;
        let mut view = states[snapshot].clone();
        let mut store = states[states.len() - 1].clone();
        for (write, key, value) in drafts[at].ops.clone() {
            if write {
                view.entry(key).or_default().push(value);
                store.entry(key).or_default().push(value);
            }
            let mut read = view.get(&key).cloned().unwrap_or_default();
            if !write && rng.chance(shape.lies) {
                read = store.get(&key).cloned().unwrap_or_default();
                read.truncate(rng.below(read.len() as u64 + 1) as usize);
                if rng.chance(0.2) {
                    rng.shuffle(&mut read);
                }
            }
            drafts[at].reads.push(read);
        }
        if drafts[at].takes_effect {
            states.push(store);
        }
    }
}

/// Interleaves statements without isolation, so reads also see failed transactions.
fn interleave(rng: &mut Rng, drafts: &mut [Draft]) {
    let mut store: BTreeMap<usize, Vec<i64>> = BTreeMap::new();
    let mut turns: Vec<usize> = drafts.iter().enumerate().flat_map(|(at, draft)| vec![at; draft.ops.len()]).collect();
    rng.shuffle(&mut turns);
    for at in turns {
        let (write, key, value) = drafts[at].ops[drafts[at].reads.len()];
        let visible = drafts[at].takes_effect || rng.chance(0.3);
        if write && visible {
            store.entry(key).or_default().push(value);
        }
        drafts[at].reads.push(store.get(&key).cloned().unwrap_or_default());
    }
}

fn build(shape: Shape, drafts: &[Draft]) -> Transactions {
    let mut builder = Builder::new(true);
    for key in 0..shape.keys {
        builder.key(&format!("k{key}"));
    }
    for draft in drafts {
        builder.begin(draft.process as u32, draft.span.0, Time(draft.span.0));
        for ((write, key, value), read) in draft.ops.iter().zip(&draft.reads) {
            let key = *key as u32;
            match (write, shape.lists) {
                (true, lists) => {
                    let version = builder.version(key, *value);
                    if lists { builder.append(version) } else { builder.write(version) }
                }
                (false, true) if draft.outcome == Outcome::Ok => {
                    let list: Vec<u32> = read.iter().map(|value| builder.version(key, *value)).collect();
                    builder.read_list(key, &list);
                }
                (false, false) if draft.outcome == Outcome::Ok => {
                    let version = read.last().map(|value| builder.version(key, *value));
                    builder.read(key, version);
                }
                (false, lists) => builder.unread(if lists { MicroOpKind::ReadList } else { MicroOpKind::Read }, key),
            }
        }
        builder.end(draft.span.1, Time(draft.span.1), draft.outcome);
    }
    builder.finish().expect("small")
}
