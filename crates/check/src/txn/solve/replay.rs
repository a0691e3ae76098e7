//! Replays the solver's orders on the history, by the definitions and without graphs, before a
//! level is called valid.

use std::collections::HashMap;

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, NEVER, Transactions, UNREAD};
use history::verdicts::sort::sort_by_key;
use history::verdicts::{Limit, Variant};

/// The maximum number of words in the clocks of [`parallel`] (1 GB).
const MAX_CLOCK_WORDS: usize = 1 << 28;

/// Replays starts (`2 t`) and commits (`2 t + 1`) of all `members`. A transaction must read what
/// was committed before it started, and its own writes. With `exclusive`, no other transaction may
/// commit to its keys between its start and its commit. O(micro-operations + list elements).
pub fn events(transactions: &Transactions, members: &[u32], events: &[u32], exclusive: bool, variant: Variant) -> bool {
    let mut index = vec![u32::MAX; transactions.len() * 2];
    events.iter().enumerate().for_each(|(at, event)| index[*event as usize] = at as u32);
    let has_both =
        |t: &u32| index[*t as usize * 2] < index[*t as usize * 2 + 1] && index[*t as usize * 2 + 1] != u32::MAX;
    let complete = events.len() == members.len() * 2 && members.iter().all(has_both);
    complete
        && respects_order(transactions, events, &index, variant)
        && reads_are_valid(transactions, events, &index, exclusive)
}

/// Whether every transaction starts after all that must precede it have committed.
fn respects_order(transactions: &Transactions, events: &[u32], index: &[u32], variant: Variant) -> bool {
    if variant == Variant::Realtime && transactions.timed {
        let mut earliest = NEVER;
        return events.iter().rev().all(|event| {
            let t = *event as usize / 2;
            if event % 2 == 1 {
                earliest = earliest.min(transactions.completed[t]);
            }
            event % 2 == 1 || earliest >= transactions.invoked[t] || earliest == NEVER
        });
    }
    let mut last: HashMap<u32, u32> = HashMap::new();
    variant == Variant::Plain
        || (0..transactions.len()).filter(|t| index[t * 2] != u32::MAX).all(|t| {
            let process = transactions.process[t];
            let is_ordered = last.get(&process).is_none_or(|before| *before < index[t * 2]);
            if transactions.outcome[t] == Outcome::Ok {
                last.insert(process, index[t * 2 + 1]);
            }
            is_ordered
        })
}

fn reads_are_valid(transactions: &Transactions, events: &[u32], index: &[u32], exclusive: bool) -> bool {
    let mut store = ReplayStore::new(transactions);
    let mut committed = vec![0u32; transactions.keys.len()];
    events.iter().enumerate().all(|(at, event)| {
        let t = event / 2;
        if event % 2 == 0 {
            return transactions.outcome[t as usize] != Outcome::Ok || store.explains(transactions, t);
        }
        let writes = transactions.ops(t).iter().filter(|op| op.kind.is_write());
        let no_conflict =
            !exclusive || writes.clone().all(|op| committed[op.key as usize] <= index[*event as usize - 1]);
        writes.for_each(|op| {
            committed[op.key as usize] = at as u32;
            store.write(op);
        });
        let is_ok = transactions.outcome[t as usize] == Outcome::Ok;
        no_conflict && (exclusive || !is_ok || store.reads_are_prefixes(transactions, t))
    })
}

/// The committed state.
struct ReplayStore {
    registers: Vec<u32>,
    lists: Vec<Vec<u32>>,
}

impl ReplayStore {
    fn new(transactions: &Transactions) -> ReplayStore {
        let keys = transactions.keys.len();
        ReplayStore { registers: vec![INITIAL; keys], lists: vec![Vec::new(); keys] }
    }

    fn write(&mut self, op: &MicroOp) {
        match op.kind {
            MicroOpKind::Append => self.lists[op.key as usize].push(op.value),
            _ => self.registers[op.key as usize] = op.value,
        }
    }

    /// Whether each list that a transaction read, with its own appends, is a prefix of the current
    /// one.
    fn reads_are_prefixes(&self, transactions: &Transactions, t: u32) -> bool {
        transactions.ops(t).iter().all(|op| self.lists[op.key as usize].starts_with(transactions.list(op)))
    }

    /// Whether this state and the transaction's own writes explain all its reads.
    fn explains(&self, transactions: &Transactions, t: u32) -> bool {
        let ops = transactions.ops(t);
        ops.iter().enumerate().filter(|(_, op)| op.kind.is_read() && op.value != UNREAD).all(|(index, op)| {
            let own = || own_writes(&ops[..index], op.key);
            if op.kind == MicroOpKind::Read {
                return own().next_back().unwrap_or(self.registers[op.key as usize]) == op.value;
            }
            self.lists[op.key as usize].iter().copied().chain(own()).eq(transactions.list(op).iter().copied())
        })
    }
}

