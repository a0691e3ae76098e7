//! The `slow-cpu` fault: a node gets only a share of a processor, as under a CPU limit that is too
//! low, or beside a noisy neighbour.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect, FaultSpec};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use base::NodeId;
use plan::reference::field;
use plan::{Share, Table};
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::fmt;
use std::sync::Arc;

/// The targets get a CPU quota.
pub static SLOW_CPU: FaultKind = FaultKind {
    name: "slow-cpu",
    about: "the node gets only a share of a processor",
    effect: "whenever the node has used up its quota, all its threads stop until the next period, which usually \
             lasts 100 ms; it stays reachable, but answers late and falls behind",
    reveals: "leases that expire during the work that they protect, liveness timeouts that take a slow node for a \
              dead one, leaders that stay leader but serve nobody, queues without a limit",
    evidence: "the node was throttled in at least one period",
    phrase: Some("{nodes} {was} short of CPU time for {duration}{options}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::ResourceLimits],
    options: &[field(
        "share",
        "share",
        "half of what the node has been using",
        "the share of one processor that the node gets; at least 0.1 %",
    )],
    read,
    draw: |table, _| read(table),
};

/// The kernel's smallest quota is a millisecond, and its longest period a second.
const MIN_SHARE: f64 = 0.001;

/// Limits the CPU time of the targets.
#[derive(Clone, Copy, Debug, Default)]
pub struct SlowCpu {
    /// The share of one processor that each target gets, if the plan names one.
    share: Option<f64>,
}

/// What a CPU quota has done to a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Throttling {
    /// The periods in which the node was active.
    pub periods: u64,
    /// The periods in which it used up its quota.
    pub throttled_periods: u64,
}

fn read(table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
    let share = table.get("share").map(|Share(share)| share);
    if share.is_some_and(|share| share < MIN_SHARE) {
        table.error("share", "a node cannot get less than 0.1 % of a processor", "to stop it, use the fault `pause`");
        return None;
    }
    Some(Arc::new(SlowCpu { share }))
}

impl SlowCpu {
    /// The options of a fault, if it is of this kind.
    pub fn from_fault(spec: &FaultSpec) -> Option<SlowCpu> {
        spec.effect.mechanism()?.downcast_ref().copied()
    }

    /// How many processors a node gets that has been using `used` processors.
    pub fn processors(self, used: f64) -> f64 {
        self.share.unwrap_or(used / 2.0).max(MIN_SHARE)
    }

    /// The evidence that a node has got a quota of so many processors.
    pub fn describe_quota(node: NodeId, processors: f64) -> String {
        format!("{node} is limited to {}", show_share(processors))
    }
}

impl Throttling {
    /// Whether the quota has stopped the node at all.
    pub fn had_effect(self) -> bool {
        self.throttled_periods > 0
    }

    /// The counters in words.
    pub fn evidence(self, node: NodeId) -> String {
        if self.had_effect() {
            format!("{node} was throttled in {} of {} periods", self.throttled_periods, self.periods)
        } else {
            format!("{node} never used up its CPU quota; lower `share`, or raise the load")
        }
    }
}

impl FaultEffect for SlowCpu {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn options(&self) -> String {
        self.share.map(show_share).unwrap_or_default()
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl fmt::Display for SlowCpu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.share {
            Some(share) => write!(f, "slow-cpu {} %", percent(share)),
            None => f.write_str("slow-cpu"),
        }
    }
}

fn show_share(processors: f64) -> String {
    format!("{} % of a processor", percent(processors))
}

/// Rounded to one decimal.
fn percent(share: f64) -> f64 {
    (share * 1000.0).round() / 10.0
}
