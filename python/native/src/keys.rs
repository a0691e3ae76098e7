//! Checks one key of a register history at a time.
//!
//! The operations come as JSON Lines, so the parser that reads a file on one machine also decides
//! here what is malformed.

use std::collections::BTreeMap;

use check::consistency::model::{self, Model};
use history::verdicts::{Options, Verdict};
use history::{ErrorKind, Function, History, Origin, Outcome};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

const NOT_SPLITTABLE: &str =
    "every operation needs a `key`, the times `sent` and `done`, and natural numbers as times and values";

/// Checks keys against one model.
#[pyclass(frozen)]
pub struct KeyChecker {
    model: &'static Model,
    options: Options,
}

/// The verdict of one key. The flags are for the rules that hold for the whole history.
#[derive(Default, IntoPyObject)]
struct KeyVerdict {
    verdict: &'static str,
    operations: usize,
    reason: Option<String>,
    counterexample: Option<String>,
    any_ok: bool,
    any_read: bool,
    any_observed: bool,
}

#[pymethods]
impl KeyChecker {
    #[new]
    fn new(model: &str, settings: BTreeMap<String, String>) -> PyResult<KeyChecker> {
        let model = Model::find(model).ok_or_else(|| PyValueError::new_err(format!("there is no model `{model}`")))?;
        let staleness = check::consistency::bound(&settings).map_err(PyValueError::new_err)?;
        let initial = settings.get("initial").cloned();
        Ok(KeyChecker { model, options: Options { staleness, initial, recheck: true, ..Options::default() } })
    }

    fn check(&self, python: Python<'_>, key: &str, lines: &[u8]) -> KeyVerdict {
        python.detach(|| match parse(key, lines) {
            Ok(history) => self.verdict(&history),
            Err(reason) => KeyVerdict { verdict: "malformed", reason: Some(reason), ..KeyVerdict::default() },
        })
    }
}

impl KeyChecker {
    fn verdict(&self, history: &History) -> KeyVerdict {
        let report = model::check(history, self.model, &self.options);
        let anomaly = report.anomalies.first().filter(|_| report.verdict == Verdict::Invalid);
        let columns = &history.operations;
        let observed = |at: usize| match columns.function[at] {
            Function::Read => columns.outcome[at] == Outcome::Ok,
            Function::Cas => columns.outcome[at] == Outcome::Ok || columns.error[at] == ErrorKind::Precondition,
            _ => false,
        };
        KeyVerdict {
            verdict: report.verdict.name(),
            operations: history.len(),
            reason: match &report.verdict {
                Verdict::Unknown { reason, .. } => Some(reason.clone()),
                _ => anomaly.map(|anomaly| anomaly.title.clone()),
            },
            counterexample: anomaly.map(|anomaly| anomaly.story.join("\n")),
            any_ok: columns.outcome.contains(&Outcome::Ok),
            any_read: columns.function.contains(&Function::Read),
            any_observed: (0..columns.len()).any(observed),
        }
    }
}

fn parse(key: &str, lines: &[u8]) -> Result<History, String> {
    let text = str::from_utf8(lines).map_err(|_| "an operation is not UTF-8".to_string())?;
    let mut history = history::jsonl::parse(text).map_err(|error| {
        let line = text.lines().nth(error.line.saturating_sub(1)).unwrap_or_default();
        format!("{}, in {}", error.message, history::excerpt(line))
    })?;
    // Other operations are read as events, whose order depends on the order of the lines.
    if history.origin != Origin::JsonLines {
        return Err(NOT_SPLITTABLE.to_string());
    }
    history.operations.key.fill(0);
    history.key_names = vec![key.to_string()];
    Ok(history)
}
