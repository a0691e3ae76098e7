//! Repairs an almost correct order of transactions locally.
//!
//! The order from [`greedy`] explains most reads. For each other read, a *window* spans from the
//! transaction that is too early to the one that is too late, and is solved exactly:
//!
//! - if it has a solution in which the versions that are read later come last, that order is used;
//! - if it has none even in isolation, the whole history has none;
//! - otherwise the window was too small.

use history::txn::Transactions;
use history::verdicts::sort::sort_by_key;
use history::verdicts::{Edge, EdgeKind, Limit, Variant};

use super::form::Form;
use super::problem::{Data, Problem};
use super::saturate::Graph;
use super::search::SearchOutcome;
use super::{Effort, Solution, commits, greedy, order};
use crate::txn::graph::Adjacency;
use crate::txn::weak::NOBODY;

/// The maximum number of transactions in a window.
pub const MAX_WINDOW: usize = 4000;
/// The step budget of one window.
const MAX_STEPS: u64 = 1 << 19;

/// An order of all transactions, or a subset without one; `None` if undecided. Registers only.
pub fn repair(
    transactions: &Transactions,
    data: &Data,
    form: Form,
    variant: Variant,
    effort: &Effort,
) -> Option<Solution> {
    if !data.edges.is_empty() || effort.limit.exceeded().is_some() {
        return None;
    }
    let effort = Effort { steps: effort.steps.min(MAX_STEPS), ..effort.clone() };
    let max_window = effort.max_transactions.map_or(MAX_WINDOW, |max| max.min(MAX_WINDOW));
    let mut windows = Windows::new(transactions, data, (form, variant), effort);
    let mut pending = windows.conflicts();
    while !pending.is_empty() {
        merge(&mut pending);
        // Narrow windows first: they are faster and give smaller witnesses.
        sort_by_key(&mut pending, |(begin, end)| end - begin);
        let too_wide = pending.last().is_some_and(|(begin, end)| end - begin > max_window);
        let mut cores = Vec::new();
        let mut max_width = max_window;
        let mut widened = Vec::new();
        for (begin, end) in pending {
            let width = end - begin;
            if width > max_width {
                break;
            }
            if windows.effort.limit.exceeded().is_some() {
                return None;
            }
            match windows.solve(begin, end) {
                Solution::Order(order) => windows.replace_window(begin, order),
                Solution::None(core) => {
                    cores.push(core);
                    max_width = max_width.min(width * 2);
                }
                Solution::Unknown(_) if width == data.members.len() => return None,
                Solution::Unknown(_) => {
                    widened.push((begin.saturating_sub(width), (end + width).min(data.members.len())))
                }
            }
        }
        if let Some(core) = cores.into_iter().min_by_key(Vec::len) {
            return Some(Solution::None(core));
        }
        if too_wide {
            return None;
        }
        pending = widened;
    }
    Some(Solution::Order(if form.split() { windows.events } else { windows.order }))
}

/// Merges overlapping windows.
fn merge(windows: &mut Vec<(usize, usize)>) {
    windows.sort_unstable();
    windows.dedup_by(|next, last| {
        let overlap = next.0 < last.1;
        last.1 = if overlap { last.1.max(next.1) } else { last.1 };
        overlap
    });
}

/// Maps the edges and pairs of a contradiction to its transactions.
type CoreExtractor = fn(&Graph, Vec<u32>, Vec<(u32, u32)>, &Limit) -> Vec<u32>;

struct Windows<'a> {
    transactions: &'a Transactions,
    data: &'a Data,
    target: (Form, Variant),
    effort: Effort,
    /// The transactions in commit order, and the position of each.
    order: Vec<u32>,
    places: Vec<usize>,
    /// For split forms: the starts and commits. No transaction spans a window's boundary.
    events: Vec<u32>,
    /// A *slot* is a version: an index in [`Data::writes`], followed by one for each key's initial
    /// version.
    written: Adjacency,
    read: Adjacency,
    readers: Adjacency,
}

