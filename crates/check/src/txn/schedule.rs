//! The fast path: finds a serial schedule that explains every read and respects real time, without
//! building a graph. If there is one, every level holds.
//!
//! A transaction runs once it is invoked, all that completed earlier have run, every key holds the
//! version that it read, and all other readers of the versions it replaces have run. These
//! conditions stay true until it runs, so the order of trying does not matter: if nothing can run,
//! there is no schedule (Kahn, 1962, with implicit edges). Any other oddity also gives "no
//! schedule", and [`append`](super::append) or [`register`](super::register) diagnoses it.
//!
//! Pass 1 compares every read with the longest one of its key, and pass 2 runs the transactions.
//! Both are linear; a transaction waits for one version at a time and is woken at most twice for
//! each.

use std::collections::BTreeMap;
use std::hint::select_unpredictable;

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, NEVER, Transactions, UNREAD};

const NONE: u32 = u32::MAX;
/// In `needs`: the micro-operation has no precondition.
const NOTHING: u32 = u32::MAX;
/// Flag of a write: it is its transaction's first to the key.
const FIRST: u32 = 1 << 31;
/// Flag of a first write: the transaction also read the version that it replaces.
const READER: u32 = 1 << 30;
/// In `RunQueue::next`: the transaction has run.
const DONE: u32 = u32::MAX - 1;

/// The live transactions in an order that explains all reads and respects real time (without times,
/// session order). `None` if there is no such order, or if a register has a blind write.
pub fn schedule(transactions: &Transactions) -> Option<Vec<u32>> {
    let (keys, versions) = transactions.sizes();
    if keys + versions >= READER as usize {
        return None;
    }
    let mut scheduler = Scheduler::new(transactions);
    scheduler.scan()?;
    scheduler.run()
}

/// A version, or the initial one of a key.
#[derive(Clone, Copy)]
struct VersionState {
    /// The version that it replaces; [`NONE`] if no read reveals that.
    before: u32,
    /// The number of its readers that have not run yet.
    readers: u32,
    /// The head of the list of transactions that wait for it.
    waiting: u32,
}

/// The state of one key; in pass 1, as seen by the current transaction.
#[derive(Clone, Copy)]
struct KeyState {
    /// The longest list that was read: its start in the elements and its length.
    start: u32,
    length: u32,
    /// The transaction that `own_writes`, `first`, `last` and `read_version` describe.
    transaction: u32,
    /// Its number of writes, the index of the first one, and its last version.
    own_writes: u32,
    first: u32,
    last: u32,
    /// The version that it read.
    read_version: u32,
    /// While running: the version that the key holds.
    current: u32,
}

struct Scheduler<'a> {
    transactions: &'a Transactions,
    versions: u32,
    /// Versions, then the initial versions of the keys.
    nodes: Vec<VersionState>,
    slots: Vec<KeyState>,
    /// Per micro-operation: for a read, the version that the key must hold; for a first write,
    /// flags; for a further append, the version that it must follow.
    needs: Vec<u32>,
}

