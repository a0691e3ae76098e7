//! Combines rows, testbeds and the forms of targets, and says which packets each case affects.
//!
//! Host 0 is `n1`, the only endpoint. Hosts 1 and 2 have the role `db`, and host 2 leads.

use std::collections::HashSet;
use std::fmt;

use super::rows::{Direction, ROWS, Row, Scope, Support, TESTBEDS, Testbed};

/// The host of the clients, after the nodes.
pub const CLIENTS: usize = 3;
/// The probe's number for the port that [`PORTS`] name.
const PEER_PORT: usize = 0;

type Hosts = &'static [usize];

/// Each form of `target`, with the sets of nodes that it may choose.
const TARGETS: [(&str, &[Hosts]); 10] = [
    ("leader", &[&[2]]),
    ("n1", &[&[0]]),
    ("n2", &[&[1]]),
    ("follower", &[&[0], &[1]]),
    ("random", &[&[0], &[1], &[2]]),
    ("minority", &[&[0], &[1], &[2]]),
    ("majority", &[&[0, 1], &[0, 2], &[1, 2]]),
    ("all", &[&[0, 1, 2]]),
    ("db", &[&[1], &[2]]),
    ("all db", &[&[1, 2]]),
];
const SOURCES: [(&str, Hosts); 4] =
    [("", &[0, 1, 2, CLIENTS]), ("from='n1'", &[0]), ("from='db'", &[1, 2]), ("from='clients'", &[CLIENTS])];
const PORTS: [&str; 3] = ["", "port=7001", "port='peer'"];

/// One injection.
#[derive(Clone, Copy)]
pub struct Case {
    pub testbed: Testbed,
    pub row: &'static Row,
    target: &'static str,
    pub possible_targets: &'static [Hosts],
    from: &'static str,
    sources: Hosts,
    port: &'static str,
}

/// The sender or the receiver of a packet.
#[derive(Clone, Copy)]
pub struct Socket {
    pub host: usize,
    /// `None` if the kernel chooses it.
    pub port: Option<usize>,
}

/// Every combination that is offered and affects something.
pub fn all() -> Vec<Case> {
    let mut cases = Vec::new();
    let rows = || ROWS.iter().filter(|row| row.has_probe);
    for plain in TESTBEDS.into_iter().flat_map(|testbed| rows().map(move |row| Case::plain(testbed, row))) {
        if plain.support() == Support::BuiltIn {
            cases.push(plain);
            continue;
        }
        for (target, possible_targets) in TARGETS {
            for (from, sources) in SOURCES {
                let forms = PORTS.map(|port| Case { target, possible_targets, from, sources, port, ..plain });
                cases.extend(forms.into_iter().filter(|case| case.is_offered() && case.has_effect()));
            }
        }
    }
    cases
}

/// Few cases that have all [`Case::combinations`], chosen greedily.
pub fn pairwise() -> Vec<Case> {
    let mut candidates = all();
    base::Seed(1).rng().shuffle(&mut candidates);
    // Traced programs cost the most CPU time.
    candidates.sort_by_key(|case| case.testbed == Testbed::Virtual);
    let mut covered = HashSet::new();
    let mut chosen = Vec::new();
    for wanted in (1..=candidates[0].combinations().len()).rev() {
        for case in &candidates {
            let combinations = case.combinations();
            if combinations.iter().filter(|it| !covered.contains(*it)).count() >= wanted {
                covered.extend(combinations);
                chosen.push(*case);
            }
        }
    }
    chosen
}

impl Case {
    /// Without `from` and `port`, and with a target that takes a store's majority.
    pub fn plain(testbed: Testbed, row: &'static Row) -> Case {
        let target = if row.kind == "partition" { "n1" } else { "all" };
        Case { testbed, row, target, possible_targets: &[], from: "", sources: SOURCES[0].1, port: "" }
    }

    pub fn support(&self) -> Support {
        self.row.support(self.testbed)
    }

    /// The settings of its entry in `faults.at`.
    pub fn settings(&self) -> String {
        let required = format!("kind='{}', target='{}'", self.row.kind, self.target);
        let parts = [&required, self.from, self.port, self.row.options];
        Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(", ")
    }

    pub fn has_words(&self, words: &str) -> bool {
        let name = self.to_string();
        words.split_whitespace().all(|word| name.contains(word))
    }

    /// How often a packet meets the fault. Between two targets it belongs to the flows of both.
    pub fn hits(&self, targets: &[usize], sender: Socket, receiver: Socket) -> usize {
        let is_flow = self.has_link() || ["reset", "lost-reply", "http-error"].contains(&self.row.kind);
        let is_selected = |own: Socket, other: Socket| match self.row.scope {
            Scope::Nothing => false,
            Scope::Node => true,
            Scope::Links if is_flow => {
                self.sources.contains(&other.host) && (self.port.is_empty() || own.port == Some(PEER_PORT))
            }
            // The targets of a partition stay together.
            Scope::Links if self.row.kind == "partition" && targets.contains(&other.host) => false,
            Scope::Links => other.host != CLIENTS,
        };
        let count = [(Direction::In, receiver, sender), (Direction::Out, sender, receiver)]
            .into_iter()
            .filter(|(direction, ..)| self.row.direction.is_none_or(|only| only == *direction))
            .filter(|(_, own, other)| targets.contains(&own.host) && is_selected(*own, *other))
            .count();
        if is_flow { count } else { count.min(1) }
    }

    fn has_link(&self) -> bool {
        !self.from.is_empty() || !self.port.is_empty()
    }

    fn is_offered(&self) -> bool {
        if self.has_link() {
            self.row.takes_link() && self.testbed.has_flows()
        } else {
            matches!(self.support(), Support::AnyProgram | Support::Services | Support::Netem)
        }
    }

    fn has_effect(&self) -> bool {
        let isolates_all = self.row.kind == "partition" && self.target == "all" && !self.has_link();
        let is_own_source = self.sources.len() == 1 && self.possible_targets.contains(&self.sources);
        !isolates_all && !is_own_source
    }

    /// All pairs of its five choices. Each testbed has its own code for the links of each kind, so
    /// the forms of links are paired with both at once. The kinds that only virtual time has share
    /// the targets among them.
    fn combinations(&self) -> Vec<String> {
        let Case { target, from, port, .. } = self;
        let row = format!("{} {}", self.row.kind, self.row.options);
        let testbed = self.testbed.name();
        // A case that may be skipped, or has no probe, must not stand in for another.
        let is_probed = self.support() < Support::Netem;
        let row_or_group = if self.row.is_only_virtual() { "machine" } else { &row };
        let target = if is_probed { target } else { "" };
        vec![
            format!("{testbed} {row} link: {}", self.has_link()),
            format!("{testbed} {row} from: {from}"),
            format!("{testbed} {row} port: {port}"),
            format!("{target} on {testbed}"),
            format!("{target} {row_or_group}"),
            format!("{target} from: {from}"),
            format!("{target} port: {port}"),
            format!("from: {from} port: {port}"),
        ]
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.testbed.name(), self.settings())
    }
}
