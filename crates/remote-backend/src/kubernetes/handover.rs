//! Watches the ports of the pods that a rollout or an eviction stops and starts. Kubernetes knows when a
//! pod is deleted or ready, but not when it really listens.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use deployments::kubernetes::{Workload, items, selects};
use runner::{PlannedChangeRecord, StartedPod, Stop, StoppedPod};
use serde_json::Value;

use super::helper_pod::HelperPod;
use super::protocol::PortState;
use super::tracker::{PodTracker, TrackedPod};

const PROBE_INTERVAL: Duration = Duration::from_millis(50);
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How much earlier than the end of its grace period a pod may be seen to close its port.
const GRACE_TOLERANCE: Duration = Duration::from_millis(700);
const OPENING_TIMEOUT: Duration = Duration::from_secs(60);
const DEFAULT_GRACE_SECONDS: u64 = 30;

/// The observer of one workload.
pub(super) struct HandoverWatch<'a> {
    pub tracker: &'a PodTracker,
    /// The pod from which it probes.
    pub client: &'a HelperPod,
    pub workload: &'a Workload,
    /// The `targetPort` of the Service.
    pub port: &'a Value,
    /// The start of the run's clock.
    pub epoch: Instant,
    pub is_done: &'a (dyn Fn() -> bool + Sync),
    pub cancel: &'a Stop,
}

/// The `targetPort` at which a Service sends requests to a workload, if one does.
/// `endpoints` are the Services and ports to which the clients connect; those come first.
pub(super) fn served_port<'a>(
    workload: &Workload,
    services: &'a [Value],
    endpoints: &[(String, u16)],
) -> Option<&'a Value> {
    let has_address = |service: &&Value| service["spec"]["clusterIP"] != "None" && selects(service, &workload.template);
    let ports = |service: &'a Value| items(&service["spec"]["ports"]).iter().map(move |port| (service, port));
    let is_endpoint = |(service, port): &(&Value, &Value)| {
        endpoints.iter().any(|(name, number)| service["metadata"]["name"] == **name && port["port"] == *number)
    };
    let (_, port) = services.iter().filter(has_address).flat_map(ports).min_by_key(|it| !is_endpoint(it))?;
    Some(port.get("targetPort").unwrap_or(&port["port"]))
}

impl HandoverWatch<'_> {
    /// Fills in what the pods have done from `since` until the change is done.
    pub fn observe(&self, since: Instant, record: &mut PlannedChangeRecord) {
        base::thread::scope(|scope| {
            let mut seen = BTreeSet::new();
            let mut stops = Vec::new();
            let mut starts = Vec::new();
            let mut is_last_look = false;
            while !is_last_look {
                is_last_look = (self.is_done)();
                for tracked in self.tracker.state().pods.iter().filter(|tracked| tracked.belongs_to(self.workload)) {
                    let mut is_new = |at: &Instant| *at >= since && seen.insert((tracked.pod.uid().to_string(), *at));
                    if let Some(at) = tracked.ready_at.filter(&mut is_new) {
                        let tracked = tracked.clone();
                        starts.push(scope.spawn(move || self.watch_start(&tracked, at)));
                    }
                    if let Some(at) = tracked.deleted_at.filter(&mut is_new) {
                        let tracked = tracked.clone();
                        stops.push(scope.spawn(move || self.watch_stop(&tracked, at)));
                    }
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            record.stopped = stops.into_iter().filter_map(|thread| thread.join().ok()).collect();
            record.started = starts.into_iter().filter_map(|thread| thread.join().ok()).collect();
        });
    }

    fn probe(&self, tracked: &TrackedPod) -> PortState {
        let address = tracked.pod.addresses().first().copied().zip(tracked.pod.port(self.port)).map(SocketAddr::from);
        address.and_then(|address| self.client.probe(address, PROBE_TIMEOUT).ok()).unwrap_or(PortState::Silent)
    }

    fn nanos(&self, at: Instant) -> u64 {
        at.duration_since(self.epoch).as_nanos() as u64
    }

    fn watch_start(&self, tracked: &TrackedPod, ready_at: Instant) -> StartedPod {
        let mut refused_until = None;
        // The change is not over for the clients until the port opens.
        let is_awaited = || !self.cancel.is_set() && ready_at.elapsed() < OPENING_TIMEOUT;
        while self.probe(tracked) == PortState::Refused && is_awaited() {
            refused_until = Some(Instant::now());
            std::thread::sleep(PROBE_INTERVAL);
        }
        StartedPod {
            pod: tracked.pod.name().into(),
            ready_ns: self.nanos(ready_at),
            refused_until_ns: refused_until.map(|at| self.nanos(at)),
            has_readiness_probe: tracked.pod.any_container_has("/readinessProbe"),
        }
    }

    /// A port that is silent from the first probe on may be behind a policy, so it shows nothing.
    fn watch_stop(&self, tracked: &TrackedPod, deleted_at: Instant) -> StoppedPod {
        let mut was_open = false;
        let closed_at = loop {
            let probed_at = Instant::now();
            match self.probe(tracked) {
                PortState::Open if !(self.is_done)() => was_open = true,
                PortState::Refused => break Some(probed_at),
                PortState::Silent if was_open => break Some(probed_at),
                _ => break None,
            }
            std::thread::sleep(PROBE_INTERVAL);
        };
        let grace = tracked.pod.0["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or(DEFAULT_GRACE_SECONDS);
        let has_used_grace = |closed: Instant| closed - deleted_at + GRACE_TOLERANCE >= Duration::from_secs(grace);
        StoppedPod {
            pod: tracked.pod.name().into(),
            deleted_ns: self.nanos(deleted_at),
            closed_ns: closed_at.map(|at| self.nanos(at)),
            was_killed: was_open && closed_at.is_some_and(has_used_grace),
            has_pre_stop: tracked.pod.any_container_has("/lifecycle/preStop"),
        }
    }
}
