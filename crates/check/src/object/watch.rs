//! Checks watches against the guarantees that etcd documents: ordered, unique, reliable and resumable.
//! A watch may begin anywhere and lag without bound. `O(n log n)` over all notifications.
//!
//! A key's writes have one order that respects real time, and each process must receive a contiguous
//! part of it. So the successor of a value is the same for all watchers, which links the values into
//! chains. An acknowledged write that nobody received is a chain of its own. Chains do not interleave:
//! if any order of them respects real time, the order by earliest end plus latest start does.
//!
//! A value that was written twice links nothing. A history in which one is received is valid if the
//! order of invocations explains it. Histories with revisions have a checker of their own, in `revisions`.

use std::collections::{BTreeMap, BTreeSet};

use history::Outcome;
use history::object::{Call, NEVER, NOTHING, ObjectAction, Objects};
use history::verdicts::{AnomalyType, Options};

use super::{Exactness, Findings, KeyHistory, Object, each_key};

mod revisions;

pub use revisions::WATCH_BY_REVISION;

/// Watchers of a key.
pub const WATCH: Object = Object {
    name: "watch",
    summary: "every watcher receives the writes in one order that respects real time, none left out, none twice, none that nobody wrote",
    exactness: Exactness::Exact,
    decide: |history: &Objects, options: &Options| each_key(history, options, &check_key),
};

/// A received value, and the operation that returned it.
type Notification = (i64, usize);

/// By value: its neighbour, and the operation that shows it.
type Neighbours = BTreeMap<i64, (Notification, usize)>;

/// By value: the writes that may have happened, in order of invocation.
type Writes = BTreeMap<i64, Vec<usize>>;

fn check_key(part: KeyHistory<'_>) -> Findings {
    let mut findings = Findings::default();
    let logs = logs(part);
    let mut writes = Writes::new();
    for (i, call) in part.happened().filter(|(_, call)| is_write(call)) {
        writes.entry(call.argument).or_default().push(i);
    }
    check_phantoms(part, &logs, &writes, &mut findings);
    let repeats = |(value, _): &Notification| writes.get(value).is_some_and(|writes| writes.len() > 1);
    // The successor and the predecessor of each value.
    let mut after = Neighbours::new();
    let mut before = Neighbours::new();
    for log in &logs {
        let mut seen: BTreeMap<i64, usize> = BTreeMap::new();
        for &(value, i) in log.iter().filter(|it| !repeats(it)) {
            if let Some(first) = seen.insert(value, i) {
                let because = format!("a watcher received {value} twice");
                findings.add(AnomalyType::DuplicateNotification, part.location(), because, [first, i]);
                return findings;
            }
        }
        for pair in log.windows(2).filter(|pair| !pair.iter().any(repeats)) {
            let (a, i) = pair[0];
            let (b, j) = pair[1];
            let (next, from) = *after.entry(a).or_insert(((b, j), i));
            if next.0 != b {
                let because = format!("one watcher received {} after {a}, another {b}", next.0);
                findings.add(AnomalyType::DifferentOrder, part.location(), because, [from, next.1, i, j]);
                return findings;
            }
            let (previous, to) = *before.entry(b).or_insert(((a, i), j));
            if previous.0 != a {
                let because = format!("one watcher received {b} after {}, another after {a}", previous.0);
                findings.add(AnomalyType::DifferentOrder, part.location(), because, [previous.1, to, i, j]);
                return findings;
            }
        }
    }
    check_cycles(part, &after, &mut findings);
    let unique = logs.iter().flatten().copied().filter(|it| !repeats(it));
    check_real_time(part, chains(part, unique, &writes, &after, &before), &mut findings);
    if let Some((value, _)) = logs.iter().flatten().find(|it| repeats(it))
        && findings.is_empty()
        && !follow_invocations(part, &logs)
    {
        let value = part.history.show(*value);
        findings
            .undecided(format!("{value} was written twice, so it is unknown which of the writes a watcher received"));
    }
    findings
}

fn is_write(call: &Call) -> bool {
    call.action == ObjectAction::Transact && call.argument != NOTHING
}

