//! Lost writes of transactions, sets, counters, queues, logs, files and bank accounts.
//!
//! As for registers, a loss is counted only where the final reads prove it, whatever consistency
//! model the history is checked against. Written values are unique whole numbers. `O(n log n)`.

use std::collections::{BTreeMap, BTreeSet};

use history::event::{EventPair, Events, Value};
use history::{Outcome, Phase};

pub(super) mod logs;

/// Acknowledged writes to one key that the final reads contradict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// How many writes are lost, at least.
    pub writes: u64,
    /// Which writes, and the read that shows it.
    pub description: String,
}

/// The losses in a history of this [workload](crate::Workload), by key. `None` if the history
/// cannot tell: no final read succeeded, or the workload stores nothing.
pub fn losses(events: &Events, workload: &str) -> Option<Vec<Loss>> {
    let find = match workload {
        "list-append" => lists,
        "rw-register" | "guarded-file" => registers,
        "set" | "set-full" => sets,
        "counter" | "pn-counter" => counters,
        "fifo-queue" | "total-queue" => queues,
        "kafka" => |operations: &[EventPair<'_>]| logs::losses(operations, false),
        "watch" => watches,
        "bank" => accounts,
        _ => return None,
    };
    let operations: Vec<EventPair<'_>> = events.operations().ok()?.iter().collect();
    if operations.iter().any(is_final_read) { find(&operations) } else { None }
}

type Keyed<T> = BTreeMap<i64, T>;

fn lists(operations: &[EventPair<'_>]) -> Option<Vec<Loss>> {
    let acknowledged = operations.iter().filter(|operation| is_ok(operation));
    let appends = acknowledged.flat_map(|operation| steps(operation.invoke.value(), "append"));
    let reads = operations.iter().filter(|operation| is_final_read(operation));
    let reads = reads.flat_map(|read| steps(read.value(), "r").map(move |(key, list)| (key, list, read)));
    Some(missing_elements(appends, reads))
}

fn sets(operations: &[EventPair<'_>]) -> Option<Vec<Loss>> {
    let adds = with_function(operations, "add").filter(|add| is_ok(add)).map(|add| (key(add), add.invoke.value()));
    let reads = || with_function(operations, "read").filter(|read| is_final_read(read));
    // A node's final read is repeated while it lacks something, and then the last one counts.
    let last_invoked = BTreeMap::from_iter(reads().map(|read| ((key(read), node(read)), read.invoked)));
    let is_last =
        |read: &&EventPair<'_>| node(read).is_empty() || last_invoked[&(key(read), node(read))] < read.completed;
    Some(missing_elements(adds, reads().filter(is_last).map(|read| (key(read), read.value(), read))))
}

/// Elements that were added to a collection and that a final read of it lacks.
fn missing_elements<'o, 'e: 'o>(
    added: impl Iterator<Item = (i64, Value<'e>)>,
    reads: impl Iterator<Item = (i64, Value<'e>, &'o EventPair<'e>)>,
) -> Vec<Loss> {
    let mut acknowledged: Keyed<BTreeSet<i64>> = Keyed::new();
    added.for_each(|(key, element)| acknowledged.entry(key).or_default().extend(element.integer()));
    let mut lost: Keyed<(BTreeSet<i64>, String)> = Keyed::new();
    for (key, collection, read) in reads {
        let found: BTreeSet<i64> = collection.items().filter_map(Value::integer).collect();
        for element in acknowledged.get(&key).into_iter().flat_map(|all| all.difference(&found)) {
            lost.entry(key).or_insert_with(|| (BTreeSet::new(), node(read))).0.insert(*element);
        }
    }
    let loss = |(key, (values, node)): (i64, (BTreeSet<i64>, String))| {
        lost_values(&format!("key {key}"), &values, &format!("missing from the final read{node}"))
    };
    lost.into_iter().map(loss).collect()
}

/// A write is lost if the final value was there before that write began.
fn registers(operations: &[EventPair<'_>]) -> Option<Vec<Loss>> {
    // By key and value: the rank of the first completion that shows the value to be written.
    let mut known_since: BTreeMap<(i64, i64), u32> = BTreeMap::new();
    let mut writes: Keyed<Vec<(u32, i64)>> = Keyed::new();
    for operation in operations.iter().filter(|operation| is_ok(operation)) {
        // Only the last write of a transaction to a key is installed.
        let written: Keyed<i64> = register_accesses(operation, "w").filter_map(|(k, v)| Some((k, v?))).collect();
        let read = register_accesses(operation, "r").filter_map(|(key, value)| Some((key, value?)));
        for access in read.chain(written.clone()) {
            let since = known_since.entry(access).or_insert(operation.completed);
            *since = operation.completed.min(*since);
        }
        written.into_iter().for_each(|(key, value)| writes.entry(key).or_default().push((operation.invoked, value)));
    }
    let mut lost: Keyed<Loss> = Keyed::new();
    for read in operations.iter().filter(|operation| is_final_read(operation)) {
        for (key, found) in register_accesses(read, "r") {
            let is_later = |invoked: u32| found.is_none_or(|found| known_since[&(key, found)] < invoked);
            let later = writes.get(&key).into_iter().flatten().filter(|(invoked, _)| is_later(*invoked));
            let values: BTreeSet<i64> = later.map(|(_, value)| *value).filter(|value| Some(*value) != found).collect();
            if values.len() as u64 > lost.get(&key).map_or(0, |loss| loss.writes) {
                let found = found.map_or("nothing".to_string(), |found| format!("the older value {found}"));
                let proof = format!("the final read{} found {found}", node(read));
                lost.insert(key, lost_values(&format!("key {key}"), &values, &proof));
            }
        }
    }
    Some(lost.into_values().collect())
}

/// The keys and values that a transaction or a guarded file reads (`r`) or writes (`w`).
fn register_accesses<'e>(
    operation: &EventPair<'e>,
    kind: &'static str,
) -> impl Iterator<Item = (i64, Option<i64>)> + 'e {
    let file_access = match (operation.function(), kind) {
        ("read", "r") => Some(operation.value()),
        ("write", "w") => operation.invoke.value().tuple().map(|[_token, value]| value),
        _ => None,
    };
    let all = steps(operation.value(), kind).chain(file_access.map(|value| (key(operation), value)));
    all.map(|(key, value)| (key, value.integer()))
}

/// A grow-only counter whose final value is too low has lost additions. With decrements, a wrong
/// value may also come from a duplicated addition, so the result is `None`.
fn counters(operations: &[EventPair<'_>]) -> Option<Vec<Loss>> {
    let mut ranges: Keyed<Range> = Keyed::new();
    for add in with_function(operations, "add") {
        ranges.entry(key(add)).or_default().add(add.invoke.value().integer()?, add.outcome);
    }
    let mut lost: Keyed<Loss> = Keyed::new();
    for read in with_function(operations, "read").filter(|read| is_final_read(read)) {
        let (Some(range), found) = (ranges.get(&key(read)), read.value().integer().unwrap_or(0)) else { continue };
        let writes = range.changes_to_reach(found);
        if writes > 0 && range.has_negative {
            return None;
        }
        if found < range.low && writes > lost.get(&key(read)).map_or(0, |loss| loss.writes) {
            let key = key(read);
            let low = range.low;
            let node = node(read);
            let description =
                format!("key {key}: additions of {low} were acknowledged, but the final read{node} found {found}");
            lost.insert(key, Loss { writes, description });
        }
    }
    Some(lost.into_values().collect())
}

/// Follows the balances from the first read that overlaps no transfer to the final reads.
fn accounts(operations: &[EventPair<'_>]) -> Option<Vec<Loss>> {
    let mut busy_until = 0;
    let is_quiet = |(at, operation): &(usize, &EventPair<'_>)| {
        if operation.function() == "transfer" && operation.outcome != Outcome::Fail {
            busy_until = busy_until.max(operation.completed);
        }
        let mut overlapping = operations[at + 1..].iter().take_while(|next| next.invoked < operation.completed);
        let is_read = operation.function() == "read" && is_ok(operation);
        is_read && busy_until <= operation.invoked && overlapping.all(|next| next.function() == "read")
    };
    let (start, first) = operations.iter().enumerate().find(is_quiet).filter(|(_, read)| !is_final_read(read))?;
    let opening = |(account, balance)| (account, Range { low: balance, high: balance, ..Range::default() });
    let mut ranges: Keyed<Range> = balances(first).map(opening).collect();
    for transfer in with_function(&operations[start..], "transfer") {
        let field = |name| transfer.invoke.value().get(name)?.integer();
        ranges.get_mut(&field("from")?)?.add(-field("amount")?, transfer.outcome);
        ranges.get_mut(&field("to")?)?.add(field("amount")?, transfer.outcome);
    }
    let reads = operations.iter().filter(|operation| is_final_read(operation));
    let wrong = reads.flat_map(|read| balances(read).map(move |balance| (read, balance))).filter_map(|(read, (account, found))| {
        let range @ Range { low, high, .. } = ranges.get(&account)?;
        let expected = if low == high { low.to_string() } else { format!("{low} to {high}") };
        let description = format!(
            "account {account}: the acknowledged transfers leave {expected}, but the final read{} found {found}, so \
             transfers were lost or applied twice",
            node(read)
        );
        Some(Loss { writes: range.changes_to_reach(found), description }).filter(|loss| loss.writes > 0)
    });
    // A transfer changes two accounts, so their counts cannot be added up.
    Some(wrong.max_by_key(|loss| loss.writes).into_iter().collect())
}

fn balances<'e>(read: &EventPair<'e>) -> impl Iterator<Item = (i64, i64)> + 'e {
    read.value().pairs().filter_map(|(account, balance)| Some((account.integer()?, balance.integer()?)))
}

/// The values that a number can have after some additions, of which some have an unknown outcome.
#[derive(Default)]
struct Range {
    low: i64,
    high: i64,
    /// The largest addition, without its sign.
    largest: u64,
    has_negative: bool,
}

impl Range {
    fn add(&mut self, amount: i64, outcome: Outcome) {
        let (low, high) = match outcome {
            Outcome::Ok => (amount, amount),
            Outcome::Info => (amount.min(0), amount.max(0)),
            Outcome::Fail => return,
        };
        self.low = self.low.saturating_add(low);
        self.high = self.high.saturating_add(high);
        self.largest = self.largest.max(amount.unsigned_abs());
        self.has_negative |= amount < 0;
    }

    /// The fewest additions that must have gone wrong for the number to be `found`.
    fn changes_to_reach(&self, found: i64) -> u64 {
        found.abs_diff(found.clamp(self.low, self.high)).div_ceil(self.largest.max(1))
    }
}

/// A value is lost if its queue was empty in the end and nobody received it. Each dequeue of
/// unknown outcome may have taken one value, and such a drain all of them.
fn queues(operations: &[EventPair<'_>]) -> Option<Vec<Loss>> {
    #[derive(Default)]
    struct Queue {
        enqueued: BTreeSet<i64>,
        received: BTreeSet<i64>,
        maybe_taken: usize,
        emptied: bool,
    }
    let mut queues: Keyed<Queue> = Keyed::new();
    for operation in operations {
        let queue = queues.entry(key(operation)).or_default();
        let value = operation.value();
        match (operation.function(), operation.outcome) {
            ("enqueue", Outcome::Ok) => queue.enqueued.extend(operation.invoke.value().integer()),
            ("dequeue", Outcome::Ok) => queue.received.extend(value.integer()),
            ("drain", Outcome::Ok) => queue.received.extend(value.items().filter_map(Value::integer)),
            ("dequeue", Outcome::Info) => queue.maybe_taken = queue.maybe_taken.saturating_add(1),
            ("drain", Outcome::Info) => queue.maybe_taken = usize::MAX,
            _ => {}
        }
        queue.emptied |= is_final_read(operation) && (operation.function() == "drain" || value.is_nil());
    }
    let mut lost = Vec::new();
    for (key, queue) in queues {
        let missing: BTreeSet<i64> = queue.enqueued.difference(&queue.received).copied().collect();
        if !missing.is_empty() && (!queue.emptied || queue.maybe_taken == usize::MAX) {
            return None;
        }
        if missing.len() > queue.maybe_taken {
            let mut loss = lost_values(&format!("queue {key}"), &missing, "never came out, and the queue is empty");
            if queue.maybe_taken > 0 {
                loss.description +=
                    &format!("; dequeues without an answer may have taken {} of them", queue.maybe_taken);
            }
            lost.push(Loss { writes: (missing.len() - queue.maybe_taken) as u64, ..loss });
        }
    }
    Some(lost)
}

/// A change is lost if it is not compacted, and the final polls have gone past it or have run dry.
fn watches(operations: &[EventPair<'_>]) -> Option<Vec<Loss>> {
    let change = |event: Value<'_>| {
        let [revision, value] = event.tuple()?;
        Some((revision.integer()?, value.integer()))
    };
    let mut missing: Keyed<BTreeSet<(i64, Option<i64>)>> = Keyed::new();
    for write in with_function(operations, "write").filter(|write| is_ok(write)) {
        missing.entry(key(write)).or_default().insert(change(write.value())?);
    }
    let mut read_up_to: Keyed<i64> = Keyed::new();
    for poll in with_function(operations, "poll").filter(|poll| is_final_read(poll)) {
        let changes = missing.entry(key(poll)).or_default();
        if let Some(compacted) = poll.value().get("compacted").and_then(Value::integer) {
            changes.retain(|(revision, _)| *revision >= compacted);
            continue;
        }
        let mut last = i64::MAX;
        for (revision, value) in poll.value().items().filter_map(change) {
            changes.remove(&(revision, value));
            last = revision;
        }
        let end = read_up_to.entry(key(poll)).or_default();
        *end = last.max(*end);
    }
    let mut losses = Vec::new();
    for (key, changes) in missing {
        let revisions = BTreeSet::from_iter(changes.into_iter().map(|(revision, _)| revision));
        let Some(last) = revisions.last() else { continue };
        if last > read_up_to.get(&key)? {
            return None;
        }
        losses.push(lost_values(&format!("revisions of key {key}"), &revisions, "missing from the final polls"));
    }
    Some(losses)
}

fn lost_values(location: &str, values: &BTreeSet<i64>, proof: &str) -> Loss {
    const MAX_VALUES_SHOWN: usize = 5;
    let mut listed = values.iter().take(MAX_VALUES_SHOWN).map(i64::to_string).collect::<Vec<_>>().join(", ");
    if values.len() > MAX_VALUES_SHOWN {
        listed.push_str(&format!(" and {} more", values.len() - MAX_VALUES_SHOWN));
    }
    Loss { writes: values.len() as u64, description: format!("{location}: {listed} acknowledged, but {proof}") }
}

/// The key and value of each `[kind, key, value]` in a list of micro-operations.
fn steps<'e>(list: Value<'e>, kind: &'static str) -> impl Iterator<Item = (i64, Value<'e>)> {
    let all = list.items().filter_map(Value::tuple::<3>);
    all.filter(move |[name, ..]| name.word() == Some(kind)).filter_map(|[_, key, value]| Some((key.integer()?, value)))
}

fn with_function<'o, 'e>(all: &'o [EventPair<'e>], function: &'static str) -> impl Iterator<Item = &'o EventPair<'e>> {
    all.iter().filter(move |operation| operation.function() == function)
}

/// The key of an operation; 0 in a single-key history, which omits it.
fn key(operation: &EventPair<'_>) -> i64 {
    operation.invoke.key().integer().unwrap_or(0)
}

fn is_ok(operation: &EventPair<'_>) -> bool {
    operation.outcome == Outcome::Ok
}

fn is_final_read(operation: &EventPair<'_>) -> bool {
    is_ok(operation) && is_final(operation)
}

fn is_final(operation: &EventPair<'_>) -> bool {
    operation.invoke.extra().get("phase").and_then(Value::word) == Some(Phase::Final.name())
}

/// ` on n2`, if the history names the node.
fn node(operation: &EventPair<'_>) -> String {
    operation.invoke.extra().get("node").and_then(Value::word).map(|node| format!(" on {node}")).unwrap_or_default()
}
