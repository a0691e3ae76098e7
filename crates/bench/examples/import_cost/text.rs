//! Generates synthetic history files for the import benchmark.

use std::collections::VecDeque;
use std::fmt::Write;

use base::{Rng, Seed};

/// The workload of a generated history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WorkloadKind {
    /// Reads and writes of one register.
    #[default]
    Register,
    /// Transactions of four micro-operations on a hundred lists, each retired after 32 appends.
    ListAppend,
    /// Transactions of four micro-operations on a thousand registers.
    RwRegister,
    /// Enqueues and dequeues of a queue.
    Queue,
    /// Additions to a set, and twenty reads of all of it.
    Set,
}

impl WorkloadKind {
    /// Every kind, with its name.
    pub const ALL: [(&str, WorkloadKind); 5] = [
        ("register", WorkloadKind::Register),
        ("list-append", WorkloadKind::ListAppend),
        ("rw-register", WorkloadKind::RwRegister),
        ("queue", WorkloadKind::Queue),
        ("set", WorkloadKind::Set),
    ];
}

const PROCESSES: u64 = 20;

/// A valid history in Jepsen's format, one event per line, in EDN or JSON. It has twenty processes,
/// and each operation takes effect when it completes.
pub fn jepsen(kind: WorkloadKind, operations: u64, json: bool) -> String {
    let mut writer = Writer { rng: Rng::new(Seed(1).derive("text")), json, out: String::new(), events: 0, clock: 0 };
    let keys = if kind == WorkloadKind::RwRegister { 1000 } else { 100 };
    let live = (0..keys).map(|key| (key, 0)).collect();
    let mut object = Object { kind, operations, live, next_key: keys, ..Object::default() };
    let mut open: Vec<Option<PendingInvocation>> = (0..PROCESSES).map(|_| None).collect();
    let (mut begun, mut ended) = (0, 0);
    while ended < operations {
        let process = writer.rng.below(PROCESSES);
        match open[process as usize].take() {
            Some(invoked) => {
                ended += 1;
                let value = object.complete(&invoked, json);
                writer.event("ok", process, invoked.function, &value);
            }
            None if begun < operations => {
                begun += 1;
                let invoked = object.invoke(begun, &mut writer.rng, json);
                writer.event("invoke", process, invoked.function, &invoked.shown);
                open[process as usize] = Some(invoked);
            }
            None => {}
        }
    }
    writer.out
}

struct Writer {
    rng: Rng,
    json: bool,
    out: String,
    events: u64,
    clock: u64,
}

impl Writer {
    fn event(&mut self, kind: &str, process: u64, function: &str, value: &str) {
        let (index, time) = (self.events, self.clock);
        self.events += 1;
        self.clock += 1 + self.rng.below(20_000);
        let _ = if self.json {
            writeln!(
                self.out,
                "{{\"index\":{index},\"time\":{time},\"type\":\"{kind}\",\"process\":{process},\"f\":\"{function}\",\"value\":{value}}}"
            )
        } else {
            writeln!(
                self.out,
                "{{:index {index}, :time {time}, :type :{kind}, :process {process}, :f :{function}, :value {value}}}"
            )
        };
    }
}

/// An invocation that has not completed yet.
struct PendingInvocation {
    function: &'static str,
    shown: String,
    value: u64,
    /// Key, and whether it writes.
    micro: Vec<(u64, bool)>,
}

/// The object under test, and its state.
#[derive(Default)]
struct Object {
    kind: WorkloadKind,
    operations: u64,
    register: Option<u64>,
    queue: VecDeque<u64>,
    set: Vec<u64>,
    lists: std::collections::BTreeMap<u64, Vec<u64>>,
    live: Vec<(u64, u32)>,
    next_key: u64,
}

