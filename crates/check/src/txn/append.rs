//! Infers dependencies between list-append transactions. Reads of whole lists reveal the version
//! order (Kingsbury & Alvaro, 2020).
//!
//! Pass 1 finds the longest read of every key and the writer of every element; pass 2 walks along
//! the longest reads; pass 3 compares every read with them. O(micro-operations + elements), plus,
//! per key, the unread appends times the readers of the whole list.

use history::Outcome;
use history::txn::{MicroOp, MicroOpKind, Transactions, UNREAD};
use history::verdicts::{Class, Edge, EdgeKind, Verdict};

use super::facts::Facts;
use super::weak::{NOBODY, Reads};

const NONE: u32 = u32::MAX;
/// Flag in [`Version::writer`]: this is the transaction's last append to the key.
const FINAL: u32 = 1 << 31;

/// A version's writer, and its position in the longest read of its key.
#[derive(Clone, Copy)]
struct Version {
    writer: u32,
    position: u32,
}

impl Version {
    fn writer(self) -> Option<u32> {
        (self.writer != NONE).then_some(self.writer & !FINAL)
    }

    fn is_final(self) -> bool {
        self.writer & FINAL != 0
    }
}

/// Infers the dependencies and the non-cycle anomalies of a list-append history.
pub fn facts(transactions: &Transactions) -> Facts {
    let mut analysis = ListAnalysis::new(transactions);
    analysis.find_writers();
    analysis.walk_lists();
    analysis.find_unread();
    analysis.compare_reads();
    analysis.order_unread();
    analysis.find_lost_updates();
    analysis.facts
}

/// The current transaction's view of a key.
#[derive(Clone, Copy)]
struct View {
    transaction: u32,
    /// The start and length of the list it read, minus its own appends; [`NONE`] before a read.
    base: u32,
    length: u32,
    /// The number of its own appends so far.
    appended: u32,
}

struct ListAnalysis<'a> {
    transactions: &'a Transactions,
    versions: Vec<Version>,
    /// The longest read of each key: its start in the elements, its length and its reader.
    longest: Vec<(u32, u32, u32)>,
    /// The last live writer in the longest read of each key.
    last: Vec<u32>,
    views: Vec<View>,
    /// (key, writer) of the appends by live transactions that no read observed.
    unread: Vec<(u32, u32)>,
    has_unread: Vec<bool>,
    /// By key: whether its reads contradict each other, which violates every level.
    forked: Vec<bool>,
    /// (key, reader) of the reads of the whole list, for keys with unread appends.
    tail_readers: Vec<(u32, u32)>,
    facts: Facts,
}