/// Replays `order` under parallel snapshot isolation; `order` is also the version order of every
/// key. A transaction must read the latest version in its causal past: the transactions that it
/// read from, must follow or overwrote, and their pasts. `None`: out of memory or cancelled.
///
/// A past is a vector clock over chains of causally ordered transactions, at O(n) time and memory
/// per chain. There are about as many chains as sessions or, with real time, concurrent
/// transactions.
pub fn parallel(
    transactions: &Transactions,
    members: &[u32],
    order: &[u32],
    variant: Variant,
    limit: &Limit,
) -> Option<bool> {
    let events: Vec<u32> = order.iter().flat_map(|t| [2 * t, 2 * t + 1]).collect();
    let mut index = vec![u32::MAX; transactions.len() * 2];
    events.iter().enumerate().for_each(|(at, event)| index[*event as usize] = at as u32);
    let complete = order.len() == members.len() && members.iter().all(|t| index[*t as usize * 2] != u32::MAX);
    if !complete || !respects_order(transactions, &events, &index, variant) {
        return Some(false);
    }
    let mut pasts = CausalPasts::new(transactions, order, variant);
    for at in 0..order.len() {
        // Reserve memory for the next 4096 clocks.
        if pasts.clock_words > MAX_CLOCK_WORDS || at % 4096 == 0 && !limit.reserve(4096 * 8 * pasts.tails.len() as u64)
        {
            return None;
        }
        if !pasts.add(at) {
            return Some(false);
        }
    }
    Some(true)
}

struct CausalPasts<'a> {
    transactions: &'a Transactions,
    order: &'a [u32],
    variant: Variant,
    /// By index in `order`: (chain, position in the chain), and the vector clock, itself included.
    chain: Vec<(u32, u32)>,
    clocks: Vec<Vec<u32>>,
    /// The index of each chain's last member.
    tails: Vec<u32>,
    /// Each transaction's index in `order`, and that of each process's latest transaction.
    indices: Vec<u32>,
    last: HashMap<u32, u32>,
    /// With real time: the indices by completion time, and the joined clock of each prefix of them.
    completed: Vec<u32>,
    prefix_clocks: Vec<Vec<u32>>,
    /// The total size of all clocks.
    clock_words: usize,
    /// By key: (index of the writer, version) of the writes so far.
    written: Vec<Vec<(u32, u32)>>,
    /// For each version, the index of its writer in `order`.
    writer: Vec<u32>,
}

