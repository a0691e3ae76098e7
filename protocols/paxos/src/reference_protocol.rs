//! Registers Paxos as a reference protocol: its name, its documented settings, and what a seed
//! search may vary.

use base::{Field, Rng, field};
use proto::{Bug, Parameters, ReferenceProtocol, parameters};

use crate::PaxosRegister;
use crate::settings::Settings;

impl ReferenceProtocol for PaxosRegister {
    const NAME: &'static str = "paxos-register";
    const ABOUT: &'static str = "a register for each key, written by single-decree Paxos without a leader; every node is a process of this binary";
    const BUGS: &'static [Bug] = crate::BUGS;
    const MARKS: &'static [&'static str] = crate::MARKS;
    const PARAMETERS: &'static [Field] = PARAMETERS;

    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        Settings::parse(parameters, nodes).map(Self::new)
    }

    /// Varies the quorum sizes and the backoff.
    fn knobs(rng: &mut Rng, nodes: usize) -> Parameters {
        let majority = nodes / 2 + 1;
        let prepare = if rng.chance(0.3) { rng.within(majority as u64..=nodes as u64) as usize } else { majority };
        let back_off = ["4ms", "20ms", "40ms"][rng.below(3) as usize];
        let (prepare, accept) = (prepare.to_string(), (nodes + 1 - prepare).to_string());
        parameters(&[("prepare_quorum", &prepare), ("accept_quorum", &accept), ("back_off", back_off)])
    }
}

pub(crate) const PARAMETERS: &[Field] = &[
    field("prepare_quorum", "number", "a majority", "how many promises a proposer needs"),
    field("accept_quorum", "number", "a majority", "how many acceptances choose a value"),
    field("back_off", "duration", "`\"4ms\"`", "the first pause of a proposer that was refused; it doubles"),
    field("longest_back_off", "duration", "`\"100ms\"`", "the longest such pause"),
    field("repeat", "duration", "`\"50ms\"`", "after how long an unanswered message is repeated"),
    field("patience", "duration", "`\"800ms\"`", "how long a server works on an operation"),
    field("bug", "the name of a planted bug", "none", "a bug to plant, to see it found (`assize list systems`)"),
];
