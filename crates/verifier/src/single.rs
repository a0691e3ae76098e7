//! Verifies the anomalies of transactions that are not cycles, such as G1a, G1b and lost updates,
//! by their definitions.

use std::collections::BTreeSet;

use history::Outcome;
use history::txn::{MicroOp, MicroOpKind, Transactions};
use history::verdicts::{Class, TxnAnomaly};

use super::cycle::is_read;

/// Why the history does not show the anomaly. `None`: it does, or its class is taken on trust.
pub fn refute(transactions: &Transactions, anomaly: &TxnAnomaly) -> Option<String> {
    let context = AnomalyContext { transactions };
    let holds = match (anomaly.class, &anomaly.transactions[..]) {
        (Class::DuplicateElements, []) => context.all().any(|t| context.reads_duplicate(t)),
        (Class::DuplicateElements, members) => members.iter().any(|&t| context.reads_duplicate(t)),
        (Class::GarbageRead, &[t]) => context.reads_garbage(t),
        (Class::FutureRead, &[t]) => context.reads_its_future(t),
        (Class::Internal | Class::OwnWriteMissed, &[t]) => context.contradicts_itself(t),
        (Class::G1a, &[writer, reader]) => context.failed(writer) && context.saw(reader, writer),
        (Class::G1b, &[writer, reader]) => context.saw_intermediate_version(reader, writer),
        (Class::DirtyUpdate, &[failed, writer]) => {
            context.failed(failed) && context.all().any(|t| context.saw_both(t, failed, writer))
        }
        (Class::LostUpdate, &[a, b]) => context.write_same_key(a, b),
        _ => true,
    };
    (!holds).then(|| format!("transactions {:?} show no {}", anomaly.transactions, anomaly.class.name()))
}

/// Whether [`refute`] checks the whole definition of this anomaly, taking nothing on trust.
pub(super) fn is_fully_verified(transactions: &Transactions, anomaly: &TxnAnomaly) -> bool {
    let context = AnomalyContext { transactions };
    match (anomaly.class, &anomaly.transactions[..]) {
        (Class::DuplicateElements, _) => true,
        (Class::GarbageRead | Class::FutureRead | Class::Internal | Class::OwnWriteMissed, &[_]) => true,
        (Class::G1a | Class::G1b | Class::DirtyUpdate, &[_, _]) => true,
        (Class::LostUpdate, &[a, b]) => context.replace_same_version(a, b),
        (Class::IncompatibleOrder, members) => context.disagree(members, &BTreeSet::new()),
        _ => false,
    }
}

/// Whether the anomaly may vanish if the transactions that are not `ok` were rolled back. It proves
/// nothing against read uncommitted then.
pub(super) fn needs_commit(transactions: &Transactions, anomaly: &TxnAnomaly) -> bool {
    let context = AnomalyContext { transactions };
    let is_ok = |t: &u32| transactions.outcome[*t as usize] == Outcome::Ok;
    if !anomaly.transactions.iter().chain(anomaly.cycle.iter().map(|edge| &edge.from)).all(is_ok) {
        return true;
    }
    let uncertain = || context.all().filter(|t| !is_ok(t)).flat_map(|t| context.writes(t)).map(|op| op.value).collect();
    anomaly.class == Class::IncompatibleOrder && !context.disagree(&anomaly.transactions, &uncertain())
}

struct AnomalyContext<'a> {
    transactions: &'a Transactions,
}

impl<'a> AnomalyContext<'a> {
    fn all(&self) -> std::ops::Range<u32> {
        0..self.transactions.len() as u32
    }

    fn failed(&self, t: u32) -> bool {
        self.transactions.outcome[t as usize] == Outcome::Fail
    }

