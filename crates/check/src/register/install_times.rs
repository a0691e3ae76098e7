//! Assigns each value an install time, such that every failed compare-and-set can have seen a value
//! other than the one that it expected.
//!
//! A value is installed while its mutation is open, after all operations on earlier values were
//! invoked, and no later than the first completion on it or on any later value. A failed
//! compare-and-set that expected it must be invoked before that time, or complete after the next
//! value is installed. So each value is installed as late as possible, and the earliest completion
//! of the remaining such compare-and-sets is the *deadline* of the next value. If that one is
//! written too late, another value that fits in between is installed first. These times are optimal
//! for a given order of values; if they fail, another order may still work.

use history::verdicts::AnomalyType;
use history::verdicts::sort::sort_nearly_sorted;
use history::{ErrorKind, Function, NIL, Outcome};
use verifier::register::InstalledValue;

use super::clusters::{Cluster, KeyState, NONE, Writer};
use super::decide::{ShardChecker, Suspects};
use super::zones::{Zone, Zones};
use crate::register::witness;

/// One value, or values linked by compare-and-sets.
#[derive(Clone, Copy)]
struct Chain {
    /// The latest install time of the first value. `NEVER` for an unobserved mutation with unknown
    /// outcome, which need not take effect.
    by: u64,
    /// Whether the zone is forward. Among chains with equal `by`, the forward one comes last.
    forward: bool,
    /// The latest invocation.
    s: u64,
    /// The first cluster.
    head: u32,
}

const NEVER: u64 = u64::MAX;

/// The number of values on each side of a failed installation that become suspects too.
const NEARBY_VALUES: usize = 4;

/// The number of recently installed chains that may be reordered.
const MAX_REORDERED: usize = 8;

impl ShardChecker<'_> {
    /// Finds install times for the keys that have failed compare-and-sets or need an order. Keys
    /// for which that fails go to the exact search.
    pub(super) fn find_install_times(&mut self, zones: &Zones, next: &[u32]) {
        let needs_times = |key: &KeyState| {
            key.touched && !key.broken && !key.ambiguous && (key.has_failed_cas || self.options.certificate)
        };
        let keys_to_plan: Vec<u32> =
            (0..).zip(&self.clusters.keys).filter(|(_, key)| needs_times(key)).map(|(key, _)| key).collect();
        if keys_to_plan.is_empty() {
            return;
        }
        let misses = self.misses();
        let mut unobserved = self.unobserved();
        let mut times = Vec::with_capacity(self.clusters.all.len());
        for key in keys_to_plan {
            let chains = chains(zones.for_key(key), &std::mem::take(&mut unobserved[key as usize]));
            let begin = times.len();
            let now = InstallState { rows: begin, latest: 0, deadline: NEVER };
            let checker = &*self;
            let misses = &misses;
            let chains = &chains[..];
            let rows = &mut times;
            let installed = Vec::new();
            let nearby = Vec::new();
            let mut plan = InstallPlan { checker, next, misses, chains, rows, begin, now, installed, nearby };
            if !plan.fill(key) {
                let nearby = plan.nearby;
                times.truncate(begin);
                self.report_failure(key, &nearby, misses);
            }
        }
        if self.options.certificate {
            self.orders(&times);
        }
        let row = |installs: &InstallTime| InstalledValue {
            key: self.key_name(installs.key),
            value: self.value(installs.id),
            since: installs.since,
        };
        self.shard.since = times.iter().map(row).collect();
    }

    /// No install times exist for these values: reports a violation, or defers to the search.
    fn report_failure(&mut self, key: u32, nearby: &[u32], misses: &Misses) {
        // The value was seen before and after, so this is certain without a scan of the history.
        let refused = |&id: &u32| {
            let Cluster { f, s, .. } = self.clusters.all[id as usize];
            let is_in_zone = |&i: &usize| f < self.columns.sent[i] && self.columns.done[i] < s;
            misses.of(id).find(is_in_zone).map(|i| Suspects::Refused(id, i as u32))
        };
        if let Some(refused) = nearby.iter().find_map(refused) {
            return self.mark_invalid(key, AnomalyType::NoOrder, refused);
        }
        let mut suspects = self.operations_of(nearby);
        let until = nearby.iter().map(|&id| self.clusters.all[id as usize].s).max().unwrap_or(0);
        let missed = nearby.iter().flat_map(|&id| misses.of(id)).filter(|&i| self.columns.sent[i] <= until);
        suspects.extend(missed.map(|i| i as u32));
        if witness::is_contradiction(self.columns, self.operations_of_key(key), &suspects, &self.options.limit) {
            self.mark_invalid(key, AnomalyType::NoOrder, Suspects::Named(suspects))
        } else {
            self.clusters.keys[key as usize].ambiguous = true
        }
    }

    /// The value of a cluster.
    fn value(&self, id: u32) -> u64 {
        match self.clusters.all[id as usize].write {
            NONE => NIL,
            write => self.columns.argument[write as usize],
        }
    }

    /// The failed compare-and-sets, by expected value.
    fn misses(&self) -> Misses {
        let mut misses = Misses { latest: vec![NONE; self.clusters.all.len()], all: Vec::new() };
        for i in 0..self.columns.len() {
            let outcome = self.columns.outcome[i];
            let error = self.columns.error[i];
            if self.columns.function[i] == Function::Cas
                && (outcome, error) == (Outcome::Fail, ErrorKind::Precondition)
                && let Some(key) = self.part.local(self.keys.dense[i])
                && let Some(id) = self.existing(key, self.columns.expected[i])
            {
                let before = std::mem::replace(&mut misses.latest[id as usize], misses.all.len() as u32);
                misses.all.push((i as u32, before));
            }
        }
        misses
    }

    /// Per key: the mutations that may have taken effect unobserved.
    fn unobserved(&self) -> Vec<Vec<u32>> {
        let mut unobserved = vec![Vec::new(); self.clusters.keys.len()];
        for (cluster, id) in self.clusters.all.iter().zip(0..) {
            if cluster.writer == Writer::Pending && !cluster.seen {
                unobserved[cluster.key as usize].push(id);
            }
        }
        unobserved
    }
}