impl Object {
    fn invoke(&mut self, number: u64, rng: &mut Rng, json: bool) -> PendingInvocation {
        let nil = if json { "null" } else { "nil" };
        let even = rng.chance(0.5);
        let plain = |function, shown: String| PendingInvocation { function, shown, value: number, micro: Vec::new() };
        match self.kind {
            WorkloadKind::Register if even => plain("write", number.to_string()),
            WorkloadKind::Register => plain("read", nil.to_string()),
            WorkloadKind::Queue if even => plain("enqueue", number.to_string()),
            WorkloadKind::Queue => plain("dequeue", nil.to_string()),
            WorkloadKind::Set if number.is_multiple_of((self.operations / 20).max(2)) => plain("read", nil.to_string()),
            WorkloadKind::Set => plain("add", number.to_string()),
            WorkloadKind::ListAppend | WorkloadKind::RwRegister => {
                let micro: Vec<(u64, bool)> =
                    (0..4).map(|_| (rng.below(self.live.len() as u64), rng.chance(0.5))).collect();
                let micro = self.assign_keys(micro);
                let mut invoked = PendingInvocation { function: "txn", shown: String::new(), value: number, micro };
                invoked.shown = self.show(&invoked, json, |_, _| nil.to_string());
                invoked
            }
        }
    }

    /// Maps indices of live keys to keys. A list is retired after 32 appends, and no transaction
    /// writes a key twice.
    fn assign_keys(&mut self, micro: Vec<(u64, bool)>) -> Vec<(u64, bool)> {
        let mut written = Vec::new();
        let mut out = Vec::with_capacity(micro.len());
        for (place, write) in micro {
            let (key, count) = &mut self.live[place as usize];
            let write = write && !written.contains(&*key);
            out.push((*key, write));
            if write {
                written.push(*key);
                *count += 1;
                if *count == 32 && self.kind == WorkloadKind::ListAppend {
                    (*key, *count) = (self.next_key, 0);
                    self.next_key += 1;
                }
            }
        }
        out
    }

    fn show(&self, invoked: &PendingInvocation, json: bool, mut read: impl FnMut(usize, u64) -> String) -> String {
        let write = if self.kind == WorkloadKind::ListAppend { "append" } else { "w" };
        let (quote, colon, separator) = if json { ("\"", "", ",") } else { ("", ":", " ") };
        let mut shown = String::from("[");
        for (i, (key, writes)) in invoked.micro.iter().enumerate() {
            let comma = if i > 0 { separator } else { "" };
            let (name, value) = if *writes { (write, invoked.value.to_string()) } else { ("r", read(i, *key)) };
            let _ = write!(shown, "{comma}[{quote}{colon}{name}{quote}{separator}{key}{separator}{value}]");
        }
        shown + "]"
    }

    fn complete(&mut self, invoked: &PendingInvocation, json: bool) -> String {
        let or_nil =
            |value: Option<u64>| value.map_or(if json { "null" } else { "nil" }.to_string(), |v| v.to_string());
        match invoked.function {
            "write" => {
                self.register = Some(invoked.value);
                invoked.shown.clone()
            }
            "read" if self.kind == WorkloadKind::Register => or_nil(self.register),
            "read" if json => list(&self.set, ",", "[", "]"),
            "read" => list(&self.set, " ", "#{", "}"),
            "add" => {
                self.set.push(invoked.value);
                invoked.shown.clone()
            }
            "enqueue" => {
                self.queue.push_back(invoked.value);
                invoked.shown.clone()
            }
            "dequeue" => or_nil(self.queue.pop_front()),
            _ => self.transact(invoked, json),
        }
    }

    fn transact(&mut self, invoked: &PendingInvocation, json: bool) -> String {
        let mut reads = Vec::new();
        for (key, write) in &invoked.micro {
            let versions = self.lists.entry(*key).or_default();
            if *write {
                if self.kind == WorkloadKind::RwRegister {
                    versions.clear();
                }
                versions.push(invoked.value);
            }
            let last = || versions.last().map_or(if json { "null" } else { "nil" }.to_string(), u64::to_string);
            reads.push(match self.kind {
                WorkloadKind::ListAppend => list(versions, if json { "," } else { " " }, "[", "]"),
                _ => last(),
            });
        }
        self.show(invoked, json, |i, _| std::mem::take(&mut reads[i]))
    }
}

fn list(values: &[u64], separator: &str, open: &str, close: &str) -> String {
    let items: Vec<String> = values.iter().map(u64::to_string).collect();
    format!("{open}{}{close}", items.join(separator))
}
