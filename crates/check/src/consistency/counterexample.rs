//! The counterexample of a weak model: a chain of arguments, and how it is explained and drawn.

use crate::report::Anomaly;
use crate::report::words::{Words, client};
use history::verdicts::{AnomalyLocation, AnomalyType};
use history::{Function, History, Operation, Outcome};

/// Why a history violates a model. Operations are indices into the checked sessions.
#[derive(Clone, Debug)]
pub(super) struct Refutation {
    /// The kind of contradiction.
    pub kind: AnomalyType,
    /// The steps, ending with the contradiction.
    pub arguments: Vec<Argument>,
}

impl Refutation {
    /// The operations that its sentences name, without those on paths.
    pub fn named_operations(&self) -> impl Iterator<Item = u32> + '_ {
        self.arguments.iter().flat_map(|argument| argument.ops.iter().copied())
    }
}

/// One step of an argument.
#[derive(Clone, Debug)]
pub(super) struct Argument {
    /// A sentence with placeholders: `{0}`, `{1}`, ... for operations, and `{path}`.
    text: &'static str,
    ops: Vec<u32>,
    /// A chain of operations, each of which precedes the next.
    path: Vec<u32>,
}

impl Refutation {
    pub fn new(kind: AnomalyType, contradiction: Argument) -> Refutation {
        Refutation { kind, arguments: vec![contradiction] }
    }

    /// All operations that the arguments name, ascending.
    pub fn operations(&self) -> Vec<u32> {
        let mut ops: Vec<u32> =
            self.arguments.iter().flat_map(|argument| argument.ops.iter().chain(&argument.path)).copied().collect();
        ops.sort_unstable();
        ops.dedup();
        ops
    }
}

impl Argument {
    pub fn new(text: &'static str, ops: Vec<u32>) -> Argument {
        Argument { text, ops, path: Vec::new() }
    }

    pub fn along(text: &'static str, ops: Vec<u32>, path: Vec<u32>) -> Argument {
        Argument { text, ops, path }
    }

    /// No choice of reads-from relation satisfies the model.
    pub fn nothing_fits() -> Argument {
        Argument::new("Whoever wrote what was seen, what these processes did cannot be put in order.", Vec::new())
    }

    /// A write that precedes a read of another value precedes that value's write.
    pub fn before(path: Vec<u32>, from: u32) -> Argument {
        let ends = [path.first(), path.last()].into_iter().flatten().copied();
        let ops = ends.chain([from]).collect();
        Argument::along("{0} comes before {1} ({path}), which did not see it: so it comes before {2}.", ops, path)
    }

    /// A read precedes the write that replaced its value.
    pub fn after(path: Vec<u32>, read: u32) -> Argument {
        let ends = [path.first(), path.last()].into_iter().flatten().copied();
        let ops = ends.chain([read]).collect();
        let text = "{0} comes before {1} ({path}): so {2}, which saw the former, comes before the latter.";
        Argument::along(text, ops, path)
    }

    /// A read of the initial value comes before every write.
    pub fn before_first(read: u32, write: u32) -> Argument {
        Argument::new("{0} comes before {1}, because it found nothing.", vec![read, write])
    }

    /// A cycle of operations, each of which must precede the next.
    pub fn cycle(path: Vec<u32>) -> Argument {
        let text = "Each of these would have to come before the next, and all before themselves: {path}.";
        Argument::along(text, vec![], path)
    }

    /// A read returned nil although a write precedes it.
    pub fn missed(path: Vec<u32>) -> Argument {
        let ops = [path.first(), path.last()].into_iter().flatten().copied().collect();
        Argument::along("{0} comes before {1} ({path}), which found nothing all the same.", ops, path)
    }

    /// A read returned a value that was overwritten in its past.
    pub fn stale(to_overwrite: Vec<u32>, to_read: Vec<u32>) -> Argument {
        let ops = [to_overwrite.first(), to_read.first(), to_read.last()].into_iter().flatten().copied().collect();
        let text = "{0} comes before {1}, and that before {2}, which saw the former all the same: {path}.";
        let mut path = to_overwrite;
        path.extend(to_read.into_iter().skip(1));
        Argument::along(text, ops, path)
    }
}

/// Explains and draws a refutation. `indices` maps its operations to history indices.
pub(super) fn anomaly(history: &History, refutation: &Refutation, indices: &[u32]) -> Anomaly {
    let operations: Vec<Operation> = indices.iter().map(|&i| history.operations.get(i as usize)).collect();
    let mut keys: Vec<u32> = operations.iter().map(|op| op.request.key).collect();
    keys.sort_unstable();
    keys.dedup();
    let explainer = Explainer { history, operations: &operations, show_keys: keys.len() > 1 };
    let mut story = explainer.sessions();
    story.extend(refutation.arguments.iter().map(|argument| explainer.sentence(argument)));
    let names: Vec<String> = keys.iter().map(|key| history.key_name(*key)).collect();
    let location = match keys.as_slice() {
        [key] => crate::report::words::key_location(history, *key),
        _ => AnomalyLocation::Other(format!("keys {}", names.join(" and "))),
    };
    let anomaly = Anomaly::new(refutation.kind, location);
    let arrows = explainer.arrows(refutation);
    let drawing = Some(crate::report::picture::with_arrows_in(history, &anomaly.title, &operations, &arrows));
    Anomaly { story, operations, indices: indices.to_vec(), drawing, ..anomaly }
}

