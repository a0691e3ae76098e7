//! Verifies a witness against a model weaker than linearizability, by trying all orders. The models
//! are sequential consistency (Lamport, 1979), PRAM (Lipton & Sandberg, 1988), causal consistency,
//! memory and convergence (Bouajjani et al., 2017, definitions 1 to 3), and the session guarantees
//! (Terry et al., 1994).
//!
//! Removing operations that no remaining one read from keeps a valid history valid. So a witness
//! refutes the whole history if every value that it read was written in it, and nowhere else.

use std::collections::{BTreeMap, HashSet};

use history::{Columns, Function, NIL, Outcome};

const MAX_OPERATIONS: usize = 24;
/// The total number of steps of all searches.
const MAX_STEPS: usize = 200_000;

/// Whether these operations (ascending) contradict the model by themselves. `None`: they do not
/// suffice to decide, or the search takes too long. Linear in the history, plus a bounded search.
pub fn contradicts(columns: &Columns, model: &str, witness: &[u32]) -> Option<bool> {
    let ops = operations(columns, witness);
    if ops.len() > MAX_OPERATIONS {
        return None;
    }
    let mut history = WitnessHistory { sources: Vec::new(), steps: MAX_STEPS, ops };
    for at in 0..history.ops.len() {
        match history.source(columns, at) {
            Source::Unwritten => return Some(true),
            Source::Ambiguous => return None,
            Source::Known(source) => history.sources.push(source),
        }
    }
    let holds = history.satisfies(model)?;
    (history.steps > 0).then_some(!holds)
}

/// An operation that took effect.
struct Op {
    index: u32,
    session: (u32, u32),
    key: u32,
    reads: Option<u64>,
    writes_value: Option<u64>,
    /// It is a failed compare-and-set, which observed only what the value was not.
    is_failed_cas: bool,
    unknown: bool,
}

/// The effective operations. An unknown one counts if it was seen, and ends its session.
fn operations(columns: &Columns, witness: &[u32]) -> Vec<Op> {
    let mut incarnations: BTreeMap<u32, u32> = BTreeMap::new();
    let mut ops = Vec::new();
    for index in 0..witness.last().map_or(0, |last| last + 1) {
        let operation = columns.get(index as usize);
        let incarnation = incarnations.entry(operation.process.0).or_default();
        let session = (operation.process.0, *incarnation);
        let unknown = operation.completion.outcome == Outcome::Info;
        *incarnation += u32::from(unknown);
        let request = &operation.request;
        let completion = &operation.completion;
        let (reads, writes_value, is_failed_cas) = match (request.function, completion.outcome) {
            (Function::Read, Outcome::Ok) => (Some(completion.result), None, false),
            (Function::Write, Outcome::Ok | Outcome::Info) => (None, Some(request.argument), false),
            (Function::Cas, Outcome::Ok | Outcome::Info) => (Some(request.expected), Some(request.argument), false),
            (Function::Cas, Outcome::Fail) => (None, None, true),
            _ => continue,
        };
        if witness.binary_search(&index).is_ok() {
            ops.push(Op { index, session, key: request.key, reads, writes_value, is_failed_cas, unknown });
        }
    }
    let seen = |op: &Op| {
        ops.iter().any(|other| other.index != op.index && other.key == op.key && other.reads == op.writes_value)
    };
    let happened: Vec<bool> = ops.iter().map(|op| !op.unknown || seen(op)).collect();
    ops.into_iter().zip(happened).filter(|(_, happened)| *happened).map(|(op, _)| op).collect()
}

/// The writer of the value that an operation observed.
enum Source {
    /// An operation of the witness; `None` if it read nothing, or the initial value.
    Known(Option<usize>),
    Unwritten,
    Ambiguous,
}

struct WitnessHistory {
    ops: Vec<Op>,
    sources: Vec<Option<usize>>,
    steps: usize,
}

type Matrix = Vec<Vec<bool>>;