/// The chains of a key, in order of installation.
fn chains(zones: &[Zone], unobserved: &[u32]) -> Vec<Chain> {
    let forward: Vec<&Zone> = zones.iter().filter(|zone| zone.forward).collect();
    let mut forward_count = 0;
    let mut chain = |zone: &Zone| {
        if zone.forward {
            forward_count += 1;
            return Chain { by: zone.low, forward: true, s: zone.high, head: zone.cluster };
        }
        // A backward zone that overlaps a forward one comes before it.
        let ends = |forward_zone: &&Zone| forward_zone.high <= zone.high;
        let later = &forward[forward_count..];
        let later = if later.first().is_some_and(ends) { &later[later.partition_point(ends)..] } else { later };
        let by = later.first().map_or(NEVER, |forward_zone| forward_zone.low).min(zone.high);
        Chain { by, forward: false, s: zone.low, head: zone.cluster }
    };
    let mut chains: Vec<Chain> = zones.iter().map(&mut chain).collect();
    sort_nearly_sorted(&mut chains, |chain| (chain.by, chain.forward, chain.s, chain.head));
    chains.extend(unobserved.iter().map(|&head| Chain { by: NEVER, forward: false, s: 0, head }));
    chains
}

/// The failed compare-and-sets ("misses"), indexed by expected value.
struct Misses {
    /// Per cluster: the latest failed compare-and-set that expected its value.
    latest: Vec<u32>,
    /// Linked lists: the operation, and the previous entry.
    all: Vec<(u32, u32)>,
}

impl Misses {
    /// The failed compare-and-sets that expected the value of a cluster.
    fn of(&self, id: u32) -> impl Iterator<Item = usize> + '_ {
        let mut at = self.latest[id as usize];
        std::iter::from_fn(move || {
            let (i, before) = *self.all.get(at as usize)?;
            at = before;
            Some(i as usize)
        })
    }
}

/// The install time of a cluster's value.
pub(super) struct InstallTime {
    pub(super) key: u32,
    pub(super) id: u32,
    pub(super) since: u64,
}

/// The install times of one key, under construction.
struct InstallPlan<'a, 'b> {
    checker: &'a ShardChecker<'b>,
    next: &'a [u32],
    misses: &'a Misses,
    chains: &'a [Chain],
    rows: &'a mut Vec<InstallTime>,
    /// The index of this key's first entry in `rows`.
    begin: usize,
    now: InstallState,
    /// The chains installed last, each with the state before it.
    installed: Vec<(usize, InstallState)>,
    /// The values around the latest one that did not fit.
    nearby: Vec<u32>,
}

#[derive(Clone, Copy)]
struct InstallState {
    /// The number of installed values.
    rows: usize,
    /// The latest invocation on one of them.
    latest: u64,
    /// The latest install time of the next value.
    deadline: u64,
}

