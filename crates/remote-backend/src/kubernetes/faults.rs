//! The faults in force. Each has a thread, which carries out its change of pods, if it is one, and then
//! waits until Kubernetes has started the nodes again.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Instant;

use base::NodeId;
use base::thread::lock;
use deployments::kubernetes::{KubernetesSystem, Pod, Workload, WorkloadKind, name_of, selects};
use fault::{LowMemory, PodChange};
use runner::logs::NodeExit;
use runner::{FaultEvidence, Folder, Journal, PlannedChangeRecord, ResolvedFault};
use serde_json::Value;

use super::changes::{ChangeTargets, ChangeTools};
use super::clients::ClientPods;
use super::exits::{FaultHistory, FaultSpan};
use super::handover::{self, HandoverWatch};

/// The faults of a run.
pub(super) struct RunningFaults<'a> {
    system: &'a KubernetesSystem,
    shared: Arc<FaultThreadParts>,
    /// By the faults' ids, each with the flag that ends it.
    threads: Mutex<BTreeMap<u32, (Arc<AtomicBool>, FaultThread)>>,
    history: Mutex<FaultHistory>,
    /// The containers of each node's last kill.
    killed: Mutex<BTreeMap<NodeId, Vec<String>>>,
}

type FaultThread = JoinHandle<Vec<FaultEvidence>>;

struct FaultThreadParts {
    tools: ChangeTools,
    clients: Arc<ClientPods>,
    folder: Folder,
    epoch: Instant,
}

/// A workload whose requests a change must not lose, with its `targetPort`.
type WatchedWorkload = (Workload, Value, PlannedChangeRecord);

impl<'a> RunningFaults<'a> {
    pub fn new(
        system: &'a KubernetesSystem,
        tools: ChangeTools,
        clients: Arc<ClientPods>,
        journal: &Journal<'_>,
    ) -> Self {
        let shared =
            Arc::new(FaultThreadParts { tools, clients, folder: journal.folder().clone(), epoch: journal.epoch() });
        RunningFaults { system, shared, threads: Mutex::default(), history: Mutex::default(), killed: Mutex::default() }
    }

    pub fn record_ready(&self) {
        lock(&self.history).ready_at = Some(Instant::now());
    }

    /// Records that the pod of a node was killed. `pod` is from before that.
    pub fn record_kill(&self, node: NodeId, pod: &Pod) {
        let ids = Vec::from_iter(pod.running_container_ids());
        lock(&self.history).killed.extend(ids.clone());
        lock(&self.killed).insert(node, ids);
    }

    pub fn begin(&self, fault: &ResolvedFault) {
        let nodes = &self.system.selection.nodes;
        let affected = fault.affected();
        let replicas = Vec::from_iter(affected.iter().map(|node| nodes[node.index()].clone()));
        let takes_memory = LowMemory::from_fault(&fault.spec).is_some();
        let span = FaultSpan { replicas: replicas.clone(), takes_memory, start: Instant::now(), end: None };
        lock(&self.history).faults.insert(fault.id, span);
        let has_target = |workload: &&Workload| workload.replicas.iter().any(|replica| replicas.contains(replica));
        let workloads = Vec::from_iter(self.system.workloads.iter().filter(has_target).cloned());
        let change = PodChange::from_fault(&fault.spec).cloned();
        let is_planned = matches!(change, Some(PodChange::Evict | PodChange::Rollout { .. }));
        let watched = if is_planned {
            let is_rollout = matches!(change, Some(PodChange::Rollout { .. }));
            workloads.iter().filter_map(|it| self.watched(it, fault.id, is_rollout)).collect()
        } else {
            Vec::new()
        };
        let killed =
            fault.killed().iter().filter_map(|node| lock(&self.killed).remove(node)).flatten().collect::<Vec<_>>();
        let targets = ChangeTargets { replicas, workloads };
        let is_over = Arc::new(AtomicBool::new(false));
        let thread = {
            let shared = Arc::clone(&self.shared);
            let is_over = Arc::clone(&is_over);
            let nodes = nodes.clone();
            base::thread::spawn(move || {
                let tools = &shared.tools;
                shared.watch_while(watched, || {
                    let mut evidence =
                        change.map(|change| tools.carry_out(&change, &targets, &is_over)).unwrap_or_default();
                    tools.wait_for_end(&is_over);
                    evidence.extend(tools.await_restarts(&nodes, &killed));
                    evidence
                })
            })
        };
        lock(&self.threads).insert(fault.id, (is_over, thread));
    }

