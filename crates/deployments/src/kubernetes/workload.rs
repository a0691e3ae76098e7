//! A workload is a group of pods that are made alike: a Deployment, a StatefulSet, or the like.

use serde_json::Value;

use super::object::{WorkloadKind, items, text};
use super::pod::Pod;

/// One workload.
#[derive(Clone, Debug)]
pub struct Workload {
    /// Its name.
    pub name: String,
    /// What makes its pods.
    pub kind: WorkloadKind,
    /// The name of each replica. A Deployment's are `NAME-0`, `NAME-1`, ..., whatever its pods are called.
    pub replicas: Vec<String>,
    /// The `metadata` and `spec` of its pods.
    pub template: Value,
}

/// Each node costs a thread or two, and faults between all pairs grow with the square.
const MAX_REPLICAS: u64 = 200;

impl Workload {
    /// The workload of a manifest, if it is one whose number of pods is known.
    pub(super) fn from_manifest(object: &Value) -> Option<Workload> {
        let name = text(&object["metadata"]["name"]).to_string();
        let kind = match (text(&object["apiVersion"]), text(&object["kind"])) {
            ("apps/v1", "Deployment") => WorkloadKind::Deployment,
            ("apps/v1", "StatefulSet") => WorkloadKind::StatefulSet,
            ("v1", "Pod") if matches!(object["spec"]["restartPolicy"].as_str(), None | Some("Always")) => {
                let replicas = vec![name.clone()];
                return Some(Workload { name, kind: WorkloadKind::SinglePod, replicas, template: object.clone() });
            }
            _ => return None,
        };
        let spec = &object["spec"];
        let first = spec["ordinals"]["start"].as_u64().unwrap_or(0);
        let count = spec["replicas"].as_u64().unwrap_or(1).min(MAX_REPLICAS);
        let replicas = (0..count).map(|index| format!("{name}-{}", first.saturating_add(index))).collect();
        Some(Workload { name, kind, replicas, template: spec["template"].clone() })
    }

    /// The workloads of pods that are running.
    pub(super) fn from_pods(pods: &[Pod]) -> Vec<Workload> {
        let mut workloads: Vec<Workload> = Vec::new();
        for pod in pods.iter().filter(|pod| !pod.is_ending() && !pod.belongs_to_job()) {
            let (kind, name) = pod.workload();
            let index = workloads.iter().position(|it| it.name == name && it.kind == kind).unwrap_or_else(|| {
                workloads.push(Workload { name: name.into(), kind, replicas: Vec::new(), template: pod.0.clone() });
                workloads.len() - 1
            });
            let replicas = &mut workloads[index].replicas;
            replicas.push(match kind {
                WorkloadKind::Deployment | WorkloadKind::DaemonSet => format!("{name}-{}", replicas.len()),
                _ => pod.name().into(),
            });
        }
        workloads
    }

    /// The containers of its pods, without the init containers.
    pub fn containers(&self) -> &[Value] {
        items(&self.template["spec"]["containers"])
    }
}
