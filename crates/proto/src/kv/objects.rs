//! The objects that the key-value store serves besides registers: transactions, sets, counters,
//! queues, locks, logs and accounts.
//!
//! To add an object, write one function and list it in [`OBJECTS`].

use history::{Datum, Function};

use super::cells::{CellAccess, Cells};

/// An operation on an object.
pub(super) struct Call<'a> {
    /// The object's name and key, which form the prefix of its cells' keys.
    pub(super) prefix: [Datum; 2],
    pub(super) function: Function,
    pub(super) value: &'a Datum,
}

/// The call's precondition failed, or the object has no such function. Nothing was changed.
pub(super) struct Rejection;

type Serve = fn(&mut CellAccess<'_>, &Call<'_>) -> Result<Datum, Rejection>;

/// Every object, by its name in workloads.
const OBJECTS: &[(&str, Serve)] = &[
    ("txn", transaction),
    ("set", set),
    ("counter", counter),
    ("queue", queue),
    ("lock", lock),
    ("guarded-file", guarded_file),
    ("log", log),
    ("bank", bank),
    ("ids", ids),
];

/// Executes a call on the object of this name.
pub(super) fn serve(cells: &mut CellAccess<'_>, object: &str, call: &Call<'_>) -> Result<Datum, Rejection> {
    let (_, serve) = OBJECTS.iter().find(|(name, _)| *name == object).ok_or(Rejection)?;
    serve(cells, call)
}

impl Call<'_> {
    /// The key of the object's only cell.
    fn root_key(&self) -> Datum {
        self.prefix.clone().into()
    }

    /// The key of one of its cells.
    fn part(&self, part: impl Into<Datum>) -> Datum {
        let [object, key] = self.prefix.clone();
        [object, key, part.into()].into()
    }
}

/// An atomic list of `["append", key, element]`, `["w", key, value]` and `["r", key, null]`. The
/// reply repeats them with the values read.
fn transaction(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    let steps: Vec<_> = call.value.items().iter().map(|step| step.items()).collect();
    if !steps.iter().all(|step| matches!(step, [kind, _, _] if matches!(kind.text(), Some("append" | "w" | "r")))) {
        return Err(Rejection);
    }
    let mut answers = Vec::with_capacity(steps.len());
    for step in steps {
        let [kind, key, value] = step else { return Err(Rejection) };
        let cell = call.part(key.clone());
        let current = cells.get(&cell).cloned().unwrap_or_default();
        let answer = match kind.text() {
            Some("append") => {
                cells.set(cell, Datum::list(current.items().iter().chain([value]).cloned()));
                value.clone()
            }
            Some("w") => {
                cells.set(cell, value.clone());
                value.clone()
            }
            _ => current,
        };
        answers.push([kind.clone(), key.clone(), answer].into());
    }
    Ok(Datum::list(answers))
}

/// A private copy of the cells that a transaction touches, or `None` if it is not a transaction.
pub(super) fn touched(
    cells: &Cells,
    prefix: &[Datum; 2],
    steps: &Datum,
    includes: impl Fn(&str) -> bool,
) -> Option<Cells> {
    let [object, key] = prefix;
    let mut touched = Cells::default();
    for step in steps.items() {
        let [kind, part, _] = step.items() else { return None };
        let cell = Datum::from([object.clone(), key.clone(), part.clone()]);
        if let Some(value) = cells.get(&cell).filter(|_| kind.text().is_some_and(&includes)) {
            touched.set(cell, value.clone());
        }
    }
    (object.text() == Some("txn")).then_some(touched)
}

fn set(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    match call.function {
        Function::Add => cells.set(call.part(call.value.clone()), Datum::Nil),
        Function::Remove => drop(cells.remove(&call.part(call.value.clone()))),
        Function::Contains => {
            let is_member = cells.get(&call.part(call.value.clone())).is_some();
            return Ok(Datum::Integer(i64::from(is_member)));
        }
        Function::Read => return Ok(Datum::list(cells.scan(&call.root_key()).map(|(element, _)| element.clone()))),
        _ => return Err(Rejection),
    }
    Ok(Datum::Nil)
}

