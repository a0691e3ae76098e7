//! Registers gossip as a reference protocol: its name, its documented settings, and what a seed
//! search may vary.

use base::{Field, Rng, field};
use history::Function;
use proto::{Bug, Parameters, ReferenceProtocol, parameters};

use crate::Gossip;
use crate::settings::Settings;

impl ReferenceProtocol for Gossip {
    const NAME: &'static str = "gossip";
    const ABOUT: &'static str = "members that find each other and share sets, counters and registers by gossip; every node is a process of this binary";
    const BUGS: &'static [Bug] = crate::BUGS;
    const MARKS: &'static [&'static str] = crate::MARKS;
    const PARAMETERS: &'static [Field] = PARAMETERS;
    const FUNCTIONS: &'static [Function] =
        &[Function::Read, Function::Write, Function::Add, Function::Remove, Function::Contains];
    const WORKLOAD: &'static str = "set";
    const PROMISE: Option<&'static str> = Some("jepsen");

    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        Settings::parse(parameters, nodes).map(Self::new)
    }

    /// Varies the dissemination mode, with so few retransmissions that some rumours are missed,
    /// short suspicions, and frequent checkpoints.
    fn knobs(rng: &mut Rng, _nodes: usize) -> Parameters {
        let spread = ["push", "pull", "push-pull"][rng.below(3) as usize];
        let interest = ["0.1", "0.5", "2"][rng.below(3) as usize];
        let (period, timeout) = [("200ms", "60ms"), ("50ms", "20ms")][rng.below(2) as usize];
        let suspicion = ["1", "4"][rng.below(2) as usize];
        let checkpoint = ["3", "30", "8192"][rng.below(3) as usize];
        let lifeguard = if rng.chance(0.3) { "false" } else { "true" };
        parameters(&[
            ("spread", spread),
            ("interest", interest),
            ("period", period),
            ("timeout", timeout),
            ("suspicion", suspicion),
            ("checkpoint", checkpoint),
            ("lifeguard", lifeguard),
        ])
    }
}

pub(crate) const PARAMETERS: &[Field] = &[
    field("period", "duration", "`\"200ms\"`", "how often a member probes another"),
    field("timeout", "duration", "`\"60ms\"`", "how long the answer may take before other members probe indirectly"),
    field("relays", "number", "`3`", "how many members probe indirectly"),
    field(
        "suspicion",
        "number",
        "`4`",
        "how many periods a suspected member has to refute: this number times log10 n, n being the number of members",
    ),
    field(
        "lifeguard",
        "true or false",
        "`true`",
        "whether slow members extend their timeouts, and a suspicion that nobody shares lasts longer",
    ),
    field("round", "duration", "`\"50ms\"`", "the length of a round of gossip"),
    field("fanout", "number", "`2`", "how many others a member contacts in a round"),
    field("spread", "`push`, `pull` or `push-pull`", "`\"push\"`", "whether members push updates, pull them, or both"),
    field(
        "interest",
        "number",
        "`2`",
        "a member sends each rumour this number times ln n times, n being the number of members",
    ),
    field("repair", "duration", "`\"500ms\"`", "how often a member compares all that it knows with another"),
    field("joined", "true or false", "`false`", "whether all know all others from the start"),
    field("checkpoint", "number", "`8192`", "after so many records of the log a checkpoint is written"),
    field("patience", "duration", "`\"800ms\"`", "how long a client looks for a member that answers"),
    field("bug", "the name of a planted bug", "none", "a bug to plant, to see it found (`assize list systems`)"),
];
