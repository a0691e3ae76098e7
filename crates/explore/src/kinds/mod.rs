//! What the search knows about each kind of fault.
//!
//! This file has the columns, `table` has one row for each kind, and `options` draws their options.

mod options;
mod table;

use std::cmp::Ordering;
use std::fmt;
use std::ops::RangeInclusive;

use base::Rng;
use fault::FaultKind;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::case::Failpoint;
use crate::space::BasePlan;

pub(crate) use options::FaultOptions;
pub(crate) use table::{
    ACTION, DELAY, HOLD, KILL, KILL_PROCESS, KINDS, LOST_REPLY, MEMBERS, PARTITION, PAUSE, RESET, ROLLING_RESTART,
    SLOW_DISK, WIPE,
};

/// How long random faults last, in milliseconds: from a restart within one election to a long outage.
pub(crate) const BRIEF: RangeInclusive<u64> = 10..=200;
pub(crate) const SHORT: RangeInclusive<u64> = 200..=1_000;
pub(crate) const MEDIUM: RangeInclusive<u64> = 1_000..=3_000;
pub(crate) const LONG: RangeInclusive<u64> = 4_000..=10_000;

/// A kind of fault. It is compared, shown and stored by its name.
pub(crate) type Kind = &'static KindProfile;

/// A row of the table.
#[derive(Debug)]
pub(crate) struct KindProfile {
    /// The kind that the row is about.
    pub fault: &'static FaultKind,
    /// Without `explore.faults`, any one of these puts it into the failure model.
    pub default_if: &'static [DefaultIf],
    /// The version of the default failure model that first had it. A new default takes the next
    /// number, so that stored searches without it still resume.
    pub since: u32,
    pub needs: Needs,
    pub targets: Targets,
    pub overlap: Overlap,
    /// Set if all that it does is to crash a node.
    pub crash: Option<Crash>,
    /// Whether processes start again, which takes time and may repair what an earlier fault has broken.
    pub restarts: bool,
    /// Whether another node must take over from a leader that it hits.
    pub causes_failover: bool,
    /// How often it is added to other random faults. Crashes and partitions find most bugs.
    pub weight: usize,
    pub lengths: Lengths,
    /// Whether a series of this kind alone leaves the system time to recover between its faults.
    pub needs_gaps: bool,
    pub options: fn(&BasePlan, &mut Rng) -> FaultOptions,
    /// `None` if sweeps leave it out.
    pub sweep: Option<SweepProfile>,
    /// Its weight among the faults of whole nodes at a failpoint; `None` if it is not one of those.
    pub failpoint_weight: Option<fn(&Failpoint) -> usize>,
    /// What minimising tries in its place.
    pub milder: Option<Kind>,
}

/// A reason to expect that a system survives a kind of fault.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum DefaultIf {
    Always,
    /// The plan's own schedule has it.
    Scheduled,
    VirtualTime,
    /// An application is in front of the other nodes.
    Application,
    /// In virtual time, one service turns out to use another.
    Services,
    /// The same for containers, which find each other by name.
    Containers,
    /// The same if no test command runs in one. It may have been given a node's address.
    ContainersWithoutTests,
    /// The nodes are pods of Kubernetes.
    Pods,
}

/// Without this, a kind has no effect and leaves the failure model.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Needs {
    Nothing,
    SeveralNodes,
    VirtualTime,
    RealTime,
    Actions,
    /// `system.members`.
    Members,
    Pods,
}

/// What a kind of fault is put on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Targets {
    /// A node, or a group such as a minority.
    Nodes,
    /// All nodes, if the plan allows that.
    AllNodes,
    /// One node for a whole case, because it destroys synced data.
    Victim,
    /// All links of some nodes, or one link between services.
    NodesOrLink,
    /// The same, but never all nodes: cutting those off from the rest would cut no link.
    SomeNodesOrLink,
    /// A link between services, if there is one.
    Link,
    /// A link that carries plain HTTP.
    HttpLink,
    /// A service that looks up another by its name.
    LookupSource,
    /// A service that all others find by its name.
    LookupTarget,
    /// A node that has worker processes.
    Workers,
    /// Threads, at functions and system calls that have run.
    Threads,
    /// One of the actions of a node.
    Actions,
}

