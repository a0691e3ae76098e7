//! Counts what the rules of logs allow, but a reader should know: records that nobody has polled, and
//! transactions whose sends are interleaved (G0). Jepsen calls the first `unseen`, and allows the second too.

use std::collections::{BTreeMap, BTreeSet};

use history::object::Objects;

use super::{Logs, POLL, SEND, all_records};

/// What is allowed in a history of logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRemarks {
    /// The acknowledged records that no poll has returned.
    pub unseen: usize,
    /// The operations in a cycle of writes: each has sent a record before one of the next, to the same log.
    pub in_write_cycles: usize,
}

impl LogRemarks {
    /// Counts in `O(n log n)`.
    pub fn from_history(history: &Objects) -> LogRemarks {
        let mut polled = Vec::from_iter(all_records(history, POLL).map(|poll| (poll.log, poll.value)));
        polled.sort_unstable();
        let acknowledged = all_records(history, SEND).filter(|send| history.calls[send.call].is_ok());
        let unseen = acknowledged.filter(|send| polled.binary_search(&(send.log, send.value)).is_err()).count();
        LogRemarks { unseen, in_write_cycles: count_in_cycles(&write_dependencies(history)) }
    }

    /// A sentence for each count above 0. Only with transactions would anybody expect sends to stay together.
    pub fn sentences(self, has_transactions: bool) -> Vec<String> {
        let mut sentences = Vec::new();
        match self.unseen {
            0 => {}
            1 => sentences.push("1 acknowledged record is unseen: no poll has returned it".to_string()),
            count => sentences.push(format!("{count} acknowledged records are unseen: no poll has returned them")),
        }
        if has_transactions && self.in_write_cycles > 0 {
            let count = self.in_write_cycles;
            sentences.push(format!(
                "{count} operations are in write cycles (G0): their records are interleaved, which Kafka allows"
            ));
        }
        sentences
    }
}

/// For each operation, those that have sent the next record of one of its logs.
fn write_dependencies(history: &Objects) -> Vec<BTreeSet<usize>> {
    let logs = Logs::from_history(history);
    let is_located = |send: &super::Record| send.offset != super::NOTHING;
    let sends = Vec::from_iter(all_records(history, SEND).filter(|send| logs.is_committed(send.call)));
    let unlocated =
        BTreeMap::from_iter(sends.iter().filter(|it| !is_located(it)).map(|it| ((it.log, it.value), it.call)));
    let mut order = Vec::from_iter(sends.iter().filter(|it| is_located(it)).map(|it| (it.log, it.offset, it.call)));
    let polls = all_records(history, POLL).filter(is_located);
    order.extend(polls.filter_map(|poll| Some((poll.log, poll.offset, *unlocated.get(&(poll.log, poll.value))?))));
    order.sort_unstable();
    let mut successors = vec![BTreeSet::new(); history.len()];
    for pair in order.windows(2) {
        let (log, _, first) = pair[0];
        let (next_log, _, second) = pair[1];
        if log == next_log && first != second {
            successors[first].insert(second);
        }
    }
    successors
}

/// The vertices in strongly connected components of more than one, by Kosaraju's algorithm.
fn count_in_cycles(successors: &[BTreeSet<usize>]) -> usize {
    let mut predecessors = vec![BTreeSet::new(); successors.len()];
    for (from, targets) in successors.iter().enumerate() {
        targets.iter().for_each(|to| _ = predecessors[*to].insert(from));
    }
    let mut is_visited = vec![false; successors.len()];
    let finished = Vec::from_iter((0..successors.len()).flat_map(|root| visit(successors, root, &mut is_visited)));
    is_visited.fill(false);
    let sizes = finished.into_iter().rev().map(|root| visit(&predecessors, root, &mut is_visited).len());
    sizes.filter(|size| *size > 1).sum()
}

/// The new vertices that a depth-first search from `root` reaches, in the order in which it finishes them.
fn visit(edges: &[BTreeSet<usize>], root: usize, is_visited: &mut [bool]) -> Vec<usize> {
    let mut finished = Vec::new();
    if std::mem::replace(&mut is_visited[root], true) {
        return finished;
    }
    let mut path = vec![(root, edges[root].iter())];
    while let Some((vertex, rest)) = path.last_mut() {
        match rest.find(|next| !is_visited[**next]) {
            Some(&next) => {
                is_visited[next] = true;
                path.push((next, edges[next].iter()));
            }
            None => {
                finished.push(*vertex);
                path.pop();
            }
        }
    }
    finished
}
