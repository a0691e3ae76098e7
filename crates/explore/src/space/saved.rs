//! Reads the case of a plan that is a saved failure.

use std::collections::BTreeMap;
use std::time::Duration;

use plan::{EffectivePlan, FromValue, Table};
use virtual_backend::versions;

use super::millis;
use crate::case::{Case, DrawnFault, DrawnMove, DrawnStep, FIRST_TRIAL, Failpoint};
use crate::kinds::{self, FaultOptions};
use crate::test_hold::TestHold;
use crate::thread_order::DrawnOrder;

/// The keys of a fault that are not among its options.
const OWN_KEYS: [&str; 12] = [
    "at",
    "lasts",
    "kind",
    "from_start",
    "functions",
    "before",
    "after",
    "nth",
    "matching",
    "pattern",
    "following",
    "optional",
];

/// `None` unless a search has saved these settings.
pub(super) fn read(settings: &EffectivePlan) -> Option<Case> {
    let document = settings.document();
    let root = document.root();
    // A search in real time stores no versions.
    let is_saved_pair = settings.has("api.pairs") && (settings.has("api.text") || forbids_learning(&root));
    if !settings.has(versions::SETTING) && !is_saved_pair {
        return None;
    }
    let mut literals = settings.values();
    literals.extend(settings.texts().into_iter().map(|(path, text)| (path, text.literal())));
    let entries = root.section("faults").tables("at");
    let mut case = Case {
        seed: root.get("seed")?,
        faults: entries.iter().map(|entry| fault(entry, &literals)).collect::<Option<_>>()?,
        test_hold: root.section("virtual").table("test_hold").map(|hold| TestHold::from_plan(&hold)),
        thread_order: root.section("virtual").table("thread_order").map(|order| DrawnOrder::from_plan(&order)),
        takes_shortcuts: root.section("virtual").get("shortcuts") == Some(true),
        uses_saved_start: root.section("virtual").get("saved_start") == Some(true),
        ..Case::default()
    };
    for entry in root.section("faults").tables("moves") {
        add_move(&mut case, &entry, &literals)?;
    }
    // A search shortens this for a short load, and the run would then end earlier than the saved one.
    if let Some(recover) = root.section("faults").get("recover") {
        case.set_recover_ms(millis(recover));
    }
    add_api_operations(&mut case, &root.section("api"));
    // The other runs of the search get a shorter load.
    if case.names_operations()
        && let Some(load) = root.section("phases").get("load")
    {
        case.set_load_ms(millis(load));
    }
    case.sort_faults();
    Some(case)
}

/// Each saved failure of the workload `api` does.
pub(super) fn forbids_learning(root: &Table<'_>) -> bool {
    root.section("api").get("learn") == Some(false)
}

fn add_api_operations(case: &mut Case, api: &Table<'_>) {
    if let Some(pairs) = api.unexpanded().get::<Vec<Vec<String>>>("pairs") {
        case.set_pairs(&pairs);
    }
    if let Some(trial) = api.unexpanded().get::<String>("trial") {
        case.settings.insert(FIRST_TRIAL.into(), plan::toml_text::string(&trial));
    }
    let calls = api.section("calls");
    for key in calls.keys() {
        let names: Vec<String> = calls.unexpanded().get(key).unwrap_or_default();
        case.settings.insert(format!("api.calls.{key}"), serde_json::Value::from(names).to_string());
    }
}

/// `None` if it has a step that no search writes.
fn add_move(case: &mut Case, entry: &Table<'_>, literals: &BTreeMap<String, String>) -> Option<()> {
    let tables = entry.tables("steps");
    let steps = tables.iter().map(|table| step(table, &mut case.faults, literals)).collect::<Option<_>>()?;
    case.sequence.push(DrawnMove {
        name: entry.get("name")?,
        roles: entry.get("roles")?,
        leader: entry.get("leader"),
        steps,
    });
    Some(())
}

fn step(table: &Table<'_>, faults: &mut Vec<DrawnFault>, literals: &BTreeMap<String, String>) -> Option<DrawnStep> {
    let literal = |key: &str| literals.get(&format!("{}.{key}", table.path()));
    if let Some(kind) = table.get::<String>("heal") {
        let is_meant = |it: &DrawnFault| it.kind.name() == kind && it.options.get("target") == literal("target");
        faults.iter().rposition(is_meant).map(DrawnStep::Heal)
    } else if let Some(event) = table.get("wait") {
        let options = ["count", "target"].into_iter().filter_map(|key| Some((key.into(), literal(key)?.clone())));
        Some(DrawnStep::Wait { event, limit_ms: millis(table.get("within")?), options: options.collect() })
    } else if let Some(span) = table.get("sleep") {
        Some(DrawnStep::Sleep(millis(span)))
    } else if let Some(access) = table.get("clients") {
        Some(DrawnStep::Clients(access))
    } else if literal("lasts").is_none() {
        faults.push(fault(table, literals)?);
        Some(DrawnStep::Begin(faults.len() - 1))
    } else {
        None
    }
}

fn fault(entry: &Table<'_>, literals: &BTreeMap<String, String>) -> Option<DrawnFault> {
    let kind = kinds::find(&entry.get::<String>("kind")?)?;
    let at: Duration = entry.get("at").unwrap_or_default();
    let mut options = FaultOptions::new();
    let point = failpoint(entry);
    // On a link, these choose a call.
    let is_option = |key: &&str| !OWN_KEYS.contains(key) || (point.is_none() && ["nth", "matching"].contains(key));
    for key in entry.keys().into_iter().filter(is_option) {
        options.insert(key.into(), literals.get(&format!("{}.{key}", entry.path()))?.clone());
    }
    Some(DrawnFault {
        options,
        trigger: point.map(|point| (point, entry.get("nth").unwrap_or(1))),
        from_start: entry.get("from_start") == Some(true),
        functions: entry.get("functions").unwrap_or_default(),
        ..DrawnFault::new(kind, millis(at), millis(entry.get("lasts").unwrap_or_default()))
    })
}

fn failpoint(entry: &Table<'_>) -> Option<Failpoint> {
    let before: Option<String> = entry.get("before");
    Some(Failpoint {
        before: before.is_some(),
        event: before.or_else(|| entry.get("after"))?,
        matching: entry.get("matching").or_else(|| entry.get("pattern")).unwrap_or_default(),
        following: entry.get("following"),
    })
}
