//! Selects the nodes that a fault affects: the leader, a follower, a minority and so on.

use base::Problem;
use base::{NodeId, Rng};
use plan::{FromValue, Item, Table, ValueError, nearest};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The nodes of a cluster and its current leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// Every node.
    pub nodes: Vec<NodeId>,
    /// The leader as last observed, if the system has one and it is known.
    pub leader: Option<NodeId>,
}

impl ClusterView {
    /// A cluster of the first `count` nodes.
    pub fn new(count: usize, leader: Option<NodeId>) -> Self {
        ClusterView { nodes: NodeId::all(count).collect(), leader }
    }

    /// The nodes that are not in `excluded`.
    pub fn others(&self, excluded: &[NodeId]) -> Vec<NodeId> {
        self.nodes.iter().copied().filter(|node| !excluded.contains(node)).collect()
    }

    /// The size of the largest minority.
    pub fn minority(&self) -> usize {
        self.nodes.len().saturating_sub(1) / 2
    }
}

/// What a plan can name in a system, beside single nodes.
#[derive(Clone, Debug, Default)]
pub struct Topology {
    /// How many nodes it has.
    pub nodes: usize,
    /// The nodes of each role, or of each service with replicas.
    pub roles: BTreeMap<String, Vec<NodeId>>,
    /// The nodes that a fault hits only if it names them.
    pub spared: Vec<NodeId>,
}

impl Topology {
    /// A system of equal nodes.
    pub fn new(nodes: usize) -> Topology {
        Topology { nodes, ..Topology::default() }
    }

    /// Reads a target. Errors are reported to the table.
    pub(crate) fn read_target(&self, table: &Table<'_>, key: &str) -> Option<FaultTarget> {
        if self.is_plain() { table.get(key) } else { self.parse_target(table, key, &table.get::<String>(key)?) }
    }

    /// Whether it has only equal nodes, so that no target names a role or a service.
    pub(crate) fn is_plain(&self) -> bool {
        self.roles.is_empty() && self.spared.is_empty()
    }

    /// Parses a target, which may be `ROLE` or `all ROLE`. Errors are reported to the table.
    pub(crate) fn parse_target(&self, table: &Table<'_>, key: &str, text: &str) -> Option<FaultTarget> {
        let (name, all) = text.strip_prefix("all ").map_or((text, false), |name| (name.trim(), true));
        let role = self.roles.get(name).map(|nodes| FaultTarget::Role { name: name.into(), nodes: nodes.clone(), all });
        // A service without replicas is one node.
        let target = text.parse().ok().or(role).or_else(|| name.parse().map(FaultTarget::Node).ok());
        if target.is_none() {
            let names = NAMED.iter().map(|(name, _)| name.to_string()).chain(self.names());
            table.error(key, format!("there is no target `{text}`"), hint(name, &Vec::from_iter(names)));
        }
        target
    }

    /// One node, or those of a role.
    pub(crate) fn nodes_named(&self, name: &str) -> Option<Vec<NodeId>> {
        let node = name.parse::<NodeId>().ok().filter(|node| node.index() < self.nodes);
        node.map(|node| vec![node]).or_else(|| self.roles.get(name).cloned())
    }

    /// The names of the roles and nodes.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.roles.keys().cloned().chain(NodeId::all(self.nodes).map(|node| node.to_string()))
    }
}

pub(crate) fn hint(wrong: &str, names: &[String]) -> String {
    plan::did_you_mean(wrong, names.iter().map(String::as_str))
        .unwrap_or_else(|| format!("known: {}", names.join(", ")))
}

/// Which nodes a fault affects. It is resolved when the fault starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultTarget {
    /// The leader; any node when no leader is known.
    Leader,
    /// One node that is not the leader.
    Follower,
    /// Any one node.
    Random,
    /// This node.
    Node(NodeId),
    /// The largest minority, chosen at random.
    Minority,
    /// A majority of random nodes.
    Majority,
    /// Every node.
    All,
    /// Nodes of a role.
    Role {
        /// Its name.
        name: String,
        /// Its nodes.
        nodes: Vec<NodeId>,
        /// Whether all of them are affected, instead of a random one.
        all: bool,
    },
}

