//! The user's names for nodes that have only a number and a role: `shop` for `n1`.

use std::collections::BTreeMap;

use base::NodeId;
use sut::DeploymentInfo;

const SEPARATORS: [char; 7] = [' ', ';', ',', ':', '(', ')', '\''];

#[derive(Default)]
pub(super) struct ServiceNames {
    pub by_node: BTreeMap<String, String>,
    /// The only node, if it has neither a name nor a role.
    only_server: Option<String>,
}

impl ServiceNames {
    pub fn from_deployment(info: &DeploymentInfo) -> ServiceNames {
        let name = |node: NodeId| {
            let role = info.role_of(node).filter(|role| !role.name.is_empty())?;
            let name = if role.nodes.len() == 1 { role.name.clone() } else { format!("{} {node}", role.name) };
            Some((node.to_string(), name))
        };
        let by_node = BTreeMap::from_iter(NodeId::all(info.nodes).skip(info.node_names.len()).filter_map(name));
        let is_nameless = info.nodes == 1 && info.node_names.is_empty() && by_node.is_empty();
        let only_server = if is_nameless { Some(NodeId(0).to_string()) } else { None };
        ServiceNames { by_node, only_server }
    }

    /// Replaces the nodes in a text.
    pub fn rename(&self, text: &str) -> String {
        let rename = |part: &str| {
            let word = part.trim_end_matches(SEPARATORS);
            self.by_node.get(word).map_or(part.into(), |name| part.replacen(word, name, 1))
        };
        text.split_inclusive(SEPARATORS).map(rename).collect()
    }

    /// These names, and `server` for an only node without one.
    pub fn with_only_server(mut self) -> ServiceNames {
        self.by_node.extend(self.only_server.clone().map(|node| (node, "server".to_string())));
        self
    }

    pub fn is_only_server(&self, node: &str) -> bool {
        self.only_server.as_deref() == Some(node)
    }

    /// A node as a sentence names it.
    pub fn in_sentence(&self, node: &str) -> String {
        if self.is_only_server(node) {
            return "the server".into();
        }
        format!("`{}`", self.rename(node))
    }
}