fn counter(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    let sum = cells.number(&call.root_key());
    match (call.function, call.value.integer()) {
        (Function::Add, Some(delta)) => cells.set(call.root_key(), sum.wrapping_add(delta).into()),
        (Function::Read, _) => return Ok(sum.into()),
        _ => return Err(Rejection),
    }
    Ok(Datum::Nil)
}

/// Elements have increasing indices. The root cell holds `[head, tail]`.
fn queue(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    let ends = cells.get(&call.root_key()).cloned().unwrap_or_else(|| [0i64.into(), 0i64.into()].into());
    let [head, tail] = [0, 1].map(|end| ends.items().get(end).and_then(Datum::integer).unwrap_or(0));
    let move_to = |cells: &mut CellAccess<'_>, head: i64, tail: i64| {
        cells.set(call.root_key(), [head.into(), tail.into()].into())
    };
    match call.function {
        Function::Enqueue => {
            cells.set(call.part(tail), call.value.clone());
            move_to(cells, head, tail + 1);
            Ok(Datum::Nil)
        }
        Function::Dequeue if head == tail => Ok(Datum::Nil),
        Function::Dequeue => {
            move_to(cells, head + 1, tail);
            Ok(cells.remove(&call.part(head)).unwrap_or_default())
        }
        Function::Drain => {
            move_to(cells, tail, tail);
            Ok(Datum::list((head..tail).filter_map(|index| cells.remove(&call.part(index)))))
        }
        _ => Err(Rejection),
    }
}

/// How many elements of a queue a leader with a planted bug fetches at a time.
const PREFETCH_COUNT: i64 = 16;

/// Drops from every queue the elements that were prefetched with the last dequeued one.
pub(super) fn lose_prefetched(cells: &mut CellAccess<'_>) {
    // A queue's own cell holds its head and tail indices.
    let queue_prefix = [Datum::from("queue")].into();
    let queues = cells.scan(&queue_prefix).filter(|(_, ends)| ends.items().len() == 2);
    let queues: Vec<(Datum, Datum)> = queues.map(|(key, ends)| (key.clone(), ends.clone())).collect();
    for (key, ends) in queues {
        let [head, tail] = [0, 1].map(|end| ends.items()[end].integer().unwrap_or(0));
        let new_head = (head + (PREFETCH_COUNT - head % PREFETCH_COUNT) % PREFETCH_COUNT).min(tail);
        let prefix = ["queue".into(), key];
        (head..new_head).for_each(|at| _ = cells.remove(&[prefix[0].clone(), prefix[1].clone(), at.into()].into()));
        cells.set(prefix.into(), [new_head.into(), tail.into()].into());
    }
}

/// The cell holds the lock's owner, if any, and the last fencing token.
fn lock(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    let state = cells.get(&call.root_key()).cloned().unwrap_or_default();
    let holder = state.items().first().cloned().unwrap_or_default();
    let token = state.items().get(1).and_then(Datum::integer).unwrap_or(0);
    match call.function {
        Function::Acquire if holder.is_nil() && !call.value.is_nil() => {
            cells.set(call.root_key(), [call.value.clone(), (token + 1).into()].into());
            Ok((token + 1).into())
        }
        Function::Release if holder == *call.value && !holder.is_nil() => {
            cells.set(call.root_key(), [Datum::Nil, token.into()].into());
            Ok(Datum::Nil)
        }
        _ => Err(Rejection),
    }
}