impl<'a> ListAnalysis<'a> {
    fn new(transactions: &'a Transactions) -> ListAnalysis<'a> {
        let (keys, versions) = transactions.sizes();
        let facts = Facts {
            live: transactions.outcome.iter().map(|outcome| *outcome == Outcome::Ok).collect(),
            edges: Vec::with_capacity(transactions.ops.len() * 2),
            ..Facts::default()
        };
        ListAnalysis {
            transactions,
            versions: vec![Version { writer: NONE, position: NONE }; versions],
            longest: vec![(0, 0, NONE); keys],
            last: vec![NONE; keys],
            views: vec![View { transaction: NONE, base: NONE, length: 0, appended: 0 }; keys],
            unread: Vec::new(),
            has_unread: vec![false; keys],
            forked: vec![false; keys],
            tail_readers: Vec::new(),
            facts,
        }
    }

    fn outcome(&self, transaction: u32) -> Outcome {
        self.transactions.outcome[transaction as usize]
    }

    /// Pass 1: the writer of every version, and the longest read of every key.
    fn find_writers(&mut self) {
        for transaction in 0..self.transactions.len() as u32 {
            let ok = self.outcome(transaction) == Outcome::Ok;
            for op in self.transactions.ops(transaction) {
                let view = self.view(transaction, op.key);
                match op.kind {
                    MicroOpKind::Append => {
                        let before = std::mem::replace(&mut view.base, op.value);
                        if before != NONE && self.versions[before as usize].writer() == Some(transaction) {
                            self.versions[before as usize].writer &= !FINAL;
                        }
                        self.set_writer(op, transaction);
                    }
                    MicroOpKind::ReadList
                        if ok && op.value != UNREAD && op.length > self.longest[op.key as usize].1 =>
                    {
                        self.longest[op.key as usize] = (op.value, op.length, transaction);
                    }
                    _ => {}
                }
            }
        }
        self.views.iter_mut().for_each(|view| view.transaction = NONE);
        self.prefer_clean_reads();
    }

    /// If a key's longest read is dirty, picks the read with the most non-aborted elements instead.
    fn prefer_clean_reads(&mut self) {
        let is_dirty = |key| self.longest_list(key).iter().any(|version| self.is_aborted(*version));
        let dirty: Vec<bool> = (0..self.longest.len() as u32).map(is_dirty).collect();
        if !dirty.contains(&true) {
            return;
        }
        let transactions = self.transactions;
        for transaction in (0..transactions.len() as u32).filter(|t| transactions.outcome[*t as usize] == Outcome::Ok) {
            for op in transactions.ops(transaction).iter().filter(|op| dirty[op.key as usize]) {
                if op.kind == MicroOpKind::ReadList
                    && op.value != UNREAD
                    && self.non_aborted(transactions.list(op)).count()
                        > self.non_aborted(self.longest_list(op.key)).count()
                {
                    self.longest[op.key as usize] = (op.value, op.length, transaction);
                }
            }
        }
    }

    fn is_aborted(&self, version: u32) -> bool {
        self.versions[version as usize].writer().is_some_and(|writer| self.outcome(writer) == Outcome::Fail)
    }

    /// The elements of a list, minus those appended by failed transactions.
    fn non_aborted(&self, list: &[u32]) -> impl Iterator<Item = u32> {
        list.iter().copied().filter(|version| !self.is_aborted(*version))
    }

    /// The transaction's view of a key, reset on first use.
    fn view(&mut self, transaction: u32, key: u32) -> &mut View {
        let view = &mut self.views[key as usize];
        if view.transaction != transaction {
            *view = View { transaction, base: NONE, length: 0, appended: 0 };
        }
        view
    }

    /// A list that was read, without the transaction's own appends at its end.
    fn without_own_appends(&self, transaction: u32, op: &MicroOp) -> &'a [u32] {
        let list = self.transactions.list(op);
        let appended = self.views[op.key as usize].appended as usize;
        if appended > 0 && self.ends_with_own(transaction, op, appended, list) {
            &list[..list.len() - appended]
        } else {
            list
        }
    }

    fn set_writer(&mut self, op: &MicroOp, transaction: u32) {
        let version = self.versions[op.value as usize];
        if let Some(other) = version.writer() {
            if self.outcome(transaction) == Outcome::Fail {
                return;
            }
            if self.outcome(other) != Outcome::Fail {
                let key = &self.transactions.keys[op.key as usize];
                let value = self.transactions.value(op.value);
                let reason =
                    format!("{value} was appended to {key} more than once, so a read does not identify its writer");
                self.facts.ambiguous.get_or_insert(Verdict::unknown(reason));
                return;
            }
        }
        self.versions[op.value as usize].writer = transaction | FINAL;
    }

    /// Pass 2: walks each key's longest read to find positions, live writers and ww edges.
    fn walk_lists(&mut self) {
        for key in 0..self.longest.len() {
            let mut previous = NONE;
            let mut previous_version = NONE;
            let mut aborted = NONE;
            let mut is_clean = true;
            let list = self.longest_list(key as u32);
            for (position, version) in list.iter().enumerate() {
                let entry = &mut self.versions[*version as usize];
                if entry.position != NONE {
                    self.note_duplicate(self.longest[key].2, key as u32, *version, list);
                    continue;
                }
                entry.position = position as u32;
                let Some(writer) = entry.writer() else {
                    is_clean = false;
                    continue;
                };
                match self.outcome(writer) {
                    Outcome::Fail => {
                        aborted = writer;
                        is_clean = false;
                        continue;
                    }
                    Outcome::Info => self.facts.live[writer as usize] = true,
                    Outcome::Ok => {}
                }
                if aborted != NONE {
                    self.note_dirty_update(key as u32, std::mem::replace(&mut aborted, NONE), writer);
                }
                if previous == writer {
                    self.check_program_order(key as u32, writer, previous_version, *version);
                } else if previous != NONE {
                    self.edge(EdgeKind::Ww, previous, writer, key as u32);
                }
                previous = writer;
                previous_version = *version;
            }
            self.last[key] = previous;
            if !is_clean {
                self.check_elements(self.longest[key].2, key as u32, list);
            }
        }
    }

