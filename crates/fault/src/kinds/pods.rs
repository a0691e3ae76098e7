//! The faults that Kubernetes carries out itself: `delete-pod`, `evict`, `rollout` and `scale`.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use plan::Table;
use plan::reference::field;

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect, FaultSpec};
use crate::registry::{FaultImpact, FaultKind};

/// Deletes the targets' pods.
pub static DELETE_POD: FaultKind = FaultKind {
    name: "delete-pod",
    about: "on [Kubernetes](../guides/kubernetes.md#faults), the node's pod is deleted, and its controller replaces it",
    effect: "the containers get SIGTERM and their grace period; the new pod has another address, and keeps only its claims",
    reveals: "data in an `emptyDir`, members that keep a peer's old address, a cluster that cannot start again after all \
              its pods have gone",
    evidence: "the pod was seen to go",
    phrase: Some("{nodes} {was} deleted and replaced"),
    impact: FaultImpact::Other,
    needs: &[],
    options: &[],
    read: |_| Some(Arc::new(PodChange::Delete)),
    draw: |_, _| Some(Arc::new(PodChange::Delete)),
};

/// Evicts the targets' pods.
pub static EVICT: FaultKind = FaultKind {
    name: "evict",
    about: "on Kubernetes, the node's pod is evicted, as when its machine is drained",
    effect: "as `delete-pod`, but only when its disruption budget allows that; it is tried again until the fault ends",
    reveals: "requests that a planned change loses, a budget that allows too much or nothing at all",
    evidence: "the eviction was accepted, and the pod was seen to go",
    phrase: Some("{nodes} {was} evicted"),
    impact: FaultImpact::Other,
    needs: &[],
    options: &[],
    read: |_| Some(Arc::new(PodChange::Evict)),
    draw: |_, _| Some(Arc::new(PodChange::Evict)),
};

/// Replaces all pods of the targets' workloads.
pub static ROLLOUT: FaultKind = FaultKind {
    name: "rollout",
    about: "on Kubernetes, the node's workload replaces all its pods by its own strategy, as after `kubectl rollout restart`",
    effect: "old and new pods run side by side; the fault lasts until all are replaced",
    reveals: "traffic after SIGTERM, a process that ignores SIGTERM, a pod that gets traffic before it can serve, \
              incompatible versions",
    evidence: "every pod was replaced, and the new ones were ready",
    phrase: Some("the workload of {nodes} had a rollout"),
    impact: FaultImpact::Other,
    needs: &[],
    options: &[field(
        "image",
        "text",
        "the same",
        "the image of the first container for the rest of the run, or `CONTAINER=IMAGE`",
    )],
    read: read_rollout,
    draw: |table, _| read_rollout(table),
};

/// Changes the number of replicas of the targets' workloads.
pub static SCALE: FaultKind = FaultKind {
    name: "scale",
    about: "on Kubernetes, the node's workload gets another number of replicas until the fault ends",
    effect: "pods are added or removed; added pods are no nodes, so other faults do not hit them",
    reveals: "replicas that share no state, members that cannot join or leave",
    evidence: "the workload was seen with that many pods",
    phrase: Some("the workload of {nodes} was scaled"),
    impact: FaultImpact::Other,
    needs: &[],
    options: &[field("replicas", "number", "one more", "how many pods it has meanwhile")],
    read: read_scale,
    draw: |table, _| read_scale(table),
};

/// What Kubernetes is asked to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodChange {
    /// Delete the pods.
    Delete,
    /// Evict the pods.
    Evict,
    /// Replace all pods of their workloads.
    Rollout {
        /// The new image, as `IMAGE` or `CONTAINER=IMAGE`.
        image: Option<String>,
    },
    /// Scale their workloads.
    Scale {
        /// `None` for one more than now.
        replicas: Option<u32>,
    },
}

fn read_rollout(table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
    Some(Arc::new(PodChange::Rollout { image: table.get("image") }))
}

fn read_scale(table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
    Some(Arc::new(PodChange::Scale { replicas: table.get("replicas") }))
}

impl PodChange {
    /// The change that a fault asks for, if it is one of these kinds.
    pub fn from_fault(fault: &FaultSpec) -> Option<&PodChange> {
        fault.effect.mechanism()?.downcast_ref()
    }
}

impl FaultEffect for PodChange {
    /// The actions are not applied. They name the targets, and say whether those count as down.
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        match self {
            PodChange::Delete | PodChange::Evict => context.targets.iter().copied().map(FaultAction::Kill).collect(),
            PodChange::Rollout { .. } | PodChange::Scale { .. } => context.mechanism_actions(),
        }
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl fmt::Display for PodChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PodChange::Delete => f.write_str(DELETE_POD.name),
            PodChange::Evict => f.write_str(EVICT.name),
            PodChange::Rollout { image: None } => f.write_str(ROLLOUT.name),
            PodChange::Rollout { image: Some(image) } => write!(f, "rollout of `{image}` to"),
            PodChange::Scale { replicas: None } => f.write_str("scale up"),
            PodChange::Scale { replicas: Some(replicas) } => write!(f, "scale to {replicas} of"),
        }
    }
}
