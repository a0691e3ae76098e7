//! The workloads `register` and `cas-register`, on one key or many.

use std::collections::BTreeMap;

use crate::consistency::bound;
use crate::consistency::model::{LINEARIZABLE, Model, NAMES, check};
use crate::report::Report;
use history::History;
use history::event::{Event, Events};
use history::register::{from_events_with, is_keyed};
use history::verdicts::Options;

use super::{CheckError, CheckRequest, INITIAL_SETTING, Workload, observed, unread};

pub(super) const REGISTER: Workload = Workload {
    name: "register",
    aliases: &[],
    summary: "`read` and `write` of one value, or of one for each key",
    models: NAMES,
    settings: SETTINGS,
    decide,
};

pub(super) const CAS_REGISTER: Workload = Workload {
    name: "cas-register",
    aliases: &[],
    summary: "registers with `cas` of `[old new]`",
    models: NAMES,
    settings: SETTINGS,
    decide,
};

/// The setting that says whether a pair is `[key value]` or just a value.
pub(super) const TUPLES: &str = "tuples";

const SETTINGS: &[(&str, &str)] = &[
    INITIAL_SETTING,
    (
        TUPLES,
        "`keys` if a list of two is a key and its value, `values` if it is a value; inferred from the history by default",
    ),
    ("max-staleness", "for `bounded-staleness`: how old a read may be, as `250ms`"),
    ("max-versions", "for `bounded-staleness`: how many writes a read may have missed"),
];

fn decide(events: &Events, model: &str, request: &CheckRequest) -> Result<Report, CheckError> {
    let history = register_history(events, &request.settings)?;
    let model = Model::find(model).unwrap_or(&LINEARIZABLE);
    let staleness = bound(&request.settings).map_err(CheckError::Unsupported)?;
    let initial = request.initial().cloned();
    let report = check(&history, model, &Options { staleness, initial, ..request.options.clone() });
    let report = report.unless_unobserved(|| observed::registers(&history.operations));
    Ok(request.unless_unread(report, || unread::registers(&history.operations)))
}

/// Converts events to a register history, honouring the setting `tuples`.
pub(crate) fn register_history(events: &Events, settings: &BTreeMap<String, String>) -> Result<History, CheckError> {
    let keyed = match settings.get(TUPLES).map(String::as_str) {
        None => is_keyed(events),
        Some("keys") => true,
        Some("values") => false,
        Some(other) => {
            return Err(CheckError::Unsupported(format!("`tuples` expects `keys` or `values`, not `{other}`")));
        }
    };
    Ok(from_events_with(events, keyed)?)
}

/// The note for a history whose values are all pairs and were not taken as `[key value]`.
pub(super) fn remark(events: &Events) -> Option<String> {
    let mut values =
        events.iter().filter(|event| event.function() != "cas").map(Event::value).filter(|value| !value.is_nil());
    let first = values.next()?;
    let all_tuples = first.tuple::<2>().is_some() && values.all(|value| value.tuple::<2>().is_some());
    let has_key_field = || events.iter().any(|event| !event.key().is_nil());
    (all_tuples && !is_keyed(events) && !has_key_field()).then(|| {
        format!(
            "`{first}` is taken for a value, as reads name no key; `--set {TUPLES}=keys` takes it for `[key value]`"
        )
    })
}
