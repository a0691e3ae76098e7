//! Tests where the objects of manifests go, and what is deleted afterwards.

use super::*;
use crate::testing::{kubernetes_plan, kubernetes_system};

const ALLOW_OUTSIDE: &str = "system.allow_outside_objects = true";

pub(in crate::kubernetes) fn namespaces(of_nodes: &str) -> RunNamespaces {
    let selector = (of_nodes != "run").then(|| "app=web".into());
    RunNamespaces { own: "run".into(), agents: "run-agents".into(), of_nodes: of_nodes.into(), selector }
}

pub(in crate::kubernetes) fn object(kind: &str, namespace: Option<&str>) -> Value {
    let version = match kind {
        "ClusterRole" => "rbac.authorization.k8s.io/v1",
        "Deployment" => "apps/v1",
        _ => "v1",
    };
    let mut object =
        json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "a", "namespace": namespace } });
    match kind {
        "Deployment" => object["spec"] = json!({ "template": { "spec": { "containers": [] } } }),
        "PersistentVolumeClaim" => object["spec"] = json!({ "accessModes": ["ReadWriteOnce"] }),
        _ => {}
    }
    object
}

/// Places objects on a cluster with a few kinds, for a plan with these further settings.
pub(in crate::kubernetes) fn placed(settings: &str, objects: Vec<Value>) -> Result<Vec<PlacedObject>, String> {
    let served = [
        ("", "ConfigMap", true),
        ("", "Namespace", false),
        ("", "PersistentVolumeClaim", true),
        ("apps", "Deployment", true),
        ("rbac.authorization.k8s.io", "ClusterRole", false),
    ];
    let entry = |(group, kind, is_namespaced): (&str, &str, bool)| {
        ((group.into(), kind.into()), (kind.to_lowercase() + "s", is_namespaced))
    };
    let plan = kubernetes_plan(settings);
    place_by_kinds(&served.map(entry).into(), kubernetes_system(&plan), &namespaces("run"), objects)
}

#[test]
fn an_object_leaves_the_namespace_of_the_run_only_if_the_plan_allows_that() {
    let check = |settings, object, expected| {
        let outcome = placed(settings, vec![object]).map_or_else(|refusal| refusal, |placed| placed[0].path());
        assert!(outcome.contains(expected), "{outcome}");
    };
    check("", object("ConfigMap", None), "/api/v1/namespaces/run/configmaps");
    check("", object("ConfigMap", Some("")), "/api/v1/namespaces/run/configmaps");
    check("", object("ConfigMap", Some("live")), "allow_outside_objects");
    check("", object("ClusterRole", None), "is cluster-wide");
    // The cluster ignores the namespace of a cluster-wide object.
    check("", object("ClusterRole", Some("run")), "is cluster-wide");
    check("", object("Widget", None), "the cluster does not know");
    check(ALLOW_OUTSIDE, object("ConfigMap", Some("live")), "/api/v1/namespaces/live/configmaps");
    check(ALLOW_OUTSIDE, object("ClusterRole", None), "/apis/rbac.authorization.k8s.io/v1/clusterroles");
}

#[test]
fn an_object_outside_is_deleted_by_the_label_of_the_run_and_never_by_its_name() {
    let check = |object, expected: Option<&str>| {
        let (created, deletion) = placed(ALLOW_OUTSIDE, vec![object]).unwrap()[0].to_create(&namespaces("run"));
        assert_eq!(deletion.map(|step| step.script()).as_deref(), expected);
        assert_eq!(created["metadata"]["labels"][RUN_LABEL].as_str(), expected.map(|_| "run"));
    };
    check(object("ConfigMap", None), None);
    check(object("ConfigMap", Some("live")), Some("delete configmaps --namespace live --selector=assize-run=run"));
    let of_role = "delete clusterroles.rbac.authorization.k8s.io --namespace default --selector=assize-run=run";
    check(object("ClusterRole", None), Some(of_role));
}

#[test]
fn an_object_that_was_saved_from_a_cluster_loses_its_identity_and_its_owners() {
    let mut saved = object("ConfigMap", None);
    saved["metadata"] = json!({ "name": "a", "uid": "1", "resourceVersion": "7", "ownerReferences": [{ "uid": "2" }] });
    let (created, _) = placed("", vec![saved]).unwrap()[0].to_create(&namespaces("run"));
    assert_eq!(created["metadata"], json!({ "name": "a" }));
}

#[test]
fn pods_are_created_after_all_that_they_need() {
    let objects = ["Deployment", "ConfigMap", "ClusterRole", "Namespace"].map(|kind| object(kind, None));
    let order = Vec::from_iter(placed(ALLOW_OUTSIDE, objects.into()).unwrap().into_iter().map(|it| it.resource));
    assert_eq!(order, ["namespaces", "clusterroles", "configmaps", "deployments"]);
}
