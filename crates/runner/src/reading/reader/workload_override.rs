//! Supports `--set workload.kind=...`: removes the settings that only the plan's original workload
//! understands, and warns about each.

use plan::Document;
use workload::Workload;

/// The settings of `[workload]` that all workloads share.
const SHARED_KEYS: [&str; 4] = [workload::KIND.key, workload::INITIAL.key, workload::PADDING.key, "mix"];

/// Removes the settings that the workload `kind` would reject, and returns a warning for each.
pub(crate) fn drop_foreign_settings(document: &mut Document, kind: &str) -> Vec<String> {
    let Some(workload) = workload::find(kind.trim().trim_matches(['"', '\''])) else { return Vec::new() };
    let foreign = foreign(document, workload);
    for path in &foreign {
        document.remove(path);
    }
    let warning = |path| format!("`{path}` of the plan means nothing to `{}`, and is left out", workload.name);
    foreign.into_iter().map(warning).collect()
}

fn foreign(document: &Document, workload: &Workload) -> Vec<String> {
    let root = document.root();
    let mut foreign = Vec::new();
    let original_kind = root.table("workload").and_then(|section| section.get::<String>("kind"));
    if original_kind.as_deref().unwrap_or(workload::WORKLOADS[0].name) == workload.name {
        // The workload is unchanged, so an unknown setting is a real mistake.
        return foreign;
    }
    if let Some(section) = root.table("workload") {
        let is_known =
            |key: &str| SHARED_KEYS.contains(&key) || workload.options.iter().any(|option| option.key == key);
        let keys = section.keys().into_iter().filter(|key| !is_known(key));
        foreign.extend(keys.map(|key| format!("workload.{key}")));
        let is_invoked = |name: &&str| workload.functions.iter().any(|function| function.name() == *name);
        let mix_is_named = workload.options.iter().any(|option| option.key == "mix");
        if section.table("mix").is_some_and(|mix| mix_is_named || !mix.keys().iter().all(is_invoked)) {
            foreign.push("workload.mix".into());
        }
    }
    if workload.name == workload::trace::TRACE.name {
        let phases = root.table("phases").map_or(Vec::new(), |phases| phases.keys());
        foreign.extend(root.table("load").map(|_| "load".to_string()));
        foreign.extend(phases.iter().filter(|key| ["warmup", "load"].contains(key)).map(|key| format!("phases.{key}")));
    }
    let models = check::Workload::find(workload.checked_as()).map_or(&[][..], |workload| workload.models);
    let model = root.table("objectives").and_then(|objectives| objectives.get::<String>("model"));
    if model.is_some_and(|model| !models.contains(&model.as_str())) {
        foreign.push("objectives.model".into());
    }
    foreign
}
