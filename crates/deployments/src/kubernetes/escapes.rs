//! Refuses the objects that could reach outside the run. Kinds, volumes and capabilities that are not
//! known to stay inside are refused too.

use std::collections::BTreeSet;
use std::path::Path;

use plan::toml_text::list;
use serde_json::Value;

use super::claims::claims;
use super::kinds::{AllowedKinds, ObjectKind};
use super::object::{all_containers, describe, items, pod_metadata, pod_spec, text};
use super::relocation::RunLimits;

/// The sources of volumes that end with their pod or namespace. `claims` keeps claims off existing volumes.
const OWN_VOLUMES: [&str; 8] =
    ["configMap", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim", "projected", "secret"];
/// The capabilities that act only on a pod's own files, processes and network.
const POD_CAPABILITIES: [&str; 20] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "IPC_LOCK",
    "IPC_OWNER",
    "KILL",
    "MKNOD",
    "NET_ADMIN",
    "NET_BIND_SERVICE",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
    "SYS_NICE",
    "SYS_PTRACE",
    "SYS_RESOURCE",
];
/// A machine has its sockets and devices here. Those can be written through a read-only mount.
const CONTROL_FOLDERS: [&str; 5] = ["/dev", "/proc", "/run", "/var/lib/kubelet", "/var/run"];
/// With this annotation, Multus gives a pod further networks.
const FURTHER_NETWORKS: &str = "k8s.v1.cni.cncf.io/networks";

/// An object that is about to be created.
#[derive(Clone, Copy, Debug)]
pub struct PlannedObject<'a> {
    /// Its manifest, after the relocation.
    pub object: &'a Value,
    /// `None` if it is cluster-wide.
    pub namespace: Option<&'a str>,
}

