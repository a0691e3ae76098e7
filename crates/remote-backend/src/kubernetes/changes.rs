//! Has Kubernetes delete, evict, roll out and scale, and waits until it has done that. Each fault runs
//! on a thread of its own, from its start to the end of its heal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use base::units::show_duration;
use deployments::kubernetes::{Pod, Workload, items, text};
use fault::PodChange;
use runner::{FaultEvidence, Stop};
use serde_json::json;

use super::api::{self, ApiClient};
use super::exits::lost_data;
use super::objects::RunNamespaces;
use super::startup::{ObstacleOutlook, obstacle};
use super::tracker::{PodStates, PodTracker, TrackedPod};
use super::undo::{UndoList, UndoStep};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const EVICTION_INTERVAL: Duration = Duration::from_millis(500);
/// How long a controller may take to create a pod. After that it waits for the system, as a
/// StatefulSet does for an earlier replica.
const CREATION_TIMEOUT: Duration = Duration::from_secs(2);
/// A shorter wait for Kubernetes is not worth a line of evidence.
const MIN_REPORTED_WAIT: Duration = Duration::from_secs(1);
/// A rollout has failed when a new pod has started again so often.
const MAX_RESTARTS_IN_ROLLOUT: u64 = 3;

/// What the threads of faults share.
pub(super) struct ChangeTools {
    pub api: ApiClient,
    pub undo: Arc<UndoList>,
    pub tracker: Arc<PodTracker>,
    pub namespaces: RunNamespaces,
    /// How long Kubernetes may take for one change.
    pub limit: Duration,
    /// Ends every wait.
    pub cancel: Stop,
}

/// The replicas that a fault hits, and their workloads.
pub(super) struct ChangeTargets {
    pub replicas: Vec<String>,
    pub workloads: Vec<Workload>,
}

impl ChangeTools {
    /// Carries a change out, and undoes a scaling once `is_over` is set.
    pub fn carry_out(&self, change: &PodChange, targets: &ChangeTargets, is_over: &AtomicBool) -> Vec<FaultEvidence> {
        let evidence = |result: Result<String, String>| match result {
            Ok(text) => FaultEvidence::new(true, text),
            Err(text) => FaultEvidence::new(false, text),
        };
        let for_replicas = |act: &(dyn Fn(&str) -> Result<String, String> + Sync)| {
            base::thread::in_parallel(&targets.replicas, |replica| evidence(act(replica)))
        };
        let for_workloads = |act: &(dyn Fn(&Workload) -> Result<String, String> + Sync)| {
            base::thread::in_parallel(&targets.workloads, |workload| evidence(act(workload)))
        };
        match change {
            PodChange::Delete => for_replicas(&|replica| self.delete(replica)),
            PodChange::Evict => {
                // A budget that lets only some of them go does its job.
                let mut evidence = for_replicas(&|replica| self.evict(replica, is_over));
                let had_effect = evidence.iter().any(|evidence| evidence.holds);
                evidence.iter_mut().for_each(|evidence| evidence.holds = had_effect);
                evidence
            }
            PodChange::Rollout { image } => for_workloads(&|workload| self.roll_out(workload, image.as_deref())),
            PodChange::Scale { replicas } => for_workloads(&|workload| self.scale(workload, *replicas, is_over)),
        }
    }

