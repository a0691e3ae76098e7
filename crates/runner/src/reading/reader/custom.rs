//! What the workload `custom` needs of the other sections. Reading a plan never starts the user's program.

use plan::{Diagnostics, Document, Table};
use workload::custom::CUSTOM;

/// Each client is a program, and the cost of the check grows exponentially with their number.
const DEFAULT_PROCESSES: &str = "4";

pub(super) fn add_defaults(document: &mut Document) -> Result<(), Diagnostics> {
    let kind = document.has("workload.kind").then(|| document.root().section("workload").get::<String>("kind"));
    if kind.flatten().as_deref() == Some(CUSTOM.name) && !document.has("client.processes") {
        document.set("client.processes", DEFAULT_PROCESSES)?;
    }
    Ok(())
}

/// Reports what keeps the plan's client from running the workload, and returns whether it can.
pub(super) fn check_client(root: &Table<'_>) -> bool {
    let client = root.section("client");
    let has_model = client.keys().contains(&"model") || client.get::<String>("kind").as_deref() == Some("python");
    if !has_model {
        let help = "write `client.kind = \"python\"` and `client.script`, or `\"stdio\"` with `command` and `model`";
        root.section("workload").error(
            "kind",
            "the workload `custom` needs a program with its operations and model",
            help,
        );
    }
    if client.get::<usize>("threads").is_some_and(|threads| threads > 1)
        || root.section("load").keys().contains(&"agents")
    {
        let message = "the workload `custom` draws from earlier results, so one thread must send all operations";
        root.section("workload").error("kind", message, "take `client.threads` and `load.agents` out");
    }
    has_model
}
