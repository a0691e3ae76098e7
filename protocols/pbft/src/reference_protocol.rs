//! Registers PBFT as a reference protocol: its name, its documented settings, and what a seed
//! search may vary.

use base::{Field, Rng, field};
use history::Function;
use proto::{Bug, Parameters, ReferenceProtocol, parameters};

use crate::PbftKv;
use crate::settings::Settings;

impl ReferenceProtocol for PbftKv {
    const NAME: &'static str = "pbft-kv";
    const ABOUT: &'static str =
        "the same key-value store on PBFT: of four servers one may lie; every node is a process of this binary";
    const LEADER: &'static str = "primary";
    const BUGS: &'static [Bug] = crate::BUGS;
    const MARKS: &'static [&'static str] = crate::MARKS;
    const PARAMETERS: &'static [Field] = PARAMETERS;
    const FUNCTIONS: &'static [Function] = Function::ALL;

    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        Settings::parse(parameters, nodes).map(Self::new)
    }

    /// Short timeouts, frequent checkpoints, one request per batch, and a Byzantine server in every
    /// second run. All runs have checkpoints, because each new view would otherwise reorder the
    /// whole log, and such runs would dominate the time.
    fn knobs(rng: &mut Rng, nodes: usize) -> Parameters {
        let timeout = ["60ms", "150ms", "400ms"][rng.below(3) as usize];
        let every = ["2", "10", "30"][rng.below(3) as usize];
        let batch = if rng.chance(0.3) { "1B" } else { "64KiB" };
        let mut chosen = parameters(&[("view_timeout", timeout), ("checkpoint_every", every), ("batch_bytes", batch)]);
        if nodes >= 4 && rng.chance(0.5) {
            chosen.extend(parameters(&[("liar", &format!("n{}", rng.within(1..=nodes as u64)))]));
        }
        chosen
    }
}

pub(crate) const PARAMETERS: &[Field] = &[
    field(
        "view_timeout",
        "duration",
        "`\"400ms\"`",
        "how long a request may wait before the primary is replaced; doubled after each view change that fails",
    ),
    field(
        "status",
        "duration",
        "`\"50ms\"`",
        "how often a server reports its progress to the others, so that they send what it lacks",
    ),
    field("repeat", "duration", "`\"300ms\"`", "after how long a client repeats a request"),
    field("batch_bytes", "size", "`\"64KiB\"`", "maximum bytes of requests in a batch"),
    field(
        "in_flight",
        "number",
        "`4`",
        "maximum batches in flight: with fewer, each is larger, and fewer signatures are needed",
    ),
    field("checkpoint_every", "number", "`256`", "after so many batches a checkpoint is taken"),
    field(
        "signatures",
        "`ed25519` or `fingerprints`",
        "`\"fingerprints\"`",
        "real signatures, or cheap ones that are safe only while no node computes another's; the simulated world always uses the cheap ones",
    ),
    field("liar", "a node", "none", "a server that is Byzantine in every way from the start"),
    field("bug", "the name of a planted bug", "none", "a bug to plant, to see it found (`assize list systems`)"),
];
