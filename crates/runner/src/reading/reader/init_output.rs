//! Finds the placeholders `{init.NAME}` of a plan. Their values are known only once the cluster is
//! formed, so only settings that are used later can have them.

use plan::Document;
use sut::{InitOutput, System};

const LATE_SETTINGS: [&str; 14] = [
    "system.after_start",
    "system.ready",
    "system.leader",
    "system.replica",
    "system.actions",
    "system.stop",
    "system.vars",
    "client.headers",
    "client.s3",
    "client.command",
    "client.options",
    "api",
    "fixture",
    "tests",
];

pub(super) fn read(document: &Document, system: &System) {
    let root = document.root();
    let info = system.info();
    // A role of this name has placeholders of its own. So has a data file, in the workload.
    if info.roles.iter().any(|role| role.name == "init")
        || !root.texts().iter().any(|it| it.contains(InitOutput::PREFIX))
    {
        return;
    }
    for (setting, text) in document.effective_plan().texts().into_iter().filter(|(it, _)| !it.starts_with("workload."))
    {
        let mut keys: Vec<&str> = setting.split(['.', '[']).collect();
        if keys.starts_with(&["system", "roles"]) && keys.len() > 3 {
            keys.drain(1..3);
        }
        let is_late = LATE_SETTINGS.iter().any(|late| keys.starts_with(&Vec::from_iter(late.split('.'))));
        for placeholder in plan::template::placeholders(&text).filter(|it| it.as_str().starts_with(InitOutput::PREFIX))
        {
            let help = match () {
                () if !document.has("system.init") => "add a command `system.init` that prints it".to_string(),
                () if document.has("load.agents") => "load agents do not get it".to_string(),
                () if !is_late => format!("it is for `{}`", LATE_SETTINGS.join("`, `")),
                () => {
                    info.init_output.require(placeholder.as_str());
                    continue;
                }
            };
            root.error(keys[0], format!("`{setting}` cannot have `{}`", placeholder.as_str()), help);
        }
    }
}