    /// `None` while its thread still waits for Kubernetes.
    pub fn end(&self, id: u32) -> Option<Vec<FaultEvidence>> {
        let mut threads = lock(&self.threads);
        let Some((is_over, thread)) = threads.get(&id) else { return Some(Vec::new()) };
        is_over.store(true, Ordering::Relaxed);
        if !thread.is_finished() {
            return None;
        }
        lock(&self.history).faults.entry(id).and_modify(|span| span.end = Some(Instant::now()));
        Some(threads.remove(&id)?.1.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    }

    /// The `targetPort` at which a Service sends requests to a workload.
    pub fn served_port(&self, workload: &Workload) -> Option<&'a Value> {
        let endpoint = |(node, port): (NodeId, &u16)| Some((self.system.service_of(node)?.to_string(), *port));
        let endpoints = Vec::from_iter((0..).map(NodeId).zip(&self.system.selection.ports).filter_map(endpoint));
        handover::served_port(workload, &self.system.services, &endpoints)
    }

    /// Only several pods can take over from each other, and only a Service can choose among them. A rollout
    /// can give even the single pod of a Deployment a successor first.
    fn watched(&self, workload: &Workload, fault: u32, is_rollout: bool) -> Option<WatchedWorkload> {
        let successors = usize::from(is_rollout && workload.kind == WorkloadKind::Deployment);
        let states = self.shared.tools.tracker.state();
        let selects_several = |service: &Value| {
            let selected = states.pods.iter().filter(|it| it.counts_for(workload) && selects(service, &it.pod.0));
            selected.count() + successors > 1
        };
        let spreads = |name: &str| self.system.services.iter().any(|it| name_of(it) == name && selects_several(it));
        // The clients' requests may reach a workload through another one. A StatefulSet may then have one
        // primary, whatever its Service selects.
        let is_behind = workload.kind == WorkloadKind::Deployment && self.system.services.iter().any(selects_several);
        let counts = |node: &NodeId| self.system.service_of(*node).is_some_and(|name| is_behind || spreads(name));
        let services = Vec::from_iter(NodeId::all(self.system.selection.nodes.len()).filter(counts).map(|node| node.0));
        if services.is_empty() {
            return None;
        }
        let record = PlannedChangeRecord { fault, workload: workload.name.clone(), services, ..Default::default() };
        Some((workload.clone(), self.served_port(workload)?.clone(), record))
    }

    /// How a replica has failed by itself, if it has.
    pub fn failure(&self, replica: &str) -> Option<NodeExit> {
        lock(&self.history).failure(&self.shared.tools.tracker.state(), replica)
    }

    /// The same for the replicas that are no nodes, each with its exit.
    pub fn failed_helpers(&self) -> Vec<(String, String)> {
        let replicas = self.system.workloads.iter().flat_map(|workload| &workload.replicas);
        let helpers = replicas.filter(|replica| !self.system.selection.nodes.contains(replica));
        helpers.filter_map(|replica| Some((replica.clone(), self.failure(replica)?.description))).collect()
    }

    /// Notes on the restarts that are no failures.
    pub fn notes(&self) -> Vec<String> {
        let history = lock(&self.history);
        let states = self.shared.tools.tracker.state();
        self.system.selection.nodes.iter().filter_map(|replica| history.note(&states, replica)).collect()
    }
}

impl FaultThreadParts {
    /// Records what the pods of these workloads do during `work`.
    fn watch_while<T>(&self, watched: Vec<WatchedWorkload>, work: impl FnOnce() -> T) -> T {
        let since = Instant::now();
        let done = AtomicBool::new(false);
        let is_done = &|| done.load(Ordering::Relaxed) || self.tools.cancel.is_set();
        base::thread::scope(|scope| {
            for (workload, port, mut record) in watched {
                scope.spawn(move || {
                    let FaultThreadParts { tools, clients, folder, epoch } = self;
                    let tracker = &tools.tracker;
                    let watch = HandoverWatch {
                        tracker,
                        client: clients.first(),
                        workload: &workload,
                        port: &port,
                        epoch: *epoch,
                        is_done,
                        cancel: &tools.cancel,
                    };
                    watch.observe(since, &mut record);
                    // The recorder reports a full disk.
                    let _ = folder.append(PlannedChangeRecord::FILE).and_then(|mut file| file.push(&record));
                });
            }
            let result = work();
            done.store(true, Ordering::Relaxed);
            result
        })
    }
}