    fn reads(&self, t: u32) -> impl Iterator<Item = &'a MicroOp> {
        let ok = self.transactions.outcome[t as usize] == Outcome::Ok;
        self.transactions.ops(t).iter().filter(move |op| ok && is_read(op))
    }

    fn writes(&self, t: u32) -> impl Iterator<Item = &'a MicroOp> {
        self.transactions.ops(t).iter().filter(|op| op.kind.is_write())
    }

    /// The versions that a read shows, oldest first.
    fn shows(&self, op: &'a MicroOp) -> &'a [u32] {
        if op.kind == MicroOpKind::Read { std::slice::from_ref(&op.value) } else { self.transactions.list(op) }
    }

    fn reads_duplicate(&self, t: u32) -> bool {
        self.reads(t).any(|op| {
            let list = self.shows(op);
            list.iter().copied().collect::<BTreeSet<_>>().len() < list.len()
        })
    }

    fn reads_garbage(&self, t: u32) -> bool {
        let mut garbage: BTreeSet<u32> = self.reads(t).flat_map(|op| self.shows(op)).copied().collect();
        garbage.remove(&history::txn::INITIAL);
        self.all().flat_map(|t| self.writes(t)).for_each(|op| _ = garbage.remove(&op.value));
        !garbage.is_empty()
    }

    fn reads_its_future(&self, t: u32) -> bool {
        let ops = self.transactions.ops(t);
        let read = ops.iter().enumerate().filter(|(_, op)| is_read(op));
        read.into_iter().any(|(at, op)| {
            self.shows(op).iter().any(|version| {
                ops[at..].iter().any(|later| !is_read(later) && later.value == *version && later.kind.is_write())
            })
        })
    }

    /// Whether a read contradicts the transaction's own earlier writes or reads of the key.
    fn contradicts_itself(&self, t: u32) -> bool {
        let mut expected: std::collections::BTreeMap<u32, (bool, Vec<u32>)> = std::collections::BTreeMap::new();
        for op in self.transactions.ops(t) {
            let (is_exact, list) = expected.entry(op.key).or_default();
            match op.kind {
                MicroOpKind::Append => list.push(op.value),
                MicroOpKind::Write => (*is_exact, *list) = (true, vec![op.value]),
                _ if !is_read(op) => {}
                _ => {
                    let shown = self.shows(op);
                    if if *is_exact { shown != *list } else { !shown.ends_with(list) } {
                        return true;
                    }
                    *is_exact = true;
                    *list = shown.to_vec();
                }
            }
        }
        false
    }

    fn saw(&self, reader: u32, writer: u32) -> bool {
        let written: BTreeSet<u32> = self.writes(writer).map(|op| op.value).collect();
        self.reads(reader).any(|op| self.shows(op).iter().any(|version| written.contains(version)))
    }

    /// Whether a read shows a version of the writer, but not its last of that key, or ends with an earlier one.
    fn saw_intermediate_version(&self, reader: u32, writer: u32) -> bool {
        self.reads(reader).any(|op| {
            let written: Vec<u32> =
                self.writes(writer).filter(|write| write.key == op.key).map(|op| op.value).collect();
            let shown = self.shows(op);
            let saw_any = written.iter().any(|version| shown.contains(version));
            let newest = shown.iter().rfind(|version| self.writes(reader).all(|own| own.value != **version));
            written.split_last().is_some_and(|(last, earlier)| {
                (saw_any && !shown.contains(last)) || newest.is_some_and(|it| it != last && earlier.contains(it))
            })
        })
    }

    /// Whether a read shows a version of `second` after one of `first`, or `second` overwrote what
    /// it read from `first`.
    fn saw_both(&self, reader: u32, first: u32, second: u32) -> bool {
        let in_order = |op: &'a MicroOp| {
            let is_written_by = |writer, version: &u32| self.writes(writer).any(|write| write.value == *version);
            let shown = self.shows(op);
            let start = shown.iter().position(|version| is_written_by(first, version));
            start.is_some_and(|start| shown[start..].iter().any(|version| is_written_by(second, version)))
        };
        let replaced = || {
            let read = |op: &&MicroOp| self.writes(first).any(|write| write.value == op.value);
            reader == second
                && self.reads(second).filter(read).any(|op| self.writes(second).any(|write| write.key == op.key))
        };
        replaced() || self.reads(reader).any(in_order)
    }

    /// Whether both transactions first read the same version of a key, and then wrote to it.
    fn replace_same_version(&self, a: u32, b: u32) -> bool {
        self.updates(a).any(|one| {
            a != b && self.updates(b).any(|other| one.key == other.key && self.shows(one) == self.shows(other))
        })
    }

    /// The reads of keys that the transaction had not touched before, and wrote to later.
    fn updates(&self, t: u32) -> impl Iterator<Item = &'a MicroOp> {
        let ops = self.transactions.ops(t);
        let is_ok = self.transactions.outcome[t as usize] == Outcome::Ok;
        let is_update = move |(at, op): &(usize, &MicroOp)| {
            let writes = |later: &MicroOp| later.key == op.key && later.kind.is_write();
            let is_first = || !ops[..*at].iter().any(|before| before.key == op.key);
            is_ok && is_read(op) && is_first() && ops[*at..].iter().any(writes)
        };
        ops.iter().enumerate().filter(is_update).map(|(_, op)| op)
    }

    /// Whether two reads of a list are not prefixes of each other, or one reverses the appends of a
    /// transaction. The `ignored` versions do not count.
    fn disagree(&self, members: &[u32], ignored: &BTreeSet<u32>) -> bool {
        let reads = || members.iter().flat_map(|&t| self.reads(t)).filter(|op| op.kind == MicroOpKind::ReadList);
        let forks = |a: &MicroOp, b: &MicroOp| {
            let counted = |op| self.transactions.list(op).iter().filter(|version| !ignored.contains(version));
            counted(a).zip(counted(b)).any(|(one, other)| one != other)
        };
        let is_reversed = |op: &&'a MicroOp| {
            let list = self.shows(op);
            let position = |write: &MicroOp| list.iter().position(|version| *version == write.value);
            members.iter().any(|&t| !self.writes(t).filter_map(position).is_sorted())
        };
        reads().any(|a| reads().any(|b| a.key == b.key && forks(a, b))) || reads().any(|op| is_reversed(&op))
    }

    /// Whether both transactions wrote to one key. That they replaced the same version is taken on
    /// trust, because it depends on the version order.
    fn write_same_key(&self, a: u32, b: u32) -> bool {
        self.writes(a).any(|one| self.writes(b).any(|other| other.key == one.key))
    }
}
