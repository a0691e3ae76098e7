//! The traffic that a proxy stands for, and its address.

use std::net::IpAddr;

use base::NodeId;
use serde_json::{Value, json};
use sut::CLIENT_PORT;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ProxyLink {
    pub name: String,
    pub target: String,
    pub from: Option<String>,
    /// A name, or the number on which the target itself listens.
    pub port: Option<String>,
    /// A further port of the target that leads to `port`. The link then has only its connections.
    pub alias: Option<u16>,
}

/// Two [views of the nodes](crate::fault_api::views::nodes). Their ports differ where Docker publishes them.
pub(super) struct NodeViews {
    pub of_caller: Value,
    pub of_services: Value,
}

impl ProxyLink {
    /// The link from everybody to `NODE:PORT`, or to an address that the run has given out.
    pub fn from_upstream(name: &str, upstream: &str, nodes: &NodeViews) -> Option<ProxyLink> {
        let (host, port) = upstream.rsplit_once(':')?;
        let port: u16 = port.parse().ok().filter(|port| *port != 0)?;
        nodes.of_caller.as_array()?.iter().find_map(|node| {
            let port = if node["name"] == host {
                port.to_string()
            } else if node["host"] == host {
                port_name(node, port.into())?.clone()
            } else {
                return None;
            };
            let target = node["name"].as_str()?.into();
            Some(ProxyLink { name: name.into(), target, port: Some(port), ..ProxyLink::default() })
        })
    }

    /// Where the caller reaches the target. The port is 0 if there is no such place.
    pub fn address(&self, nodes: &NodeViews) -> String {
        let node = self.first_target(&nodes.of_caller);
        let host = node["host"].as_str().unwrap_or_default();
        let mut port = self.own_port(nodes);
        // There, the target's own number may belong to any program of this machine.
        if self.is_on_loopback(nodes) {
            port = port.and_then(|own| {
                let name = port_name(self.first_target(&nodes.of_services), own);
                node["ports"][name.cloned().unwrap_or(own.to_string())].as_u64()
            });
        }
        format!("{host}:{}", port.unwrap_or(0))
    }

    /// Whether a connection may belong to both.
    pub fn overlaps(&self, other: &ProxyLink, nodes: &NodeViews) -> bool {
        let are_same = |a: &str, b: &str| a == b || named(&nodes.of_caller, a).any(|node| has_name(node, b));
        are_same(&self.target, &other.target)
            && self.from.as_deref().zip(other.from.as_deref()).is_none_or(|(a, b)| are_same(a, b))
            && self.own_port(nodes).zip(other.own_port(nodes)).is_none_or(|(a, b)| a == b)
    }

    /// Whether it has the same connections under another name.
    pub fn is_twin_of(&self, other: &ProxyLink, nodes: &NodeViews) -> bool {
        self.name != other.name
            && self.from == other.from
            && named(&nodes.of_caller, &self.target).eq(named(&nodes.of_caller, &other.target))
            && self.own_port(nodes) == other.own_port(nodes)
    }

    /// The settings of a fault that resets its connections. As in Toxiproxy, there need not be any.
    pub fn reset_settings(&self, nodes: &Value) -> Value {
        let first = self.first_target(nodes);
        let target = if first["role"] == self.target { format!("all {}", self.target) } else { self.target.clone() };
        let mut settings = json!({ "kind": "reset", "target": target, "optional": true });
        if let Some(from) = &self.from {
            settings["from"] = json!(from);
        }
        if let Some(alias) = self.alias {
            settings["port"] = json!(alias);
        } else if let Some(port) = &self.port {
            settings["port"] = json!(port);
        } else if first["address"].is_string() {
            settings["port"] = json!(CLIENT_PORT);
        }
        settings
    }

    /// The nodes of its target.
    pub fn target_nodes(&self, nodes: &NodeViews) -> Vec<NodeId> {
        let all = (0..).map(NodeId).zip(nodes.of_caller.as_array().into_iter().flatten());
        all.filter(|(_, node)| has_name(node, &self.target)).map(|(id, _)| id).collect()
    }

    /// Whether the caller reaches the target at ports of its own loopback device.
    pub fn is_on_loopback(&self, nodes: &NodeViews) -> bool {
        let host = self.first_target(&nodes.of_caller)["host"].as_str().unwrap_or_default();
        host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }

    /// The port at which its connections arrive. `None` means all ports.
    pub fn own_port(&self, nodes: &NodeViews) -> Option<u64> {
        if let Some(alias) = self.alias {
            return Some(alias.into());
        }
        let port = self.port.as_deref().unwrap_or(CLIENT_PORT);
        port.parse().ok().or(self.first_target(&nodes.of_services)["ports"][port].as_u64())
    }

    fn first_target<'a>(&'a self, nodes: &'a Value) -> &'a Value {
        named(nodes, &self.target).next().unwrap_or(&Value::Null)
    }
}

fn named<'a>(nodes: &'a Value, name: &'a str) -> impl Iterator<Item = &'a Value> {
    nodes.as_array().into_iter().flatten().filter(move |node| has_name(node, name))
}

fn has_name(node: &Value, name: &str) -> bool {
    node["name"] == name || node["role"] == name
}

fn port_name(node: &Value, number: u64) -> Option<&String> {
    node["ports"].as_object()?.iter().find(|(_, port)| **port == number).map(|(name, _)| name)
}
