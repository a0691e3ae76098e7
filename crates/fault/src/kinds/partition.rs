//! The `partition` fault: links between nodes drop all messages. The shape selects which links.
//! Clients can still reach every node, which is what exposes a split brain.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::link::LinkRule;
use crate::registry::{FaultImpact, FaultKind, FaultVariant, Requirement};
use crate::target::random_subset;
use base::{NodeId, Rng};
use plan::Table;
use plan::reference::field;
use std::fmt;
use std::sync::Arc;

/// Messages between some nodes do not arrive.
pub static PARTITION: FaultKind = FaultKind {
    name: "partition",
    about: "messages between some nodes do not arrive, in both directions or in one",
    effect: "nodes on one side consider those on the other dead; no connection is refused or reset until the fault ends",
    reveals: "two leaders at once, reads from a side that was left behind, writes acknowledged without a majority, \
              a system that does not come back after healing",
    evidence: "messages were dropped on a link that was cut",
    phrase: Some("a partition{options} cut {links} for {duration}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::LinkRules],
    options: &[
        field(
            "shape",
            "`isolate`, `halves`, `one-way-in`, `one-way-out`, `ring` or `bridge`",
            "`isolate`; drawn in a random schedule",
            "which links are cut",
        ),
        field(
            "reset_on_heal",
            "`true` or `false`",
            "`false`",
            "whether the end of the fault resets the connections that were cut",
        ),
    ],
    read: |table| {
        Some(Arc::new(Partition {
            shape: table.choice_or_declared(PARTITION.options, "shape", &SHAPES),
            reset_on_heal: reset(table),
        }))
    },
    draw: |table, rng| {
        let drawn = rng.pick(&SHAPES).1;
        let shape = table.choice("shape", &SHAPES).unwrap_or(drawn);
        Some(Arc::new(Partition { shape, reset_on_heal: reset(table) }))
    },
};

/// A partition that cuts all links of its targets.
pub const ISOLATE: FaultVariant =
    FaultVariant { name: "isolate", phrase: "{nodes} {was} cut off by a partition for {duration}" };

/// Cuts links between nodes.
#[derive(Clone, Copy, Debug)]
pub struct Partition {
    /// Which links.
    pub shape: PartitionShape,
    /// See [`LinkRule::reset_on_heal`].
    pub reset_on_heal: bool,
}

/// Which links a partition cuts, with five nodes and `n1` as the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PartitionShape {
    /// The targets are cut off from the rest and reach each other: `n1 | n2 n3 n4 n5`.
    Isolate,
    /// A minority with the targets in it against the majority: `n1 n4 | n2 n3 n5`.
    Halves,
    /// The targets receive nothing, but can send.
    OneWayIn,
    /// The targets can receive, but their messages are dropped.
    OneWayOut,
    /// In a random circle, each node reaches its two neighbours only: every node sees a majority,
    /// no two the same. The targets do not matter. Nothing is cut with three nodes or fewer.
    Ring,
    /// Two groups that only reach each other through the target: `n2 n3 - n1 - n4 n5`.
    Bridge,
}

const SHAPES: [(&str, PartitionShape); 6] = [
    ("isolate", PartitionShape::Isolate),
    ("halves", PartitionShape::Halves),
    ("one-way-in", PartitionShape::OneWayIn),
    ("one-way-out", PartitionShape::OneWayOut),
    ("ring", PartitionShape::Ring),
    ("bridge", PartitionShape::Bridge),
];

fn reset(table: &Table<'_>) -> bool {
    table.or_declared(PARTITION.options, "reset_on_heal")
}

impl FaultEffect for Partition {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        let targets = context.targets;
        let cluster = context.cluster;
        let links = match self.shape {
            PartitionShape::Isolate => both_ways(targets, &cluster.others(targets)),
            PartitionShape::Halves => {
                let minority = minority_with_targets(context);
                both_ways(&minority, &cluster.others(&minority))
            }
            PartitionShape::OneWayIn => links(&cluster.others(targets), targets),
            PartitionShape::OneWayOut => links(targets, &cluster.others(targets)),
            PartitionShape::Ring => ring(&cluster.nodes, context.rng),
            PartitionShape::Bridge => bridge(&cluster.others(targets), context.rng),
        };
        let rule = LinkRule { reset_on_heal: self.reset_on_heal, ..LinkRule::CUT };
        links.into_iter().map(|(from, to)| FaultAction::Link { from, to, rule }).collect()
    }

    fn divides_quorum(&self) -> bool {
        matches!(self.shape, PartitionShape::Halves | PartitionShape::Ring | PartitionShape::Bridge)
    }

    fn options(&self) -> String {
        // The usual shape goes without saying.
        if self.shape == PartitionShape::Isolate { String::new() } else { self.shape.to_string() }
    }
}

type Link = (NodeId, NodeId);

fn links(from: &[NodeId], to: &[NodeId]) -> Vec<Link> {
    from.iter().flat_map(|from| to.iter().map(move |to| (*from, *to))).collect()
}

fn both_ways(left: &[NodeId], right: &[NodeId]) -> Vec<Link> {
    let mut all = links(left, right);
    all.extend(links(right, left));
    all
}

/// The targets and as many random others as still leave a majority on the other side.
fn minority_with_targets(context: &mut FaultContext<'_>) -> Vec<NodeId> {
    let extra_count = context.cluster.minority().saturating_sub(context.targets.len());
    let mut side = context.targets.to_vec();
    side.extend(random_subset(&context.cluster.others(context.targets), extra_count, context.rng));
    side
}

fn ring(nodes: &[NodeId], rng: &mut Rng) -> Vec<Link> {
    let mut circle = nodes.to_vec();
    rng.shuffle(&mut circle);
    let count = circle.len();
    let neighbours = |a: usize, b: usize| (a + 1) % count == b || (b + 1) % count == a;
    let pairs = (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
    pairs.filter(|(a, b)| a != b && !neighbours(*a, *b)).map(|(a, b)| (circle[a], circle[b])).collect()
}

fn bridge(others: &[NodeId], rng: &mut Rng) -> Vec<Link> {
    let left = random_subset(others, others.len() / 2, rng);
    let right: Vec<NodeId> = others.iter().copied().filter(|node| !left.contains(node)).collect();
    both_ways(&left, &right)
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {}", self.shape)
    }
}

impl fmt::Display for PartitionShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(SHAPES.iter().find(|(_, shape)| shape == self).map_or("partition", |(name, _)| name))
    }
}
