//! Reads a pod as the API returns it.

use std::net::IpAddr;

use serde_json::Value;

use super::object::{WorkloadKind, items, name_of, text};

/// The init container that assize puts before all others. It ends when the pod has no route out.
pub const GATE_CONTAINER: &str = "assize-gate";

/// A pod at one moment.
#[derive(Clone, Debug, Default)]
pub struct Pod(pub Value);

/// The status of one container of a pod.
#[derive(Clone, Copy, Debug)]
pub struct ContainerStatus<'a>(pub &'a Value);

impl Pod {
    /// Its name. A later pod of a StatefulSet has the same.
    pub fn name(&self) -> &str {
        name_of(&self.0)
    }

    /// Its id, which no other pod ever has.
    pub fn uid(&self) -> &str {
        text(&self.0["metadata"]["uid"])
    }

    /// The machine on which it runs; empty until it is scheduled.
    pub fn machine(&self) -> &str {
        text(&self.0["spec"]["nodeName"])
    }

    /// Its address, and with two families both.
    pub fn addresses(&self) -> Vec<IpAddr> {
        items(&self.0["status"]["podIPs"]).iter().filter_map(|entry| text(&entry["ip"]).parse().ok()).collect()
    }

    /// The kind and the name of its workload.
    pub fn workload(&self) -> (WorkloadKind, &str) {
        let Some(owner) = self.controller() else { return (WorkloadKind::SinglePod, self.name()) };
        let name = text(&owner["name"]);
        let hash = text(&self.0["metadata"]["labels"]["pod-template-hash"]);
        let deployment = name.strip_suffix(hash).and_then(|rest| rest.strip_suffix('-'));
        match (text(&owner["apiVersion"]), text(&owner["kind"]), deployment) {
            ("apps/v1", "ReplicaSet", Some(deployment)) => (WorkloadKind::Deployment, deployment),
            ("apps/v1", "StatefulSet", _) => (WorkloadKind::StatefulSet, name),
            ("apps/v1", "DaemonSet", _) => (WorkloadKind::DaemonSet, name),
            _ => (WorkloadKind::Other, name),
        }
    }

    /// Whether it is meant to end.
    pub fn belongs_to_job(&self) -> bool {
        self.0["spec"]["restartPolicy"].as_str().is_some_and(|policy| policy != "Always")
    }

    fn controller(&self) -> Option<&Value> {
        items(&self.0["metadata"]["ownerReferences"]).iter().find(|owner| owner["controller"] == true)
    }

    /// `Pending`, `Running`, `Succeeded`, `Failed` or `Unknown`.
    pub fn phase(&self) -> &str {
        text(&self.0["status"]["phase"])
    }

    /// Whether it is being deleted, or its containers will never start again.
    pub fn is_ending(&self) -> bool {
        self.0["metadata"]["deletionTimestamp"].is_string() || matches!(self.phase(), "Succeeded" | "Failed")
    }

    /// Whether Services send it traffic.
    pub fn is_ready(&self) -> bool {
        !self.is_ending() && self.condition("Ready").is_some_and(|condition| condition["status"] == "True")
    }

    fn condition(&self, name: &str) -> Option<&Value> {
        items(&self.0["status"]["conditions"]).iter().find(|condition| condition["type"] == name)
    }

    /// Why no machine takes it, if the scheduler has said so.
    pub fn scheduling_error(&self) -> Option<&str> {
        let condition = self.condition("PodScheduled").filter(|condition| condition["status"] == "False")?;
        Some(text(&condition["message"]))
    }

    /// Whether it has the label `KEY=VALUE`, or `KEY` with any value.
    pub fn has_label(&self, label: &str) -> bool {
        let labels = &self.0["metadata"]["labels"];
        label.split_once('=').map_or(labels[label].is_string(), |(key, value)| labels[key] == value)
    }