/// The faults that may be in force at the same time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Overlap {
    Any,
    OtherKinds,
    Nothing,
}

/// What a crash does to a node's files.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Crash {
    KeepsWrites,
    LosesUnsyncedWrites,
}

/// How long the random faults of a kind last. A series of unlike kinds has mostly long ones.
#[derive(Debug, PartialEq)]
pub(crate) enum Lengths {
    /// TCP hides a short outage.
    MostlyLong,
    /// A short one is as good as a long one, and leaves room for more.
    MostlyShort,
    /// These milliseconds, in a series of this kind alone.
    Alone(RangeInclusive<u64>),
    /// These milliseconds, in any series.
    Always(RangeInclusive<u64>),
}

/// How a sweep draws a kind.
#[derive(Debug)]
pub(crate) struct SweepProfile {
    /// A kind comes the earlier and the more often, the smaller this is: the more it finds for its cost.
    pub interval: u32,
    /// The faults in one place take these in turn.
    pub lengths_ms: &'static [RangeInclusive<u64>],
    /// Options that replace the drawn ones, by the number of earlier faults in that place.
    pub options_in_turn: Option<fn(u64) -> FaultOptions>,
}

/// The kind with this name.
pub(crate) fn find(name: &str) -> Option<Kind> {
    KINDS.iter().copied().find(|kind| kind.name() == name)
}

impl KindProfile {
    /// Its name in plans.
    pub(crate) fn name(&self) -> &'static str {
        self.fault.name
    }

    pub(crate) fn is_crash(&self) -> bool {
        self.crash.is_some()
    }

    /// Whether it takes a node away without a restart.
    pub(crate) fn is_isolation(&self) -> bool {
        self.causes_failover && !self.restarts
    }

    pub(crate) fn loses_unsynced_writes(&self) -> bool {
        self.crash == Some(Crash::LosesUnsyncedWrites)
    }

    pub(crate) fn is_exclusive(&self) -> bool {
        self.overlap == Overlap::Nothing
    }

    pub(crate) fn is_destructive(&self) -> bool {
        self.targets == Targets::Victim
    }

    pub(crate) fn prefers_link(&self) -> bool {
        matches!(self.targets, Targets::Link | Targets::HttpLink)
    }

    pub(crate) fn fits_on_link(&self) -> bool {
        self.prefers_link() || matches!(self.targets, Targets::NodesOrLink | Targets::SomeNodesOrLink)
    }
}

impl PartialEq for KindProfile {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for KindProfile {}

impl PartialOrd for KindProfile {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for KindProfile {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl fmt::Display for KindProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for KindProfile {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        find(&name).ok_or_else(|| D::Error::custom(format!("there is no kind of fault `{name}`")))
    }
}

#[cfg(test)]
mod tests {
    use fault::{FAULTS, FlowFault};
    use virtual_backend::saved_start::DESTRUCTIVE_FAULTS;

    use super::*;

    #[test]
    fn every_registered_kind_has_one_row() {
        for kind in FAULTS {
            assert!(find(kind.name).is_some(), "add a row for `{}` to crates/explore/src/kinds/table.rs", kind.name);
        }
        assert_eq!(KINDS.len(), FAULTS.len());
    }

    #[test]
    fn the_targets_agree_with_the_testbeds() {
        for kind in KINDS {
            assert_eq!(kind.fits_on_link(), FlowFault::is_possible(kind.name()), "{kind}");
            assert_eq!(kind.is_destructive(), DESTRUCTIVE_FAULTS.contains(&kind.name()), "{kind}");
        }
    }
}