/// A file guarded by a lock. Only the holder of the latest fencing token may write.
fn guarded_file(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    let content = call.part("content");
    match (call.function, call.value.items()) {
        (Function::Read, _) => Ok(cells.get(&content).cloned().unwrap_or_default()),
        (Function::Write, [token, value]) => {
            let state = cells.get(&call.root_key()).cloned().unwrap_or_default();
            match state.items() {
                [holder, last] if !holder.is_nil() && last == token => cells.set(content, value.clone()),
                _ => return Err(Rejection),
            }
            Ok(Datum::Nil)
        }
        _ => lock(cells, call),
    }
}

/// Append-only logs. `["send", log, value]` returns `["send", log, [offset, value]]`, and `["poll",
/// {log: offset}]` returns `["poll", {log: [[offset, value], ...]}]` from that offset on. `commit`
/// stores a consumer's position, and `read` returns it.
fn log(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    const MAX_POLL_ITEMS: usize = 16;
    let entries =
        |log: &Datum| -> Datum { [call.prefix[0].clone(), call.prefix[1].clone(), "log".into(), log.clone()].into() };
    let committed =
        |log: &Datum| -> Datum { [call.prefix[0].clone(), call.prefix[1].clone(), "at".into(), log.clone()].into() };
    let entry = |log: &Datum, offset: i64| Datum::list(entries(log).items().iter().cloned().chain([offset.into()]));
    match call.function {
        Function::Commit => {
            for (log, offset) in call.value.pairs() {
                cells.set(committed(log), offset.clone());
            }
            return Ok(Datum::Nil);
        }
        Function::Send | Function::Poll | Function::Txn => {}
        _ => return Err(Rejection),
    }
    let mut answers = Vec::new();
    for step in call.value.items() {
        answers.push(match step.items() {
            [kind, log, value] if kind.text() == Some("send") => {
                // The log's own cell counts its entries.
                let offset = cells.number(&entries(log));
                cells.set(entry(log, offset), value.clone());
                cells.set(entries(log), (offset + 1).into());
                [kind.clone(), log.clone(), [offset.into(), value.clone()].into()].into()
            }
            [kind, from] if kind.text() == Some("poll") => {
                let logs = from.pairs().iter().map(|(log, offset)| {
                    let first = offset.integer().unwrap_or(0);
                    let polled = (first..cells.number(&entries(log))).take(MAX_POLL_ITEMS);
                    let polled = polled.filter_map(|at| Some([at.into(), cells.get(&entry(log, at))?.clone()].into()));
                    (log.clone(), Datum::list(polled))
                });
                [kind.clone(), Datum::Map(logs.collect())].into()
            }
            _ => return Err(Rejection),
        });
    }
    Ok(Datum::list(answers))
}

/// The initial balance of every account.
const INITIAL_BALANCE: i64 = 10;

/// `transfer` moves money unless it would overdraw the account. `read` returns the balances of a
/// list of accounts.
fn bank(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    let balance = |cells: &CellAccess<'_>, account: &Datum| {
        cells.get(&call.part(account.clone())).and_then(Datum::integer).unwrap_or(INITIAL_BALANCE)
    };
    if call.function == Function::Read {
        let accounts = call.value.items().iter();
        return Ok(Datum::map(accounts.map(|account| (account.clone(), balance(cells, account).into()))));
    }
    let part = |name| call.value.get(name).ok_or(Rejection);
    let from = part("from")?;
    let to = part("to")?;
    let amount = part("amount")?.integer().ok_or(Rejection)?;
    if call.function != Function::Transfer || amount < 0 || balance(cells, from) < amount {
        return Err(Rejection);
    }
    for (account, change) in [(from, -amount), (to, amount)] {
        let new = balance(cells, account) + change;
        cells.set(call.part(account.clone()), new.into());
    }
    Ok(Datum::Nil)
}

fn ids(cells: &mut CellAccess<'_>, call: &Call<'_>) -> Result<Datum, Rejection> {
    if call.function != Function::Generate {
        return Err(Rejection);
    }
    let next = cells.number(&call.root_key()) + 1;
    cells.set(call.root_key(), next.into());
    Ok(next.into())
}