impl InstallPlan<'_, '_> {
    /// Returns false if no install times were found.
    fn fill(&mut self, key: u32) -> bool {
        let mut waiting = WaitingChains::new(self.chains);
        let mut moved = vec![false; self.chains.len()];
        if !self.install_values(key, self.by(waiting.first(0))) {
            return false;
        }
        let mut first = waiting.first(0);
        while self.by(first) != NEVER || self.now.deadline != NEVER {
            let due = first.filter(|_| self.by(first) != NEVER);
            let after = self.by(due.and_then(|due| waiting.first(due + 1)));
            let by = self.by(due).min(after).min(self.now.deadline);
            let due_if_ready = due.filter(|&due| self.earliest(self.chains[due].head) <= by).map(|due| (due, after));
            let installed = match due_if_ready.or_else(|| waiting.choose(self, due).map(|other| (other, self.by(due))))
            {
                Some((chain, before)) => {
                    waiting.is_installed[chain] = true;
                    self.install_chain(chain, before)
                }
                None => {
                    self.record_suspects(self.rows.len(), waiting.first_heads());
                    self.move_earlier(self.by(due), &mut moved)
                }
            };
            if !installed {
                return false;
            }
            first = waiting.first(first.unwrap_or(0));
        }
        true
    }

    /// Records the values before `row`, and `others`, as suspects, unless there are some already.
    fn record_suspects(&mut self, row: usize, others: impl Iterator<Item = u32>) {
        if self.nearby.is_empty() {
            let latest = self.rows[row.saturating_sub(NEARBY_VALUES).max(self.begin)..row].iter().map(|row| row.id);
            self.nearby = latest.chain(others).collect();
        }
    }

    /// The latest install time of a chain, if there is one.
    fn by(&self, chain: Option<usize>) -> u64 {
        chain.map_or(NEVER, |chain| self.chains[chain].by)
    }

    fn install_chain(&mut self, chain: usize, before: u64) -> bool {
        if self.installed.len() > 8 * MAX_REORDERED {
            self.installed.drain(..7 * MAX_REORDERED);
        }
        self.installed.push((chain, self.now));
        self.install_values(self.chains[chain].head, before)
    }

    /// Moves the last chain, which must be replaced too soon, before some of its predecessors. Each
    /// chain is moved at most once.
    fn move_earlier(&mut self, before: u64, moved: &mut [bool]) -> bool {
        let kept = self.installed.len().saturating_sub(MAX_REORDERED);
        let tail = self.installed.split_off(kept);
        let Some(((last, _), others)) = tail.split_last() else { return false };
        if std::mem::replace(&mut moved[*last], true) {
            return false;
        }
        (0..others.len()).rev().any(|at| {
            self.installed.truncate(kept);
            self.installed.extend_from_slice(&others[..at]);
            self.now = others[at].1;
            self.rows.truncate(self.now.rows);
            let by =
                |from: usize| others[from..].iter().map(|(chain, _)| self.chains[*chain].by).fold(before, u64::min);
            let deadlines: Vec<u64> = (at..=others.len()).map(by).collect();
            let order = std::iter::once(*last).chain(others[at..].iter().map(|(chain, _)| *chain));
            order.zip(deadlines).all(|(chain, before)| self.install_chain(chain, before))
        }) && {
            self.nearby.clear();
            true
        }
    }

    fn cluster(&self, id: u32) -> &Cluster {
        &self.checker.clusters.all[id as usize]
    }

    /// The earliest time at which a cluster's value can be installed now.
    fn earliest(&self, id: u32) -> u64 {
        match self.cluster(id).write {
            NONE => self.now.latest,
            write => self.checker.columns.sent[write as usize].max(self.now.latest),
        }
    }

    /// The deadline that failed compare-and-sets impose if the value is installed at `since`.
    fn deadline(&self, id: u32, since: u64) -> u64 {
        let columns = self.checker.columns;
        let initial = self.cluster(id).writer == Writer::Initial;
        let later_misses = self.misses.of(id).filter(|&i| initial || columns.sent[i] > since);
        later_misses.map(|i| columns.done[i]).min().unwrap_or(NEVER)
    }

    /// Installs the values of a chain no later than `before`. Returns false if one does not fit.
    fn install_values(&mut self, head: u32, before: u64) -> bool {
        let begin = self.rows.len();
        let mut id = head;
        while id != NONE {
            let Cluster { key, f, .. } = *self.cluster(id);
            self.rows.push(InstallTime { key, id, since: f });
            id = self.next.get(id as usize).copied().unwrap_or(NONE);
        }
        let mut by = before;
        for row in self.rows[begin..].iter_mut().rev() {
            by = by.min(row.since);
            row.since = by;
        }
        for row in begin..self.rows.len() {
            let InstallTime { id, since, .. } = self.rows[row];
            let since = since.min(self.now.deadline);
            if since < self.earliest(id) {
                self.record_suspects(row + 1, None.into_iter());
                return false;
            }
            self.rows[row].since = since;
            self.now.latest = self.now.latest.max(self.cluster(id).s);
            self.now.deadline = self.deadline(id, since);
        }
        self.now.rows = self.rows.len();
        true
    }
}