    fn longest_list(&self, key: u32) -> &'a [u32] {
        let (at, length, _) = self.longest[key as usize];
        &self.transactions.elements[at as usize..at as usize + length as usize]
    }

    fn edge(&mut self, kind: EdgeKind, from: u32, to: u32, key: u32) {
        self.facts.edges.push(Edge::new(kind, from, to, key));
    }

    fn note_duplicate(&mut self, reader: u32, key: u32, version: u32, list: &[u32]) {
        self.facts.note(Class::DuplicateElements, &[reader], || {
            let key = &self.transactions.keys[key as usize];
            let value = self.transactions.value(version);
            vec![format!("T{reader} read {key} = {}, with {value} twice", self.transactions.show_list(list))]
        });
    }

    fn note_dirty_update(&mut self, key: u32, aborted: u32, writer: u32) {
        self.facts.note(Class::DirtyUpdate, &[aborted, writer], || {
            let key = &self.transactions.keys[key as usize];
            vec![format!("T{writer} appended to {key} right after T{aborted}, which had failed")]
        });
    }

    /// Checks that two appends of one transaction, with only aborted ones between, are in program order.
    fn check_program_order(&mut self, key: u32, writer: u32, earlier: u32, later: u32) {
        let transactions = self.transactions;
        let appends = || transactions.ops(writer).iter().filter(|op| op.kind == MicroOpKind::Append);
        let index = |version| appends().position(|op| op.value == version);
        if index(earlier) > index(later) {
            self.facts.note(Class::IncompatibleOrder, &[writer], || {
                let a = transactions.value(earlier);
                let b = transactions.value(later);
                let key = &transactions.keys[key as usize];
                vec![format!("T{writer} appended {b} to {key} before {a}, but reads show {a} before {b}")]
            });
        }
    }

    /// Collects the appends of live transactions that the longest read does not contain.
    fn find_unread(&mut self) {
        if self.transactions.outcome.contains(&Outcome::Info) {
            self.mark_live_from_non_prefix_reads();
        }
        for transaction in 0..self.transactions.len() as u32 {
            if !self.facts.live[transaction as usize] {
                continue;
            }
            for (index, op) in self.transactions.ops(transaction).iter().enumerate() {
                if op.kind == MicroOpKind::Append && self.versions[op.value as usize].position == NONE {
                    self.unread.push((op.key, transaction));
                    self.has_unread[op.key as usize] = true;
                    self.check_skipped_append(transaction, index, op);
                }
            }
        }
        self.unread.sort_unstable();
        self.unread.dedup();
    }

    /// Reports an unread append if a later append of its transaction to the same key was read.
    fn check_skipped_append(&mut self, t: u32, index: usize, op: &MicroOp) {
        let transactions = self.transactions;
        let was_read = |later: &&MicroOp| {
            let same_key = later.kind == MicroOpKind::Append && later.key == op.key;
            same_key && self.versions[later.value as usize].position != NONE
        };
        let Some(later) = transactions.ops(t)[index + 1..].iter().find(was_read) else { return };
        let reader = self.longest[op.key as usize].2;
        let list = self.longest_list(op.key);
        self.facts.note(Class::IncompatibleOrder, &[t, reader], || {
            let a = transactions.value(op.value);
            let b = transactions.value(later.value);
            let key = &transactions.keys[op.key as usize];
            let list = transactions.show_list(list);
            vec![format!("T{t} appended {a} and then {b} to {key}, but T{reader} read {key} = {list}, without {a}")]
        });
    }

    /// Marks `info` transactions live if a read that is not a prefix of the longest observed them.
    fn mark_live_from_non_prefix_reads(&mut self) {
        for transaction in 0..self.transactions.len() as u32 {
            if self.outcome(transaction) != Outcome::Ok {
                continue;
            }
            for op in self.transactions.ops(transaction) {
                let list = self.transactions.list(op);
                if self.longest_list(op.key).starts_with(list) {
                    continue;
                }
                for version in list {
                    if let Some(writer) = self.versions[*version as usize].writer()
                        && self.outcome(writer) == Outcome::Info
                    {
                        self.facts.live[writer as usize] = true;
                    }
                }
            }
        }
    }

    /// Pass 3: checks every read against the longest read of its key and its own transaction.
    fn compare_reads(&mut self) {
        for transaction in 0..self.transactions.len() as u32 {
            if self.outcome(transaction) != Outcome::Ok {
                continue;
            }
            for op in self.transactions.ops(transaction) {
                let view = self.view(transaction, op.key);
                match op.kind {
                    MicroOpKind::Append => view.appended += 1,
                    MicroOpKind::ReadList if op.value != UNREAD => self.compare_read(transaction, op),
                    _ => {}
                }
            }
        }
    }

    fn compare_read(&mut self, transaction: u32, op: &MicroOp) {
        let view = self.views[op.key as usize];
        let list = self.transactions.list(op);
        let base = self.without_own_appends(transaction, op);
        let has_own_appends = list.len() == base.len() + view.appended as usize;
        if !has_own_appends {
            self.note_internal(transaction, op, list);
            self.check_own_appends(transaction, op, view.appended as usize);
        }
        // The prefix test includes its own appends, because other reads reveal their position.
        let is_prefix = self.longest_list(op.key).starts_with(list);
        if view.base != NONE {
            let before = &self.transactions.elements[view.base as usize..(view.base + view.length) as usize];
            if before == base {
                if !is_prefix && view.appended > 0 {
                    self.check_non_prefix_read(transaction, op, list);
                }
                return; // The same version again: the same edges.
            }
            if has_own_appends {
                self.note_internal(transaction, op, list);
            }
        }
        let view = &mut self.views[op.key as usize];
        view.base = op.value;
        view.length = base.len() as u32;
        if !is_prefix {
            self.check_non_prefix_read(transaction, op, list);
        }
        self.add_read_edges(transaction, op, base, is_prefix);
    }

    fn ends_with_own(&self, transaction: u32, op: &MicroOp, appended: usize, list: &[u32]) -> bool {
        let ops = self.transactions.ops(transaction);
        let appends = ops.iter().filter(|other| other.kind == MicroOpKind::Append && other.key == op.key);
        list.len() >= appended && appends.take(appended).map(|append| &append.value).eq(&list[list.len() - appended..])
    }

    /// Adds the edges of a read; `base` is the list without its own appends.
    fn add_read_edges(&mut self, transaction: u32, op: &MicroOp, base: &[u32], is_prefix: bool) {
        if let Some(last) = base.last() {
            let version = self.versions[*last as usize];
            match version.writer() {
                None => {}
                Some(writer) if writer == transaction => self.check_future_read(transaction, op, base),
                Some(writer) if self.outcome(writer) == Outcome::Fail => {}
                Some(writer) => {
                    self.edge(EdgeKind::Wr, writer, transaction, op.key);
                    if !version.is_final() {
                        self.note_intermediate_read(writer, transaction, op, base);
                    }
                }
            }
        }
        if !is_prefix {
            return;
        }
        for next in &self.longest_list(op.key)[base.len()..] {
            let writer = self.versions[*next as usize].writer();
            if let Some(writer) = writer.filter(|writer| self.outcome(*writer) != Outcome::Fail) {
                if writer != transaction {
                    self.edge(EdgeKind::Rw, transaction, writer, op.key);
                }
                return;
            }
        }
        if self.has_unread[op.key as usize] {
            self.tail_readers.push((op.key, transaction));
        }
    }

    /// Finds garbage and aborted elements. Only longest reads and non-prefixes need this check.
    fn check_elements(&mut self, transaction: u32, key: u32, list: &[u32]) {
        let key = &self.transactions.keys[key as usize];
        for version in list {
            let read = || format!("T{transaction} read {} from {key}", self.transactions.value(*version));
            match self.versions[*version as usize].writer() {
                None => {
                    let explain = || vec![format!("{}, which nobody appended", read())];
                    self.facts.note(Class::GarbageRead, &[transaction], explain);
                }
                Some(writer) if self.outcome(writer) == Outcome::Fail => {
                    let explain = || vec![format!("{}, but its append by T{writer} had failed", read())];
                    self.facts.note(Class::G1a, &[writer, transaction], explain);
                }
                Some(_) => {}
            }
        }
    }

    fn note_intermediate_read(&mut self, writer: u32, reader: u32, op: &MicroOp, base: &[u32]) {
        self.facts.note(Class::G1b, &[writer, reader], || {
            let key = &self.transactions.keys[op.key as usize];
            let list = self.transactions.show_list(base);
            vec![format!("T{reader} read {key} = {list}, before T{writer} had made its last append to {key}")]
        });
    }

    /// Reports a list that ends with an own element which the transaction appended only later.
    fn check_future_read(&mut self, transaction: u32, op: &MicroOp, base: &[u32]) {
        let transactions = self.transactions;
        let appended = self.views[op.key as usize].appended as usize;
        let mut earlier = transactions
            .ops(transaction)
            .iter()
            .filter(|o| o.kind == MicroOpKind::Append && o.key == op.key)
            .take(appended);
        if earlier.any(|append| base.last() == Some(&append.value)) {
            return; // Reported as an internal anomaly.
        }
        self.facts.note(Class::FutureRead, &[transaction], || {
            let key = &transactions.keys[op.key as usize];
            let list = transactions.show_list(base);
            vec![format!("T{transaction} read {key} = {list}, which shows an append that it made only later")]
        });
    }

    fn note_internal(&mut self, transaction: u32, op: &MicroOp, list: &[u32]) {
        self.facts.note(Class::Internal, &[transaction], || {
            let key = &self.transactions.keys[op.key as usize];
            let list = self.transactions.show_list(list);
            vec![format!("T{transaction} read {key} = {list}, which contradicts what it had read and appended before")]
        });
    }

    /// Reports a read that lacks an earlier append of the same transaction.
    fn check_own_appends(&mut self, transaction: u32, op: &MicroOp, appended: usize) {
        let transactions = self.transactions;
        let list = self.transactions.list(op);
        let ops = transactions.ops(transaction).iter();
        let mut appends = ops.filter(|other| other.kind == MicroOpKind::Append && other.key == op.key).take(appended);
        let Some(missed) = appends.find(|append| !list.contains(&append.value)) else { return };
        self.facts.note(Class::OwnWriteMissed, &[transaction], || {
            let key = &transactions.keys[op.key as usize];
            let value = transactions.value(missed.value);
            let list = transactions.show_list(list);
            vec![format!("T{transaction} read {key} = {list}, although it had appended {value} before")]
        });
    }

    fn check_non_prefix_read(&mut self, transaction: u32, op: &MicroOp, list: &[u32]) {
        let mut sorted = list.to_vec();
        sorted.sort_unstable();
        if let Some(pair) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
            self.note_duplicate(transaction, op.key, pair[0], list);
        }
        self.check_elements(transaction, op.key, list);
        let transactions = self.transactions;
        let longest = self.longest_list(op.key);
        // A dirty read contains appends that are rolled back later: G1a, not incompatible order.
        if self.non_aborted(list).zip(self.non_aborted(longest)).all(|(one, other)| one == other) {
            return;
        }
        self.forked[op.key as usize] = true;
        let reader = self.longest[op.key as usize].2;
        self.facts.note(Class::IncompatibleOrder, &[transaction, reader], || {
            let key = &transactions.keys[op.key as usize];
            let short = transactions.show_list(list);
            let long = transactions.show_list(longest);
            vec![
                format!("T{transaction} read {key} = {short}"),
                format!("T{reader} read {key} = {long}"),
                "neither begins with the other".to_string(),
            ]
        });
    }

    /// Unread appends follow the longest read and its readers, in an unknown order. If the list
    /// forked, they may be on another branch, so nothing follows.
    fn order_unread(&mut self) {
        let mut unread = std::mem::take(&mut self.unread);
        unread.retain(|(key, _)| !self.forked[*key as usize]);
        self.tail_readers.sort_unstable();
        self.tail_readers.dedup();
        let readers = std::mem::take(&mut self.tail_readers);
        for (key, writer) in &unread {
            let last = self.last[*key as usize];
            if last != NONE && last != *writer {
                self.edge(EdgeKind::Ww, last, *writer, *key);
            }
            let from = readers.partition_point(|(k, _)| k < key);
            for (_, reader) in readers[from..].iter().take_while(|(k, _)| k == key) {
                if reader != writer {
                    self.edge(EdgeKind::Rw, *reader, *writer, *key);
                }
            }
        }
        self.facts.unread = unread;
    }

    /// Finds lost updates: a transaction reads a list and appends to it, and another append comes
    /// in between, or two such transactions read the same list and neither append is read.
    fn find_lost_updates(&mut self) {
        // By key: the last transaction that read the whole list and whose append is unread.
        let mut last = vec![NONE; self.longest.len()];
        for t in (0..self.transactions.len() as u32).filter(|t| self.transactions.outcome[*t as usize] == Outcome::Ok) {
            let ops = self.transactions.ops(t);
            for (index, op) in ops.iter().enumerate().filter(|(_, op)| op.kind == MicroOpKind::Append) {
                let is_first =
                    !ops[..index].iter().any(|other| other.kind == MicroOpKind::Append && other.key == op.key);
                let Some(base) = self.first_read(t, op.key).filter(|_| is_first) else { continue };
                let longest = self.longest_list(op.key);
                if !longest.starts_with(base) {
                    continue;
                }
                let position = self.versions[op.value as usize].position;
                let end = longest.len().min(position as usize).max(base.len());
                let writers = longest[base.len()..end].iter().map(|version| self.versions[*version as usize].writer());
                let intervening = writers.flatten().find(|other| *other != t && self.facts.live[*other as usize]);
                let unread = position == NONE && base.len() == longest.len();
                let before = if unread { std::mem::replace(&mut last[op.key as usize], t) } else { NONE };
                if let Some(other) = intervening.or((before != NONE).then_some(before)) {
                    self.note_lost_update(t, other, op.key, base);
                }
            }
        }
    }

    /// A transaction's first read of a key, minus its own appends.
    fn first_read(&self, t: u32, key: u32) -> Option<&'a [u32]> {
        let ops = self.transactions.ops(t);
        let read = ops.iter().position(|op| op.kind == MicroOpKind::ReadList && op.key == key && op.value != UNREAD)?;
        let appended =
            ops[..read].iter().filter(|op| op.kind == MicroOpKind::Append && op.key == key).map(|op| op.value);
        let list = self.transactions.list(&ops[read]);
        let appended: Vec<u32> = appended.collect();
        Some(list.strip_suffix(&appended[..]).unwrap_or(list))
    }

    fn note_lost_update(&mut self, t: u32, other: u32, key: u32, base: &[u32]) {
        let same_read = self.first_read(other, key) == Some(base);
        let a = t.min(other);
        let b = t.max(other);
        self.facts.note(Class::LostUpdate, &[a, b], || {
            let name = &self.transactions.keys[key as usize];
            let list = self.transactions.show_list(base);
            vec![if same_read {
                format!("T{a} and T{b} both found {name} = {list} when they appended to it")
            } else {
                format!("T{t} read {name} = {list} and appended to {name}, but what T{other} appended came in between")
            }]
        });
    }
}

