//! The pods of a Kubernetes cluster as a system under test. The crate `remote-backend` runs them.
//!
//! ```toml
//! system = { kind = "kubernetes", manifests = "k8s", endpoints = ["web.svc:80"] }
//! ```
//!
//! - [`Kubectl`]: the user's `kubectl`, with a named context.
//! - [`Manifests`]: the objects of a file or a folder, which `kubectl` reads.
//! - `relocation`: the changes with which they run in a namespace of their own.
//! - [`refuse_escapes`], [`AllowedKinds`]: which objects may be deployed.
//! - [`use_own_classes`]: keeps their claims off existing volumes.
//! - `secrets`: which of their values are redacted.
//! - [`Workload`], [`Pod`]: what assize needs to know of those objects.
//! - [`NodeSelection`]: which pods and Services are nodes, and where clients connect.
//! - [`KubernetesSystem`]: the deployment that a plan describes.
//! - [`draft_plan`]: writes a first plan for manifests.

use sut::{SystemKind, Transport};

mod claims;
mod draft;
mod escapes;
mod kinds;
mod kubectl;
mod manifests;
mod object;
mod pod;
mod reference;
mod relocation;
mod secrets;
mod selection;
mod system;
mod workload;

pub use claims::{has_claims, use_own_classes};
pub use draft::{draft_from_objects, draft_plan};
pub use escapes::{PlannedObject, refuse_escapes};
pub use kinds::{AllowedKinds, ObjectKind};
pub use kubectl::Kubectl;
pub use manifests::{Manifests, has_manifests};
pub use object::{WorkloadKind, describe, items, name_of, pod_spec, pod_spec_pointer, selects, text};
pub use pod::{ContainerStatus, GATE_CONTAINER, Pod};
pub use relocation::{CLIENT_LABEL, RelocatedManifests, RunLimits};
pub use selection::{NodeSelection, SERVICE_SUFFIX};
pub use system::{CurrentPods, KubernetesSystem, PodSource};
pub use workload::Workload;

/// The registry entry of `kind = "kubernetes"`.
pub const SYSTEM: SystemKind = {
    let mut kind = SystemKind::new("kubernetes", "the pods of your manifests, or of a running workload", system::read);
    kind.transport = Transport::Pods;
    kind.attach = system::attach;
    kind.missing = || Vec::from_iter(Kubectl::missing());
    kind.sections = || vec![reference::KUBERNETES];
    kind
};

#[cfg(test)]
mod tests;