/// The values that each process received, in order. A new log starts after a watch with unknown
/// outcome, which may have received some.
fn logs(part: KeyHistory<'_>) -> Vec<Vec<Notification>> {
    let mut logs = Vec::new();
    let mut open = BTreeMap::<u32, Vec<Notification>>::new();
    for (i, call) in part.possible(ObjectAction::Watch) {
        if call.outcome == Outcome::Info {
            logs.extend(open.remove(&call.process));
        } else {
            open.entry(call.process).or_default().extend(part.history.list(call).iter().map(|&value| (value, i)));
        }
    }
    logs.extend(open.into_values());
    logs
}

/// Reports values that nobody wrote (if the history has writes), or received before their write.
fn check_phantoms(part: KeyHistory<'_>, logs: &[Vec<Notification>], writes: &Writes, findings: &mut Findings) {
    let calls = &part.history.calls;
    let attempts = part.indices.iter().map(|&i| i as usize).filter(|&i| is_write(&calls[i]));
    let attempts: BTreeMap<i64, usize> = attempts.map(|i| (calls[i].argument, i)).collect();
    for &(value, i) in logs.iter().flatten().filter(|_| !attempts.is_empty()) {
        match writes.get(&value).map(|writes| writes[0]) {
            None => {
                let because = format!("{value} was received, but nobody wrote it");
                findings.add(
                    AnomalyType::PhantomValue,
                    part.location(),
                    because,
                    attempts.get(&value).copied().into_iter().chain([i]),
                );
            }
            Some(write) if calls[i].completed < calls[write].invoked => {
                let because = format!("{value} was received before anybody began to write it");
                findings.add(AnomalyType::ValueFromTheFuture, part.location(), because, [i, write]);
            }
            Some(_) => {}
        }
    }
}

/// A write in a chain.
#[derive(Clone, Copy)]
struct Link {
    value: i64,
    write: usize,
    begin: u64,
    /// When it had certainly happened, and the operation that shows it: itself or a watch.
    end: (u64, usize),
    /// The watches that received the previous value of the chain and this one.
    watches: Option<[usize; 2]>,
}

/// The chains of these notifications, and of the other acknowledged writes.
fn chains(
    part: KeyHistory<'_>,
    received: impl Iterator<Item = Notification>,
    writes: &Writes,
    after: &Neighbours,
    before: &Neighbours,
) -> Vec<Vec<Link>> {
    let calls = &part.history.calls;
    let mut first_seen: BTreeMap<i64, (u64, usize)> = BTreeMap::new();
    for (value, i) in received {
        let earliest = first_seen.entry(value).or_insert((NEVER, i));
        *earliest = (calls[i].completed, i).min(*earliest);
    }
    let unreceived = |write: usize| {
        let Call { argument: value, invoked: begin, completed, .. } = calls[write];
        Link { value, write, begin, end: (completed, write), watches: None }
    };
    let link = |value: i64| {
        let watches = before.get(&value).map(|&((_, i), j)| [i, j]);
        let end = first_seen[&value];
        let unwritten = Link { value, write: end.1, begin: 0, end, watches };
        let link = writes.get(&value).map_or(unwritten, |writes| unreceived(writes[0]));
        // A value that was received before its write is reported separately.
        Link { end: if (link.begin..link.end.0).contains(&end.0) { end } else { link.end }, watches, ..link }
    };
    let chain =
        |&head: &i64| std::iter::successors(Some(head), |value| Some(after.get(value)?.0.0)).map(link).collect();
    let others = writes.iter().filter(|(value, _)| !first_seen.contains_key(value)).flat_map(|(_, writes)| writes);
    let others = others.filter(|&&write| calls[write].is_ok()).map(|&write| vec![unreceived(write)]);
    first_seen.keys().filter(|value| !before.contains_key(value)).map(chain).chain(others).collect()
}