/// Checks that the objects stay inside the run, whose namespace is `run`, or that the plan allows more.
///
/// # Errors
/// A message that names each object which does not, and the setting that allows it.
pub fn refuse_escapes(objects: &[PlannedObject<'_>], run: &str, limits: &RunLimits) -> Result<(), String> {
    let mut reasons = Vec::new();
    let mut refused_kinds = BTreeSet::new();
    for planned in objects {
        let kind = ObjectKind::from_object(planned.object);
        if !limits.allowed_kinds.allows(kind)
            && let Some(reason) = escape(planned, run, limits)
        {
            reasons.push(format!("{} {reason}", describe(planned.object)));
            refused_kinds.insert(kind.to_string());
        }
    }
    if !reasons.is_empty() {
        let kinds = Vec::from_iter(allowed_so_far(objects, &limits.allowed_kinds).into_iter().chain(refused_kinds));
        return Err(format!(
            "a run touches only its own namespace, but {}; \
             take that out, or confirm it with `--set 'system.allow_outside_objects={}'`",
            reasons.join(", and "),
            list(&kinds)
        ));
    }
    match objects.iter().find(|planned| limits.is_offline && avoids_network_policy(planned, run)) {
        Some(planned) => Err(format!(
            "{} is not only in the network of the run's namespace, so it has a route out; \
             allow that with `--set system.offline=false`",
            describe(planned.object)
        )),
        None => Ok(()),
    }
}

/// The setting as a list that allows the same objects.
fn allowed_so_far(objects: &[PlannedObject<'_>], allowed: &AllowedKinds) -> BTreeSet<String> {
    let kinds = objects.iter().map(|planned| ObjectKind::from_object(planned.object));
    kinds.filter(|kind| allowed.allows(*kind)).map(|kind| kind.to_string()).collect()
}

/// How an object could reach outside the run, as the rest of a sentence about it.
fn escape(planned: &PlannedObject<'_>, run: &str, limits: &RunLimits) -> Option<String> {
    let object = planned.object;
    let kind = ObjectKind::from_object(object);
    match planned.namespace {
        None => Some("is cluster-wide".into()),
        Some(namespace) if namespace != run => Some(format!("is in the namespace `{namespace}`")),
        _ if !kind.is_known() && kind.is_built_in() => Some("is of a kind that may reach outside".into()),
        _ if !kind.is_known() => Some("is a custom resource, whose controller may change things outside".into()),
        // The policy of an offline run blocks the connections to such a host.
        _ if kind.is("Service") && !limits.is_offline => outside_host(object, run),
        _ => pod_spec(object).and_then(escape_of_pod).or_else(|| outside_data_source(object, run)),
    }
}

fn outside_host(service: &Value, run: &str) -> Option<String> {
    let host = text(&service["spec"]["externalName"]);
    let is_inside = host.split('.').any(|label| label == run);
    (service["spec"]["type"] == "ExternalName" && !is_inside).then(|| format!("leads to the host `{host}`"))
}

fn outside_data_source(object: &Value, run: &str) -> Option<String> {
    let mut namespaces = claims(object).into_iter().map(|claim| text(&claim["spec"]["dataSourceRef"]["namespace"]));
    let namespace = namespaces.find(|namespace| !namespace.is_empty() && *namespace != run)?;
    Some(format!("copies data from the namespace `{namespace}`"))
}

fn escape_of_pod(spec: &Value) -> Option<String> {
    let mut contexts = all_containers(spec).map(|container| &container["securityContext"]);
    let mut added = contexts.clone().flat_map(|context| items(&context["capabilities"]["add"])).map(text);
    if spec["hostPID"] == true || spec["hostIPC"] == true || contexts.any(|context| context["privileged"] == true) {
        return Some("has rights over its machine".into());
    }
    if let Some(capability) = added.find(|name| !POD_CAPABILITIES.contains(&name.trim_start_matches("CAP_"))) {
        return Some(format!("has the capability `{capability}`"));
    }
    items(&spec["volumes"]).iter().find_map(escape_of_volume)
}

fn escape_of_volume(volume: &Value) -> Option<String> {
    let mut sources = volume.as_object()?.iter().filter(|(key, source)| *key != "name" && !source.is_null());
    sources.find_map(|(key, source)| match key.as_str() {
        "hostPath" if may_control_machine(source) => {
            Some(format!("can reach its machine's sockets or devices through `{}`", text(&source["path"])))
        }
        // The relocation has made it read-only.
        "hostPath" => None,
        key if OWN_VOLUMES.contains(&key) => None,
        key => Some(format!("mounts the `{key}` volume `{}`", text(&volume["name"]))),
    })
}

fn may_control_machine(host_path: &Value) -> bool {
    let path = Path::new(text(&host_path["path"]));
    let overlaps = |folder: &&str| path.starts_with(folder) || Path::new(folder).starts_with(path);
    matches!(text(&host_path["type"]), "Socket" | "CharDevice" | "BlockDevice")
        || path.extension().is_some_and(|extension| extension == "sock")
        || CONTROL_FOLDERS.iter().any(overlaps)
}

/// Whether its pods have a network to which no policy of the run's namespace applies.
fn avoids_network_policy(planned: &PlannedObject<'_>, run: &str) -> bool {
    let Some(spec) = pod_spec(planned.object) else { return false };
    let annotations = pod_metadata(planned.object).map(|metadata| &metadata["annotations"]);
    let has_further_networks = annotations.is_some_and(|annotations| annotations.get(FURTHER_NETWORKS).is_some());
    spec["hostNetwork"] == true || has_further_networks || planned.namespace != Some(run)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ONLINE: RunLimits = RunLimits { is_offline: false, allowed_kinds: AllowedKinds::NONE };

    fn object(version: &str, kind: &str, spec: Value) -> Value {
        json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "x" }, "spec": spec })
    }

    fn job(pod: Value) -> Value {
        object("batch/v1", "CronJob", json!({ "jobTemplate": { "spec": { "template": { "spec": pod } } } }))
    }

    fn with_volume(volume: Value) -> Value {
        job(json!({ "containers": [], "volumes": [volume] }))
    }

    fn with_rights(context: Value) -> Value {
        job(json!({ "containers": [], "initContainers": [{ "securityContext": context }] }))
    }

    /// The refusal, or `deployed`. A kind whose name begins with `Cluster` is cluster-wide.
    fn outcome(objects: &[Value], limits: &RunLimits) -> String {
        let planned = Vec::from_iter(objects.iter().map(|object| {
            let namespace = object["metadata"]["namespace"].as_str().unwrap_or("run");
            PlannedObject { object, namespace: (!text(&object["kind"]).starts_with("Cluster")).then_some(namespace) }
        }));
        refuse_escapes(&planned, "run", limits).err().unwrap_or("deployed".into())
    }

    #[track_caller]
    fn check(object: Value, limits: &RunLimits, expected: &str) {
        let outcome = outcome(&[object], limits);
        assert!(outcome.contains(expected), "{outcome}");
    }

    #[test]
    fn a_kind_is_known_by_its_group_and_its_name() {
        let check_kind =
            |version, kind, expected| check(object(version, kind, json!({})), &RunLimits::DEFAULT, expected);
        check_kind("v1", "Service", "deployed");
        check_kind("apps/v1", "StatefulSet", "deployed");
        check_kind("networking.k8s.io/v1", "NetworkPolicy", "deployed");
        check_kind("serving.knative.dev/v1", "Service", "the Service `x` is a custom resource");
        check_kind("projectcalico.org/v3", "NetworkPolicy", "custom resource");
        check_kind("snapshot.storage.k8s.io/v1", "VolumeSnapshot", "custom resource");
        check_kind("v1", "Endpoints", "may reach outside");
        check_kind("discovery.k8s.io/v1", "EndpointSlice", "may reach outside");
        check_kind("rbac.authorization.k8s.io/v1", "ClusterRole", "is cluster-wide");
    }

    #[test]
    fn a_pod_has_only_its_own_volumes_and_rights() {
        let host_path = |path: &str| with_volume(json!({ "name": "v", "hostPath": { "path": path } }));
        let rows = [
            (with_volume(json!({ "name": "v", "emptyDir": {}, "nfs": null })), "deployed"),
            (with_volume(json!({ "name": "v", "nfs": {} })), "mounts the `nfs` volume `v`"),
            (with_volume(json!({ "name": "v", "csi": {} })), "mounts the `csi` volume"),
            (with_volume(json!({ "name": "v", "notInventedYet": {} })), "mounts the `notInventedYet` volume"),
            (host_path("/usr"), "deployed"),
            (host_path("/var"), "sockets or devices"),
            (host_path("/run/containerd"), "sockets or devices"),
            (host_path("/srv/db.sock"), "sockets or devices"),
            (with_rights(json!({ "capabilities": { "add": ["IPC_LOCK", "CAP_CHOWN"] } })), "deployed"),
            (with_rights(json!({ "capabilities": { "add": ["SYS_TIME"] } })), "the capability `SYS_TIME`"),
            (with_rights(json!({ "privileged": true })), "rights over its machine"),
            (job(json!({ "containers": [], "hostIPC": true })), "rights over its machine"),
        ];
        for (object, expected) in rows {
            check(object, &RunLimits::DEFAULT, expected);
        }
    }

    #[test]
    fn a_claim_copies_only_the_data_of_the_run() {
        let claim = |source: Value| object("v1", "PersistentVolumeClaim", json!({ "dataSourceRef": source }));
        check(claim(json!({ "name": "seed" })), &RunLimits::DEFAULT, "deployed");
        check(claim(json!({ "name": "seed", "namespace": "live" })), &RunLimits::DEFAULT, "from the namespace `live`");
    }

    #[test]
    fn a_service_names_an_outside_host_only_if_that_is_blocked() {
        let alias = |host: &str| object("v1", "Service", json!({ "type": "ExternalName", "externalName": host }));
        check(alias("db.live.test"), &RunLimits::DEFAULT, "deployed");
        check(alias("db.live.test"), &ONLINE, "leads to the host `db.live.test`");
        check(alias("db.run.svc.cluster.local"), &ONLINE, "deployed");
    }

    #[test]
    fn an_offline_pod_has_only_the_network_of_the_run() {
        let limits = RunLimits { is_offline: true, allowed_kinds: AllowedKinds::BuiltIn };
        let on_machine = job(json!({ "containers": [], "hostNetwork": true }));
        let mut elsewhere = job(json!({ "containers": [] }));
        elsewhere["metadata"]["namespace"] = "other".into();
        let mut with_multus = object("v1", "Pod", json!({ "containers": [] }));
        with_multus["metadata"]["annotations"] = json!({ FURTHER_NETWORKS: "office" });
        check(on_machine.clone(), &ONLINE, "deployed");
        for object in [on_machine, elsewhere, with_multus] {
            check(object, &limits, "has a route out");
        }
    }

    #[test]
    fn the_refusal_has_the_setting_that_allows_the_objects() {
        let objects = [
            object("rbac.authorization.k8s.io/v1", "ClusterRole", json!({})),
            object("sql.cloud.test/v1", "Database", json!({})),
        ];
        let with = |allowed_kinds| outcome(&objects, &RunLimits { is_offline: true, allowed_kinds });
        let listed = |names: [&str; 2]| AllowedKinds::Listed(names.map(String::from).into());
        let setting = r#"--set 'system.allow_outside_objects=["ClusterRole", "Database.sql.cloud.test"]'"#;
        for allowed in [AllowedKinds::NONE, AllowedKinds::BuiltIn, listed(["ClusterRole", "Database"])] {
            let refusal = with(allowed);
            assert!(refusal.contains(setting), "{refusal}");
        }
        assert_eq!(with(listed(["ClusterRole", "Database.sql.cloud.test"])), "deployed");
    }
}
