//! The `[regions]` section of a plan: where nodes and clients are, and the latency between them.

use base::NodeId;
use base::units::show_duration;
use plan::Table;
use plan::reference::{Section, field};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The regions of a run. Their latency applies all the time, and faults add to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Regions {
    /// The region of each node, by its index.
    nodes: Vec<String>,
    clients: Option<String>,
    round_trips: RoundTrips,
}

/// Round-trip times by [`pair`]. Invariant: every pair of different regions in use has one.
type RoundTrips = BTreeMap<(String, String), Duration>;

/// Longer than any path on earth. Above it, the unit was probably mistyped.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(10);

impl Regions {
    /// The documentation of the section, for the reference pages.
    pub const SECTION: Section = Section {
        when: None,
        path: "regions",
        about: "Places nodes and clients in [regions](testbeds.md#regions) with latency between them, on the testbeds `namespaces` and `virtual`.",
        fields: &[
            field(
                "nodes",
                "table of lists of nodes",
                "required",
                "the nodes of each region: `{ eu = [\"n1\", \"n2\"], us = [\"n3\"] }`",
            ),
            field("clients", "a region", "next to every node", "where the load comes from; that region needs no nodes"),
            field(
                "round_trip",
                "table of tables of durations",
                "required",
                "the round-trip time of each pair of regions, in either order: `{ eu.us = \"80ms\" }`. Within a region it is 0 unless set",
            ),
        ],
    };

    /// Reads the section for a system with `nodes` nodes. Errors are reported to the table.
    pub fn from_plan(table: &Table<'_>, nodes: usize) -> Option<Regions> {
        let members: Option<BTreeMap<String, Vec<NodeId>>> = table.need("nodes");
        let clients: Option<String> = table.get("clients");
        let matrix: Option<BTreeMap<String, BTreeMap<String, Duration>>> = table.need("round_trip");
        let members = members?;
        let matrix = matrix?;
        let mut names: Vec<&str> = members.keys().chain(&clients).map(String::as_str).collect();
        names.sort_unstable();
        names.dedup();
        let nodes = place_nodes(table, &members, nodes);
        let round_trips = read_round_trips(table, &matrix, &names)?;
        Some(Regions { nodes: nodes?, clients, round_trips })
    }

    /// The one-way latency between two nodes.
    pub fn latency(&self, from: NodeId, to: NodeId) -> Duration {
        if from == to { Duration::ZERO } else { self.one_way(&self.nodes[from.index()], &self.nodes[to.index()]) }
    }

    /// The one-way latency between the clients and a node.
    pub fn client_latency(&self, node: NodeId) -> Duration {
        self.clients.as_ref().map_or(Duration::ZERO, |clients| self.one_way(clients, &self.nodes[node.index()]))
    }

    fn one_way(&self, a: &str, b: &str) -> Duration {
        self.round_trips.get(&pair(a, b)).map_or(Duration::ZERO, |round_trip| *round_trip / 2)
    }
}

impl fmt::Display for Regions {
    /// `eu (n1, n2, clients), us (n3); round trips: eu–us 80.0 ms`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut members: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (node, region) in NodeId::all(self.nodes.len()).zip(&self.nodes) {
            members.entry(region).or_default().push(node.to_string());
        }
        if let Some(region) = &self.clients {
            members.entry(region).or_default().push("clients".into());
        }
        let regions: Vec<String> = members.iter().map(|(name, all)| format!("{name} ({})", all.join(", "))).collect();
        let times: Vec<String> =
            self.round_trips.iter().map(|((a, b), time)| format!("{a}–{b} {}", show_duration(*time))).collect();
        let times = if times.is_empty() { "none".to_owned() } else { times.join(", ") };
        write!(f, "{}; round trips: {times}", regions.join(", "))
    }
}

/// The map key of two regions, independent of their order.
fn pair(a: &str, b: &str) -> (String, String) {
    (a.min(b).to_owned(), a.max(b).to_owned())
}

/// The region of each node. Every node must be in exactly one.
fn place_nodes(table: &Table<'_>, members: &BTreeMap<String, Vec<NodeId>>, count: usize) -> Option<Vec<String>> {
    let mut node_regions: Vec<Option<&str>> = vec![None; count];
    let mut is_valid = true;
    for (region, node) in members.iter().flat_map(|(region, nodes)| nodes.iter().map(move |node| (region, node))) {
        let (problem, help) = match node_regions.get_mut(node.index()).map(|slot| slot.replace(region)) {
            Some(None) => continue,
            Some(Some(other)) => (format!("`{node}` is in `{other}` and in `{region}`"), "name it once".to_owned()),
            None => (format!("there is no node `{node}`"), format!("the system has {count} nodes")),
        };
        table.error("nodes", format!("`regions.nodes`: {problem}"), help);
        is_valid = false;
    }
    let missing =
        NodeId::all(count).filter(|node| node_regions[node.index()].is_none()).map(|node| format!("`{node}`"));
    let missing: Vec<String> = missing.collect();
    if !missing.is_empty() {
        let message = format!("`regions.nodes` has no region for {}", missing.join(", "));
        table.error("nodes", message, "put every node into one region");
    }
    node_regions.into_iter().map(|region| region.map(str::to_owned)).collect::<Option<_>>().filter(|_| is_valid)
}

