use expect_test::expect;
use serde_json::{Value, json};

use super::{AllowedKinds, Manifests, Pod, RunLimits, Workload, WorkloadKind, draft_from_objects};

fn workload(kind: &str, name: &str, image: &str, port: u16) -> Value {
    let container = json!({ "name": name, "image": image, "ports": [{ "name": "main", "containerPort": port }] });
    let template = json!({ "metadata": { "labels": { "app": name } }, "spec": { "containers": [container] } });
    json!({ "apiVersion": "apps/v1", "kind": kind, "metadata": { "name": name }, "spec": { "replicas": 3, "template": template } })
}

fn service(name: &str, app: &str, port: u16) -> Value {
    let spec = json!({ "selector": { "app": app }, "ports": [{ "port": port, "targetPort": "main" }] });
    json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": name }, "spec": spec })
}

/// The lines of a draft that say what gets the load and the faults.
fn drafted(objects: &[Value]) -> String {
    let plan = draft_from_objects(&Value::from(objects).to_string()).unwrap();
    let keys = ["pods", "endpoints", "kind", "target", "headers"];
    Vec::from_iter(plan.lines().filter(|line| keys.iter().any(|key| line.starts_with(key)))).join("\n")
}

#[test]
fn an_application_gets_its_load_through_its_service() {
    let objects = [
        workload("StatefulSet", "db", "postgres:17", 5432),
        workload("Deployment", "shop", "example/shop:1", 8080),
        service("front", "shop", 80),
    ];
    expect![[r#"
        kind = "kubernetes"
        pods = ["shop", "db"]
        endpoints = ["front.svc:80"]
        kind = "http"
        headers = ["Connection: close"]
        kind = "scenario"
        kind = "delete-pod"
        target = "db"
        kind = "evict"
        target = "shop"
        kind = "rollout"
        target = "shop""#]]
    .assert_eq(&drafted(&objects));
}

#[test]
fn a_cluster_gets_its_load_at_each_member() {
    let objects =
        [workload("StatefulSet", "store", "quay.example/coreos/etcd:v3.5", 2379), service("store", "store", 2379)];
    expect![[r#"
        kind = "kubernetes"
        pods = ["store"]
        endpoints = ["store:2379"]
        kind = "etcd"
        target = "any"
        kind = "register"
        kind = "delete-pod"
        target = "leader"
        kind = "evict"
        target = "store"
        kind = "rollout"
        target = "store""#]]
    .assert_eq(&drafted(&objects));
}

#[test]
fn a_draft_allows_no_custom_resource() {
    let database = json!({ "apiVersion": "sql.cloud.test/v1", "kind": "Database", "metadata": { "name": "db" } });
    let objects = json!([workload("Deployment", "shop", "example/shop:1", 8080), database]);
    assert!(!draft_from_objects(&objects.to_string()).unwrap().contains("allow_outside_objects"));
}

#[test]
fn references_follow_the_objects_into_the_new_namespace() {
    let data = json!({
        "peers": "db-0.db.shop.svc.cluster.local:1,db.shop:2,db.shopping:3,www.shop.example,other.shop:4",
        "elsewhere": "db.staging.svc",
    });
    let config = json!({ "kind": "ConfigMap", "metadata": { "name": "shop", "namespace": "shop" }, "data": data });
    let relocated = Manifests { objects: vec![config, service("db", "db", 1)] }.relocate("run", &RunLimits::DEFAULT);
    let config = &relocated.objects[0];
    assert_eq!(config["metadata"], json!({ "name": "shop", "namespace": "run" }));
    assert_eq!(
        config["data"]["peers"],
        "db-0.db.run.svc.cluster.local:1,db.run:2,db.shopping:3,www.shop.example,other.shop:4"
    );
    assert_eq!(config["data"]["elsewhere"], "db.staging.svc");
}

#[test]
fn the_api_server_keeps_its_name() {
    let config =
        json!({ "kind": "ConfigMap", "metadata": {}, "data": { "hosts": "kubernetes.default.svc db.default.svc" } });
    let relocated = Manifests { objects: vec![config] }.relocate("run", &RunLimits::DEFAULT);
    assert_eq!(relocated.objects[0]["data"]["hosts"], "kubernetes.default.svc db.run.svc");
}

#[test]
fn nothing_leads_into_or_out_of_the_run() {
    let mut public = service("web", "web", 80);
    public["spec"]["type"] = "LoadBalancer".into();
    public["spec"]["ports"][0]["nodePort"] = 30080.into();
    public["metadata"]["annotations"] = json!({ "external-dns.alpha.kubernetes.io/hostname": "a", "cloud.google.com/neg": "b", "prometheus.io/port": "c" });
    let rules = json!({ "policyTypes": ["Egress"], "egress": [{}] });
    let policy =
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {}, "spec": rules });
    let ingress = json!({ "kind": "Ingress", "metadata": { "name": "web" } });
    let relocated = Manifests { objects: vec![public, policy, ingress] }.relocate("run", &RunLimits::DEFAULT);
    let [public, policy] = &relocated.objects[..] else { panic!("{relocated:?}") };
    assert_eq!(public["spec"]["type"], "ClusterIP");
    assert_eq!(public["spec"]["ports"][0].get("nodePort"), None);
    assert_eq!(policy["spec"], json!({ "policyTypes": ["Egress"] }));
    assert_eq!(public["metadata"]["annotations"], json!({ "prometheus.io/port": "c" }));
    assert_eq!(relocated.notes.len(), 3);
}

#[test]
fn a_pod_changes_its_machine_only_if_the_plan_allows_it() {
    let mut db = workload("StatefulSet", "db", "postgres:17", 5432);
    let spec = &mut db["spec"]["template"]["spec"];
    spec["volumes"] = json!([{ "name": "data", "hostPath": { "path": "/srv" } }, { "name": "tmp", "emptyDir": {} }]);
    spec["containers"][0]["volumeMounts"] = json!([{ "name": "data" }, { "name": "tmp" }]);
    spec["containers"][0]["ports"][0]["hostPort"] = 5432.into();
    let manifests = Manifests { objects: vec![db] };
    let relocated = manifests.relocate("run", &RunLimits::DEFAULT);
    let container = &relocated.objects[0]["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(container["volumeMounts"], json!([{ "name": "data", "readOnly": true }, { "name": "tmp" }]));
    assert_eq!(container["ports"][0].get("hostPort"), None);
    let allowed = RunLimits { is_offline: true, allowed_kinds: AllowedKinds::BuiltIn };
    assert_eq!(manifests.relocate("run", &allowed).objects, manifests.objects);
}

#[test]
fn running_pods_are_grouped_by_their_controllers() {
    let pod = |name: &str, version: &str, kind: &str, owner: &str| {
        let owner = json!({ "apiVersion": version, "kind": kind, "name": owner, "controller": true });
        Pod(
            json!({ "metadata": { "name": name, "labels": { "pod-template-hash": "5d8" }, "ownerReferences": [owner] } }),
        )
    };
    let pods = [
        pod("web-5d8-x", "apps/v1", "ReplicaSet", "web-5d8"),
        pod("web-5d8-y", "apps/v1", "ReplicaSet", "web-5d8"),
        pod("db-4", "example.test/v1", "Cluster", "db"),
    ];
    let found = Vec::from_iter(Workload::from_pods(&pods).into_iter().map(|it| (it.kind, it.replicas.join(" "))));
    assert_eq!(found, [(WorkloadKind::Deployment, "web-0 web-1".into()), (WorkloadKind::Other, "db-4".into())]);
}