/// An anomaly that one sentence explains; `{0}`, `{1}`, ... in it stand for the named operations.
pub(super) fn simple_anomaly(
    history: &History,
    kind: AnomalyType,
    name: &str,
    template: &str,
    named: &[usize],
    operations: impl IntoIterator<Item = usize>,
) -> Anomaly {
    let mut indices: Vec<u32> = operations.into_iter().map(|i| i as u32).collect();
    indices.sort_unstable();
    indices.dedup();
    let operations: Vec<Operation> = indices.iter().map(|&i| history.operations.get(i as usize)).collect();
    let explainer = Explainer { history, operations: &operations, show_keys: false };
    let mut story = explainer.sessions();
    let mut sentence = template.to_string();
    for (index, i) in named.iter().enumerate() {
        let op = indices.binary_search(&(*i as u32)).unwrap_or(usize::MAX);
        sentence = sentence.replace(&format!("{{{index}}}"), &explainer.name(op as u32));
    }
    story.push(sentence);
    let key = operations.first().map_or(0, |op| op.request.key);
    let anomaly = Anomaly::named(kind, name, crate::report::words::key_location(history, key));
    let drawing = Some(crate::report::picture::with_arrows_in(history, &anomaly.title, &operations, &[]));
    Anomaly { story, operations, indices, drawing, ..anomaly }
}

struct Explainer<'a> {
    history: &'a History,
    operations: &'a [Operation],
    /// Whether there are several keys.
    show_keys: bool,
}

impl Explainer<'_> {
    /// One sentence per process, listing its operations.
    fn sessions(&self) -> Vec<String> {
        let mut processes: Vec<u32> = Vec::new();
        for op in self.operations {
            if !processes.contains(&op.process.0) {
                processes.push(op.process.0);
            }
        }
        let sentence = |process: &u32| {
            let process_ops = self.operations.iter().filter(|op| op.process.0 == *process);
            let actions: Vec<String> = process_ops.map(|op| self.describe(op)).collect();
            format!("{} {}.", client(&self.history.labels, *process), actions.join(", then "))
        };
        processes.iter().map(sentence).collect()
    }

    /// `wrote 1 to key x at 0.001000 s`.
    fn describe(&self, op: &Operation) -> String {
        let words = Words::of(self.history);
        let at = if words.has_times() { format!(" at {}", words.instant(op.sent)) } else { String::new() };
        format!("{}{}{at}", words.describe(op), self.key(op))
    }

    fn key(&self, op: &Operation) -> String {
        if !self.show_keys {
            return String::new();
        }
        let preposition = if op.request.function == Function::Write { "to" } else { "at" };
        format!(" {preposition} key {}", self.history.key_name(op.request.key))
    }

    /// `p0's write of 1`.
    fn name(&self, op: u32) -> String {
        let Some(op) = self.operations.get(op as usize) else { return String::new() };
        let request = &op.request;
        let words = Words::of(self.history);
        let what = match request.function {
            Function::Read => format!("read of {}", words.value(op.completion.result)),
            Function::Write => format!("write of {}", words.value(request.argument)),
            Function::Cas if op.completion.outcome == Outcome::Fail => {
                format!("failed compare-and-set of {}", words.value(request.expected))
            }
            _ => format!("replacement of {} by {}", words.value(request.expected), words.value(request.argument)),
        };
        format!("{}'s {what}{}", words.process(op), self.key(op))
    }

    fn sentence(&self, argument: &Argument) -> String {
        let mut text = argument.text.to_string();
        for (i, op) in argument.ops.iter().enumerate() {
            text = text.replace(&format!("{{{i}}}"), &self.name(*op));
        }
        let path: Vec<String> = argument.path.iter().map(|op| self.name(*op)).collect();
        if path.len() > 2 && argument.path != argument.ops {
            text.replace("{path}", &path.join(" → "))
        } else {
            text.replace(" ({path})", "").replace(": {path}", "").replace("{path}", &path.join(" → "))
        }
    }

    /// The steps of the contradiction that lead from one process to another.
    fn arrows(&self, refutation: &Refutation) -> Vec<(usize, usize)> {
        let Some(last) = refutation.arguments.last() else { return Vec::new() };
        let path = if last.path.is_empty() { &last.ops } else { &last.path };
        let steps = path.windows(2).map(|pair| (pair[0] as usize, pair[1] as usize));
        let process = |i: usize| self.operations.get(i).map(|op| op.process);
        steps.filter(|(a, b)| process(*a) != process(*b)).collect()
    }
}
