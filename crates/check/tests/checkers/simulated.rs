//! Simulated histories of every workload: concurrent clients of one store, with planted faults.
//!
//! Each operation takes effect at one instant of its interval, so a history without faults satisfies
//! every model. A workload is one function that draws an operation and answers it.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;

use base::{Rng, Seed};
use history::Outcome;
use history::event::Events;
use history::import::{self, Format};

/// What goes wrong with an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It is acknowledged and has no effect.
    Lost,
    /// It takes effect twice.
    Duplicated,
    /// It takes effect a few operations later.
    Reordered,
    /// It is answered from an older state.
    Stale,
    /// It takes effect, but is reported as failed or not at all.
    Unexpected,
    /// The store returns to an older state before it.
    Rollback,
}

pub const FAULTS: [Fault; 6] =
    [Fault::Lost, Fault::Duplicated, Fault::Reordered, Fault::Stale, Fault::Unexpected, Fault::Rollback];

/// The kind of history to simulate.
#[derive(Clone, Copy, Debug, Default)]
pub struct Simulation {
    pub operations: u64,
    /// The fault, and the share of operations that have it. The first third has none if `late`.
    pub fault: Option<(Fault, f64)>,
    pub late: bool,
    /// The shares of operations that fail, and that have an unknown outcome.
    pub failed: f64,
    pub unknown: f64,
    /// Whether only three values are written.
    pub repeats: bool,
}

/// A recorded operation. Its values are JSON.
#[derive(Clone)]
pub struct Recorded {
    pub outcome: Outcome,
    /// The fields that both of its events have.
    fields: String,
    asked: String,
    answer: String,
    times: [u64; 2],
}

const PROCESSES: u64 = 4;

