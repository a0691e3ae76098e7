//! The topologies that Maelstrom's `broadcast` workload suggests to nodes.

/// Which nodes are neighbours in `broadcast`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topology {
    /// In rows and columns.
    Grid,
    /// In a chain.
    Line,
    /// Every node is a neighbour of every other.
    Total,
    /// A tree with this many children per node.
    Tree(usize),
}

impl Topology {
    /// Maelstrom's names.
    pub const NAMES: &[(&str, Topology)] = &[
        ("grid", Topology::Grid),
        ("line", Topology::Line),
        ("total", Topology::Total),
        ("tree", Topology::Tree(2)),
        ("tree2", Topology::Tree(2)),
        ("tree3", Topology::Tree(3)),
        ("tree4", Topology::Tree(4)),
    ];

    /// The neighbours of each node.
    pub fn neighbours(self, nodes: usize) -> Vec<Vec<usize>> {
        let width = (1..).find(|side| side * side >= nodes).unwrap_or(1);
        let linked = |low: usize, high: usize| match self {
            Topology::Grid => high == low + width || (high == low + 1 && !high.is_multiple_of(width)),
            Topology::Line => high == low + 1,
            Topology::Total => true,
            Topology::Tree(children) => (high - 1) / children == low,
        };
        let neighbours_of = |node: usize| {
            let others = (0..nodes).filter(move |other| *other != node);
            others.filter(|other| linked(node.min(*other), node.max(*other))).collect()
        };
        (0..nodes).map(neighbours_of).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_as_the_names_say() {
        assert_eq!(Topology::Line.neighbours(3), [vec![1], vec![0, 2], vec![1]]);
        assert_eq!(Topology::Total.neighbours(3), [vec![1, 2], vec![0, 2], vec![0, 1]]);
        assert_eq!(Topology::Grid.neighbours(5), [vec![1, 3], vec![0, 2, 4], vec![1], vec![0, 4], vec![1, 3]]);
        assert_eq!(Topology::Tree(3).neighbours(6)[1], [0, 4, 5]);
    }
}
