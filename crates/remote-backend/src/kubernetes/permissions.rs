//! Asks the cluster whether the user may do all that a run will do, before anything is created.

use std::collections::{BTreeMap, BTreeSet};

use base::thread::in_parallel;
use deployments::kubernetes::KubernetesSystem;
use fault::PodChange;
use runner::RunPlan;
use serde_json::json;

use super::api::ApiClient;
use super::objects::{PlacedObject, RunNamespaces};

/// The server limits the requests of a user.
const CONCURRENT_REVIEWS: usize = 8;

/// One verb on one resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Permission {
    group: String,
    resource: String,
    verb: &'static str,
    /// Empty for a cluster-wide resource.
    namespace: String,
}

/// What the run of this plan does.
pub(super) fn needed(
    system: &KubernetesSystem,
    plan: &RunPlan,
    namespaces: &RunNamespaces,
    objects: &[PlacedObject],
) -> BTreeSet<Permission> {
    let mut needed = BTreeSet::new();
    let mut add = |namespace: &str, group: &str, resource: &str, verbs: &[&'static str]| {
        let permission =
            |verb| Permission { group: group.into(), resource: resource.into(), verb, namespace: namespace.into() };
        needed.extend(verbs.iter().copied().map(permission));
    };
    let RunNamespaces { own, of_nodes, .. } = namespaces;
    add("", "", "namespaces", &["create", "delete", "get", "list", "watch"]);
    add(own, "", "pods", &["create", "delete", "get", "list"]);
    add(own, "", "pods/exec", &["create", "get"]);
    add(own, "", "services", &["create"]);
    add(own, "discovery.k8s.io", "endpointslices", &["create", "patch"]);
    add(of_nodes, "", "pods", &["list", "watch"]);
    add(of_nodes, "", "pods/log", &["get"]);
    add(of_nodes, "", "events", &["list", "watch"]);
    add(of_nodes, "", "services", &["list"]);
    if system.limits.is_offline && !namespaces.is_attached() {
        add(own, "networking.k8s.io", "networkpolicies", &["create"]);
        add("default", "discovery.k8s.io", "endpointslices", &["get"]);
    }
    if objects.iter().any(PlacedObject::has_claims) {
        add("", "storage.k8s.io", "storageclasses", &["create", "delete", "list"]);
    }
    for object in objects {
        let verbs: &[&str] = if object.is_outside(namespaces) { &["create", "delete", "list"] } else { &["create"] };
        add(object.namespace.as_deref().unwrap_or_default(), &object.group, &object.resource, verbs);
    }
    let controllers = || system.workloads.iter().filter_map(|workload| workload.kind.resource());
    for change in plan.schedule.faults.iter().filter_map(|fault| PodChange::from_fault(&fault.spec)) {
        match change {
            PodChange::Delete => add(of_nodes, "", "pods", &["delete"]),
            PodChange::Evict => add(of_nodes, "", "pods/eviction", &["create"]),
            _ => controllers().for_each(|resource| add(of_nodes, "apps", resource, &["get", "list", "watch", "patch"])),
        }
    }
    needed
}

/// The error names what is missing, and has a role with all that is needed.
pub(super) fn check(api: &ApiClient, needed: &BTreeSet<Permission>) -> Result<(), String> {
    let mut missing = BTreeSet::new();
    for batch in Vec::from_iter(needed).chunks(CONCURRENT_REVIEWS) {
        for (permission, is_allowed) in batch.iter().zip(in_parallel(batch, |permission| permission.is_allowed(api))) {
            if !is_allowed? {
                missing.insert(format!("{} {}", permission.verb, permission.resource));
            }
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(format!(
        "the user of `{}` may not {}; nothing was started\n\
         each run has a namespace of its own, so bind this role with a ClusterRoleBinding:\n\n{}",
        api.kubectl().context(),
        Vec::from_iter(missing).join(", "),
        role(needed).trim_end()
    ))
}

impl Permission {
    fn is_allowed(&self, api: &ApiClient) -> Result<bool, String> {
        let (resource, subresource) = self.resource.split_once('/').unwrap_or((&self.resource, ""));
        let attributes = json!({
            "namespace": self.namespace, "verb": self.verb, "group": self.group, "resource": resource, "subresource": subresource,
        });
        let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
        Ok(api.create(path, &json!({ "spec": { "resourceAttributes": attributes } }))?["status"]["allowed"] == true)
    }
}

fn role(needed: &BTreeSet<Permission>) -> String {
    let mut verbs: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    for permission in needed {
        verbs.entry((&permission.group, &permission.resource)).or_default().insert(permission.verb);
    }
    let mut role =
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: assize}\nrules:\n".to_string();
    for ((group, resource), verbs) in verbs {
        let verbs = Vec::from_iter(verbs).join(", ");
        role += &format!("- {{apiGroups: [\"{group}\"], resources: [{resource}], verbs: [{verbs}]}}\n");
    }
    role
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::super::objects::tests::{namespaces, object, placed};
    use super::*;
    use crate::testing::{kubernetes_plan, kubernetes_system};

    /// The permissions of a run whose nodes are in this namespace, each as `VERB RESOURCE in NAMESPACE`.
    fn permissions(of_nodes: &str, settings: &str, objects: Vec<Value>) -> BTreeSet<String> {
        let plan = kubernetes_plan(settings);
        let objects = placed("system.allow_outside_objects = true", objects).unwrap();
        let needed = needed(kubernetes_system(&plan), &plan, &namespaces(of_nodes), &objects);
        needed.iter().map(|it| format!("{} {} in {}", it.verb, it.resource, it.namespace)).collect()
    }

    #[test]
    fn running_pods_are_only_read_unless_a_fault_changes_them() {
        let changes = |fault: &str| {
            let all = permissions("live", &crate::testing::fault_setting(fault), Vec::new());
            let is_read = |line: &String| ["get ", "list ", "watch "].iter().any(|verb| line.starts_with(verb));
            Vec::from_iter(all.into_iter().filter(|line| line.ends_with(" in live") && !is_read(line))).join(", ")
        };
        assert_eq!(changes("kind = 'kill', target = 'web'"), "");
        assert_eq!(changes("kind = 'delete-pod', target = 'web'"), "delete pods in live");
        assert_eq!(changes("kind = 'evict', target = 'web'"), "create pods/eviction in live");
        assert_eq!(changes("kind = 'scale', target = 'web'"), "patch deployments in live, patch statefulsets in live");
    }

    #[test]
    fn whatever_is_created_outside_must_also_be_deletable() {
        let added =
            |object| Vec::from_iter(&permissions("run", "", vec![object]) - &permissions("run", "", Vec::new()));
        assert_eq!(added(object("ConfigMap", None)), ["create configmaps in run"]);
        let outside = ["create configmaps in live", "delete configmaps in live", "list configmaps in live"];
        assert_eq!(added(object("ConfigMap", Some("live"))), outside);
        assert!(added(object("PersistentVolumeClaim", None)).contains(&"delete storageclasses in ".to_string()));
    }

    #[test]
    fn only_a_run_that_deploys_offline_needs_network_policies() {
        let has_policies = |(of_nodes, settings)| {
            permissions(of_nodes, settings, Vec::new()).contains("create networkpolicies in run")
        };
        assert_eq!(
            [("run", ""), ("run", "system.offline = false"), ("live", "")].map(has_policies),
            [true, false, false]
        );
    }
}
