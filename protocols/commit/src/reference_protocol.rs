//! Registers the transactional store as a reference protocol: its name, its documented settings,
//! and what a seed search may vary.

use base::{Field, Rng, field};
use history::Function;
use proto::{Bug, Parameters, ReferenceProtocol, parameters};

use crate::CommitKv;
use crate::settings::Settings;

impl ReferenceProtocol for CommitKv {
    const NAME: &'static str = "commit-kv";
    const ABOUT: &'static str = "a store of transactions spread over the nodes, committed in two phases or three; every node is a process of this binary";
    const BUGS: &'static [Bug] = crate::BUGS;
    const MARKS: &'static [&'static str] = crate::MARKS;
    const PARAMETERS: &'static [Field] = PARAMETERS;
    const FUNCTIONS: &'static [Function] =
        &[Function::Read, Function::Write, Function::Cas, Function::Txn, Function::Transfer];

    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        Settings::parse(parameters, nodes).map(Self::new)
    }

    /// Favours several copies, so that even single-key writes need agreement, and frequent
    /// checkpoints. Three-phase commit is left out, because it is unsafe with slow servers or
    /// partitions.
    fn knobs(rng: &mut Rng, nodes: usize) -> Parameters {
        let copies = [1, 2, 2, 3][rng.below(4) as usize].min(nodes).to_string();
        let coordinators = if rng.chance(0.4) && nodes >= 3 { "3" } else { "1" };
        let checkpoint = ["3", "10", "100", "8192"][rng.below(4) as usize];
        let (repeat, silence) = [("50ms", "250ms"), ("20ms", "60ms")][rng.below(2) as usize];
        parameters(&[
            ("copies", &copies),
            ("coordinators", coordinators),
            ("checkpoint", checkpoint),
            ("repeat", repeat),
            ("silence", silence),
        ])
    }
}

pub(crate) const PARAMETERS: &[Field] = &[
    field("protocol", "`2pc` or `3pc`", "`\"2pc\"`", "two-phase or three-phase commit"),
    field(
        "coordinators",
        "an odd number",
        "`1`",
        "how many nodes decide a transaction by majority: with 3, one of them may die",
    ),
    field("copies", "number", "`1`", "how many nodes keep each key; a write goes to all of them, a read to one"),
    field("repeat", "duration", "`\"50ms\"`", "after how long an unanswered message is repeated"),
    field("silence", "duration", "`\"250ms\"`", "a node that was silent for this long is considered dead"),
    field("patience", "duration", "`\"800ms\"`", "how long a coordinator waits for votes"),
    field("checkpoint", "number", "`8192`", "after so many records of the log a checkpoint is written"),
    field("bug", "the name of a planted bug", "none", "a bug to plant, to see it found (`assize list systems`)"),
];
