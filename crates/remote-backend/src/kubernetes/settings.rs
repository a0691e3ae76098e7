//! Reads the section `[kubernetes]`.

use plan::Table;
use plan::reference::{Section, field};

pub(super) const SECTION: Section = Section {
    path: "kubernetes",
    when: None,
    about: "The cluster of a system of the kind `kubernetes`, and what assize may start there.",
    fields: &[
        field("context", "text", "required", "the context of `kubectl`; the current one is never used"),
        field(
            "agent",
            "`true` or `false`",
            "`false`",
            "allows a pod with rights over each machine, which `kill`, `pause` and network faults need",
        ),
        field(
            "image",
            "text",
            "`\"debian:stable-slim\"`",
            "the image into which assize copies itself; it needs `bash` and `timeout`, or a shell and `nc`, and a glibc that is not older than this machine's",
        ),
        field(
            "clients",
            "number",
            "`1`, or `0` for a load that agents cannot send",
            "how many pods send the load; with `0` this machine sends it, through a pod",
        ),
    ],
};

/// Each is a connection of `kubectl`, and gets a copy of assize.
const MAX_CLIENTS: usize = 64;

/// The settings of `[kubernetes]`.
pub(super) struct KubernetesSettings {
    pub context: Option<String>,
    pub has_agent: bool,
    pub image: String,
    pub clients: Option<usize>,
}

impl KubernetesSettings {
    pub fn from_plan(plan: &Table<'_>) -> KubernetesSettings {
        let table = plan.section("kubernetes");
        let clients = table.get("clients");
        if clients.is_some_and(|clients| clients > MAX_CLIENTS) {
            table.error(
                "clients",
                format!("there may be at most {MAX_CLIENTS} pods of clients"),
                "use `client.threads`",
            );
        }
        KubernetesSettings {
            context: table.get::<String>("context").filter(|context| !context.is_empty()),
            has_agent: table.get_or_declared(SECTION.fields, "agent"),
            image: table.get_or_declared(SECTION.fields, "image"),
            clients,
        }
    }
}