impl<'a> Windows<'a> {
    fn new(transactions: &'a Transactions, data: &'a Data, target: (Form, Variant), effort: Effort) -> Windows<'a> {
        let count = transactions.len();
        let slots = data.writes.len() + transactions.keys.len();
        let reads = greedy::reads(data);
        let order = greedy::approximate_order(transactions, data, target.1, &effort.limit);
        let mut places = vec![usize::MAX; count];
        order.iter().enumerate().for_each(|(position, t)| places[*t as usize] = position);
        Windows {
            transactions,
            data,
            target,
            effort,
            events: order.iter().flat_map(|t| [t * 2, t * 2 + 1]).collect(),
            order,
            places,
            written: Adjacency::new(count, data.writes.iter().zip(0..).map(|((_, writer), slot)| (*writer, slot))),
            read: Adjacency::new(count, reads.iter().copied()),
            readers: Adjacency::new(slots, reads.iter().map(|(reader, slot)| (*slot, *reader))),
        }
    }

    /// Replaces the order of a window.
    fn replace_window(&mut self, begin: usize, order: Vec<u32>) {
        let order = if self.target.0.split() {
            self.events[begin * 2..begin * 2 + order.len()].copy_from_slice(&order);
            commits(order)
        } else {
            order
        };
        for (position, t) in (begin..).zip(order) {
            self.order[position] = t;
            self.places[t as usize] = position;
        }
    }

    /// Finds an order of a window that fits its context, or shows that it has none in isolation.
    fn solve(&self, begin: usize, end: usize) -> Solution {
        let mut members = self.order[begin..end].to_vec();
        members.sort_unstable();
        let in_context = self.search(&self.in_context(&members, end), |_, _, _, _| Vec::new());
        if !matches!(in_context, Solution::None(_)) {
            return in_context;
        }
        match self
            .search(&self.isolated(&members), |graph, edges, pairs, limit| graph.transactions(edges, pairs, limit))
        {
            Solution::Order(_) => Solution::Unknown("it depends on the surroundings".to_string()),
            other => other,
        }
    }

    fn search(&self, data: &Data, core: CoreExtractor) -> Solution {
        let (form, variant) = self.target;
        let problem = Problem::new(self.transactions, data, variant);
        if form == Form::Parallel {
            // Snapshot isolation implies this form and is solved faster: its graph has all
            // anti-dependencies from the start.
            let mut graph = Graph::new(&problem, Form::Snapshot);
            if let SearchOutcome::Order(nodes) = order(&mut graph, &self.effort) {
                return Solution::Order(commits(graph.members(&nodes)));
            }
        }
        let mut graph = Graph::new(&problem, form);
        match order(&mut graph, &self.effort) {
            SearchOutcome::Order(nodes) => Solution::Order(graph.members(&nodes)),
            SearchOutcome::None { edges, pairs, .. } => Solution::None(core(&graph, edges, pairs, &self.effort.limit)),
            SearchOutcome::GaveUp(reason) => Solution::Unknown(reason),
        }
    }

    /// The key and writer of a slot.
    fn version(&self, slot: u32) -> (u32, u32) {
        let initial = || (slot - self.data.writes.len() as u32, NOBODY);
        self.data.writes.get(slot as usize).copied().unwrap_or_else(initial)
    }

    /// For every read of a version other than the latest: the range in which the order must change.
    fn conflicts(&self) -> Vec<(usize, usize)> {
        let versions = self.data.writes.len();
        let slots = versions + self.transactions.keys.len();
        let mut current: Vec<u32> = (versions as u32..slots as u32).collect();
        let mut replaced_at = vec![0; slots];
        let mut conflicts = Vec::new();
        for (position, t) in self.order.iter().enumerate() {
            for slot in self.read.targets(*t) {
                let (key, writer) = self.version(slot);
                if current[key as usize] == slot {
                    continue;
                }
                let written = if writer == NOBODY { 0 } else { self.places[writer as usize] };
                conflicts.push(if written > position {
                    (position, written + 1)
                } else {
                    (replaced_at[slot as usize], position + 1)
                });
            }
            for slot in self.written.targets(*t) {
                let old = std::mem::replace(&mut current[self.version(slot).0 as usize], slot);
                replaced_at[old as usize] = position;
            }
        }
        conflicts
    }

    /// The dependencies among `members` alone.
    fn isolated(&self, members: &[u32]) -> Data {
        let places = members.iter().map(|t| self.places[*t as usize] as u64).collect();
        let mut data = Data { members: members.to_vec(), places, ..Data::default() };
        for t in members {
            data.writes.extend(self.written.targets(*t).map(|slot| self.version(slot)));
            let reads = self.read.targets(*t).map(|slot| self.version(slot));
            let internal = reads.filter(|(_, writer)| *writer == NOBODY || members.binary_search(writer).is_ok());
            data.reads.extend(internal.map(|(key, writer)| (key, writer, *t)));
        }
        data.sorted()
    }

    /// The dependencies within a window, given what precedes it and what follows its `end`.
    fn in_context(&self, members: &[u32], end: usize) -> Data {
        let mut data = self.isolated(members);
        for t in members {
            let reads = self.read.targets(*t).map(|slot| self.version(slot));
            let external = reads.filter(|(_, writer)| *writer != NOBODY && members.binary_search(writer).is_err());
            data.reads.extend(external.map(|(key, _)| (key, NOBODY, *t)));
            for slot in self.written.targets(*t) {
                if self.readers.targets(slot).any(|reader| self.places[reader as usize] >= end) {
                    let key = self.version(slot).0;
                    let from = data.writes.partition_point(|(other, _)| *other < key);
                    let same_key = data.writes[from..].iter().take_while(|(other, _)| *other == key);
                    let others = same_key.filter(|(_, writer)| writer != t);
                    data.edges.extend(others.map(|(_, writer)| Edge::new(EdgeKind::Ww, *writer, *t, key)));
                }
            }
        }
        data.sorted()
    }
}