impl WitnessHistory {
    fn source(&self, columns: &Columns, at: usize) -> Source {
        let op = &self.ops[at];
        let Some(value) = op.reads else {
            return if op.is_failed_cas { Source::Ambiguous } else { Source::Known(None) };
        };
        let writes = |i: &u32| {
            let at = *i as usize;
            columns.key[at] == op.key
                && *i != op.index
                && columns.function[at].is_mutation()
                && columns.outcome[at] != Outcome::Fail
                && columns.argument[at] == value
        };
        let mut writers = (0..columns.len() as u32).filter(writes);
        match (writers.next(), writers.next()) {
            (None, _) if value == NIL => Source::Known(None),
            (None, _) => Source::Unwritten,
            (Some(writer), None) if value != NIL => {
                let index = self.ops.iter().position(|other| other.index == writer);
                index.map_or(Source::Ambiguous, |index| Source::Known(Some(index)))
            }
            _ => Source::Ambiguous,
        }
    }

    /// Whether the model holds; `None` for an unknown model.
    fn satisfies(&mut self, model: &str) -> Option<bool> {
        let all: Vec<usize> = (0..self.ops.len()).collect();
        let order = self.matrix(|history, a, b| history.precedes(a, b));
        let causes = closure(self.matrix(|history, a, b| history.precedes(a, b) || history.sources[b] == Some(a)));
        let acyclic = all.iter().all(|op| !causes[*op][*op]);
        let past = |op: usize| all.iter().copied().filter(|i| causes[*i][op] || *i == op).collect::<Vec<usize>>();
        Some(match model {
            "sequential" => self.fits(&all, &order, |_| true),
            "pram" => all.iter().all(|op_index| {
                let in_session = self.session_of(*op_index);
                let view_ops: Vec<usize> =
                    all.iter().copied().filter(|i| in_session[*i] || self.ops[*i].writes_value.is_some()).collect();
                self.fits(&view_ops, &order, |i| in_session[i])
            }),
            "causal" => acyclic && all.iter().all(|op| self.fits(&past(*op), &causes, |i| i == *op)),
            "causal-memory" => {
                acyclic
                    && all.iter().all(|op| {
                        let in_session = self.session_of(*op);
                        self.fits(&past(*op), &causes, |i| in_session[i])
                    })
            }
            "causal-convergence" => acyclic && self.converges(&causes, &mut Vec::new()),
            "read-your-writes" | "monotonic-reads" | "monotonic-writes" | "writes-follow-reads" => {
                self.has_views(model)
            }
            _ => return None,
        })
    }

    fn matrix(&self, related: impl Fn(&WitnessHistory, usize, usize) -> bool) -> Matrix {
        let count = self.ops.len();
        (0..count).map(|a| (0..count).map(|b| related(self, a, b)).collect()).collect()
    }

    fn precedes(&self, a: usize, b: usize) -> bool {
        a < b && self.ops[a].session == self.ops[b].session
    }

    fn session_of(&self, op: usize) -> Vec<bool> {
        self.ops.iter().map(|other| other.session == self.ops[op].session).collect()
    }

    /// Whether some order of `subset` that respects `before` explains the reads in `scope`.
    fn fits(&mut self, subset: &[usize], before: &Matrix, scope: impl Fn(usize) -> bool) -> bool {
        let mut visited: HashSet<(u32, BTreeMap<u32, u64>)> = HashSet::new();
        let mut stack = vec![(0u32, BTreeMap::new())];
        while let Some((scheduled, registers)) = stack.pop() {
            let remaining: Vec<usize> = subset.iter().copied().filter(|op| scheduled >> op & 1 == 0).collect();
            if remaining.is_empty() {
                return true;
            }
            for op in remaining.iter().copied().filter(|op| !remaining.iter().any(|other| before[*other][*op])) {
                let Op { key, reads, writes_value, .. } = &self.ops[op];
                self.steps = self.steps.saturating_sub(1);
                let fits = reads.is_none_or(|value| registers.get(key).copied().unwrap_or(NIL) == value);
                if self.steps == 0 || scope(op) && !fits {
                    continue;
                }
                let mut registers: BTreeMap<u32, u64> = registers.clone();
                writes_value.map(|value| registers.insert(*key, value));
                if visited.insert((scheduled | 1 << op, registers.clone())) {
                    stack.push((scheduled | 1 << op, registers));
                }
            }
        }
        false
    }

