//! Reads a history as columns of 64-bit integers, which `python/assize/_tables.py` wraps as Arrow
//! arrays. -1 stands for null.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base::{NodeId, ProcessId};
use history::{ErrorKind, Function, History, NIL, OpenError, Operation, import, recorded};
use pyo3::exceptions::{PyFileNotFoundError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::PyBytes;

/// [`History`] assigns ids from 2^63 on to values that are not natural numbers. In a signed column,
/// those ids start at this offset.
const FIRST_TEXT: u64 = 1 << 62;

/// A column's name and integers. With a dictionary, the integers are positions in it.
type Column<'py> = (&'static str, Bound<'py, PyBytes>, Option<Vec<String>>);

/// Returns the columns, and whether the operations are those of registers.
#[pyfunction]
pub fn read_columns(python: Python<'_>, path: PathBuf) -> PyResult<(Vec<Column<'_>>, bool)> {
    let (history, of_registers) = open(&path).map_err(|error| if error.is_missing() { PyFileNotFoundError::new_err(error.to_string()) } else { PyValueError::new_err(error.to_string()) })?;
    let refuse = |reason: &str| Err(PyValueError::new_err(format!("{}: {reason}", path.display())));
    if !history.has_real_time() {
        return refuse("the history records no times, only the order of each process, which rows do not keep");
    }
    let table = Table { python, history: &history };
    let values = || table.operations().flat_map(|op| [value(&op), op.request.expected]).filter(|value| *value != NIL);
    let has_texts = values().any(|value| value >= 2 * FIRST_TEXT);
    if of_registers && has_texts && values().any(|value| (FIRST_TEXT..2 * FIRST_TEXT).contains(&value)) {
        return refuse("its values are texts and numbers of 2^62 or more, which do not fit one column");
    }
    Ok((table.columns(of_registers), of_registers))
}

fn open(path: &Path) -> Result<(History, bool), OpenError> {
    let path = import::find(path)?;
    let history = History::open(&path)?;
    let is_run = matches!(history.origin, history::Origin::Records(_));
    Ok((history, !is_run || recorded::is_of_registers(&path)?))
}

fn value(op: &Operation) -> u64 {
    if op.request.function == Function::Read { op.completion.result } else { op.request.argument }
}

struct Table<'a, 'py> {
    python: Python<'py>,
    history: &'a History,
}

impl<'py> Table<'_, 'py> {
    fn columns(&self, of_registers: bool) -> Vec<Column<'py>> {
        let history = self.history;
        let signed = |value: u64| match value {
            _ if !of_registers || value == NIL => NIL,
            _ if value >= 2 * FIRST_TEXT => value - FIRST_TEXT,
            _ => value,
        };
        let error = |op: &Operation| Some(op.completion.error).filter(|error| *error != ErrorKind::None);
        let node = |op: &Operation| history.has_nodes().then_some(op.node.0);
        vec![
            self.texts("process", |op| Some(op.process.0), |process| history.process_name(ProcessId(process)).into()),
            self.texts("f", |op| Some(op.request.function), |function| function.to_string()),
            self.texts("key", |op| Some(op.request.key), |key| history.key_name(key)),
            self.numbers("value", |op| signed(value(op))),
            self.numbers("expected", |op| signed(op.request.expected)),
            self.numbers("sent", |op| op.sent.0),
            self.numbers("done", |op| op.done.0),
            self.texts("outcome", |op| Some(op.completion.outcome), |outcome| outcome.to_string()),
            self.texts("error", error, |error| error.to_string()),
            self.numbers("due", |op| op.due.0),
            self.texts("node", node, |node| NodeId(node).to_string()),
            self.texts("phase", |op| Some(op.phase), |phase| phase.to_string()),
            self.numbers("size", |op| op.request.size.into()),
        ]
    }

    fn operations(&self) -> impl Iterator<Item = Operation> {
        self.history.iter().chain(self.history.never_sent.iter())
    }

    fn numbers(&self, name: &'static str, mut field: impl FnMut(&Operation) -> u64) -> Column<'py> {
        let bytes: Vec<u8> = self.operations().flat_map(|op| field(&op).to_ne_bytes()).collect();
        (name, PyBytes::new(self.python, &bytes), None)
    }

    fn texts<T: Ord + Copy>(
        &self,
        name: &'static str,
        field: impl Fn(&Operation) -> Option<T>,
        show: impl Fn(T) -> String,
    ) -> Column<'py> {
        let mut positions = BTreeMap::new();
let mut dictionary = Vec::new();
        let (_, bytes, _) = self.numbers(name, |op| {
            let Some(value) = field(op) else { return NIL };
            *positions.entry(value).or_insert_with(|| {
                dictionary.push(show(value));
                dictionary.len() as u64 - 1
            })
        });
        (name, bytes, Some(dictionary))
    }
}
