//! Keeps the claims of a run off the volumes that the cluster has already.
//!
//! Kubernetes gives a claim any available volume of its storage class before it provisions a new one,
//! and such a volume may appear at any time. So each claim gets a copy of its class, whose name only
//! this run uses. No other volume has that class.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::kinds::ObjectKind;
use super::object::{describe, items, name_of, pod_spec, pod_spec_pointer, text};

/// The older way to name a class. It overrides `storageClassName`.
const CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";
const DEFAULT_ANNOTATIONS: [&str; 2] =
    ["storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class"];
/// The provisioner of a class whose volumes are made by hand.
const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";

/// Whether an object is a claim, or makes claims.
pub fn has_claims(object: &Value) -> bool {
    !claims(object).is_empty()
}

/// Moves the claims and volumes of the objects to storage classes of the run `run`, and returns those
/// classes. `cluster_classes` are the StorageClasses that the cluster has.
///
/// # Errors
/// If a claim could get only a volume that the run has not made.
pub fn use_own_classes(objects: &mut [&mut Value], cluster_classes: &[Value], run: &str) -> Result<Vec<Value>, String> {
    let sources = VolumeSources::new(objects, cluster_classes);
    let own_name = |class: &str| if class.is_empty() { run.to_string() } else { format!("{run}-{class}") };
    let mut used = BTreeSet::new();
    for object in objects.iter_mut() {
        let owner = describe(object);
        for pointer in claim_pointers(object) {
            let Some(claim) = object.pointer_mut(&pointer) else { continue };
            let class = class_of(claim).unwrap_or(sources.default_class()).to_string();
            sources
                .check(claim, &class)
                .map_err(|reason| format!("a run uses only volumes that it has made, but {owner} {reason}"))?;
            set_class(claim, &own_name(&class));
            used.insert(class);
        }
    }
    for volume in objects.iter_mut().filter(|object| is_volume(object)) {
        let class = class_of(volume).unwrap_or_default().to_string();
        if used.contains(&class) {
            set_class(volume, &own_name(&class));
        }
        // The run has made the object, but not the disk or the folder that it names.
        volume["spec"]["persistentVolumeReclaimPolicy"] = "Retain".into();
    }
    let copy = |class: &Value| {
        let mut copy = class.clone();
        copy["apiVersion"] = "storage.k8s.io/v1".into();
        copy["kind"] = "StorageClass".into();
        copy["metadata"] = json!({ "name": own_name(name_of(class)) });
        copy
    };
    Ok(used.iter().filter_map(|name| sources.class(name)).map(copy).collect())
}

/// Where claims can get their volumes.
struct VolumeSources {
    /// The classes of the manifests, and then those of the cluster from the newest to the oldest.
    classes: Vec<Value>,
    /// The PersistentVolumes of the manifests.
    volumes: Vec<Value>,
}

impl VolumeSources {
    fn new(objects: &[&mut Value], cluster_classes: &[Value]) -> VolumeSources {
        let objects = objects.iter().map(|object| &**object);
        let own_classes = objects.clone().filter(|object| ObjectKind::from_object(object).is("StorageClass"));
        let mut oldest_first = Vec::from_iter(cluster_classes);
        oldest_first.sort_by_key(|class| text(&class["metadata"]["creationTimestamp"]));
        VolumeSources {
            classes: own_classes.chain(oldest_first.into_iter().rev()).cloned().collect(),
            volumes: objects.filter(|object| is_volume(object)).cloned().collect(),
        }
    }

    fn class(&self, name: &str) -> Option<&Value> {
        self.classes.iter().find(|class| name_of(class) == name)
    }

    /// Empty if there is none. Of several, Kubernetes takes the newest.
    fn default_class(&self) -> &str {
        let is_default =
            |class: &&Value| DEFAULT_ANNOTATIONS.iter().any(|key| class["metadata"]["annotations"][key] == "true");
        self.classes.iter().find(is_default).map_or("", name_of)
    }

    /// Checks that the run can make a volume for a claim. The error continues a sentence about its owner.
    fn check(&self, claim: &Value, class: &str) -> Result<(), String> {
        let wanted = text(&claim["spec"]["volumeName"]);
        if !wanted.is_empty() && self.volumes.iter().all(|volume| name_of(volume) != wanted) {
            return Err(format!("names the volume `{wanted}`; take `volumeName` out"));
        }
        if self.volumes.iter().any(|volume| class_of(volume).unwrap_or_default() == class) {
            return Ok(());
        }
        if claim["spec"]["selector"].is_object() {
            return Err("selects an existing volume by its labels; take the claim's `selector` out".into());
        }
        if self.class(class).is_some_and(|class| class["provisioner"] != NO_PROVISIONER) {
            return Ok(());
        }
        let problem = match class {
            "" => "has no storage class".to_string(),
            _ => format!("has the storage class `{class}`, which provisions no volumes"),
        };
        Err(format!("{problem}; name a class that has a provisioner, or add a PersistentVolume to the manifests"))
    }
}