    /// Whether one global order explains each read from its causal past.
    fn converges(&mut self, causes: &Matrix, order: &mut Vec<usize>) -> bool {
        if order.len() == self.ops.len() {
            return true;
        }
        for op in 0..self.ops.len() {
            let ready = !order.contains(&op) && (0..self.ops.len()).all(|i| !causes[i][op] || order.contains(&i));
            let is_visible_write = |i: &&usize| {
                causes[**i][op] && self.ops[**i].key == self.ops[op].key && self.ops[**i].writes_value.is_some()
            };
            let visible_value =
                order.iter().rev().find(is_visible_write).and_then(|i| self.ops[*i].writes_value).unwrap_or(NIL);
            self.steps = self.steps.saturating_sub(1);
            if self.steps == 0 || !ready || self.ops[op].reads.is_some_and(|value| value != visible_value) {
                continue;
            }
            order.push(op);
            if self.converges(causes, order) {
                return true;
            }
            order.pop();
        }
        false
    }

    /// Whether each process can order the writes so that it always read the latest visible one.
    fn has_views(&mut self, model: &str) -> bool {
        let writes = |history: &WitnessHistory, i: usize| history.ops[i].writes_value.is_some();
        let needed = closure(self.matrix(|history, a, b| match model {
            "monotonic-writes" => history.precedes(a, b) && writes(history, a) && writes(history, b),
            "writes-follow-reads" => {
                let read = |i: usize| history.sources[i] == Some(a) && (history.precedes(i, b) || i == b);
                writes(history, b) && (0..history.ops.len()).any(read)
            }
            _ => false,
        }));
        let all = 0..self.ops.len();
        all.clone().all(|op| !needed[op][op])
            && all.clone().all(|reader| {
                let sees: Vec<Option<Vec<bool>>> =
                    all.clone().map(|read| self.visible(model, &needed, reader, read)).collect();
                self.view(&needed, &sees, self.ops[reader].key, &mut Vec::new())
            })
    }

    /// The writes visible to `read`, if it has the same session and key as `other`.
    fn visible(&self, model: &str, needed: &Matrix, other: usize, read: usize) -> Option<Vec<bool>> {
        let read_op = &self.ops[read];
        let other_op = &self.ops[other];
        if read_op.reads.is_none() || read_op.session != other_op.session || read_op.key != other_op.key {
            return None;
        }
        let directly_visible: Vec<usize> = match model {
            "read-your-writes" => {
                let is_own_write = |i: &usize| self.precedes(*i, read) && self.ops[*i].writes_value.is_some();
                (0..self.ops.len()).filter(is_own_write).chain(self.sources[read]).collect()
            }
            _ => (0..=read).filter(|i| *i == read || self.precedes(*i, read)).filter_map(|i| self.sources[i]).collect(),
        };
        let all = 0..self.ops.len();
        Some(
            all.map(|i| directly_visible.contains(&i) || directly_visible.iter().any(|seen| needed[i][*seen]))
                .collect(),
        )
    }

    fn view(&mut self, needed: &Matrix, sees: &[Option<Vec<bool>>], key: u32, order: &mut Vec<usize>) -> bool {
        let writes: Vec<usize> =
            (0..self.ops.len()).filter(|i| self.ops[*i].key == key && self.ops[*i].writes_value.is_some()).collect();
        if order.len() == writes.len() {
            // Compare writes, not values: a compare-and-set from 2 to 2 cannot see itself.
            return sees.iter().zip(&self.sources).all(|(sees, source)| {
                let latest = sees.as_ref().map(|sees| order.iter().rev().find(|write| sees[**write]));
                latest.is_none_or(|latest| latest.copied() == *source)
            });
        }
        for op in writes.iter().copied() {
            let must_precede = |i: &usize| needed[*i][op] || self.precedes(*i, op);
            let ready = !order.contains(&op) && writes.iter().filter(|i| must_precede(i)).all(|i| order.contains(i));
            self.steps = self.steps.saturating_sub(1);
            if self.steps == 0 || !ready {
                continue;
            }
            order.push(op);
            if self.view(needed, sees, key, order) {
                return true;
            }
            order.pop();
        }
        false
    }
}

fn closure(mut related: Matrix) -> Matrix {
    for by in 0..related.len() {
        let successors = related[by].clone();
        for row in related.iter_mut().filter(|row| row[by]) {
            row.iter_mut().zip(&successors).for_each(|(one, other)| *one |= other);
        }
    }
    related
}
