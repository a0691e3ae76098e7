//! The registry of fault kinds, from which plans are parsed and the help and the reference page are
//! generated.

use crate::fault::FaultEffect;
use crate::kinds::{
    clock, damage, delay, failing_disk, flaky, full_disk, kill, lie, loss, partition, pause, power_cut, slow_disk, wipe,
};
use base::Rng;
use plan::Table;
use plan::reference::{self, Field};
use std::fmt;
use std::sync::Arc;

/// Every kind of fault. Help, docs, `assize list` and plans read this list.
pub static FAULTS: &[&FaultKind] = &[
    &kill::KILL,
    &power_cut::POWER_CUT,
    &pause::PAUSE,
    &crate::kinds::rolling_restart::ROLLING_RESTART,
    &partition::PARTITION,
    &delay::DELAY,
    &loss::LOSS,
    &flaky::FLAKY,
    &crate::DUPLICATE,
    &crate::REORDER,
    &crate::BANDWIDTH,
    &crate::RESET,
    &crate::LOST_REPLY,
    &crate::HTTP_ERROR,
    &clock::CLOCK,
    &crate::SLOW_CPU,
    &crate::LOW_MEMORY,
    &slow_disk::SLOW_DISK,
    &full_disk::FULL_DISK,
    &failing_disk::FAILING_DISK,
    &damage::FLIP_BIT,
    &damage::TRUNCATE_FILE,
    &wipe::WIPE,
    &lie::LIE,
    &crate::HOLD,
    &crate::ACTION,
    &crate::KILL_PROCESS,
    &crate::DNS,
    &crate::NEW_ADDRESS,
    &crate::DELETE_POD,
    &crate::EVICT,
    &crate::ROLLOUT,
    &crate::SCALE,
    &crate::MEMBERS,
];

/// A kind of fault: its documentation, and how to read its options from a plan.
pub struct FaultKind {
    /// Its name in plans.
    pub name: &'static str,
    /// A description in one sentence.
    pub about: &'static str,
    /// Its effect on the system.
    pub effect: &'static str,
    /// Which anomaly it may reveal.
    pub reveals: &'static str,
    /// The evidence that it took effect.
    pub evidence: &'static str,
    /// What it did, as a clause for the summary of a failure. `{nodes}`, `{was}`, `{links}`,
    /// `{duration}` and `{options}` are filled in. Without one, the fault is quoted as the plan has it.
    pub phrase: Option<&'static str>,
    /// What the explanation of a failure must know about it.
    pub impact: FaultImpact,
    /// The capabilities that a testbed needs for it.
    pub needs: &'static [Requirement],
    /// Its settings beside `at`, `lasts`, `kind` and `target`.
    pub options: &'static [Field],
    /// Reads the options from an entry of the schedule. On an error it reports to the table and
    /// returns `None`.
    pub read: fn(&Table<'_>) -> Option<Arc<dyn FaultEffect>>,
    /// As `read`, for random schedules: options that are not set are drawn.
    pub draw: fn(&Table<'_>, &mut Rng) -> Option<Arc<dyn FaultEffect>>,
}

/// What a kind of fault does to the nodes or calls that it hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultImpact {
    /// A node ends without warning, and is started again.
    Crash,
    /// Nodes are asked to stop, and are started again.
    OrderlyRestart,
    /// A node loses its whole disk.
    LostDisk,
    /// A node loses one of its processes, or a part of a file.
    PartialLoss,
    /// A call is handled, but its reply does not arrive.
    LostReply,
    /// The connection of a call ends, before or after the call is handled.
    Reset,
    /// A call gets an error as its response.
    ErrorResponse,
    /// A call arrives late.
    Delay,
    /// Threads wait, which only makes a race likelier.
    HeldThreads,
    /// None of these.
    Other,
}

impl FaultImpact {
    /// The impact of the kind with this name, as a run folder has it.
    pub fn of_kind(name: &str) -> FaultImpact {
        FAULTS.iter().find(|kind| kind.name == name).map_or(FaultImpact::Other, |kind| kind.impact)
    }

    /// Whether it destroys what a node has in memory or on disk.
    pub fn destroys_state(self) -> bool {
        matches!(self, Self::Crash | Self::OrderlyRestart | Self::LostDisk | Self::PartialLoss)
    }

    /// Whether it makes a call fail.
    pub fn breaks_call(self) -> bool {
        matches!(self, Self::LostReply | Self::Reset | Self::ErrorResponse)
    }
}

/// A form of a kind that is described in other words than the kind itself.
pub struct FaultVariant {
    /// Its name in a run folder.
    pub name: &'static str,
    /// It replaces [`FaultKind::phrase`].
    pub phrase: &'static str,
}

const VARIANTS: [FaultVariant; 3] = [crate::ISOLATE, crate::HOLD_AT_SYSTEM_CALLS, crate::ROLLING_UPGRADE];

/// The phrase of the registered kind, or of the variant, with this name.
pub fn phrase(name: &str) -> Option<&'static str> {
    let of_kind = FAULTS.iter().find(|kind| kind.name == name).and_then(|kind| kind.phrase);
    of_kind.or_else(|| VARIANTS.iter().find(|variant| variant.name == name).map(|variant| variant.phrase))
}

/// A capability that a testbed must have to inject a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Requirement {
    /// It can kill, start, stop and continue the processes of a node.
    ProcessControl,
    /// It can set a [`crate::LinkRule`] on each directed link between nodes.
    LinkRules,
    /// It can set a node's clocks.
    Clock,
    /// It can slow, fill and empty the disk of a node.
    Disk,
    /// It can limit the CPU time or the memory of a node.
    ResourceLimits,
    /// It runs with the rights of root.
    Root,
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Requirement::ProcessControl => "control of the nodes' processes",
            Requirement::LinkRules => "rules on the links between nodes",
            Requirement::Clock => "control of the nodes' clocks",
            Requirement::Disk => "control of the nodes' disks",
            Requirement::ResourceLimits => "control of the nodes' resource limits",
            Requirement::Root => "root",
        })
    }
}

impl fmt::Debug for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kind({})", self.name)
    }
}

/// The page about faults, in Markdown: every kind, with its options.
pub fn page() -> String {
    let mut out = "# Faults\n\n<!-- Generated from the registry of faults; a test compares it. -->\n\n".to_owned();
    out.push_str(
        "Every kind of fault, with its own settings. [A plan](plan-faults.md#faultsat) says when and where it\n\
         happens, and [the testbed](testbeds.md#which-faults-each-offers) decides which kinds are possible.\n\n",
    );
    for FaultKind { name, about, effect, reveals, evidence, needs, options, .. } in FAULTS {
        let needs: Vec<String> = needs.iter().map(Requirement::to_string).collect();
        out.push_str(&format!("## {name}\n\n{}\n\n", reference::sentence(about)));
        out.push_str(&format!("- effect: {effect}\n- may reveal: {reveals}\n"));
        let needs = if needs.is_empty() { String::new() } else { format!("- needs: {}\n", needs.join(", ")) };
        out.push_str(&format!("- evidence: {evidence}\n{needs}\n"));
        out.push_str(&reference::table(options));
    }
    out.truncate(out.trim_end().len());
    out.push('\n');
    out
}