    /// The statuses of its containers, without the init containers.
    pub fn containers(&self) -> impl Iterator<Item = ContainerStatus<'_>> {
        items(&self.0["status"]["containerStatuses"]).iter().map(ContainerStatus)
    }

    /// The same with the init containers first. The gate is no part of the system, and is left out.
    pub fn all_containers(&self) -> impl Iterator<Item = ContainerStatus<'_>> {
        self.init_containers().filter(|container| container.name() != GATE_CONTAINER).chain(self.containers())
    }

    /// The status of the gate, as long as the other containers wait for it.
    pub fn pending_gate(&self) -> Option<ContainerStatus<'_>> {
        let gate = self.init_containers().find(|container| container.name() == GATE_CONTAINER)?;
        (gate.0["state"]["terminated"]["exitCode"] != 0).then_some(gate)
    }

    fn init_containers(&self) -> impl Iterator<Item = ContainerStatus<'_>> {
        items(&self.0["status"]["initContainerStatuses"]).iter().map(ContainerStatus)
    }

    /// The statuses of the containers that are meant to keep running. An init container with a restart
    /// policy of its own is one of them.
    pub fn lasting_containers(&self) -> impl Iterator<Item = ContainerStatus<'_>> {
        let ends = |name: &str| {
            let mut init = items(&self.0["spec"]["initContainers"]).iter();
            init.any(|container| container["name"] == name && container["restartPolicy"] != "Always")
        };
        self.all_containers().filter(move |container| !ends(container.name()))
    }

    /// The ids of those that run now.
    pub fn running_container_ids(&self) -> impl Iterator<Item = String> {
        self.lasting_containers().filter(|container| container.is_running()).map(|container| container.id().into())
    }

    /// Why the kubelet has ended it by itself, if it has: `Evicted` when it lacks memory or disk space.
    pub fn kubelet_reason(&self) -> Option<&str> {
        let is_failed = self.phase() == "Failed" && self.0["metadata"]["deletionTimestamp"].is_null();
        self.0["status"]["reason"].as_str().filter(|_| is_failed)
    }

    /// Whether one of its containers has a setting at this JSON pointer.
    pub fn any_container_has(&self, pointer: &str) -> bool {
        items(&self.0["spec"]["containers"]).iter().any(|container| container.pointer(pointer).is_some())
    }

    /// The number of a container's port, given a Service's `targetPort`.
    pub fn port(&self, target: &Value) -> Option<u16> {
        let mut ports = items(&self.0["spec"]["containers"]).iter().flat_map(|container| items(&container["ports"]));
        let number =
            if target.is_string() { &ports.find(|port| port["name"] == *target)?["containerPort"] } else { target };
        number.as_u64()?.try_into().ok()
    }

    /// The volumes that it would lose with its data if it were replaced: its `emptyDir`s, unless it has a claim.
    pub fn temporary_volumes(&self) -> Vec<&str> {
        let volumes = items(&self.0["spec"]["volumes"]);
        if volumes.iter().any(|volume| volume["persistentVolumeClaim"].is_object()) {
            return Vec::new();
        }
        volumes.iter().filter(|volume| volume["emptyDir"].is_object()).map(|volume| text(&volume["name"])).collect()
    }
}

impl<'a> ContainerStatus<'a> {
    /// The container's name.
    pub fn name(self) -> &'a str {
        text(&self.0["name"])
    }

    /// The id of its current or last start.
    pub fn id(self) -> &'a str {
        text(&self.0["containerID"])
    }

    /// Whether it runs.
    pub fn is_running(self) -> bool {
        self.0["state"]["running"].is_object()
    }

    /// How often the kubelet has started it again.
    pub fn restarts(self) -> u64 {
        self.0["restartCount"].as_u64().unwrap_or(0)
    }

    /// The reason and the message with which it waits for its start, such as `CrashLoopBackOff`.
    pub fn waiting(self) -> Option<(&'a str, &'a str)> {
        let waiting = self.0["state"].get("waiting")?;
        Some((text(&waiting["reason"]), text(&waiting["message"])))
    }

    /// The ends of its last two starts, the earlier first, as far as they have ended.
    pub fn terminations(self) -> impl Iterator<Item = &'a Value> {
        ["lastState", "state"].into_iter().filter_map(move |state| self.0[state].get("terminated"))
    }
}
