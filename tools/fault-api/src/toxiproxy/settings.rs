//! Reads `[toxiproxy]`.

use base::NodeId;
use plan::reference::{Section, field};
use plan::{Scalar, Table};
use runner::ExtensionInput;
use serde_json::{Value, json};
use sut::CLIENT_PORT;

pub(super) const SECTIONS: &[Section] = &[
    Section {
        when: None,
        path: "toxiproxy",
        about: "With this section, test commands can break links through [Toxiproxy's API](../guides/toxiproxy.md).",
        fields: &[field("port", "whole number", "`8474`", "its port on 127.0.0.1; 0 takes a free one")],
    },
    Section {
        when: None,
        path: "toxiproxy.proxies.NAME",
        about: "A link that appears as the proxy `NAME`. If the plan lists none, each node has a proxy of its own name.",
        fields: &[
            field("target", "text", "required", "the node, role or service that is the proxy's upstream"),
            field("from", "text", "all", "who connects to it: a node, a role, a service or `clients`"),
            field(
                "port",
                "whole number, or the name of a port",
                "that of the target's endpoint, or else all",
                "the target's port",
            ),
        ],
    },
];

pub(super) struct ToxiproxySettings {
    pub port: u16,
    pub links: Vec<ProxyLink>,
}

/// The traffic that a proxy stands for.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ProxyLink {
    pub name: String,
    pub target: String,
    pub from: Option<String>,
    pub port: Option<String>,
}

impl ToxiproxySettings {
    /// `None` if the plan does not have the section.
    pub fn from_plan(input: &ExtensionInput<'_>) -> Option<ToxiproxySettings> {
        let section = input.root.table("toxiproxy")?;
        let Some(system) = input.system else {
            section.give_up();
            return None;
        };
        if !input.root.keys().contains(&"tests") {
            section.warning("", "only test commands can use Toxiproxy's API", "add one in `[tests.NAME]`");
        }
        let nodes = Vec::from_iter(NodeId::all(system.nodes()).map(|node| node.to_string()));
        let targets = Vec::from_iter(system.info().topology().roles.into_keys().chain(nodes.clone()));
        let proxies = section.section("proxies");
        let read = |name| ProxyLink::from_plan(name, &proxies.section(name), &targets);
        let mut links = Vec::from_iter(proxies.keys().into_iter().filter_map(read));
        if links.is_empty() {
            links.extend(nodes.into_iter().map(|name| ProxyLink {
                target: name.clone(),
                name,
                from: None,
                port: None,
            }));
        }
        Some(ToxiproxySettings { port: section.or_declared(SECTIONS[0].fields, "port"), links })
    }
}

impl ProxyLink {
    fn from_plan(name: &str, table: &Table<'_>, targets: &[String]) -> Option<ProxyLink> {
        let target: Option<String> = table.need("target");
        let from: Option<String> = table.get("from");
        let port = table.get("port").map(|Scalar(port)| port);
        let from_node = from.as_ref().filter(|from| *from != "clients");
        for (key, node) in [("target", target.as_ref()), ("from", from_node)] {
            if let Some(unknown) = node.filter(|node| !targets.contains(node)) {
                table.error(
                    key,
                    format!("there is no node or role `{unknown}`"),
                    format!("known: {}", targets.join(", ")),
                );
            }
        }
        Some(ProxyLink { name: name.into(), target: target?, from, port })
    }

    /// Where a caller reaches the target, given its [view of the nodes](crate::views::nodes).
    pub fn address(&self, nodes: &Value) -> String {
        let node = self.first_target(nodes);
        let port = self.port.as_deref().unwrap_or(CLIENT_PORT);
        let number = node["ports"][port].as_u64().or(port.parse().ok()).unwrap_or(0);
        format!("{}:{number}", node["host"].as_str().unwrap_or_default())
    }

    /// The settings of a fault that resets its connections. As in Toxiproxy, there need not be any.
    pub fn reset_settings(&self, nodes: &Value) -> Value {
        let first = self.first_target(nodes);
        let target = if first["role"] == self.target { format!("all {}", self.target) } else { self.target.clone() };
        let mut settings = json!({ "kind": "reset", "target": target, "optional": true });
        if let Some(from) = &self.from {
            settings["from"] = json!(from);
        }
        if let Some(port) = &self.port {
            settings["port"] = json!(port);
        } else if first["address"].is_string() {
            settings["port"] = json!(CLIENT_PORT);
        }
        settings
    }

    fn first_target<'a>(&self, nodes: &'a Value) -> &'a Value {
        let mut all = nodes.as_array().into_iter().flatten();
        all.find(|node| node["name"] == self.target || node["role"] == self.target).unwrap_or(&Value::Null)
    }
}
