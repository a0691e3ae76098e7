//! Reads the fields that all objects of Kubernetes have in common. Objects stay JSON, so that no field is lost.

use serde_json::Value;

/// What makes the pods of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadKind {
    /// Its pods get new names.
    Deployment,
    /// Its pods keep their names.
    StatefulSet,
    /// It has one pod on each machine.
    DaemonSet,
    /// Another controller, such as an operator.
    Other,
    /// A pod without a controller.
    SinglePod,
}

impl WorkloadKind {
    /// Its resource in the API group `apps`; `None` if Kubernetes has no rollout for it.
    pub fn resource(self) -> Option<&'static str> {
        match self {
            WorkloadKind::Deployment => Some("deployments"),
            WorkloadKind::StatefulSet => Some("statefulsets"),
            WorkloadKind::DaemonSet => Some("daemonsets"),
            WorkloadKind::Other | WorkloadKind::SinglePod => None,
        }
    }
}

/// Whether a Service sends traffic to the pods of this template, or to this pod.
pub fn selects(service: &Value, template: &Value) -> bool {
    let selector = service["spec"]["selector"].as_object().filter(|selector| !selector.is_empty());
    selector.is_some_and(|selector| selector.iter().all(|(key, value)| template["metadata"]["labels"][key] == *value))
}

/// The text of a field; empty if it has none.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The items of a field; empty if it has none.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The name of an object.
pub fn name_of(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

/// Names an object in a message: ``the Service `web` ``.
pub fn describe(object: &Value) -> String {
    format!("the {} `{}`", text(&object["kind"]), name_of(object))
}

/// The `spec` of the pods that an object makes, if it makes any.
pub fn pod_spec(object: &Value) -> Option<&Value> {
    object.pointer(pod_spec_pointer(object)).filter(|spec| spec["containers"].is_array())
}

/// The `metadata` of those pods.
pub(super) fn pod_metadata(object: &Value) -> Option<&Value> {
    object.pointer(pod_spec_pointer(object).strip_suffix("/spec")?)?.get("metadata")
}

/// The init containers and the other containers in the `spec` of a pod.
pub(super) fn all_containers(spec: &Value) -> impl Iterator<Item = &Value> + Clone {
    items(&spec["initContainers"]).iter().chain(items(&spec["containers"]))
}

/// The JSON pointer to the `spec` of the pods that an object makes, if it makes any.
pub fn pod_spec_pointer(object: &Value) -> &'static str {
    match text(&object["kind"]) {
        "Pod" => "/spec",
        "CronJob" => "/spec/jobTemplate/spec/template/spec",
        _ => "/spec/template/spec",
    }
}