impl<'a> CausalPasts<'a> {
    fn new(transactions: &'a Transactions, order: &'a [u32], variant: Variant) -> CausalPasts<'a> {
        let mut indices = vec![u32::MAX; transactions.len()];
        order.iter().zip(0..).for_each(|(t, index)| indices[*t as usize] = index);
        let timed = variant == Variant::Realtime && transactions.timed;
        let finished = order.iter().filter(|t| timed && transactions.completed[**t as usize] != NEVER);
        let mut completed: Vec<u32> = finished.copied().collect();
        sort_by_key(&mut completed, |t| transactions.completed[*t as usize]);
        completed.iter_mut().for_each(|t| *t = indices[*t as usize]);
        CausalPasts {
            transactions,
            order,
            variant,
            chain: Vec::with_capacity(order.len()),
            clocks: Vec::with_capacity(order.len()),
            tails: Vec::new(),
            indices,
            last: HashMap::new(),
            completed,
            prefix_clocks: vec![Vec::new()],
            clock_words: 0,
            written: vec![Vec::new(); transactions.keys.len()],
            writer: vec![u32::MAX; transactions.sizes().1],
        }
    }

    /// Adds the next transaction. False if it reads a later version, or not the latest in its past.
    fn add(&mut self, index: usize) -> bool {
        let t = self.order[index];
        let Some(predecessors) = self.predecessors(index) else { return false };
        let mut clock = self.real_time_clock(t);
        predecessors.iter().for_each(|earlier| join(&mut clock, &self.clocks[*earlier as usize]));
        self.put_in_chain(index, &predecessors, clock);
        if self.transactions.outcome[t as usize] == Outcome::Ok && !self.explains(index) {
            return false;
        }
        for op in self.transactions.ops(t).iter().filter(|op| op.kind.is_write()) {
            self.writer[op.value as usize] = index as u32;
            self.written[op.key as usize].push((index as u32, op.value));
        }
        true
    }

    fn put_in_chain(&mut self, index: usize, predecessors: &[u32], mut clock: Vec<u32>) {
        let is_tail = |earlier: &&u32| self.tails[self.chain[**earlier as usize].0 as usize] == **earlier;
        // With real time, a recently completed transaction is likely to end a chain.
        let recent = self.prefix_clocks.len().saturating_sub(1);
        let mut others = self.completed[recent.saturating_sub(64)..recent].iter().rev();
        let (chain, at) = match predecessors.iter().find(is_tail).or_else(|| {
            others.find(|earlier| {
                let (chain, at) = self.chain[**earlier as usize];
                is_tail(earlier) && clock.get(chain as usize).is_some_and(|seen| *seen > at)
            })
        }) {
            Some(earlier) => (self.chain[*earlier as usize].0, self.chain[*earlier as usize].1 + 1),
            None => (self.tails.len() as u32, 0),
        };
        if chain as usize == self.tails.len() {
            self.tails.push(0);
        }
        self.tails[chain as usize] = index as u32;
        clock.resize(clock.len().max(chain as usize + 1), 0);
        clock[chain as usize] = at + 1;
        self.clock_words += clock.len();
        self.chain.push((chain, at));
        self.clocks.push(clock);
    }

    fn sees(&self, index: usize, earlier: u32) -> bool {
        let (chain, at) = self.chain[earlier as usize];
        earlier as usize != index && self.clocks[index].get(chain as usize).is_some_and(|seen| *seen > at)
    }

    /// The joined clock of all transactions that completed before `t` was invoked.
    fn real_time_clock(&mut self, t: u32) -> Vec<u32> {
        let invoked = self.transactions.invoked[t as usize];
        let order = self.order;
        let before = |index: &u32| self.transactions.completed[order[*index as usize] as usize] < invoked;
        let count = self.completed.partition_point(before);
        while self.prefix_clocks.len() <= count {
            let mut clock = self.prefix_clocks[self.prefix_clocks.len() - 1].clone();
            join(&mut clock, &self.clocks[self.completed[self.prefix_clocks.len() - 1] as usize]);
            self.clock_words += clock.len();
            self.prefix_clocks.push(clock);
        }
        self.prefix_clocks[count].clone()
    }

    /// The indices of the direct predecessors by session order and by data; `None` if the
    /// transaction reads a later version.
    fn predecessors(&mut self, index: usize) -> Option<Vec<u32>> {
        let transactions = self.transactions;
        let t = self.order[index];
        let mut predecessors = Vec::new();
        if self.variant != Variant::Plain && !(self.variant == Variant::Realtime && transactions.timed) {
            let process = transactions.process[t as usize];
            predecessors.extend(self.last.get(&process));
            if transactions.outcome[t as usize] == Outcome::Ok {
                self.last.insert(process, self.indices[t as usize]);
            }
        }
        let ops = transactions.ops(t);
        for (at, op) in ops.iter().enumerate() {
            if op.kind.is_write() {
                let last = self.written[op.key as usize].last();
                predecessors.extend(last.map(|(earlier, _)| *earlier));
                continue;
            }
            let is_own = |version: &u32| ops[..at].iter().any(|other| other.kind.is_write() && other.value == *version);
            let version = match op.kind {
                MicroOpKind::Read => Some(op.value).filter(|version| *version != INITIAL),
                _ => transactions.list(op).iter().copied().rfind(|version| !is_own(version)),
            };
            let is_known = transactions.outcome[t as usize] == Outcome::Ok && op.value != UNREAD;
            if let Some(version) = version.filter(|version| is_known && !is_own(version)) {
                predecessors.push(Some(self.writer[version as usize]).filter(|earlier| *earlier != u32::MAX)?);
            }
        }
        Some(predecessors)
    }

    /// Whether every read returns the latest version in its past, or its own write.
    fn explains(&self, index: usize) -> bool {
        let ops = self.transactions.ops(self.order[index]);
        ops.iter().enumerate().filter(|(_, op)| op.kind.is_read() && op.value != UNREAD).all(|(at, op)| {
            let own = || own_writes(&ops[..at], op.key);
            let written = &self.written[op.key as usize];
            let seen = written.iter().rposition(|(writer, _)| self.sees(index, *writer)).map_or(0, |last| last + 1);
            let versions = written[..seen].iter().map(|(_, version)| *version);
            if op.kind == MicroOpKind::Read {
                return versions.chain(own()).next_back().unwrap_or(INITIAL) == op.value;
            }
            versions.chain(own()).eq(self.transactions.list(op).iter().copied())
        })
    }
}

/// The versions that these micro-operations write to a key.
fn own_writes(ops: &[MicroOp], key: u32) -> impl DoubleEndedIterator<Item = u32> {
    ops.iter().filter(move |op| op.kind.is_write() && op.key == key).map(|op| op.value)
}

/// The pointwise maximum of two clocks.
fn join(clock: &mut Vec<u32>, other: &[u32]) {
    clock.resize(clock.len().max(other.len()), 0);
    clock.iter_mut().zip(other).for_each(|(clock, other)| *clock = (*clock).max(*other));
}
