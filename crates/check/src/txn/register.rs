//! Infers dependencies between transactions on registers with unique values: who read from whom,
//! and the version order as far as read-modify-writes reveal it.
//!
//! A transaction that reads a key and then writes it puts its version right after the one it read
//! (Tan et al., "mini-transactions", 2025). If all do, each key's versions form a chain, and
//! serializability and snapshot isolation are decided in linear time. A blind write leaves the
//! order open: cycles that are found are real, but their absence proves nothing.

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, Transactions, UNREAD};
use history::verdicts::{Class, Edge, EdgeKind, Verdict};

use super::facts::Facts;
use super::weak::{NOBODY, Reads};

const NONE: u32 = u32::MAX;

/// The dependencies, and the reads for the weak levels.
pub fn facts(transactions: &Transactions) -> (Facts, Reads) {
    let mut analysis = RegisterAnalysis::new(transactions);
    analysis.find_writers();
    analysis.check_reads();
    analysis.order_versions();
    analysis.finish()
}

/// Like [`facts`], but without the version order, which the weak levels do not need.
pub fn reads(transactions: &Transactions) -> (Facts, Reads) {
    let mut analysis = RegisterAnalysis::new(transactions);
    analysis.find_writers();
    analysis.check_reads();
    analysis.finish()
}

struct RegisterAnalysis<'a> {
    transactions: &'a Transactions,
    writer: Vec<u32>,
    /// Whether a version is its transaction's last write to its key.
    last: Vec<bool>,
    /// The input of the weak levels and, in parallel, the version of each read.
    reads: Reads,
    versions: Vec<u32>,
    facts: Facts,
}

