//! The kinds of objects that a run deploys, and the setting that allows more.

use std::fmt;

use plan::{FromValue, Item, ValueError};
use serde_json::Value;

use super::object::text;

/// The kinds whose effects end with their namespace, by API group. `escapes` checks their fields.
const KNOWN_KINDS: [(&str, &[&str]); 9] = [
    ("", &["ConfigMap", "LimitRange", "PersistentVolumeClaim", "ResourceQuota", "Secret", "Service", "ServiceAccount"]),
    ("", &["Pod", "ReplicationController"]),
    ("apps", &["DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"]),
    ("batch", &["CronJob", "Job"]),
    ("cilium.io", &["CiliumNetworkPolicy"]),
    ("coordination.k8s.io", &["Lease"]),
    ("networking.k8s.io", &["NetworkPolicy"]),
    ("policy", &["PodDisruptionBudget"]),
    ("rbac.authorization.k8s.io", &["Role", "RoleBinding"]),
];

/// The API groups of Kubernetes itself. Some custom resources have a group that ends in `k8s.io` too.
const BUILT_IN_GROUPS: [&str; 18] = [
    "",
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "apps",
    "autoscaling",
    "batch",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "discovery.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "networking.k8s.io",
    "node.k8s.io",
    "policy",
    "rbac.authorization.k8s.io",
    "resource.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
];

/// The kind of an object. It is displayed as a plan names it: `ClusterRole`, or `Certificate.cert-manager.io`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectKind<'a> {
    /// Its API group, which is empty for the core.
    pub group: &'a str,
    /// Its name, which another group may use too.
    pub name: &'a str,
}

impl<'a> ObjectKind<'a> {
    /// The kind of this object.
    pub fn from_object(object: &'a Value) -> ObjectKind<'a> {
        let group = text(&object["apiVersion"]).split_once('/').map_or("", |(group, _)| group);
        ObjectKind { group, name: text(&object["kind"]) }
    }

    /// Whether a run deploys it without being allowed to.
    pub(super) fn is_known(self) -> bool {
        KNOWN_KINDS.iter().any(|(group, names)| *group == self.group && names.contains(&self.name))
    }

    /// Whether it is no custom resource.
    pub(super) fn is_built_in(self) -> bool {
        BUILT_IN_GROUPS.contains(&self.group)
    }

    /// Whether it is the built-in kind of this name.
    pub(super) fn is(self, name: &str) -> bool {
        self.name == name && self.is_built_in()
    }
}

impl fmt::Display for ObjectKind<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_built_in() { f.write_str(self.name) } else { write!(f, "{}.{}", self.name, self.group) }
    }
}

/// The setting `allow_outside_objects`: the kinds whose objects may reach outside the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllowedKinds {
    /// All kinds of Kubernetes itself, and no custom resource. Plans write `true`.
    BuiltIn,
    /// These kinds. Plans may write `false` for none.
    Listed(Vec<String>),
}

impl AllowedKinds {
    /// The default.
    pub const NONE: AllowedKinds = AllowedKinds::Listed(Vec::new());

    pub(super) fn allows(&self, kind: ObjectKind<'_>) -> bool {
        match self {
            AllowedKinds::BuiltIn => kind.is_built_in(),
            AllowedKinds::Listed(names) => {
                names.contains(&kind.to_string()) || names.contains(&format!("{}.{}", kind.name, kind.group))
            }
        }
    }
}

impl FromValue for AllowedKinds {
    fn kind() -> String {
        "a list of kinds like `[\"ClusterRole\", \"Certificate.cert-manager.io\"]`, or `true` or `false`".into()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        match bool::from_value(item) {
            Ok(true) => Ok(AllowedKinds::BuiltIn),
            Ok(false) => Ok(AllowedKinds::NONE),
            Err(_) => Vec::from_value(item).map(AllowedKinds::Listed).map_err(|_| ValueError::kind::<Self>(item)),
        }
    }

    fn literal(&self) -> String {
        match self {
            AllowedKinds::BuiltIn => true.literal(),
            AllowedKinds::Listed(names) if names.is_empty() => false.literal(),
            AllowedKinds::Listed(names) => names.literal(),
        }
    }
}
