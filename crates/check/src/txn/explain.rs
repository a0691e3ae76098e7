//! Explains a cycle of transactions in sentences: what each did, and why it must precede the next.

use crate::report::words;
use history::txn::{INITIAL, MicroOp, MicroOpKind, Transactions};
use history::verdicts::{Edge, EdgeKind, TxnAnomaly};

use super::cycles::FoundCycle;
use super::overwrites;
use super::support::{is_known_read, written};

/// The witness of a cycle: its transactions, and a sentence per edge.
pub fn explain(transactions: &Transactions, found: FoundCycle) -> TxnAnomaly {
    let members: Vec<u32> = found.cycle.iter().map(|edge| edge.from).collect();
    let mut story: Vec<String> = members.iter().map(|t| show_transaction(transactions, *t)).collect();
    story.extend(found.cycle.iter().map(|edge| precedence(transactions, edge)));
    let names: Vec<String> = members.iter().chain(members.first()).map(|t| transactions.name(*t)).collect();
    let plain = found.class.in_plain_words(found.variant).map_or(String::new(), |word| format!(" ({word})"));
    story.push(format!("so {}: no order is left{plain}", names.join(" before ")));
    TxnAnomaly { class: found.class, variant: found.variant, story, transactions: members, cycle: found.cycle }
}

/// `T0 must precede T1: T1 read x = 1 of T0`
pub fn precedence(transactions: &Transactions, edge: &Edge) -> String {
    let from = transactions.name(edge.from);
    let to = transactions.name(edge.to);
    format!("{from} must precede {to}: {}", reason(transactions, edge))
}

/// `T3 (process 1): append x 1, read y [2]; from 0.100 s to 0.102 s`
pub fn show_transaction(transactions: &Transactions, t: u32) -> String {
    let ops: Vec<String> = transactions.ops(t).iter().map(|op| transactions.show(op)).collect();
    let outcome = match transactions.outcome[t as usize] {
        history::Outcome::Ok => "",
        history::Outcome::Fail => " (failed)",
        history::Outcome::Info => " (unknown outcome, but observed)",
    };
    let process = process(transactions, t).map_or(String::new(), |process| format!(" ({process})"));
    let sent = transactions.sent[t as usize];
    let done = transactions.done[t as usize];
    let times = match transactions.outcome[t as usize] {
        _ if !transactions.has_times() => String::new(),
        history::Outcome::Info => format!("; invoked at {sent}"),
        _ => format!("; from {sent} to {done}"),
    };
    format!("{}{process}: {}{outcome}{times}", transactions.name(t), ops.join(", "))
}

/// The transaction's process, such as `process 9`; `None` if the history has no processes.
pub fn process(transactions: &Transactions, t: u32) -> Option<String> {
    (!transactions.anonymous).then(|| words::process(&transactions.process_name(transactions.process[t as usize])))
}

/// Why the first transaction of an edge must precede the second.
pub fn reason(transactions: &Transactions, edge: &Edge) -> String {
    let from = transactions.name(edge.from);
    let to = transactions.name(edge.to);
    match edge.kind() {
        EdgeKind::So => match process(transactions, edge.from) {
            Some(process) => format!("{process} ran {from} first"),
            None => format!("{from} came first"),
        },
        EdgeKind::Rt => {
            let done = transactions.done[edge.from as usize];
            let sent = transactions.sent[edge.to as usize];
            let gap = sent.since(done);
            if gap.is_zero() {
                return format!("{from} had completed when {to} was invoked");
            }
            format!("{from} had completed {} before {to} was invoked", base::units::show_duration(gap))
        }
        EdgeKind::Wr => wr_reason(transactions, edge),
        EdgeKind::Rw => rw_reason(transactions, edge),
        EdgeKind::Ww => overwrites::reason(transactions, edge),
    }
}

fn wr_reason(transactions: &Transactions, edge: &Edge) -> String {
    let (from, to, name) = edge_names(transactions, edge);
    let versions = written(transactions, edge.from, edge.key());
    let shown = |op: &&MicroOp| versions.iter().rfind(|version| sees(transactions, op, **version)).copied();
    let read = reads(transactions, edge.to, edge.key()).find_map(|op| Some((op, shown(&op)?)));
    match read {
        Some((op, _)) if op.kind == MicroOpKind::Read => {
            format!("{to} read {name} = {} of {from}", show_read(transactions, op))
        }
        Some((op, version)) => {
            let list = show_read(transactions, op);
            let value = transactions.value(version);
            format!("{to} read {name} = {list}, with {value} of {from}")
        }
        None => format!("{to} read {name} from {from}"),
    }
}

fn rw_reason(transactions: &Transactions, edge: &Edge) -> String {
    let (from, to, name) = edge_names(transactions, edge);
    let versions = written(transactions, edge.to, edge.key());
    let unseen = |op: &&MicroOp| versions.iter().find(|version| !sees(transactions, op, **version)).copied();
    let mut all = reads(transactions, edge.from, edge.key());
    let Some((op, version)) = all.find_map(|op| Some((op, unseen(&op)?))) else {
        return format!("{from} read {name} before {to} wrote to it");
    };
    let read = show_read(transactions, op);
    let version = transactions.value(version);
    let read_by_both = reads(transactions, edge.to, edge.key()).any(|other| other.value == op.value);
    if op.kind == MicroOpKind::Read && op.value != INITIAL && read_by_both {
        return format!("{from} read {name} = {read}, which {to} read too and replaced by {version}");
    }
    format!("{from} read {name} = {read}, without {version} of {to}")
}

fn edge_names<'a>(transactions: &'a Transactions, edge: &Edge) -> (String, String, &'a str) {
    (transactions.name(edge.from), transactions.name(edge.to), &transactions.keys[edge.key() as usize])
}

fn sees(transactions: &Transactions, op: &MicroOp, version: u32) -> bool {
    op.kind == MicroOpKind::Read && op.value == version || transactions.list(op).contains(&version)
}

fn reads(transactions: &Transactions, t: u32, key: u32) -> impl Iterator<Item = &MicroOp> {
    transactions.ops(t).iter().filter(move |op| op.key == key && is_known_read(op))
}

fn show_read(transactions: &Transactions, op: &MicroOp) -> String {
    match op.kind {
        MicroOpKind::ReadList => transactions.show_list(transactions.list(op)),
        _ => transactions.value(op.value),
    }
}