impl<'a> RegisterAnalysis<'a> {
    fn new(transactions: &'a Transactions) -> RegisterAnalysis<'a> {
        let (_, versions) = transactions.sizes();
        let live = transactions.outcome.iter().map(|outcome| *outcome == Outcome::Ok).collect();
        let facts = Facts { live, ..Facts::default() };
        let reads = Reads::with_capacity(transactions);
        let capacity = reads.reads.capacity();
        let writer = vec![NONE; versions];
        let last = vec![true; versions];
        RegisterAnalysis { transactions, writer, last, reads, versions: Vec::with_capacity(capacity), facts }
    }

    fn outcome(&self, t: u32) -> Outcome {
        self.transactions.outcome[t as usize]
    }

    fn find_writers(&mut self) {
        let mut before = vec![(NONE, NONE); self.transactions.keys.len()];
        for t in 0..self.transactions.len() as u32 {
            for op in self.transactions.ops(t).iter().filter(|op| op.kind == MicroOpKind::Write) {
                let (writer, version) = std::mem::replace(&mut before[op.key as usize], (t, op.value));
                if writer == t {
                    // The order matters: both may be the same version.
                    self.last[version as usize] = false;
                    self.last[op.value as usize] = true;
                }
                let existing = self.writer[op.value as usize];
                if existing == NONE || self.outcome(existing) == Outcome::Fail {
                    self.writer[op.value as usize] = t;
                } else if self.outcome(t) != Outcome::Fail {
                    let key = &self.transactions.keys[op.key as usize];
                    let value = self.transactions.value(op.value);
                    let reason =
                        format!("{value} was written to {key} more than once, so a read does not identify its writer");
                    self.facts.ambiguous.get_or_insert(Verdict::unknown(reason));
                }
            }
        }
    }

    /// Checks every read against its own transaction and against the writer of its value.
    fn check_reads(&mut self) {
        // Per key: the current transaction, the version it should read, and whether it wrote that.
        let mut views = vec![(NONE, UNREAD, false); self.transactions.keys.len()];
        for t in 0..self.transactions.len() as u32 {
            self.reads.first_read.push(self.reads.reads.len() as u32);
            if self.outcome(t) != Outcome::Ok {
                continue;
            }
            for op in self.transactions.ops(t) {
                let view = &mut views[op.key as usize];
                if view.0 != t {
                    *view = (t, UNREAD, false);
                }
                match op.kind {
                    MicroOpKind::Write => *view = (t, op.value, true),
                    MicroOpKind::Read if op.value != UNREAD => {
                        let (_, expected, has_written) = *view;
                        if expected != UNREAD && expected != op.value {
                            self.note_internal(t, op, expected, has_written);
                        }
                        if !has_written {
                            *view = (t, op.value, false);
                        }
                        if !has_written || expected != op.value {
                            self.check_read(t, op, has_written);
                        }
                    }
                    _ => {}
                }
            }
        }
        self.reads.first_read.push(self.reads.reads.len() as u32);
    }

    fn check_read(&mut self, reader: u32, op: &MicroOp, has_written: bool) {
        let key = op.key;
        let version = op.value;
        if version == INITIAL {
            return self.record_read(key, version, NOBODY);
        }
        let transactions = self.transactions;
        let writer = self.writer[version as usize];
        let read =
            || format!("T{reader} read {} from {}", transactions.value(version), transactions.keys[key as usize]);
        if writer == NONE {
            return self.facts.note(Class::GarbageRead, &[reader], || vec![format!("{}, which nobody wrote", read())]);
        }
        if writer == reader {
            if !has_written {
                self.facts
                    .note(Class::FutureRead, &[reader], || vec![format!("{}, which it wrote only later", read())]);
            }
            return;
        }
        if self.outcome(writer) == Outcome::Fail {
            let explain = || vec![format!("{}, but its write by T{writer} had failed", read())];
            return self.facts.note(Class::G1a, &[writer, reader], explain);
        }
        if !self.last[version as usize] {
            let explain = || vec![format!("{}, which T{writer} itself overwrote", read())];
            self.facts.note(Class::G1b, &[writer, reader], explain);
        }
        self.facts.live[writer as usize] = true;
        self.record_read(key, version, writer);
    }

    fn record_read(&mut self, key: u32, version: u32, writer: u32) {
        self.reads.reads.push((key, writer));
        self.versions.push(version);
    }

    fn note_internal(&mut self, t: u32, op: &MicroOp, expected: u32, has_written: bool) {
        let transactions = self.transactions;
        let explain = || {
            let key = &transactions.keys[op.key as usize];
            let value = transactions.value(op.value);
            let before = transactions.value(expected);
            let done = if has_written { "written" } else { "read" };
            vec![format!("T{t} read {value} from {key}, although it had {done} {before} before")]
        };
        self.facts.note(Class::Internal, &[t], explain);
        if has_written {
            self.facts.note(Class::OwnWriteMissed, &[t], explain);
        }
    }

    /// Derives ww and rw edges from the read-modify-writes.
    fn order_versions(&mut self) {
        let mut links = self.link_versions();
        self.find_cyclic_versions(&links.before);
        self.find_lost_updates(&links);
        if let Some((key, t)) = links.first_blind {
            let count = links.blind;
            let key = &self.transactions.keys[key as usize];
            self.facts.unordered = Some(format!(
                "{count} writes did not follow a read of their key (T{t} to {key}, for one), so the order of versions is not known"
            ));
        }
        links.after_initial.sort_unstable();
        self.add_read_edges(&links);
    }

    /// Links each version to the one that its transaction read before writing it.
    fn link_versions(&mut self) -> VersionLinks {
        let (keys, versions) = self.transactions.sizes();
        let mut links = VersionLinks::new(keys, versions);
        let initial_reads = self.reads.reads.iter().filter(|(_, writer)| *writer == NOBODY);
        let mut initial = vec![false; keys];
        initial_reads.for_each(|(key, _)| initial[*key as usize] = true);
        let mut views = vec![(NONE, UNREAD); keys];
        for t in 0..self.transactions.len() as u32 {
            if !self.facts.live[t as usize] {
                continue;
            }
            let ok = self.transactions.outcome[t as usize] == Outcome::Ok;
            for op in self.transactions.ops(t) {
                let view = &mut views[op.key as usize];
                if view.0 != t {
                    *view = (t, if op.kind == MicroOpKind::Read && ok { op.value } else { UNREAD });
                }
                if op.kind != MicroOpKind::Write || !self.last[op.value as usize] {
                    continue;
                }
                match view.1 {
                    UNREAD => links.blind(t, op.key, initial[op.key as usize]),
                    version => {
                        links.link(version, op.key, t);
                        if version != INITIAL && self.writer[version as usize] != t {
                            links.before[op.value as usize] = version;
                        }
                        self.add_ww_edge(version, t, op.key);
                    }
                }
            }
        }
        links
    }

    /// Adds each read's edges: wr from its writer, and rw to the writers that replaced the version.
    fn add_read_edges(&mut self, links: &VersionLinks) {
        self.facts.edges.reserve(self.reads.reads.len() * 2);
        for reader in 0..self.transactions.len() as u32 {
            let range =
                self.reads.first_read[reader as usize] as usize..self.reads.first_read[reader as usize + 1] as usize;
            for ((key, writer), version) in self.reads.reads[range.clone()].iter().zip(&self.versions[range]) {
                if *writer != NOBODY {
                    self.facts.edges.push(Edge::new(EdgeKind::Wr, *writer, reader, *key));
                }
                let others = links.overwriters(*version, *key).filter(|writer| *writer != reader);
                self.facts.edges.extend(others.map(|writer| Edge::new(EdgeKind::Rw, reader, writer, *key)));
            }
        }
    }

    fn add_ww_edge(&mut self, version: u32, t: u32, key: u32) {
        let before = if version == INITIAL { NONE } else { self.writer[version as usize] };
        if before != NONE && before != t && self.outcome(before) != Outcome::Fail {
            self.facts.edges.push(Edge::new(EdgeKind::Ww, before, t, key));
        }
    }

    /// Finds cycles of replacement. Each version replaced at most one, so every walk ends or loops.
    fn find_cyclic_versions(&mut self, before: &[u32]) {
        let mut walk_id = vec![NONE; before.len()];
        for start in 0..before.len() as u32 {
            let mut at = start;
            while at != NONE && walk_id[at as usize] == NONE {
                walk_id[at as usize] = start;
                at = before[at as usize];
            }
            if at == NONE || walk_id[at as usize] != start || before[start as usize] == NONE {
                continue;
            }
            let next = |version: &u32| Some(before[*version as usize]).filter(|next| *next != at);
            let cycle: Vec<u32> = std::iter::successors(Some(at), next).collect();
            let writers: Vec<u32> = cycle.iter().map(|version| self.writer[*version as usize]).collect();
            let transactions = self.transactions;
            self.facts.note(Class::CyclicVersions, &writers, || {
                let key = &transactions.keys[transactions.version_key[at as usize] as usize];
                let describe = |(version, t): (&u32, &u32)| {
                    let old = transactions.value(before[*version as usize]);
                    let new = transactions.value(*version);
                    format!("T{t} read {old} from {key} and replaced it by {new}")
                };
                cycle.iter().zip(&writers).map(describe).collect()
            });
        }
    }

    fn find_lost_updates(&mut self, links: &VersionLinks) {
        let transactions = self.transactions;
        let versions = self.transactions.sizes().1;
        for (slot, at) in links.head.iter().enumerate().filter(|(_, at)| **at != NONE) {
            let (second, next) = links.chain[*at as usize];
            let Some((first, _)) = links.chain.get(next as usize).copied() else { continue };
            let reason = "two transactions replaced the same version, so the order of versions is not known";
            self.facts.unordered.get_or_insert_with(|| reason.to_string());
            self.facts.note(Class::LostUpdate, &[first, second], || {
                let initial = slot >= versions;
                let key = if initial { slot - versions } else { transactions.version_key[slot] as usize };
                let value = if initial { "nil".into() } else { transactions.value(slot as u32) };
                let key = &transactions.keys[key];
                vec![format!("T{first} and T{second} both read {value} from {key}, and both wrote to {key}")]
            });
        }
    }

    fn finish(mut self) -> (Facts, Reads) {
        self.reads.add_writes(self.transactions);
        self.reads.add_sessions(self.transactions, &self.facts.live);
        (self.facts, self.reads)
    }
}

/// The known part of the version order.
struct VersionLinks {
    versions: usize,
    /// Linked lists of the transactions that replaced each version, then each key's initial
    /// version. `head` has the first entry of each list; an entry of `chain` is (writer, next).
    head: Vec<u32>,
    chain: Vec<(u32, u32)>,
    /// The version that each version replaced.
    before: Vec<u32>,
    /// The number of blind writes, and the key and writer of the first.
    blind: usize,
    first_blind: Option<(u32, u32)>,
    /// (key, writer) of the blind writes to keys whose initial version was read.
    after_initial: Vec<(u32, u32)>,
}

impl VersionLinks {
    fn new(keys: usize, versions: usize) -> VersionLinks {
        let head = vec![NONE; versions + keys];
        let before = vec![NONE; versions];
        VersionLinks {
            versions,
            head,
            chain: Vec::new(),
            before,
            blind: 0,
            first_blind: None,
            after_initial: Vec::new(),
        }
    }

