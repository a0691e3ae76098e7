//! The scope rules: what an audit may touch. A plan that asks for more is refused before a byte is
//! sent.
//!
//! An audit connects only to the client ports of nodes that its run has started. Of a system that
//! runs already, it runs only the checks with [`Check::on_endpoints`](crate::Check), only if the
//! plan permits that, and only on keys and identities of its own.

use plan::{Document, Table};
use runner::RunPlan;
use sut::{Launch, RunError, Site, System};

use crate::audit_plan::AuditPlan;
use crate::checks::CHECKS;
use crate::settings::Security;

/// The testbeds whose nodes are processes of this machine, in real time.
const TESTBEDS: [&str; 3] = ["loopback", "namespaces", "auto"];

/// The settings of `[security]` that go with `system.endpoints`.
const FOR_ENDPOINTS: [&str; 7] = ["permitted", "checks", "skip", "accept", "access", "client_certificates", "expired"];

/// The sections that go with `system.endpoints`. The load and its objectives are ignored.
const SECTIONS_FOR_ENDPOINTS: [&str; 10] =
    ["system", "client", "workload", "load", "phases", "objectives", "check", "recovery", "tasks", "security"];

const OWN_KEYS_ONLY: &str =
    "on a system that runs already, an audit changes only keys and identities that it has created";
const START_IT: &str = "take it out, or let the plan start the system (`system.kind = \"command\"`)";

/// Applies the rules for `system.endpoints`. It comes before the reader, which resolves host names,
/// so the endpoints of a plan that is refused are replaced.
pub fn restrict_endpoints(document: &mut Document) {
    if !document.has("system.endpoints") {
        return;
    }
    if !are_endpoints_permitted(&document.root()) {
        document.edit_strings(&mut |setting, _, text| {
            if setting.starts_with("system.endpoints") {
                *text = "127.0.0.1:0".into();
            }
        });
    }
    document.remove("load");
    document.set("load", "{ profile = 'steps', steps = ['0/s'], every = '1s' }").expect("the override is valid");
}

fn are_endpoints_permitted(root: &Table<'_>) -> bool {
    let system = root.section("system");
    let security = root.section("security");
    let is_range = |endpoint: &&str| {
        let address = endpoint.rsplit("://").next().unwrap_or(endpoint).trim_end_matches('/');
        address.contains(['/', '*', ',']) || address.contains('-') && !address.contains(char::is_alphabetic)
    };
    let endpoints: Vec<String> = system.get("endpoints").unwrap_or_default();
    if let Some(range) = endpoints.iter().map(String::as_str).find(is_range) {
        system.error(
            "endpoints",
            format!("`{range}` is not the address of one node"),
            "an audit takes no address ranges",
        );
        return false;
    }
    let is_permitted = security.get("permitted") == Some(true);
    if !is_permitted {
        let help = "if it is yours to test, set `security.permitted = true`";
        system.error("endpoints", "this run did not start the system, so it may not audit it", help);
    }
    let sections = root.keys().into_iter().filter(|key| root.is_nested(key) && !SECTIONS_FOR_ENDPOINTS.contains(key));
    let settings = security.keys().into_iter().filter(|key| !FOR_ENDPOINTS.contains(key));
    let refused: Vec<_> = sections.map(|key| (root, key)).chain(settings.map(|key| (&security, key))).collect();
    for (table, key) in &refused {
        table.error(key, format!("an audit of a system that runs already takes no `{key}`"), START_IT);
    }
    is_permitted && refused.is_empty()
}

/// Reports the checks and commands that may not be used on a system that runs already.
pub fn check_endpoint_settings(table: &Table<'_>, security: &Security) {
    let is_listed = |name| security.checks.as_ref().is_some_and(|checks| checks.contains(&name));
    for check in CHECKS.iter().filter(|check| !check.on_endpoints && is_listed(check.name)) {
        table.error("checks", format!("`{}` runs only on nodes that the run has started", check.name), START_IT);
    }
    let Some(access) = &security.access else { return };
    let table = table.section("access");
    let grants = access.grant.iter().map(|command| ("grant", command));
    let commands = [("create", &access.create), ("revoke", &access.revoke), ("remove", &access.remove)];
    for (key, command) in commands.into_iter().chain(grants) {
        let needed = if key == "grant" { &["{user}", "{keys}"][..] } else { &["{user}"] };
        if let Some(missing) = command.as_ref().and_then(|command| needed.iter().find(|it| !command.contains(**it))) {
            table.error(key, format!("`{key}` does not name `{missing}`"), OWN_KEYS_ONLY);
        }
    }
    if access.create.is_some() && access.remove.is_none() {
        table.error("remove", "nothing removes the identities that the audit creates", "add the command `remove`");
    }
}

/// Refuses a client that could change other people's data on a system that runs already. The
/// drivers of Redis and PostgreSQL check their own templates.
pub fn check_endpoint_client(plan: &AuditPlan<'_>, run: &RunPlan) -> Result<(), RunError> {
    let without_key = |setting: &&String| {
        let function = setting.strip_suffix(".request").filter(|it| it.starts_with("client."));
        let writes = function.filter(|it| !matches!(*it, "client.get" | "client.read"));
        writes.is_some_and(|it| !plan.texts_in(&format!("{it}.")).any(|text| text.contains("{key}")))
    };
    let reason = match plan.texts.keys().find(without_key) {
        Some(setting) => format!("`{setting}` names no `{{key}}`"),
        None if !run.load.generator.steps().is_empty() => "a scenario has no keys of its own".into(),
        None if !plan.has_standard_client() => "the clients are programs".into(),
        None => return Ok(()),
    };
    Err(RunError::Unavailable(format!("{OWN_KEYS_ONLY}, and {reason}")))
}

/// Whether the system ran before the audit.
pub fn is_attached(system: &System) -> bool {
    matches!(system.info().launch, Launch::Attached(_))
}

/// Refuses testbeds whose nodes an audit cannot observe.
pub fn check_testbed(plan: &RunPlan) -> Result<(), RunError> {
    if TESTBEDS.contains(&plan.backend.name) && plan.system.transport() == sut::Transport::Sockets {
        return Ok(());
    }
    let hint = "it needs processes with sockets on this machine: `--set testbed=auto`";
    Err(RunError::Unavailable(format!("an audit cannot run on testbed `{}`; {hint}", plan.backend.name)))
}

/// Refuses a client that would also connect to something that is no node of the plan.
pub fn check_addresses(system: &System, site: &Site) -> Result<(), RunError> {
    let is_plan_node = |address: &std::net::SocketAddr| {
        site.layout
            .nodes
            .iter()
            .any(|node| node.ip == address.ip() && node.ports.values().any(|it| *it == address.port()))
    };
    match system.driver.extra_endpoints(&system.servers(site)).iter().find(|address| !is_plan_node(address)) {
        Some(address) => Err(RunError::Unavailable(format!(
            "the client would connect to {address}, which this run has not started; take it out of `[client]`"
        ))),
        None => Ok(()),
    }
}
