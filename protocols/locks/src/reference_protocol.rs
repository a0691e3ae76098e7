//! Registers the lock service as a reference protocol: its name, its documented settings, and what
//! a seed search may vary.

use base::{Field, Rng, field};
use history::{AdminAction, Function};
use proto::{Bug, Parameters, ReferenceProtocol, Target, parameters};
use raft::RaftKv;

use crate::protocol::Locks;
use crate::settings::Settings;

impl ReferenceProtocol for Locks {
    const NAME: &'static str = "locks";
    const ABOUT: &'static str = "our own lock service after Chubby, on Raft; every node is a process of this binary";
    const LEADER: &'static str = "leader";
    const BUGS: &'static [Bug] = crate::BUGS;
    const MARKS: &'static [&'static str] = crate::ALL_MARKS;
    const PARAMETERS: &'static [Field] = PARAMETERS;
    const FUNCTIONS: &'static [Function] = &[
        Function::Read,
        Function::Write,
        Function::Cas,
        Function::Add,
        Function::Remove,
        Function::Contains,
        Function::Acquire,
        Function::Release,
    ];

    const WORKLOAD: &'static str = "guarded-file";

    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        Settings::parse(parameters, nodes).map(Self::new)
    }

    /// Raft's own variations, and leases so short that many expire within a run. An operation times
    /// out after half a second, so a holder that pauses for longer than its lease must resume
    /// within that time.
    fn knobs(rng: &mut Rng, nodes: usize) -> Parameters {
        let mut chosen = RaftKv::knobs(rng, nodes);
        let [lease, stall] =
            [["100ms", "250ms"], ["100ms", "300ms"], ["150ms", "350ms"], ["400ms", "50ms"]][rng.below(4) as usize];
        let delay = ["0s", "0s", "20ms", "200ms"][rng.below(4) as usize];
        let stalls = ["2%", "10%", "25%"][rng.below(3) as usize];
        chosen.extend(parameters(&[
            ("lease", lease),
            ("grace", "300ms"),
            ("lock_delay", delay),
            ("wait", "150ms"),
            ("stall", stall),
            ("stalls", stalls),
        ]));
        chosen
    }

    fn actions(rng: &mut Rng, nodes: usize, most: usize) -> Vec<(AdminAction, Target)> {
        RaftKv::actions(rng, nodes, most)
    }
}

pub(crate) const OWN_PARAMETERS: &[Field] = &[
    field("bug", "the name of a planted bug", "none", "a bug to plant, to see it found (`assize list systems`)"),
    field("lease", "duration", "`\"2s\"`", "how long a session lasts after the last message from its client"),
    field(
        "grace",
        "duration",
        "`\"4s\"`",
        "how long a client looks for a server that knows its session, once the lease is over",
    ),
    field("lock_delay", "duration", "`\"500ms\"`", "how long a lock stays taken after its holder was lost"),
    field("wait", "duration", "`\"500ms\"`", "how long a client waits for a lock that another has"),
    field("drift", "share", "`\"10%\"`", "how much faster one clock may run than another"),
    field(
        "fencing",
        "true or false",
        "`true`",
        "whether writes carry the sequencer of their lock, so that those of a former holder are refused",
    ),
    field(
        "stalls",
        "share",
        "`\"0%\"`",
        "in which share of its operations the holder of a lock freezes, as in a long garbage collection",
    ),
    field("stall", "duration", "`\"4s\"`", "how long it freezes; `client.timeout` should be longer"),
];

/// The service's settings, followed by Raft's except for `bug`.
const PARAMETERS: &[Field] = &{
    let mut all = [OWN_PARAMETERS[0]; OWN_PARAMETERS.len() + RAFT_PARAMETERS.len() - 1];
    let mut i = 0;
    let mut to = 0;
    while i < OWN_PARAMETERS.len() + RAFT_PARAMETERS.len() {
        let field =
            if i < OWN_PARAMETERS.len() { OWN_PARAMETERS[i] } else { RAFT_PARAMETERS[i - OWN_PARAMETERS.len()] };
        if i < OWN_PARAMETERS.len() || field.key.len() != "bug".len() {
            all[to] = field;
            to += 1;
        }
        i += 1;
    }
    all
};

const RAFT_PARAMETERS: &[Field] = RaftKv::PARAMETERS;