    fn slot(&self, version: u32, key: u32) -> usize {
        if version == INITIAL { self.versions + key as usize } else { version as usize }
    }

    fn link(&mut self, version: u32, key: u32, t: u32) {
        // Two replacers are a lost update, which leaves the other levels to the solver, and that
        // needs no edges. Each further replacer would cost an edge from every reader.
        const MAX_REPLACERS: usize = 8;
        let slot = self.slot(version, key);
        let link = |at: u32| self.chain.get(at as usize);
        if std::iter::successors(link(self.head[slot]), |(_, next)| link(*next)).count() == MAX_REPLACERS {
            return;
        }
        self.chain.push((t, self.head[slot]));
        self.head[slot] = self.chain.len() as u32 - 1;
    }

    fn blind(&mut self, t: u32, key: u32, initial_was_read: bool) {
        self.blind += 1;
        self.first_blind.get_or_insert((key, t));
        if initial_was_read {
            self.after_initial.push((key, t));
        }
    }

    /// The writers that certainly follow a version: its replacers, or all after the initial one.
    fn overwriters(&self, version: u32, key: u32) -> impl Iterator<Item = u32> {
        let link = |at: u32| self.chain.get(at as usize).copied();
        let replacers = std::iter::successors(link(self.head[self.slot(version, key)]), move |(_, next)| link(*next));
        let from = match version {
            INITIAL => self.after_initial.partition_point(|(other, _)| *other < key),
            _ => self.after_initial.len(),
        };
        let after_initial = self.after_initial[from..].iter().take_while(move |(other, _)| *other == key);
        replacers.map(|(writer, _)| writer).chain(after_initial.map(|(_, writer)| *writer))
    }
}