impl<'a> Scheduler<'a> {
    fn new(transactions: &'a Transactions) -> Scheduler<'a> {
        let (keys, versions) = transactions.sizes();
        let slot = |key: usize| KeyState {
            start: 0,
            length: 0,
            transaction: NONE,
            own_writes: 0,
            first: NONE,
            last: NONE,
            read_version: NONE,
            current: (versions + key) as u32,
        };
        Scheduler {
            transactions,
            versions: versions as u32,
            nodes: vec![VersionState { before: NONE, readers: 0, waiting: NONE }; versions + keys],
            slots: (0..keys).map(slot).collect(),
            needs: Vec::with_capacity(transactions.ops.len()),
        }
    }

    /// Pass 1: finds each micro-operation's precondition and each version's predecessor.
    fn scan(&mut self) -> Option<()> {
        for t in 0..self.transactions.len() as u32 {
            let outcome = self.transactions.outcome[t as usize];
            for op in self.transactions.ops(t) {
                let need = match op.kind {
                    _ if outcome == Outcome::Fail => NOTHING,
                    MicroOpKind::Append | MicroOpKind::Write => self.scan_write(t, op)?,
                    _ if outcome != Outcome::Ok || op.value == UNREAD => NOTHING,
                    MicroOpKind::ReadList => self.scan_list_read(t, op)?,
                    MicroOpKind::Read => self.scan_register_read(t, op)?,
                };
                self.needs.push(need);
            }
        }
        Some(())
    }

    fn slot(&mut self, t: u32, key: u32) -> &mut KeyState {
        let slot = &mut self.slots[key as usize];
        if slot.transaction != t {
            slot.transaction = t;
            slot.own_writes = 0;
            slot.first = NONE;
            slot.read_version = NONE;
        }
        slot
    }

    fn scan_write(&mut self, t: u32, op: &MicroOp) -> Option<u32> {
        let at = self.needs.len() as u32;
        let slot = self.slot(t, op.key);
        let previous = std::mem::replace(&mut slot.last, op.value);
        let is_first = slot.own_writes == 0;
        slot.own_writes += 1;
        if is_first {
            slot.first = at;
        }
        let read_version = slot.read_version;
        if op.kind == MicroOpKind::Write {
            return self.replace(t, op.value, read_version, is_first);
        }
        Some(match (is_first, read_version) {
            (true, NONE) => FIRST,
            (true, _) => FIRST | READER,
            (false, _) => previous,
        })
    }

    /// Records that a register write replaces the version that was read; `None` for a blind write.
    /// The reads of an `info` transaction are unknown.
    fn replace(&mut self, t: u32, version: u32, read_version: u32, is_first: bool) -> Option<u32> {
        if self.transactions.outcome[t as usize] == Outcome::Info {
            return Some(NOTHING);
        }
        let node = &mut self.nodes[version as usize];
        if read_version == NONE || std::mem::replace(&mut node.before, read_version) != NONE {
            return None;
        }
        Some(if is_first { FIRST | READER } else { NOTHING })
    }

    fn scan_register_read(&mut self, t: u32, op: &MicroOp) -> Option<u32> {
        let version = if op.value == INITIAL { self.versions + op.key } else { op.value };
        let slot = self.slot(t, op.key);
        if slot.own_writes > 0 {
            return (slot.last == version).then_some(NOTHING);
        }
        self.record_read(op.key, version)
    }

    fn scan_list_read(&mut self, t: u32, op: &MicroOp) -> Option<u32> {
        let transactions = self.transactions;
        let initial = self.versions + op.key;
        let slot = self.slot(t, op.key);
        let own_writes = slot.own_writes as usize;
        let mut list = transactions.list(op);
        if own_writes > 0 {
            list = without_own(transactions, t, op.key, own_writes, list)?;
        }
        let longest = &transactions.elements[slot.start as usize..(slot.start + slot.length) as usize];
        if list.len() <= longest.len() {
            if *list != longest[..list.len()] {
                return None;
            }
        } else {
            if *longest != list[..longest.len()] {
                return None;
            }
            let length = longest.len();
            slot.start = op.value;
            slot.length = list.len() as u32;
            let mut before = longest.last().copied().unwrap_or(initial);
            for version in &list[length..] {
                let node = &mut self.nodes[*version as usize];
                if std::mem::replace(&mut node.before, before) != NONE {
                    return None;
                }
                before = *version;
            }
        }
        self.record_read(op.key, list.last().copied().unwrap_or(initial))
    }

    /// Records a read of another transaction's version. Repeated reads must agree.
    fn record_read(&mut self, key: u32, version: u32) -> Option<u32> {
        let slot = &mut self.slots[key as usize];
        if slot.read_version != NONE {
            return (slot.read_version == version).then_some(NOTHING);
        }
        slot.read_version = version;
        self.nodes[version as usize].readers += 1;
        if slot.own_writes > 0 {
            self.needs[slot.first as usize] |= READER;
        }
        Some(version)
    }

    /// Whether a transaction took effect; `None` if it wrote a register after an unknown read.
    fn is_live(&self, t: u32) -> Option<bool> {
        match self.transactions.outcome[t as usize] {
            Outcome::Ok => Some(true),
            Outcome::Fail => Some(false),
            Outcome::Info => {
                let ops = || self.transactions.ops(t).iter();
                let node = |op: &MicroOp| self.nodes[op.value as usize];
                if ops().any(|op| op.kind == MicroOpKind::Write && node(op).readers > 0) {
                    return None;
                }
                Some(ops().any(|op| op.kind == MicroOpKind::Append && node(op).before != NONE))
            }
        }
    }

    /// Pass 2: runs each transaction as soon as it can run.
    fn run(mut self) -> Option<Vec<u32>> {
        let count = self.transactions.len();
        let next = vec![NONE; count];
        let order = Vec::with_capacity(count);
        let mut queue = RunQueue { next, ready: Vec::new(), order, session_next: Vec::new() };
        let mut live = 0;
        if self.transactions.timed {
            for event in events(self.transactions) {
                if event == NONE {
                    continue;
                }
                let t = event >> 1;
                if event & 1 == 1 {
                    if queue.next[t as usize] != DONE {
                        return None; // Nothing invoked from here on may run before this one.
                    }
                } else if self.is_live(t)? {
                    live += 1;
                    queue.ready.push(t);
                    self.run_ready(&mut queue);
                }
            }
        } else {
            live = self.chain_sessions(&mut queue)?;
            self.run_ready(&mut queue);
        }
        (queue.order.len() == live).then_some(queue.order)
    }

    /// For histories without times: readies the first transaction of each session, and chains the
    /// others behind it. Returns the number of live transactions.
    fn chain_sessions(&self, queue: &mut RunQueue) -> Option<usize> {
        queue.session_next = vec![NONE; self.transactions.len()];
        let mut last = BTreeMap::new();
        let mut live = 0;
        for t in 0..self.transactions.len() as u32 {
            if !self.is_live(t)? {
                continue;
            }
            live += 1;
            let process = self.transactions.process[t as usize];
            match last.get(&process) {
                None => queue.ready.push(t),
                Some(before) => queue.session_next[*before as usize] = t,
            }
            // An `info` transaction may take effect after later ones of its process.
            if self.transactions.outcome[t as usize] == Outcome::Ok {
                last.insert(process, t);
            } else {
                last.remove(&process);
            }
        }
        Some(live)
    }

    /// Runs ready transactions until none is left.
    fn run_ready(&mut self, queue: &mut RunQueue) {
        while let Some(t) = queue.ready.pop() {
            match self.blocking_version(t) {
                None => {
                    self.apply(t, queue);
                    queue.next[t as usize] = DONE;
                    queue.order.push(t);
                    if let Some(&next) = queue.session_next.get(t as usize)
                        && next != NONE
                    {
                        queue.ready.push(next);
                    }
                }
                Some(NOTHING) => {}
                Some(version) => {
                    queue.next[t as usize] = std::mem::replace(&mut self.nodes[version as usize].waiting, t);
                }
            }
        }
    }

    /// The version that a transaction must wait for; [`NOTHING`] if it can never run. Does not
    /// branch on whether an operation reads, which is unpredictable.
    fn blocking_version(&self, t: u32) -> Option<u32> {
        let first = self.transactions.first[t as usize] as usize;
        let ops = self.transactions.ops(t);
        let needs = &self.needs[first..first + ops.len()];
        ops.iter().enumerate().find_map(|(at, op)| {
            let reads = op.kind.is_read();
            let need = needs[at];
            if need == NOTHING {
                return None;
            }
            if !reads & (need & FIRST == 0) {
                return self.is_out_of_order(op, need).then_some(NOTHING);
            }
            // A first write waits until the key holds the version it replaces, and all other
            // readers of that version have run.
            let version = self.nodes[select_unpredictable(reads, need, op.value) as usize];
            let before = match select_unpredictable(reads, need, version.before) {
                // An append that nobody read comes after the longest list that was read.
                NONE => self.tail(op.key),
                before => before,
            };
            let readers = select_unpredictable(reads, 0, self.nodes[before as usize].readers);
            let waits = (self.slots[op.key as usize].current != before) | (readers > u32::from(need & READER != 0));
            waits.then_some(before)
        })
    }

    /// Whether reads show that an append does not directly follow its transaction's previous one.
    fn is_out_of_order(&self, op: &MicroOp, previous: u32) -> bool {
        let before = self.nodes[op.value as usize].before;
        before != previous && (before != NONE || self.nodes[previous as usize].before != NONE)
    }

    fn tail(&self, key: u32) -> u32 {
        let slot = &self.slots[key as usize];
        match slot.length {
            0 => self.versions + key,
            length => self.transactions.elements[(slot.start + length - 1) as usize],
        }
    }

    fn apply(&mut self, t: u32, queue: &mut RunQueue) {
        let first = self.transactions.first[t as usize] as usize;
        for (at, op) in self.transactions.ops(t).iter().enumerate() {
            let reads = op.kind.is_read();
            let need = self.needs[first + at];
            if reads & (need == NOTHING) {
                continue;
            }
            let node = &mut self.nodes[select_unpredictable(reads, need, op.value) as usize];
            if !reads & (node.before == NONE) {
                continue;
            }
            node.readers -= u32::from(reads);
            let current = &mut self.slots[op.key as usize].current;
            *current = select_unpredictable(reads, *current, op.value);
            if node.waiting != NONE && (!reads || node.readers <= 1) {
                queue.wake(node);
            }
        }
    }
}

/// The state of each transaction in pass 2.
struct RunQueue {
    /// The next transaction that waits for the same version; [`DONE`] once it has run.
    next: Vec<u32>,
    ready: Vec<u32>,
    order: Vec<u32>,
    /// Without times: the next transaction of the same process.
    session_next: Vec<u32>,
}

impl RunQueue {
    fn wake(&mut self, node: &mut VersionState) {
        let mut at = std::mem::replace(&mut node.waiting, NONE);
        while at != NONE {
            self.ready.push(at);
            at = self.next[at as usize];
        }
    }
}

/// A list without the transaction's own appends at its end; `None` if they are not there.
fn without_own<'a>(transactions: &Transactions, t: u32, key: u32, count: usize, list: &'a [u32]) -> Option<&'a [u32]> {
    let (read_version, end) = list.split_at_checked(list.len().checked_sub(count)?)?;
    let appends = transactions.ops(t).iter().filter(|op| op.kind == MicroOpKind::Append && op.key == key);
    appends.take(count).map(|op| &op.value).eq(end).then_some(read_version)
}

/// Invocations (even) and completions (odd) of transactions that did not fail, in order, with
/// [`NONE`] for others.
fn events(transactions: &Transactions) -> Vec<u32> {
    let mut events = vec![NONE; transactions.len() * 2];
    for t in 0..transactions.len() {
        let completed = transactions.completed[t];
        match transactions.outcome[t] {
            Outcome::Fail => continue,
            Outcome::Ok if completed != NEVER => events[completed as usize] = (t as u32) << 1 | 1,
            _ => {}
        }
        events[transactions.invoked[t] as usize] = (t as u32) << 1;
    }
    events
}
