//! The online checker of strict serializability for list-append transactions.
//!
//! At intervals, [`crate::txn`] checks the retained transactions. That yields a serial order, whose
//! prefix is dropped once every open or future transaction is invoked after it. The prefix is
//! summarised as the *base* of each list: a length and a hash. A read that does not start with the
//! base is a violation; the rest of the read is checked with the retained transactions.
//!
//! Unread appends are ordered only by real time. When dropped, they form the *unread tail* of the
//! base; if a later read shows another order, the stream is undecided. A cut never separates unread
//! appends to one list that could go in either order.
//!
//! An alarm comes with the first check after the completion that made it certain, and names it.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasherDefault, Hasher};

use crate::txn::{TxnReport, check_transactions};
use base::{Fingerprint, Time};
use history::Outcome;
use history::txn::{Builder, MicroOpKind, Transactions};
use history::verdicts::Verdict;

use super::open::OpenOperations;
use super::{Alarm, Progress, Ticket};

/// One micro-operation of a transaction, as invoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Appends a value, unique in its list.
    Append {
        /// The list.
        key: u32,
        /// The value.
        value: i64,
    },
    /// Reads a whole list.
    Read {
        /// The list.
        key: u32,
    },
}

/// The online checker of list-append transactions.
#[derive(Debug)]
pub struct AppendStream {
    every: usize,
    open: OpenOperations<u64>,
    now: u64,
    /// The retained transactions, by the rank of their invocation.
    kept: BTreeMap<u64, RetainedTransaction>,
    bases: HashMap<u32, ListBase, BuildHasherDefault<Fingerprint>>,
    /// Completions since the last check.
    unchecked: Vec<u64>,
    /// The number of transactions retained after the last check.
    retained_count: usize,
    /// The oldest invocation that was open at the last check. Earlier completions can be dropped;
    /// the delay gives their appends time to be read.
    watermark: u64,
    stopped: bool,
    progress: Progress,
}

#[derive(Debug)]
struct RetainedTransaction {
    process: u32,
    steps: Vec<Step>,
    /// The rank, time and outcome of its completion.
    completion: Option<(u64, u64, Outcome)>,
    /// Per read: the length of the dropped prefix, and the rest of the list.
    lists: Vec<(usize, Vec<i64>)>,
}

/// The prefix of a list that the dropped transactions wrote.
#[derive(Debug, Default)]
struct ListBase {
    length: usize,
    hash: Fingerprint,
    unread_tail: Vec<i64>,
}

const MAX_RETAINED: usize = 200_000;
const NEVER: u64 = u64::MAX;

/// An append, as (key, value).
type Element = (u32, i64);
/// The elements that were read, each with the earliest completion of such a read.
type FirstReadRanks = HashMap<Element, u64, BuildHasherDefault<Fingerprint>>;

impl Default for AppendStream {
    fn default() -> Self {
        AppendStream::new(512)
    }
}

impl AppendStream {
    /// Starts with empty lists. Checks after `every` completions, or after half as many as are
    /// retained, if that is more.
    pub fn new(every: usize) -> AppendStream {
        AppendStream {
            every,
            open: OpenOperations::new(),
            now: 0,
            kept: BTreeMap::new(),
            bases: HashMap::default(),
            unchecked: Vec::new(),
            retained_count: 0,
            watermark: 0,
            stopped: false,
            progress: Progress::default(),
        }
    }

    /// A transaction is invoked.
    pub fn invoke(&mut self, process: u32, steps: &[Step]) -> Ticket {
        self.now += 1;
        if !self.stopped {
            let kept = RetainedTransaction { process, steps: steps.to_vec(), completion: None, lists: Vec::new() };
            self.kept.insert(self.now, kept);
        }
        self.open.begin(self.now, self.now)
    }

    /// Completes a transaction at time `at`, with the results of its reads in order. Returns the
    /// first violation, of this or an earlier completion; the alarm's key is meaningless.
    pub fn complete(&mut self, ticket: Ticket, outcome: Outcome, lists: &[&[i64]], at: u64) -> Option<Alarm> {
        let (invoked, _) = self.open.end(ticket)?;
        self.now += 1;
        self.progress.checked += 1;
        let kept = self.kept.get_mut(&invoked).filter(|_| !self.stopped)?;
        kept.completion = Some((self.now, at, outcome));
        self.unchecked.push(self.now);
        let stripped = if outcome == Outcome::Ok { self.read(invoked, lists) } else { Ok(()) };
        match stripped {
            Err(Some(because)) => self.check().or_else(|| self.alarm(at, "stale or divergent read", because)),
            Err(None) => {
                self.give_up("appends that nobody read for long were seen in another order than the one found".into());
                None
            }
            Ok(()) if self.unchecked.len() >= self.every.max(self.retained_count / 2) => self.check(),
            Ok(()) => None,
        }
    }