/// Checks the matrix against the regions in use. It may name further regions, so that one matrix
/// serves several placements.
fn read_round_trips(
    table: &Table<'_>,
    matrix: &BTreeMap<String, BTreeMap<String, Duration>>,
    names: &[&str],
) -> Option<RoundTrips> {
    let mut problems: Vec<(String, String)> = Vec::new();
    let mut round_trips = RoundTrips::new();
    for (a, b, time) in matrix.iter().flat_map(|(a, row)| row.iter().map(move |(b, time)| (a, b, *time))) {
        if time > MAX_ROUND_TRIP {
            let help = format!("at most {} is possible; did you mean milliseconds?", show_duration(MAX_ROUND_TRIP));
            problems.push((format!("`{a}.{b}` is {}", show_duration(time)), help));
        }
        if round_trips.insert(pair(a, b), time).is_some_and(|other| other != time) {
            let help = "a round trip takes the same time from both ends: keep one of them";
            problems.push((format!("`{a}.{b}` and `{b}.{a}` differ"), help.into()));
        }
    }
    let matrix_regions = || round_trips.keys().flat_map(|(a, b)| [a.as_str(), b.as_str()]);
    let pairs = names.iter().enumerate().flat_map(|(index, a)| names[index + 1..].iter().map(move |b| (*a, *b)));
    for (a, b) in pairs.filter(|(a, b)| !round_trips.contains_key(&pair(a, b))) {
        let unused = || matrix_regions().filter(|name| !names.contains(name));
        let help = match [a, b].into_iter().find_map(|name| Some((name, plan::nearest(name, unused())?))) {
            Some((name, similar)) => format!("is `{similar}` the same region as `{name}`?"),
            None => format!("add it like `{a}.{b} = \"80ms\"`"),
        };
        problems.push((format!("the time between `{a}` and `{b}` is missing"), help));
    }
    for (problem, help) in &problems {
        table.error("round_trip", format!("`regions.round_trip`: {problem}"), help);
    }
    round_trips.retain(|(a, b), _| names.contains(&a.as_str()) && names.contains(&b.as_str()));
    problems.is_empty().then_some(round_trips)
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use plan::Document;

    fn read(text: &str) -> Result<Regions, String> {
        let document = Document::parse("plan.toml", &format!("[regions]\n{text}")).unwrap();
        let regions = Regions::from_plan(&document.root().section("regions"), 3);
        assert_eq!(plan::reference::undocumented(&document, &[Regions::SECTION]), [""; 0]);
        let lines =
            |errors: plan::Diagnostics| errors.list.iter().map(|it| format!("{}; {}\n", it.message, it.help)).collect();
        document.finish().map(|()| regions.unwrap()).map_err(lines)
    }

    #[test]
    fn each_direction_takes_half_of_the_round_trip() {
        let regions = read(
            "nodes = { eu = ['n1', 'n2'], us = ['n3'] }
             clients = 'asia'
             round_trip = { eu = { eu = '2ms', us = '80ms', moon = '3s' }, asia = { eu = '200ms', us = '150ms' } }",
        )
        .unwrap();
        let ms = |from, to| regions.latency(NodeId(from), NodeId(to)).as_millis();
        assert_eq!([ms(0, 0), ms(0, 1), ms(0, 2), ms(2, 0)], [0, 1, 40, 40]);
        assert_eq!(regions.client_latency(NodeId(2)).as_millis(), 75);
        expect!["asia (clients), eu (n1, n2), us (n3); round trips: asia–eu 200 ms, asia–us 150 ms, eu–eu 2.00 ms, eu–us 80.0 ms"]
            .assert_eq(&regions.to_string());
    }

    #[test]
    fn every_mistake_is_named() {
        let errors = read(
            "nodes = { eu = ['n1', 'n4'], us = ['n1', 'n2'] }
             clients = 'tokyo'
             round_trip = { eu = { us = '80ms', tokio = '200s' }, us.eu = '90ms' }",
        );
        expect![[r#"
            `regions.nodes`: there is no node `n4`; the system has 3 nodes
            `regions.nodes`: `n1` is in `eu` and in `us`; name it once
            `regions.nodes` has no region for `n3`; put every node into one region
            `regions.round_trip`: `eu.tokio` is 200 s; at most 10.0 s is possible; did you mean milliseconds?
            `regions.round_trip`: `us.eu` and `eu.us` differ; a round trip takes the same time from both ends: keep one of them
            `regions.round_trip`: the time between `eu` and `tokyo` is missing; is `tokio` the same region as `tokyo`?
            `regions.round_trip`: the time between `tokyo` and `us` is missing; is `tokio` the same region as `tokyo`?
        "#]].assert_eq(&errors.unwrap_err());
    }
}