/// Treats every read as a read from its last element's writer, as the weak levels need.
pub fn reads(transactions: &Transactions, facts: &Facts) -> Reads {
    let mut writer = vec![NONE; transactions.sizes().1];
    for t in (0..transactions.len() as u32).filter(|t| facts.live[*t as usize]) {
        let appends = transactions.ops(t).iter().filter(|op| op.kind == MicroOpKind::Append);
        appends.for_each(|op| writer[op.value as usize] = t);
    }
    let mut reads = Reads::with_capacity(transactions);
    for t in 0..transactions.len() as u32 {
        reads.first_read.push(reads.reads.len() as u32);
        let ok = transactions.outcome[t as usize] == Outcome::Ok;
        for op in transactions.ops(t).iter().filter(|op| ok && op.kind == MicroOpKind::ReadList && op.value != UNREAD) {
            let is_foreign = |version: &&u32| writer[**version as usize] != t;
            match transactions.list(op).iter().rfind(is_foreign) {
                None => reads.reads.push((op.key, NOBODY)),
                Some(version) if writer[*version as usize] != NONE => {
                    reads.reads.push((op.key, writer[*version as usize]));
                }
                Some(_) => {}
            }
        }
    }
    reads.first_read.push(reads.reads.len() as u32);
    reads.add_writes(transactions);
    reads.add_sessions(transactions, &facts.live);
    reads
}