/// Reports the first write that is received after a later one, or that belongs within another chain.
fn check_real_time(part: KeyHistory<'_>, mut chains: Vec<Vec<Link>>, findings: &mut Findings) {
    let witness = |links: &[Link]| -> BTreeSet<usize> {
        let watches = links.iter().skip(1).filter_map(|link| link.watches).flatten();
        links.first().into_iter().chain(links.last()).flat_map(|link| [link.write, link.end.1]).chain(watches).collect()
    };
    for chain in &chains {
        let mut latest = 0;
        for (at, link) in chain.iter().enumerate() {
            if link.end.0 < chain[latest].begin {
                let [late, early] = [chain[latest].value, link.value];
                let because =
                    format!("{early} was written before anybody began to write {late}, but received after it");
                return findings.add(AnomalyType::OutOfOrder, part.location(), because, witness(&chain[latest..=at]));
            }
            latest = if link.begin >= chain[latest].begin { at } else { latest };
        }
    }
    let end = |chain: &[Link]| chain.iter().map(|link| link.end.0).min().unwrap_or(NEVER);
    let begin = |chain: &[Link]| chain.iter().map(|link| link.begin).max().unwrap_or(0);
    chains.sort_by_cached_key(|chain| u128::from(end(chain)) + u128::from(begin(chain)));
    // The shortest slice of `chain` with one write before a write of `other`, and one after.
    let conflicting_part = |chain: &'_ [Link], other: &[Link]| {
        let end = end(other);
        let begin = begin(other);
        let follows = chain.iter().position(|link| end < link.begin).unwrap_or(0);
        let precedes = (0..chain.len()).filter(|&at| chain[at].end.0 < begin).min_by_key(|at| at.abs_diff(follows));
        let precedes = precedes.unwrap_or(0);
        chain[precedes.min(follows)..=precedes.max(follows)].to_vec()
    };
    let mut latest: (u64, &[Link]) = (0, &[]);
    for chain in &chains {
        if end(chain) < latest.0 {
            let first_part = conflicting_part(latest.1, chain);
            let mut parts = [conflicting_part(chain, &first_part), first_part];
            parts.sort_by_key(Vec::len);
            let [inner, outer] = parts;
            let missed = inner[0].value;
            let from = outer[0].value;
            let to = outer[outer.len() - 1].value;
            let because = format!("{missed} belongs between {from} and {to}, which were received without it");
            return findings.add(
                AnomalyType::MissedNotification,
                part.location(),
                because,
                &witness(&inner) | &witness(&outer),
            );
        }
        latest = std::cmp::max_by_key(latest, (begin(chain), chain), |(begin, _)| *begin);
    }
}

/// Whether each log is a substring of the acknowledged writes in order of invocation, and no value
/// is received too early. Values are encoded as text, for its linear-time search.
fn follow_invocations(part: KeyHistory<'_>, logs: &[Vec<Notification>]) -> bool {
    const WIDTH: usize = 17;
    let encode = |value: i64| format!("{value:016x},");
    let writes: Vec<&Call> = part.happened().map(|(_, call)| call).filter(|it| is_write(it) && it.is_ok()).collect();
    let encoded: String = writes.iter().map(|write| encode(write.argument)).collect();
    logs.iter().all(|log| {
        let start = encoded.find(&log.iter().map(|(value, _)| encode(*value)).collect::<String>());
        let is_in_time =
            |(write, (_, watch)): (&&Call, &Notification)| write.invoked <= part.history.calls[*watch].completed;
        start.is_some_and(|start| writes[start / WIDTH..].iter().zip(log).all(is_in_time))
    })
}

/// Reports a cycle of successors, in which several watchers together contradict each other.
fn check_cycles(part: KeyHistory<'_>, after: &Neighbours, findings: &mut Findings) {
    let mut walked: BTreeMap<i64, i64> = BTreeMap::new();
    for &start in after.keys() {
        let mut at = start;
        while let Some(((next, _), _)) = after.get(&at) {
            if let Some(&walk) = walked.get(&at) {
                if walk == start {
                    let because =
                        format!("going from each value to the next that a watcher received, {at} comes again");
                    return findings.add(
                        AnomalyType::DifferentOrder,
                        part.location(),
                        because,
                        cycle_operations(after, at),
                    );
                }
                break;
            }
            walked.insert(at, start);
            at = *next;
        }
    }
}

/// The operations that make up a cycle.
fn cycle_operations(after: &Neighbours, start: i64) -> Vec<usize> {
    let mut indices = Vec::new();
    let mut at = start;
    while let Some(&((next, j), i)) = after.get(&at) {
        indices.extend([i, j]);
        at = next;
        if at == start {
            break;
        }
    }
    indices
}