    /// Ends the stream and checks the rest.
    pub fn finish(&mut self) -> Option<Alarm> {
        if self.stopped {
            return None;
        }
        let found = self.check();
        if let (false, Verdict::Unknown { reason, .. }) = (self.stopped, self.check_as_of(NEVER).verdict(LEVEL)) {
            self.give_up(reason);
        }
        found
    }

    /// The state of the check so far.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The number of retained entries: open operations, transactions and lists.
    pub fn entries(&self) -> usize {
        self.open.len() + self.kept.len() + self.bases.len()
    }

    fn alarm(&mut self, at: u64, title: &'static str, because: String) -> Option<Alarm> {
        self.stop_checking();
        self.progress.broken += 1;
        Some(Alarm { at, key: 0, title, because })
    }

    fn give_up(&mut self, reason: String) {
        self.stop_checking();
        self.progress.give_up(|| reason);
    }

    fn stop_checking(&mut self) {
        self.stopped = true;
        self.kept.clear();
        self.bases.clear();
    }

    /// Strips the base from the lists that were read. `Err(None)` means undecided.
    fn read(&mut self, invoked: u64, lists: &[&[i64]]) -> Result<(), Option<String>> {
        let Some(kept) = self.kept.get_mut(&invoked) else { return Ok(()) };
        for (key, list) in read_keys(&kept.steps).zip(lists) {
            let skip = match self.bases.get_mut(&key) {
                Some(base) => base.prefix_len(key, list)?,
                None => 0,
            };
            kept.lists.push((skip, list[skip..].to_vec()));
        }
        Ok(())
    }

    /// Checks the retained transactions, and drops what it can.
    fn check(&mut self) -> Option<Alarm> {
        let report = self.check_as_of(NEVER);
        match report.verdict(LEVEL) {
            Verdict::Invalid => return self.first_violation_alarm(),
            Verdict::Valid => {
                if let Some(order) = &report.order {
                    self.drop_prefix(order);
                }
            }
            Verdict::Unknown { .. } => {}
        }
        self.watermark = self.open.watermark(self.now);
        self.unchecked.clear();
        self.retained_count = self.kept.len();
        if self.kept.len() > MAX_RETAINED {
            self.give_up(format!("more than {MAX_RETAINED} transactions must be kept"));
        }
        None
    }

    /// Finds the first completion at which the history is invalid.
    fn first_violation_alarm(&mut self) -> Option<Alarm> {
        let is_invalid = |rank: &u64| self.check_as_of(*rank).verdict(LEVEL) == Verdict::Invalid;
        let first = self.unchecked.partition_point(|rank| !is_invalid(rank)).min(self.unchecked.len() - 1);
        let rank = self.unchecked[first];
        let at =
            self.kept.values().find_map(|kept| kept.completion.filter(|(end, ..)| *end == rank)).map_or(0, |e| e.1);
        let report = self.check_as_of(rank);
        let why = history::verdicts::Level::find(LEVEL).and_then(|level| report.first_violation(level));
        let because = why.map_or_else(String::new, |found| format!("{}: {}", found.name(), found.story.join("; ")));
        self.alarm(at, "not strictly serializable", because)
    }

    /// Checks the retained transactions as of the event with this rank.
    fn check_as_of(&self, rank: u64) -> TxnReport {
        check_transactions(&self.transactions(rank))
    }

    fn transactions(&self, rank: u64) -> Transactions {
        let mut builder = Builder::new(true);
        for (&invoked, kept) in self.kept.range(..rank) {
            let completion = kept.completion.filter(|(end, ..)| *end <= rank);
            let (end, _, outcome) = completion.unwrap_or((0, 0, Outcome::Info));
            builder.begin(kept.process, invoked, Time(invoked));
            let mut lists = kept.lists.iter();
            for step in &kept.steps {
                match *step {
                    Step::Append { key, value } => {
                        let key = builder.key(&key.to_string());
                        let version = builder.version(key, value);
                        builder.append(version);
                    }
                    Step::Read { key: list } => {
                        let key = builder.key(&list.to_string());
                        match lists.next().filter(|_| outcome == Outcome::Ok) {
                            Some((skipped, rest)) => {
                                let dropped = self.bases.get(&list).map_or(0, ListBase::total).saturating_sub(*skipped);
                                let rest = rest.get(dropped..).unwrap_or(&[]);
                                let rest: Vec<u32> = rest.iter().map(|value| builder.version(key, *value)).collect();
                                builder.read_list(key, &rest);
                            }
                            None => builder.unread(MicroOpKind::ReadList, key),
                        }
                    }
                }
            }
            builder.end(end, Time(end), outcome);
        }
        builder.finish().unwrap_or_default()
    }

