//! Registers the ring store as a reference protocol: its name, its documented settings, and what a
//! seed search may vary.

use base::{Field, Rng, field};
use history::Function;
use proto::{Bug, Parameters, ReferenceProtocol, parameters};

use crate::protocol::RingKv;
use crate::settings::Settings;

impl ReferenceProtocol for RingKv {
    const NAME: &'static str = "ring-kv";
    const ABOUT: &'static str = "a store after Dynamo on a ring after Chord: N replicas a key, of which R are read and W written; every node is a process of this binary";
    const BUGS: &'static [Bug] = crate::BUGS;
    const MARKS: &'static [&'static str] = crate::MARKS;
    const PARAMETERS: &'static [Field] = PARAMETERS;
    const FUNCTIONS: &'static [Function] = &[Function::Read, Function::Write];

    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        Settings::parse(parameters, nodes).map(Self::new)
    }

    /// Varies overlapping quorum sizes and the speed of failure detection, with successor lists of
    /// length one, so that a single wrong successor is enough.
    fn knobs(rng: &mut Rng, nodes: usize) -> Parameters {
        let n = nodes.min(3) as u64;
        let w = if rng.chance(0.3) { rng.within(n / 2 + 1..=n) } else { n / 2 + 1 };
        let r = (n + 1 - w).to_string();
        let w = w.to_string();
        let tries = ["2", "3", "3"][rng.below(3) as usize];
        let successors = if rng.chance(0.5) { 1 } else { Settings::new(nodes).successors }.to_string();
        parameters(&[("r", &r), ("w", &w), ("tries", tries), ("successors", &successors)])
    }
}

pub(crate) const PARAMETERS: &[Field] = &[
    field("n", "number", "`3`", "N: how many nodes keep each key"),
    field(
        "r",
        "number",
        "a majority of `n`",
        "R: how many of them a read queries; a write queries as many before it writes",
    ),
    field("w", "number", "a majority of `n`", "W: how many of them must have a write before it is acknowledged"),
    field(
        "sloppy",
        "true or false",
        "`false`",
        "whether other nodes stand in for replicas that do not answer, and count",
    ),
    field(
        "repair",
        "`first`, `later` or `never`",
        "`\"first\"`",
        "whether a read brings replicas up to date before it answers, after it, or not at all",
    ),
    field("slow", "duration", "`\"100ms\"`", "after how long another node stands in for a replica"),
    field("compare", "duration", "`\"200ms\"`", "how often replicas compare what they have"),
    field("patience", "duration", "`\"500ms\"`", "how long a node works on an operation"),
    field("repeat", "duration", "`\"50ms\"`", "after how long an unanswered message is repeated"),
    field("successors", "number", "half of the nodes, at most 8", "how many successors a member of the ring knows"),
    field("period", "duration", "`\"100ms\"`", "how often a member checks its successor"),
    field("tries", "number", "`3`", "after how many unanswered messages it considers it dead"),
    field("bug", "the name of a planted bug", "none", "a bug to plant, to see it found (`assize list systems`)"),
];