    /// Waits for a result. `None` after the limit, or if the run is stopped.
    fn wait_for<T>(&self, limit: Duration, mut look: impl FnMut(&PodStates) -> Option<T>) -> Option<T> {
        let began = Instant::now();
        loop {
            let result = look(&self.tracker.state());
            if result.is_some() || began.elapsed() > limit || self.cancel.is_set() {
                return result;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn wait_until(&self, limit: Duration, condition: impl Fn(&PodStates) -> bool) -> bool {
        self.wait_for(limit, |states| condition(states).then_some(())).is_some()
    }

    /// Waits until the fault's time is over.
    pub fn wait_for_end(&self, is_over: &AtomicBool) {
        self.wait_until(Duration::MAX, |_| is_over.load(Ordering::Relaxed));
    }

    fn pod_of(&self, replica: &str) -> Result<Pod, String> {
        let states = self.tracker.state();
        let tracked = states.pod_of(replica).filter(|tracked| !tracked.pod.is_ending());
        tracked.map(|tracked| tracked.pod.clone()).ok_or_else(|| format!("{replica} had no pod"))
    }

    fn path_of(&self, pod: &Pod) -> String {
        api::pod_path(&self.namespaces.of_nodes, pod.name())
    }

    /// The uid keeps it from hitting a later pod of that name.
    fn delete(&self, replica: &str) -> Result<String, String> {
        let pod = self.pod_of(replica)?;
        let deleted = self.api.delete(&self.path_of(&pod), &json!({ "preconditions": { "uid": pod.uid() } }));
        deleted.map_err(|error| format!("{replica} was not deleted: {error}"))?;
        self.await_replacement(replica, &pod, "deleted")
    }

    fn evict(&self, replica: &str, is_over: &AtomicBool) -> Result<String, String> {
        let pod = self.pod_of(replica)?;
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": { "name": pod.name() },
            "deleteOptions": { "preconditions": { "uid": pod.uid() } },
        });
        loop {
            match self.api.create(&format!("{}/eviction", self.path_of(&pod)), &eviction) {
                Ok(_) => return self.await_replacement(replica, &pod, "evicted"),
                Err(error) if error.status == 429 && !is_over.load(Ordering::Relaxed) && !self.cancel.is_set() => {
                    std::thread::sleep(EVICTION_INTERVAL);
                }
                Err(error) => return Err(format!("{replica} was not evicted: {error}")),
            }
        }
    }

    fn await_replacement(&self, replica: &str, pod: &Pod, verb: &str) -> Result<String, String> {
        let began = Instant::now();
        if !self.wait_until(self.limit, |states| states.find(pod.uid()).is_none_or(|tracked| tracked.is_gone)) {
            return Err(format!("the pod `{}` was {verb}, but has not gone", pod.name()));
        }
        let gone =
            format!("the pod `{}` was {verb}, and had gone after {}", pod.name(), show_duration(began.elapsed()));
        let loss = self.wait_for(CREATION_TIMEOUT, |states| states.pod_of(replica).map(lost_data)).flatten();
        // A server without state has no data to lose.
        let is_stateful = pod.name() == replica;
        Ok(if let Some(loss) = loss.filter(|_| is_stateful) { format!("{gone}; {replica} {loss}") } else { gone })
    }

    fn workload_path(&self, workload: &Workload) -> String {
        let resource = workload.kind.resource().unwrap_or_default();
        format!("{}/{}", api::collection("apps/v1", &self.namespaces.of_nodes, resource), api::encode(&workload.name))
    }

    /// Stores how a setting of a workload is restored. The run's own namespace goes anyway.
    fn store_undo(&self, step: &UndoStep) -> Result<(), String> {
        if self.namespaces.is_attached() { self.undo.add(step) } else { Ok(()) }
    }

    fn roll_out(&self, workload: &Workload, image: Option<&str>) -> Result<String, String> {
        let name = &workload.name;
        let path = self.workload_path(workload);
        let failed = |error: String| format!("`{name}` had no rollout: {error}");
        let spec = &self.api.get(&path).map_err(|error| failed(error.into()))?["spec"];
        if spec["updateStrategy"]["type"] == "OnDelete" || spec["paused"] == true {
            return Err(failed("it is paused, or has the strategy OnDelete; use `evict`".into()));
        }
        let annotations = json!({ "kubectl.kubernetes.io/restartedAt": jiff::Timestamp::now().to_string() });
        let mut template = json!({ "metadata": { "annotations": annotations } });
        if let Some(image) = image {
            let (wanted, image) =
                image.split_once('=').map_or((None, image), |(container, image)| (Some(container), image));
            let mut containers = items(&spec["template"]["spec"]["containers"]).iter();
            let container = containers.find(|container| wanted.is_none_or(|wanted| container["name"] == wanted));
            let container =
                container.ok_or_else(|| failed(format!("it has no container `{}`", wanted.unwrap_or_default())))?;
            let [container, before] = ["name", "image"].map(|key| text(&container[key]));
            self.store_undo(&UndoStep::restore_image(
                &self.namespaces.of_nodes,
                &object_name(workload),
                container,
                before,
            ))?;
            template["spec"] = json!({ "containers": [{ "name": container, "image": image }] });
        }
        let began = Instant::now();
        let old = self.tracker.state().pods.len();
        self.api.patch(&path, &json!({ "spec": { "template": template } })).map_err(|error| failed(error.into()))?;
        let replicas = spec["replicas"].as_u64().map_or(workload.replicas.len(), |count| count as usize);
        match self.wait_for(self.limit, |states| rollout_result(states, workload, old, replicas)) {
            Some(Ok(())) => {
                Ok(format!("`{name}` has replaced its {replicas} pods within {}", show_duration(began.elapsed())))
            }
            Some(Err(why)) => Err(format!("the rollout of `{name}` is stuck: {why}")),
            None => Err(format!("the rollout of `{name}` was not done after {}", show_duration(began.elapsed()))),
        }
    }

    fn scale(&self, workload: &Workload, replicas: Option<u32>, is_over: &AtomicBool) -> Result<String, String> {
        let name = &workload.name;
        let path = self.workload_path(workload);
        let failed = |error: api::ApiError| format!("`{name}` was not scaled: {error}");
        let set_replicas =
            |count: u64| self.api.patch(&path, &json!({ "spec": { "replicas": count } })).map_err(failed);
        let has_pods = |count: u64| {
            move |states: &PodStates| states.pods.iter().filter(|it| it.counts_for(workload)).count() as u64 == count
        };
        let spec = &self.api.get(&path).map_err(failed)?["spec"];
        let before = spec["replicas"].as_u64().unwrap_or(1);
        let wanted = replicas.map_or(before + 1, u64::from);
        if self.namespaces.is_attached() && scaling_deletes_claims(spec, wanted) {
            return Err(format!("`{name}` was not scaled, because that would delete its volume claims"));
        }
        let undo = UndoStep::restore_replicas(&self.namespaces.of_nodes, &object_name(workload), before);
        self.store_undo(&undo)?;
        set_replicas(wanted)?;
        let is_reached = wanted != before && self.wait_until(self.limit, has_pods(wanted));
        self.wait_for_end(is_over);
        set_replicas(before)?;
        self.undo.undo(&undo.what)?;
        self.wait_until(if wanted > before { self.limit } else { CREATION_TIMEOUT }, has_pods(before));
        if is_reached {
            Ok(format!("`{name}` was scaled from {before} to {wanted}, and back"))
        } else {
            Err(format!("`{name}` kept its {before} pods"))
        }
    }

    /// Waits until Kubernetes has started what is down: the `killed` containers, those in their back-off,
    /// and the containers of new pods. A container that ends again has had its turn.
    pub fn await_restarts(&self, replicas: &[String], killed: &[String]) -> Option<FaultEvidence> {
        let began = Instant::now();
        let has_noticed_kill = |states: &PodStates| {
            let mut containers = states.present().flat_map(|tracked| tracked.pod.containers());
            !containers.any(|container| container.is_running() && killed.iter().any(|id| id == container.id()))
        };
        self.wait_until(self.limit, has_noticed_kill);
        let mut restarts = None;
        let mut awaited = None;
        self.wait_for(self.limit, |states| {
            let restarts = restarts.get_or_insert_with(|| restarts_of_stopped_containers(states));
            let mut pods = replicas.iter().filter_map(|replica| states.pod_of(replica));
            let Some(tracked) = pods.find(|tracked| awaits_kubernetes(states, tracked, restarts)) else {
                return Some(());
            };
            awaited = Some(tracked.name().to_string());
            None
        });
        let wait = Some(began.elapsed()).filter(|wait| *wait >= MIN_REPORTED_WAIT)?;
        let text = format!("Kubernetes took another {} to start {}", show_duration(wait), awaited?);
        Some(FaultEvidence { restart_wait: Some(wait), ..FaultEvidence::new(true, text) })
    }
}

/// `deployments/web`, as `kubectl` names it.
fn object_name(workload: &Workload) -> String {
    format!("{}/{}", workload.kind.resource().unwrap_or_default(), workload.name)
}

/// Whether a workload with this `spec` loses volumes when it is scaled to so many replicas.
fn scaling_deletes_claims(spec: &serde_json::Value, replicas: u64) -> bool {
    let shrinks = replicas < spec["replicas"].as_u64().unwrap_or(1);
    shrinks && spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete"
}

/// `None` while the rollout goes on. The pods from the index `old` on are new.
fn rollout_result(states: &PodStates, workload: &Workload, old: usize, replicas: usize) -> Option<Result<(), String>> {
    let is_present = |tracked: &&TrackedPod| tracked.counts_for(workload);
    let (old, new) = states.pods.split_at(old);
    for tracked in new.iter().filter(is_present) {
        let keeps_crashing =
            tracked.pod.all_containers().any(|it| it.restarts() >= MAX_RESTARTS_IN_ROLLOUT && !it.is_running());
        let obstacle = obstacle(states, &tracked.pod);
        if let Some(obstacle) = obstacle.filter(|it| keeps_crashing || it.outlook == ObstacleOutlook::Final) {
            return Some(Err(format!("`{}` {}", tracked.pod.name(), obstacle.text)));
        }
    }
    let ready = new.iter().filter(is_present).filter(|tracked| tracked.pod.is_ready()).count();
    (ready >= replicas && !old.iter().any(|tracked| is_present(&tracked))).then_some(Ok(()))
}

/// How often each container that is down has been restarted, by the uid of its pod and its name.
type RestartCounts = BTreeMap<(String, String), u64>;

fn restarts_of_stopped_containers(states: &PodStates) -> RestartCounts {
    let mut counts = RestartCounts::new();
    for pod in states.present().map(|tracked| &tracked.pod) {
        let stopped = pod.containers().filter(|it| !it.is_running() && !it.id().is_empty());
        counts.extend(stopped.map(|container| ((pod.uid().into(), container.name().into()), container.restarts())));
    }
    counts
}

/// An init container that runs belongs to the system, and so does the time of a container that has started.
fn awaits_kubernetes(states: &PodStates, tracked: &TrackedPod, restarts: &RestartCounts) -> bool {
    let pod = &tracked.pod;
    let is_in_back_off = pod.containers().any(|container| {
        let key = (pod.uid().to_string(), container.name().to_string());
        !container.is_running() && restarts.get(&key) == Some(&container.restarts())
    });
    let has_started = pod.all_containers().any(|container| !container.id().is_empty());
    let is_stuck = obstacle(states, pod).is_some_and(|obstacle| obstacle.outlook != ObstacleOutlook::Usual);
    !pod.is_ending() && (is_in_back_off || (!has_started && !is_stuck))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scaling_down_loses_data_only_if_the_workload_deletes_its_claims() {
        let spec = |policy| json!({ "replicas": 3, "persistentVolumeClaimRetentionPolicy": { "whenScaled": policy } });
        assert_eq!([2, 3, 4].map(|replicas| scaling_deletes_claims(&spec("Delete"), replicas)), [true, false, false]);
        assert!(!scaling_deletes_claims(&spec("Retain"), 2));
        assert!(!scaling_deletes_claims(&json!({ "replicas": 3 }), 0));
    }
}
