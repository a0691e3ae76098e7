//! Another workload for a plan: `--set workload.kind=set`. What the plan says for its own workload
//! alone is left out, and told.

use plan::Document;
use workload::Workload;

/// Settings of `[workload]` that none of the workloads has for itself.
const OF_ALL: [&str; 3] = [workload::KIND.key, workload::INITIAL.key, "mix"];

/// Takes out what would be a mistake with the workload of this name. Says what.
pub fn to_workload(document: &mut Document, kind: &str) -> Vec<String> {
    let Some(workload) = workload::find(kind.trim().trim_matches(['"', '\''])) else { return Vec::new() };
    let strange = strange(document, workload);
    for path in &strange {
        document.remove(path);
    }
    let told = |path| format!("`{path}` of the plan means nothing to `{}`, and is left out", workload.name);
    strange.into_iter().map(told).collect()
}

fn strange(document: &Document, workload: &Workload) -> Vec<String> {
    let root = document.root();
    let mut strange = Vec::new();
    let own = root.table("workload").and_then(|section| section.get::<String>("kind"));
    if own.as_deref().unwrap_or(workload::WORKLOADS[0].name) == workload.name {
        // What it does not know then is a mistake.
        return strange;
    }
    if let Some(section) = root.table("workload") {
        let known = |key: &str| OF_ALL.contains(&key) || workload.options.iter().any(|option| option.key == key);
        let keys = section.keys().into_iter().filter(|key| !known(key));
        strange.extend(keys.map(|key| format!("workload.{key}")));
        let asked = |name: &&str| workload.functions.iter().any(|function| function.name() == *name);
        let mix_is_named = workload.options.iter().any(|option| option.key == "mix");
        if section.table("mix").is_some_and(|mix| mix_is_named || !mix.keys().iter().all(asked)) {
            strange.push("workload.mix".into());
        }
    }
    if workload.name == workload::trace::TRACE.name {
        let phases = root.table("phases").map_or(Vec::new(), |phases| phases.keys());
        strange.extend(root.table("load").map(|_| "load".to_string()));
        strange.extend(phases.iter().filter(|key| ["warmup", "load"].contains(key)).map(|key| format!("phases.{key}")));
    }
    let models = check::Workload::find(workload.judged_as()).map_or(&[][..], |workload| workload.models);
    let model = root.table("objectives").and_then(|objectives| objectives.get::<String>("model"));
    if model.is_some_and(|model| !models.contains(&model.as_str())) {
        strange.push("objectives.model".into());
    }
    strange
}
