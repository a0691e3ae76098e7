//! Decides whether the nodes of `auto` share one network with the clients.
//!
//! Many servers listen on 127.0.0.1 unless they are told otherwise, and many tools connect there. A command that gets
//! a port but no address can only work if all programs have the same loopback device.

use runner::RunPlan;

/// The settings of `[system]` that together tell a node where to listen.
const OF_NODES: [&str; 6] = ["start", "first_start", "setup", "env", "files", "vars"];
/// The sections whose other settings may be commands beside the clients.
const WITH_COMMANDS: [&str; 4] = ["system", "fixture", "tests", "client"];
const ADDRESS_PLACEHOLDERS: [&str; 3] = ["ip", "addr", "peers"];

pub(crate) fn is_needed(plan: &RunPlan) -> bool {
    let needs_links = plan.schedule.faults.iter().any(|fault| crate::support::needs_links(fault, &plan.system))
        || plan.schedule.regions.is_some()
        || plan.limits_calls()
        || plan.settings.has("toxiproxy");
    !needs_links && relies_on_loopback(&plan.settings.texts(), plan.system.nodes())
}

fn relies_on_loopback(settings: &[(String, String)], nodes: usize) -> bool {
    let has_value = |setting: &str, value: &str| settings.iter().any(|it| (&*it.0, &*it.1) == (setting, value));
    let keys = |setting: &str| Vec::from_iter(setting.split(['.', '[']).map(String::from));
    let commands = settings.iter().filter(|(setting, _)| WITH_COMMANDS.contains(&&*keys(setting)[0]));
    let (of_nodes, others): (Vec<_>, Vec<_>) = commands.partition(|(setting, _)| {
        setting.starts_with("system.") && keys(setting).iter().any(|key| OF_NODES.contains(&key.as_str()))
    });
    let of_nodes = String::from_iter(of_nodes.iter().map(|(_, text)| text.as_str()));
    // The plan has only the path of a template, which may well have the address.
    let has_template = settings.iter().any(|(setting, _)| setting.ends_with(".template"));
    let has_address = |text: &str| has_placeholder(text, &ADDRESS_PLACEHOLDERS);
    let has_port = |text: &str| has_placeholder(text, &["port"]);
    let can_share = nodes == 1 || has_port(&of_nodes) || has_placeholder(&of_nodes, &["addr"]);
    let lacks_address = !has_template && !has_address(&of_nodes);
    let calls_loopback = others.iter().any(|(_, text)| has_port(text) && !has_address(text));
    has_value("system.kind", "command") && can_share && (lacks_address || calls_loopback)
}

/// Whether a text has a placeholder like `{port}`, `{port.peer}` or `{n1.port}`.
fn has_placeholder(text: &str, names: &[&str]) -> bool {
    plan::template::placeholders(text).any(|it| it.name().split('.').any(|part| names.contains(&part)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shares(nodes: usize, settings: &[(&str, &str)]) -> bool {
        let settings = [("system.kind", "command")].iter().chain(settings);
        relies_on_loopback(&Vec::from_iter(settings.map(|(key, text)| (key.to_string(), text.to_string()))), nodes)
    }

    #[test]
    fn nodes_share_a_network_if_a_command_gets_no_address() {
        assert!(shares(1, &[("system.start", "flask run --port {port}")]));
        assert!(shares(1, &[("system.start", "npm start")]));
        assert!(shares(3, &[("system.start", "serve"), ("system.env.PORT", "{port}")]));
        assert!(shares(3, &[("system.start", "serve {addr}"), ("fixture.setup[0]", "redis-cli -p {n1.port} ping")]));
        assert!(shares(1, &[("system.start", "serve {ip} {port}"), ("tests.a.command", "curl localhost:{port}")]));

        assert!(!shares(3, &[("system.start", "serve {addr} {peers}")]));
        assert!(!shares(1, &[("system.start", "serve {port}"), ("system.env.HOST", "{ip}")]));
        assert!(!shares(1, &[("system.start", "serve {addr}"), ("system.ready", "redis-cli -h {ip} -p {port} ping")]));
        // Each of them needs the same port.
        assert!(!shares(3, &[("system.start", "serve")]));
        assert!(!shares(1, &[("system.start", "serve {dir}/a.conf"), ("system.files.a.template", "/a.conf")]));
    }
}