const NAMED: [(&str, FaultTarget); 6] = [
    ("leader", FaultTarget::Leader),
    ("follower", FaultTarget::Follower),
    ("random", FaultTarget::Random),
    ("minority", FaultTarget::Minority),
    ("majority", FaultTarget::Majority),
    ("all", FaultTarget::All),
];

impl FaultTarget {
    /// Resolves the target to nodes of `cluster`, in ascending order.
    pub fn pick(&self, cluster: &ClusterView, rng: &mut Rng) -> Vec<NodeId> {
        let leader = cluster.leader.filter(|leader| cluster.nodes.contains(leader));
        match *self {
            FaultTarget::Leader => leader.map_or_else(|| random_subset(&cluster.nodes, 1, rng), |leader| vec![leader]),
            FaultTarget::Follower => random_subset(&cluster.others(leader.as_slice()), 1, rng),
            FaultTarget::Random => random_subset(&cluster.nodes, 1, rng),
            FaultTarget::Node(node) => random_subset(&[node], usize::from(cluster.nodes.contains(&node)), rng),
            FaultTarget::Minority => random_subset(&cluster.nodes, cluster.minority(), rng),
            FaultTarget::Majority => random_subset(&cluster.nodes, cluster.nodes.len() / 2 + 1, rng),
            FaultTarget::All => cluster.nodes.clone(),
            FaultTarget::Role { ref nodes, .. } => random_subset(nodes, self.max_nodes(nodes.len()), rng),
        }
    }

    /// The node, or all those of the role; `None` for any other target.
    pub fn named_nodes(&self) -> Option<Vec<NodeId>> {
        match self {
            FaultTarget::Node(node) => Some(vec![*node]),
            FaultTarget::Role { nodes, .. } => Some(nodes.clone()),
            _ => None,
        }
    }

    /// The maximum number of nodes that it selects in a cluster of `count`.
    pub fn max_nodes(&self, count: usize) -> usize {
        match self {
            FaultTarget::Leader | FaultTarget::Follower | FaultTarget::Random | FaultTarget::Node(_) => 1,
            FaultTarget::Minority => count.saturating_sub(1) / 2,
            FaultTarget::Majority => count / 2 + 1,
            FaultTarget::All => count,
            FaultTarget::Role { nodes, all: true, .. } => nodes.len(),
            FaultTarget::Role { .. } => 1,
        }
    }
}

/// Picks up to `count` of `nodes` at random, in ascending order.
pub(crate) fn random_subset(nodes: &[NodeId], count: usize, rng: &mut Rng) -> Vec<NodeId> {
    let mut chosen = nodes.to_vec();
    rng.shuffle(&mut chosen);
    chosen.truncate(count);
    chosen.sort_unstable();
    chosen
}

impl fmt::Display for FaultTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match NAMED.iter().find(|(_, target)| target == self) {
            Some((name, _)) => f.write_str(name),
            None => match self {
                FaultTarget::Node(node) => node.fmt(f),
                FaultTarget::Role { name, all, .. } => write!(f, "{}{name}", if *all { "all " } else { "" }),
                _ => unreachable!("every other target is named"),
            },
        }
    }
}

impl FromStr for FaultTarget {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        if let Some((_, target)) = NAMED.iter().find(|(name, _)| *name == text) {
            return Ok(target.clone());
        }
        text.parse().map(FaultTarget::Node).map_err(|_| {
            let names: Vec<&str> = NAMED.iter().map(|(name, _)| *name).collect();
            let hint = match nearest(text, names.iter().copied()) {
                Some(near) => format!("did you mean `{near}`?"),
                None => format!("known: a node like `n1`, {}", names.join(", ")),
            };
            Problem::new(format!("there is no target `{text}`"), hint)
        })
    }
}

impl FromValue for FaultTarget {
    fn kind() -> String {
        "a target like `leader` or `n1`".to_owned()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        let text = item.as_str().ok_or_else(|| ValueError::kind::<Self>(item))?;
        text.parse().map_err(|problem| ValueError::from_problem(item, problem))
    }

    fn literal(&self) -> String {
        format!("\"{self}\"")
    }
}
