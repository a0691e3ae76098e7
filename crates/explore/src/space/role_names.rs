//! What people call the nodes. Plans and JSON have `n1` and `n2`; a summary says `shop` and `db`.

use std::collections::BTreeMap;

use crate::coverage::services::part_name;
use crate::space::PlanNodes;

/// The role of each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoleNames(BTreeMap<String, String>);

impl RoleNames {
    pub(crate) fn from_nodes(nodes: &PlanNodes) -> RoleNames {
        RoleNames(nodes.roles.clone())
    }

    /// Its role, and also its own name if others have that role.
    pub(crate) fn node(&self, node: &str) -> String {
        let Some(role) = self.0.get(node).filter(|role| !node.starts_with(role.as_str())) else { return node.into() };
        match self.0.values().filter(|other| *other == role).count() {
            1 => role.clone(),
            _ => format!("{role} {node}"),
        }
    }

    /// A node, or a link to it.
    pub(crate) fn part(&self, from: Option<&str>, node: &str) -> String {
        part_name(from.map(|from| self.node(from)).as_deref(), &self.node(node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_named_by_its_role_unless_that_says_less() {
        let roles = [("n1", "shop"), ("n2", "db"), ("n3", "db"), ("n4", ""), ("cache-1", "cache")];
        let names = RoleNames(roles.map(|(node, role)| (node.to_string(), role.to_string())).into());
        assert_eq!(roles.map(|(node, _)| names.node(node)), ["shop", "db n2", "db n3", "n4", "cache-1"]);
        assert_eq!(names.part(Some("clients"), "n1"), "clients → shop");
    }
}