    /// Drops a prefix of a serial order.
    fn drop_prefix(&mut self, order: &[u32]) {
        let ranks: Vec<u64> = self.kept.keys().copied().collect();
        let seen = self.seen();
        let is_settled = |rank: &u64| self.effective_by(*rank, &seen) < self.watermark;
        let order: Vec<u64> = order.iter().map(|at| ranks[*at as usize]).take_while(is_settled).collect();
        let len = self.droppable_prefix(&order, &seen);
        for rank in &order[..len] {
            let Some(kept) = self.kept.remove(rank) else { continue };
            for (key, value) in kept.appends() {
                let base = self.bases.entry(key).or_default();
                if seen.contains_key(&(key, value)) { base.extend(value) } else { base.unread_tail.push(value) }
            }
        }
        let watermark = self.watermark;
        self.kept.retain(|_, kept| !matches!(kept.completion, Some((end, _, Outcome::Fail)) if end < watermark));
    }

    fn seen(&self) -> FirstReadRanks {
        let mut seen = FirstReadRanks::default();
        for kept in self.kept.values() {
            let Some((end, ..)) = kept.completion else { continue };
            for (key, (_, rest)) in read_keys(&kept.steps).zip(&kept.lists) {
                for value in rest {
                    let first = seen.entry((key, *value)).or_insert(end);
                    *first = end.min(*first);
                }
            }
        }
        seen
    }

    /// The rank by which a transaction took effect: its completion, or that of a reader.
    fn effective_by(&self, rank: u64, seen: &FirstReadRanks) -> u64 {
        let kept = &self.kept[&rank];
        match kept.completion {
            Some((end, _, Outcome::Ok)) => end,
            _ => kept.appends().filter_map(|element| seen.get(&element).copied()).min().unwrap_or(NEVER),
        }
    }

    /// The longest prefix that can be dropped: no retained unread append may precede a dropped one.
    fn droppable_prefix(&self, order: &[u64], seen: &FirstReadRanks) -> usize {
        let mut len = order.len();
        loop {
            let dropped: std::collections::BTreeSet<u64> = order[..len].iter().copied().collect();
            let mut first_unread: BTreeMap<u32, u64> = BTreeMap::new();
            let is_retained = |rank: &u64, kept: &RetainedTransaction| {
                !dropped.contains(rank) && matches!(kept.completion, None | Some((.., Outcome::Ok)))
            };
            for (rank, kept) in self.kept.iter().filter(|(rank, kept)| is_retained(rank, kept)) {
                for (key, _) in kept.appends().filter(|element| !seen.contains_key(element)) {
                    first_unread.entry(key).or_insert(*rank);
                }
            }
            let is_blocked = |rank: &u64| {
                let unread = |element: &Element| !seen.contains_key(element);
                let may_follow =
                    |(key, _): Element| first_unread.get(&key).is_some_and(|f| *f < self.effective_by(*rank, seen));
                self.kept[rank].appends().filter(unread).any(may_follow)
            };
            match order[..len].iter().position(is_blocked) {
                Some(index) => len = index,
                None => return len,
            }
        }
    }
}

const LEVEL: &str = "strict-serializable";

fn read_keys(steps: &[Step]) -> impl Iterator<Item = u32> {
    steps.iter().filter_map(|step| match step {
        Step::Read { key } => Some(*key),
        Step::Append { .. } => None,
    })
}

impl RetainedTransaction {
    fn appends(&self) -> impl Iterator<Item = Element> + '_ {
        self.steps.iter().filter_map(|step| match step {
            Step::Append { key, value } => Some((*key, *value)),
            Step::Read { .. } => None,
        })
    }
}

impl ListBase {
    fn total(&self) -> usize {
        self.length + self.unread_tail.len()
    }

    fn extend(&mut self, value: i64) {
        self.length += 1;
        self.hash.write_u64(value as u64);
    }

    /// The length of the base within a list that was read. `Err`: why the list does not start with
    /// the base, or `None` if that is undecided.
    fn prefix_len(&mut self, key: u32, list: &[i64]) -> Result<usize, Option<String>> {
        let mut hash = Fingerprint::default();
        list.iter().take(self.length).for_each(|value| hash.write_u64(*value as u64));
        if list.len() < self.length || hash != self.hash {
            let because = format!("a read of {key} does not begin with what the list certainly held before");
            return Err(Some(because));
        }
        let rest = &list[self.length..];
        if rest.starts_with(&self.unread_tail) {
            std::mem::take(&mut self.unread_tail).into_iter().for_each(|value| self.extend(value));
            return Ok(self.length);
        }
        match self.unread_tail.iter().find(|value| !rest.contains(value)) {
            Some(lost) => Err(Some(format!("a read of {key} does not see {lost}, which was acknowledged before"))),
            None => Err(None),
        }
    }
}