impl Simulation {
    /// Panics if the workload has no generator.
    pub fn run(&self, workload: &str, seed: Seed) -> Vec<Recorded> {
        let generate = generator(workload);
        let mut rng = Rng::new(seed);
        let mut store = Store::default();
        let mut old = Store::default();
        let mut postponed: VecDeque<(u64, Effect)> = VecDeque::new();
        let mut recorded = Vec::new();
        let mut busy = [0; PROCESSES as usize];
        let drains = ["fifo-queue", "at-least-once"].contains(&workload);
        for id in 1.. {
            let is_final = id > self.operations;
            if id > self.operations + 2 && (!drains || store.items.is_empty()) {
                break;
            }
            while postponed.front().is_some_and(|(due, _)| *due <= id) {
                postponed.pop_front().expect("it is there").1(&mut store);
            }
            let is_safe = is_final || self.late && id < self.operations / 3;
            let fault = self.fault.filter(|(_, share)| !is_safe && rng.chance(*share)).map(|(fault, _)| fault);
            if fault == Some(Fault::Rollback) {
                store = old.clone();
            }
            if id % (self.operations / 50).max(4) == 0 {
                old = store.clone();
            }
            // Final operations overlap no others.
            let (now, reach) = if is_final { (id * 10 + 100, 1) } else { (id * 10 + 20, 19) };
            let free: Vec<u64> = (0..PROCESSES).filter(|process| busy[*process as usize] < now).collect();
            let process = *rng.pick(&free);
            let value = if self.repeats { rng.within(1..=3) } else { id } as i64;
            let mut turn =
                Turn { rng: &mut rng, id, value, process, is_final, fault, size: self.operations, new: &store };
            let step = generate(if fault == Some(Fault::Stale) { &old } else { &store }, &mut turn);
            let outcome = match fault {
                _ if step.is_refused => Outcome::Fail,
                Some(Fault::Unexpected) => Outcome::Fail,
                None if !is_final && rng.chance(self.failed) => Outcome::Fail,
                None if !is_final && rng.chance(self.unknown) => Outcome::Info,
                _ => Outcome::Ok,
            };
            let effects = match (fault, outcome) {
                _ if step.is_refused => 0,
                (Some(Fault::Lost | Fault::Reordered), _) | (None, Outcome::Fail) => 0,
                (Some(Fault::Duplicated), _) => 2,
                (None, Outcome::Info) => rng.below(2),
                _ => 1,
            };
            (0..effects).for_each(|_| (step.effect)(&mut store));
            if fault == Some(Fault::Reordered) && !step.is_refused {
                postponed.push_back((id + 6, step.effect));
            }
            if fault == Some(Fault::Unexpected) && rng.chance(0.5) {
                continue;
            }
            let times = [(now - rng.below(reach)).max(busy[process as usize] + 1), now + 1 + rng.below(reach)];
            busy[process as usize] = times[1];
            let key = step.key.map(|key| format!(r#","key":{key}"#)).unwrap_or_default();
            let phase = if is_final { "final" } else { "load" };
            let fields = format!(r#""process":{process},"f":"{}","phase":"{phase}"{key}"#, step.function);
            recorded.push(Recorded { outcome, fields, asked: step.asked, answer: step.answer, times });
        }
        recorded
    }
}

/// The history in Jepsen's JSON.
pub fn text(history: &[Recorded]) -> String {
    let both = history.iter().flat_map(|operation| [0, 1].map(|end| (operation.times[end], end, operation)));
    let mut events: Vec<_> = both.collect();
    events.sort_by_key(|(time, end, _)| (*time, *end));
    let mut text = String::new();
    for (time, end, Recorded { outcome, fields, asked, answer, .. }) in events {
        let kind = if end == 0 { "invoke".to_string() } else { outcome.to_string() };
        let value = if kind == "ok" { answer } else { asked };
        let _ = writeln!(text, r#"{{"type":"{kind}",{fields},"value":{value},"time":{time}}}"#);
    }
    text
}

pub fn events(text: &str) -> Events {
    import::read(text.as_bytes(), Format::JepsenJson).unwrap_or_else(|wrong| panic!("{}\n{text}", wrong.message))
}

/// The state of whichever object is simulated.
#[derive(Clone, Default)]
struct Store {
    items: VecDeque<i64>,
    lists: BTreeMap<u64, Vec<i64>>,
    numbers: BTreeMap<u64, i64>,
}

impl Store {
    fn number(&self, key: u64) -> i64 {
        self.numbers.get(&key).copied().unwrap_or(0)
    }

    fn list(&self, key: u64) -> &[i64] {
        self.lists.get(&key).map_or(&[], Vec::as_slice)
    }
}

/// What a generator draws an operation from.
struct Turn<'a> {
    rng: &'a mut Rng,
    id: u64,
    /// The value to write.
    value: i64,
    process: u64,
    is_final: bool,
    fault: Option<Fault>,
    /// The length of the history.
    size: u64,
    /// The current state, also if the operation is answered from an older one.
    new: &'a Store,
}

impl Turn<'_> {
    fn reads(&mut self) -> bool {
        self.is_final || self.rng.chance(0.5)
    }

    /// Reads of everything are few in a long history.
    fn reads_all(&mut self) -> bool {
        self.is_final || self.rng.chance((20.0 / self.size as f64).min(0.5))
    }

    /// One of two keys, which change every hundred operations.
    fn key(&mut self) -> u64 {
        self.id.min(self.size) / 100 * 2 + self.rng.below(2)
    }
}

type Effect = Box<dyn Fn(&mut Store)>;

/// An operation, its answer and its effect.
struct Step {
    function: &'static str,
    key: Option<u64>,
    asked: String,
    answer: String,
    is_refused: bool,
    effect: Effect,
}

impl Step {
    fn new(function: &'static str, asked: impl ToString, answer: impl ToString) -> Step {
        let asked = asked.to_string();
        let answer = answer.to_string();
        Step { function, key: None, asked, answer, is_refused: false, effect: Box::new(|_| {}) }
    }

    fn read(function: &'static str, answer: impl ToString) -> Step {
        Step::new(function, "null", answer)
    }

    fn write(function: &'static str, value: impl ToString) -> Step {
        Step::new(function, value.to_string(), value)
    }

    fn then(self, effect: impl Fn(&mut Store) + 'static) -> Step {
        Step { effect: Box::new(effect), ..self }
    }

    fn on(self, key: u64) -> Step {
        Step { key: Some(key), ..self }
    }

    fn only_if(self, is_possible: bool) -> Step {
        Step { is_refused: !is_possible, ..self }
    }
}

fn generator(workload: &str) -> fn(&Store, &mut Turn) -> Step {
    match workload {
        "register" => register,
        "cas-register" => cas_register,
        "multi-register" => |store, turn| transaction(store, turn, "read", "write"),
        "rw-register" => |store, turn| transaction(store, turn, "r", "w"),
        "list-append" => |store, turn| transaction(store, turn, "r", "append"),
        "kv" => strings,
        "fifo-queue" | "at-least-once" => queue,
        "total-queue" => |store, turn| {
            if turn.is_final {
                Step::read("drain", format!("{:?}", store.items)).then(|store| store.items.clear())
            } else {
                queue(store, turn)
            }
        },
        "stack" => stack,
        "priority-queue" => priority_queue,
        "set" => set,
        "set-full" => |store, turn| growing_set(store, turn, "add"),
        "comments" => |store, turn| growing_set(store, turn, "write"),
        "broadcast" => |store, turn| growing_set(store, turn, "broadcast"),
        "counter" => |store, turn| counter(store, turn, &[1]),
        "pn-counter" => |store, turn| counter(store, turn, &[-1, 1, 2]),
        "mutex" | "owned-mutex" => |store, turn| lock(store, turn, store.items.is_empty()),
        "reentrant-mutex" => |store, turn| lock(store, turn, store.items.iter().all(|it| *it == turn.process as i64)),
        "semaphore" => |store, turn| lock(store, turn, store.items.len() < 2),
        "fenced-mutex" => fenced_lock,
        "guarded-file" => guarded_file,
        "bank" => bank,
        "unique-ids" => |store, _| Step::read("generate", store.number(0)).then(add(0, 1)),
        "kafka" => log,
        "long-fork" => long_fork,
        "leader" => leader,
        "watch" => watch,
        "scenario" => scenario,
        "files" => files,
        "job" => job,
        _ => panic!("the workload `{workload}` needs a generator"),
    }
}

fn json(value: Option<&i64>) -> String {
    value.map_or("null".to_string(), i64::to_string)
}

fn add(key: u64, amount: i64) -> impl Fn(&mut Store) {
    move |store| *store.numbers.entry(key).or_default() += amount
}

fn put(key: u64, value: i64) -> impl Fn(&mut Store) {
    move |store| _ = store.numbers.insert(key, value)
}

fn append(key: u64, value: i64) -> impl Fn(&mut Store) {
    move |store| store.lists.entry(key).or_default().push(value)
}

fn push(value: i64) -> impl Fn(&mut Store) {
    move |store| store.items.push_back(value)
}

fn register(store: &Store, turn: &mut Turn) -> Step {
    let key = turn.key();
    if turn.reads() {
        Step::read("read", json(store.numbers.get(&key))).on(key)
    } else {
        Step::write("write", turn.value).then(put(key, turn.value)).on(key)
    }
}

fn cas_register(store: &Store, turn: &mut Turn) -> Step {
    let key = turn.key();
    let Some(&held) = store.numbers.get(&key).filter(|_| !turn.is_final && turn.rng.chance(0.3)) else {
        return register(store, turn);
    };
    let expected = held + i64::from(turn.rng.chance(0.3));
    Step::write("cas", format!("[{expected},{}]", turn.value))
        .then(put(key, turn.value))
        .on(key)
        .only_if(expected == held)
}

/// A stale transaction may take some of its reads from the current state.
fn transaction(store: &Store, turn: &mut Turn, read: &str, write: &str) -> Step {
    let mut asked = Vec::new();
    let mut answer = Vec::new();
    let mut writes = Vec::<(u64, i64)>::new();
    for part in 0..turn.rng.within(1..=3) as i64 {
        let key = turn.key();
        if turn.reads() {
            let source = if turn.rng.chance(0.2) { turn.new } else { store };
            let own = writes.iter().filter(|(to, _)| *to == key).map(|(_, value)| *value);
            let list: Vec<i64> = source.list(key).iter().copied().chain(own).collect();
            let seen = if write == "append" { format!("{list:?}") } else { json(list.last()) };
            asked.push(format!(r#"["{read}",{key},null]"#));
            answer.push(format!(r#"["{read}",{key},{seen}]"#));
        } else {
            // Only the checker of multi-registers allows values to repeat.
            let value = if write == "write" { turn.value } else { turn.id as i64 } * 3 + part;
            asked.push(format!(r#"["{write}",{key},{value}]"#));
            answer.extend(asked.last().cloned());
            writes.push((key, value));
        }
    }
    Step::new("txn", format!("[{}]", asked.join(",")), format!("[{}]", answer.join(",")))
        .then(move |store| writes.iter().for_each(|&(key, value)| append(key, value)(store)))
}

fn strings(store: &Store, turn: &mut Turn) -> Step {
    let key = turn.key();
    let value = turn.value;
    let held: String = store.list(key).iter().map(|value| format!("<{value}>")).collect();
    let piece = format!(r#""<{value}>""#);
    let step = match turn.reads() {
        true => Step::read("get", format!(r#""{held}""#)),
        false if turn.rng.chance(0.7) => Step::write("append", piece).then(append(key, value)),
        false => Step::write("put", piece).then(move |store| _ = store.lists.insert(key, vec![value])),
    };
    step.on(key)
}

fn queue(store: &Store, turn: &mut Turn) -> Step {
    if turn.reads() {
        Step::read("dequeue", json(store.items.front())).then(|store| _ = store.items.pop_front())
    } else {
        Step::write("enqueue", turn.value).then(push(turn.value))
    }
}

fn stack(store: &Store, turn: &mut Turn) -> Step {
    if turn.reads() {
        Step::read("pop", json(store.items.back())).then(|store| _ = store.items.pop_back())
    } else {
        Step::write("push", turn.value).then(push(turn.value))
    }
}

fn priority_queue(store: &Store, turn: &mut Turn) -> Step {
    if turn.reads() {
        return Step::read("dequeue", json(store.items.front())).then(|store| _ = store.items.pop_front());
    }
    // Scatters the values, and keeps them distinct.
    let value = turn.value * 7_919 % 100_003;
    Step::write("enqueue", value)
        .then(move |store| store.items.insert(store.items.partition_point(|less| *less < value), value))
}

fn growing_set(store: &Store, turn: &mut Turn, function: &'static str) -> Step {
    if turn.reads_all() {
        Step::read("read", format!("{:?}", store.numbers.keys().collect::<Vec<_>>()))
    } else {
        Step::write(function, turn.value).then(put(turn.value as u64, 1))
    }
}

/// Also looks for single elements, but only in short histories: beside whole reads they need a search.
fn set(store: &Store, turn: &mut Turn) -> Step {
    if turn.is_final || turn.size > 100 || turn.rng.chance(0.8) {
        return growing_set(store, turn, "add");
    }
    let element = turn.rng.within(1..=turn.id);
    Step::new("contains", element, store.numbers.contains_key(&element))
}

fn counter(store: &Store, turn: &mut Turn, amounts: &[i64]) -> Step {
    let amount = *turn.rng.pick(amounts);
    if turn.reads() { Step::read("read", store.number(0)) } else { Step::write("add", amount).then(add(0, amount)) }
}

/// The items are the holders.
fn lock(store: &Store, turn: &mut Turn, is_free: bool) -> Step {
    let process = turn.process as i64;
    if !store.items.contains(&process) || is_free && turn.rng.chance(0.3) {
        return Step::write("acquire", "null").then(push(process)).only_if(is_free);
    }
    Step::write("release", "null").then(move |store| {
        if let Some(at) = store.items.iter().position(|holder| *holder == process) {
            store.items.remove(at);
        }
    })
}

fn fenced_lock(store: &Store, turn: &mut Turn) -> Step {
    let step = lock(store, turn, store.items.is_empty());
    let token = store.number(0) + 1;
    if step.function == "release" {
        return step;
    }
    let acquire = step.effect;
    Step::read("acquire", token).only_if(!step.is_refused).then(move |store| {
        acquire(store);
        put(0, token)(store);
    })
}

/// The list holds the last token and its holder.
fn guarded_file(store: &Store, turn: &mut Turn) -> Step {
    let process = turn.process as i64;
    let value = turn.id as i64;
    match *store.list(0) {
        _ if turn.is_final || turn.rng.chance(0.3) => Step::read("read", json(store.numbers.get(&0))),
        [token, holder] if holder == process => Step::write("write", format!("[{token},{value}]")).then(put(0, value)),
        ref last => {
            let token = last.first().map_or(1, |token| token + 1);
            Step::read("acquire", token).then(move |store| _ = store.lists.insert(0, vec![token, process]))
        }
    }
}

/// A faulty transfer only takes the money.
fn bank(store: &Store, turn: &mut Turn) -> Step {
    let balance = |account| 10 + store.number(account);
    if turn.reads() {
        return Step::read("read", format!(r#"{{"0":{},"1":{}}}"#, balance(0), balance(1)));
    }
    let (from, arrives) = (turn.rng.below(2), i64::from(turn.fault.is_none()));
    let transfer = Step::write("transfer", format!(r#"{{"from":{from},"to":{},"amount":1}}"#, 1 - from));
    transfer.only_if(balance(from) > 0).then(move |store| {
        add(from, -1)(store);
        add(1 - from, arrives)(store);
    })
}

/// The records of a list from the position of a process on, and the effect that moves it past them.
fn unread<'s>(store: &'s Store, turn: &Turn, list: u64) -> (usize, &'s [i64], impl Fn(&mut Store) + use<>) {
    let position = list * PROCESSES + turn.process;
    let from = turn.new.number(position) as usize;
    let records = store.list(list).get(from..).unwrap_or_default();
    (from, records, add(position, records.len() as i64))
}

fn log(store: &Store, turn: &mut Turn) -> Step {
    let log = turn.rng.below(2);
    let value = turn.id as i64;
    let send = format!(r#"["send",{log},{value}]"#);
    let sent = format!(r#"["send",{log},[{},{value}]]"#, store.list(log).len());
    let (from, records, advance) = unread(store, turn, log);
    let records: Vec<[i64; 2]> = (from as i64..).zip(records).map(|(offset, value)| [offset, *value]).collect();
    let polled = format!(r#"["poll",{{"{log}":{records:?}}}]"#);
    match turn.reads() {
        true => Step::new("poll", r#"[["poll"]]"#, format!("[{polled}]")).then(advance),
        false if turn.rng.chance(0.7) => {
            Step::new("send", format!("[{send}]"), format!("[{sent}]")).then(append(log, value))
        }
        false => Step::new("txn", format!(r#"[["poll"],{send}]"#), format!("[{polled},{sent}]")).then(move |store| {
            advance(store);
            append(log, value)(store);
        }),
    }
}

fn watch(store: &Store, turn: &mut Turn) -> Step {
    let (_, values, advance) = unread(store, turn, 0);
    if turn.reads() {
        Step::read("watch", format!("{values:?}")).then(advance)
    } else {
        Step::write("write", turn.value).then(append(0, turn.value))
    }
}

/// Keys are read in groups of eight. A faulty read misses some.
fn long_fork(store: &Store, turn: &mut Turn) -> Step {
    let id = turn.id;
    if !turn.reads() {
        return Step::write("write", format!(r#"[["w",{id},1]]"#)).then(put(id, 1));
    }
    let keys = || (0..8).map(|key| (id - 1) / 8 * 8 + key);
    let asked: Vec<String> = keys().map(|key| format!(r#"["r",{key},null]"#)).collect();
    let mut seen = |key| json(store.numbers.get(&key).filter(|_| turn.fault.is_none() || turn.rng.chance(0.5)));
    let answer: Vec<String> = keys().map(|key| format!(r#"["r",{key},{}]"#, seen(key))).collect();
    Step::new("read", format!("[{}]", asked.join(",")), format!("[{}]", answer.join(",")))
}

fn leader(_: &Store, turn: &mut Turn) -> Step {
    let term = turn.id / 5;
    Step::read("inspect", format!("[{},{term}]", (term + u64::from(turn.fault.is_some())) % 3))
}

/// Deposits, and looks at balances. The first step on an account, and the final ones, are looks.
fn scenario(store: &Store, turn: &mut Turn) -> Step {
    let account = turn.id.min(turn.size) / 100;
    let means = |function, rest| {
        format!(
            r#""step":"{function}","means":[{{"object":"bank","function":"{function}","account":{account},{rest}}}]"#
        )
    };
    if !turn.reads() && (5..95).contains(&(turn.id % 100)) {
        return Step::write("submit", format!("{{{}}}", means("deposit", r#""amount":1"#))).then(add(account, 1));
    }
    let look = means("read", r#""answer":"balance""#);
    Step::new("visit", format!("{{{look}}}"), format!(r#"{{{look},"took":{{"balance":{}}}}}"#, store.number(account)))
}

/// Every other file is replaced by renames. A faulty read may find a torn file.
fn files(store: &Store, turn: &mut Turn) -> Step {
    let key = turn.key();
    let version = turn.value;
    let file = format!(r#""file":"f{key}""#);
    if !turn.reads() {
        let how = ["overwrite", "rename"][key as usize % 2];
        return Step::write("write", format!(r#"{{{file},"how":"{how}","version":{version}}}"#))
            .then(put(key, version));
    }
    let found = match turn.fault {
        Some(Fault::Duplicated) => r#""corrupt":"torn""#.to_string(),
        _ => format!(r#""version":{}"#, json(store.numbers.get(&key))),
    };
    Step::new("read", format!("{{{file}}}"), format!("{{{file},{found}}}"))
}

fn job(_: &Store, turn: &mut Turn) -> Step {
    let job = format!(r#""job":"job-{}""#, turn.id);
    let difference = match turn.fault {
        None => "",
        Some(Fault::Duplicated) => r#","duplicated":1"#,
        Some(_) => r#","lost":1"#,
    };
    Step::new("submit", format!("{{{job}}}"), format!(r#"{{{job},"records":9{difference}}}"#))
}
