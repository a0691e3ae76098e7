//! Registers Raft as a reference protocol: its name, its documented settings, and what a seed
//! search may vary.

use base::{Field, NodeId, NodeSet, Rng, field};
use history::{AdminAction, Function};
use proto::{Bug, Parameters, ReferenceProtocol, Target, parameters};

use crate::RaftKv;
use crate::settings::Settings;

impl ReferenceProtocol for RaftKv {
    const NAME: &'static str = "raft-kv";
    const ABOUT: &'static str = "our own replicated key-value store on Raft; every node is a process of this binary";
    const LEADER: &'static str = "leader";
    const BUGS: &'static [Bug] = crate::BUGS;
    const MARKS: &'static [&'static str] = crate::MARKS;
    const PARAMETERS: &'static [Field] = PARAMETERS;
    const FUNCTIONS: &'static [Function] = Function::ALL;

    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        Settings::parse(parameters, nodes).map(Self::new)
    }

    /// Favours what the defaults make rare: tied timeouts, one entry per message, frequent
    /// snapshots, spare servers and leases.
    fn knobs(rng: &mut Rng, nodes: usize) -> Parameters {
        let timeouts =
            [("100ms..200ms", "30ms"), ("100ms..120ms", "30ms"), ("100ms..104ms", "30ms"), ("200ms..400ms", "20ms")];
        let (election, heartbeat) = timeouts[rng.below(4) as usize];
        let append = if rng.chance(0.3) { "1B" } else { "256KiB" };
        let mut chosen =
            parameters(&[("election_timeout", election), ("heartbeat", heartbeat), ("append_bytes", append)]);
        if rng.chance(0.5) {
            let (entries, keep) = [("3", "0"), ("10", "0"), ("10", "5"), ("100", "20")][rng.below(4) as usize];
            let chunk = if rng.chance(0.3) { "16B" } else { "256KiB" };
            let snapshots = [("snapshot_entries", entries), ("snapshot_keep", keep), ("chunk_bytes", chunk)];
            chosen.extend(parameters(&snapshots));
        }
        if rng.chance(0.2) {
            chosen.extend(parameters(&[("members", &rng.within(nodes as u64 / 2 + 1..=nodes as u64).to_string())]));
        }
        if rng.chance(0.2) {
            chosen.extend(parameters(&[("lease_drift", "10%")]));
        }
        chosen
    }

    /// Draws membership changes, leadership transfers and snapshots. Most runs get one kind,
    /// because the kinds block each other. A random membership has at least two servers, so that
    /// one crash does not take out the whole cluster.
    fn actions(rng: &mut Rng, nodes: usize, most: usize) -> Vec<(AdminAction, Target)> {
        let node = |rng: &mut Rng| NodeId(rng.below(nodes as u64) as u16);
        let (first, kinds) = [(0, 10), (0, 3), (1, 2), (1, 2), (0, 6), (6, 3)][rng.below(6) as usize];
        let mut action = |_| match first + rng.below(kinds) {
            // All servers, or all but one. Two such memberships can differ by two servers, so their
            // majorities need not overlap.
            0 => (AdminAction::Members(NodeSet::first(nodes)), Target::Leader),
            1..=2 => (AdminAction::Members(NodeSet::first(nodes).without(NodeSet::only(node(rng)))), Target::Leader),
            3..=5 => {
                let size = rng.within(2.min(nodes as u64)..=nodes as u64) as usize;
                let mut members = NodeSet::EMPTY;
                while members.count() < size {
                    members.insert(node(rng));
                }
                (AdminAction::Members(members), Target::Leader)
            }
            6..=8 => (AdminAction::Transfer(node(rng)), Target::Leader),
            _ => (AdminAction::Compact, Target::Only(node(rng))),
        };
        (0..most).map(&mut action).collect()
    }
}

pub(crate) const PARAMETERS: &[Field] = &[
    field("heartbeat", "duration", "`\"30ms\"`", "how often a leader sends heartbeats"),
    field(
        "election_timeout",
        "range of durations",
        "`\"300ms..600ms\"`",
        "a follower that hears nothing for this long starts an election",
    ),
    field("append_bytes", "size", "`\"256KiB\"`", "maximum bytes of entries in one append message"),
    field("in_flight", "number", "`64`", "maximum append messages in flight to one follower"),
    field("in_flight_bytes", "size", "`\"4MiB\"`", "maximum bytes of entries in flight to one follower"),
    field("uncommitted", "number", "`16384`", "with this many uncommitted entries, a leader refuses more"),
    field("uncommitted_bytes", "size", "`\"16MiB\"`", "the same in bytes"),
    field("reads", "number", "`16384`", "with this many unanswered reads, a replica refuses more"),
    field(
        "members",
        "number",
        "all nodes",
        "how many nodes are members at the start; the others wait until an operator adds them",
    ),
    field(
        "snapshot_entries",
        "number",
        "`65536`",
        "a snapshot is taken after this many entries, or after 16 MiB of them (the last snapshot's size, if that is larger)",
    ),
    field(
        "snapshot_keep",
        "number",
        "`4096`",
        "how many entries stay in the log although a snapshot has them; at most 16 MiB",
    ),
    field("chunk_bytes", "size", "`\"256KiB\"`", "bytes of a snapshot in one message"),
    field(
        "lease_drift",
        "share",
        "none",
        "leaders answer reads under a lease, which is safe if no clock runs faster than another by more than this",
    ),
    field("patience", "duration", "`\"800ms\"`", "how long a client looks for a leader"),
    field("bug", "the name of a planted bug", "none", "a bug to plant, to see it found (`assize list systems`)"),
];