/// The chains that are not installed yet.
struct WaitingChains<'a> {
    chains: &'a [Chain],
    is_installed: Vec<bool>,
    /// All chains by invocation, once that is needed.
    by_sent: Vec<u32>,
    /// How many chains of `by_sent` were invoked so far; `open` lists the uninstalled ones.
    invoked_count: usize,
    open: Vec<u32>,
}

impl<'a> WaitingChains<'a> {
    fn new(chains: &'a [Chain]) -> WaitingChains<'a> {
        let is_installed = vec![false; chains.len()];
        WaitingChains { chains, is_installed, by_sent: Vec::new(), invoked_count: 0, open: Vec::new() }
    }

    /// The first waiting chain at or after `from`.
    fn first(&self, from: usize) -> Option<usize> {
        (from..self.chains.len()).find(|&at| !self.is_installed[at])
    }

    /// The head clusters of a few waiting chains.
    fn first_heads(&self) -> impl Iterator<Item = u32> {
        let waiting = self.chains.iter().zip(&self.is_installed).skip_while(|(_, is_installed)| **is_installed);
        waiting.filter(|(_, is_installed)| !**is_installed).take(NEARBY_VALUES).map(|(chain, _)| chain.head)
    }

    /// Picks the chain that leaves the most time, among those that can be installed by the deadline
    /// and replaced before the one that is `due`.
    fn choose(&mut self, plan: &InstallPlan, due: Option<usize>) -> Option<usize> {
        let before = plan.by(due);
        let head = |at: u32| plan.cluster(self.chains[at as usize].head);
        if self.by_sent.is_empty() {
            self.by_sent = (0..self.chains.len() as u32).collect();
            sort_nearly_sorted(&mut self.by_sent, |&at| head(at).write);
        }
        let sent = |at: u32| plan.checker.columns.sent[head(at).write as usize];
        let waiting = &self.by_sent[self.invoked_count..];
        let added = waiting.iter().take_while(|&&at| sent(at) <= plan.now.deadline).count();
        self.open.extend_from_slice(&waiting[..added]);
        self.invoked_count += added;
        self.open.retain(|&at| !self.is_installed[at as usize]);
        let since = before.min(plan.now.deadline);
        let is_candidate = |&&at: &&u32| {
            let chain = &self.chains[at as usize];
            // A compare-and-set must follow the value that it found.
            let from = head(at).from;
            let follows = from == NONE || plan.rows.last().is_some_and(|last| last.id == from);
            follows && Some(at as usize) != due && plan.earliest(chain.head) <= since && chain.s <= before
        };
        let slack = |&&at: &&u32| {
            let chain = &self.chains[at as usize];
            // An unobserved compare-and-set can take effect now or never.
            (plan.deadline(chain.head, since), head(at).from != NONE, std::cmp::Reverse(chain.by))
        };
        self.open.iter().filter(is_candidate).max_by_key(slack).map(|&at| at as usize)
    }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use history::History;
    use testkit::{Mix, brute, random_history};

    use super::super::clusters::greatest_dense;
    use super::super::decide::{FailureKind, check_shard};
    use super::super::{DenseKeys, KeyPartition, refute};
    use history::verdicts::Options;

    /// Install times are found for nearly all linearizable histories; the search handles the rest.
    #[test]
    fn install_times_are_found_where_they_exist() {
        let mut rng = Rng::new(Seed(3).derive("dates"));
        let mix = Mix { operations: 9, keys: 1, unique: true, cas: 0.7, pending: 0.15, lies: 0.1 };
        let mut all = 0;
        let mut searched = 0;
        for round in 0..200_000 {
            let mix = [mix, Mix { pending: 0.4, ..mix }, Mix { operations: 12, cas: 0.5, ..mix }][round % 3];
            let operations = random_history(&mut rng, mix);
            let columns = History::from_operations(operations.iter().copied()).operations;
            let keys = DenseKeys::from_columns(&columns);
            let part = KeyPartition { shard: 0, bits: 0 };
            let certificate = rng.chance(0.5);
            let options = Options { budget: 0, certificate, ..Options::default() };
            let shard = check_shard(&columns, &keys, part, greatest_dense(&columns), 1, &options);
            let holds = brute::linearizable(&operations);
            let undecided = shard.failures.iter().any(|failure| matches!(failure.what, FailureKind::Undecided(_)));
            all += u32::from(holds);
            searched += u32::from(holds && undecided);
            if undecided {
                continue;
            }
            assert_eq!(shard.failures.is_empty(), holds, "{operations:#?}");
            assert!(!holds || refute(&columns, &[shard]).is_none(), "{operations:#?}");
        }
        assert!(searched < all / 1000, "{searched} of {all}");
    }
}