/// The claims and templates of claims in an object. Each has a `spec`.
pub(super) fn claims(object: &Value) -> Vec<&Value> {
    claim_pointers(object).iter().filter_map(|pointer| object.pointer(pointer)).collect()
}

fn claim_pointers(object: &Value) -> Vec<String> {
    let mut pointers = Vec::new();
    if ObjectKind::from_object(object).is("PersistentVolumeClaim") {
        pointers.push(String::new());
    }
    for index in 0..items(&object["spec"]["volumeClaimTemplates"]).len() {
        pointers.push(format!("/spec/volumeClaimTemplates/{index}"));
    }
    for index in 0..pod_spec(object).map_or(0, |spec| items(&spec["volumes"]).len()) {
        pointers.push(format!("{}/volumes/{index}/ephemeral/volumeClaimTemplate", pod_spec_pointer(object)));
    }
    pointers.retain(|pointer| object.pointer(pointer).is_some_and(|claim| claim["spec"].is_object()));
    pointers
}

fn is_volume(object: &Value) -> bool {
    ObjectKind::from_object(object).is("PersistentVolume") && object["spec"].is_object()
}

/// The class that a claim or a volume names. An empty name means that it wants none.
fn class_of(object: &Value) -> Option<&str> {
    object["metadata"]["annotations"][CLASS_ANNOTATION].as_str().or(object["spec"]["storageClassName"].as_str())
}

fn set_class(object: &mut Value, class: &str) {
    if let Some(annotations) = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.remove(CLASS_ANNOTATION);
    }
    object["spec"]["storageClassName"] = class.into();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(version: &str, kind: &str, spec: Value) -> Value {
        json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "data" }, "spec": spec })
    }

    /// A claim with this `spec`, in each place where one can be.
    fn owners(spec: &Value) -> [Value; 3] {
        let pod =
            json!({ "containers": [], "volumes": [{ "ephemeral": { "volumeClaimTemplate": { "spec": spec } } }] });
        [
            object("v1", "PersistentVolumeClaim", spec.clone()),
            object("apps/v1", "StatefulSet", json!({ "volumeClaimTemplates": [{ "spec": spec }] })),
            object("batch/v1", "Job", json!({ "template": { "spec": pod } })),
        ]
    }

    /// Relocates on a cluster with the classes `fast`, which is the default, `slow` and `local`.
    fn relocate(objects: &mut [Value]) -> Result<Vec<Value>, String> {
        let default = json!({ DEFAULT_ANNOTATIONS[0]: "true" });
        let classes = [
            json!({ "metadata": { "name": "fast", "annotations": default }, "provisioner": "ssd" }),
            json!({ "metadata": { "name": "slow" }, "provisioner": "disk" }),
            json!({ "metadata": { "name": "local" }, "provisioner": NO_PROVISIONER }),
        ];
        use_own_classes(&mut Vec::from_iter(objects), &classes, "run")
    }

    #[test]
    fn a_claim_gets_a_new_volume_or_is_refused() {
        let rows = [
            (json!({}), "run-fast from ssd"),
            (json!({ "storageClassName": "slow" }), "run-slow from disk"),
            (json!({ "storageClassName": "" }), "has no storage class"),
            (json!({ "storageClassName": "local" }), "`local`, which provisions no volumes"),
            (json!({ "storageClassName": "manual" }), "`manual`, which provisions no volumes"),
            (json!({ "volumeName": "archive" }), "names the volume `archive`"),
            (json!({ "selector": { "matchLabels": { "a": "b" } } }), "selects an existing volume"),
        ];
        for (spec, expected) in rows {
            for owner in owners(&spec) {
                let mut objects = [owner];
                let outcome = relocate(&mut objects).map(|classes| {
                    let class = &claims(&objects[0])[0]["spec"]["storageClassName"];
                    assert_eq!(classes[0]["metadata"], json!({ "name": class }));
                    format!("{} from {}", text(class), text(&classes[0]["provisioner"]))
                });
                let outcome = outcome.unwrap_or_else(|refusal| refusal);
                assert!(outcome.contains(expected), "{spec}: {outcome}");
            }
        }
    }

    #[test]
    fn the_older_annotation_does_not_keep_the_class_of_the_cluster() {
        let mut objects = [object("v1", "PersistentVolumeClaim", json!({}))];
        objects[0]["metadata"]["annotations"] = json!({ CLASS_ANNOTATION: "slow" });
        relocate(&mut objects).unwrap();
        assert_eq!(class_of(&objects[0]), Some("run-slow"));
    }

    #[test]
    fn a_claim_may_have_a_volume_of_the_manifests() {
        let volume = json!({ "storageClassName": "manual", "persistentVolumeReclaimPolicy": "Delete" });
        let mut objects = [
            object("v1", "PersistentVolumeClaim", json!({ "storageClassName": "manual", "volumeName": "data" })),
            object("v1", "PersistentVolume", volume),
        ];
        assert_eq!(relocate(&mut objects), Ok(Vec::new()));
        assert_eq!(objects.each_ref().map(class_of), [Some("run-manual"); 2]);
        assert_eq!(objects[1]["spec"]["persistentVolumeReclaimPolicy"], "Retain");
    }
}
