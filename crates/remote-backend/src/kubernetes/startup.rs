//! Waits until the pods are ready, and says at once what keeps one from that.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use deployments::kubernetes::{KubernetesSystem, Pod, PodSource, name_of, text};
use runner::{Event, Journal, Stop};
use sut::RunError;

use super::gate::NO_PROGRAM;
use super::helper_pod::IMAGE_ERRORS;
use super::tracker::{PodStates, PodTracker, TrackedPod};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);
/// How long an obstacle that may pass by itself is waited for, such as a volume that is still being made.
const OBSTACLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A program often ends until its database is up. So many restarts take more than a minute.
const MAX_RESTARTS: u64 = 4;
/// The last lines of a log arrive after the status of its container.
const LOG_DELAY: Duration = Duration::from_millis(500);

/// What keeps a pod from being ready, in the words of Kubernetes.
pub(super) struct PodObstacle {
    pub text: String,
    pub outlook: ObstacleOutlook,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ObstacleOutlook {
    /// It is part of every start.
    Usual,
    /// It is final if it lasts.
    Doubtful,
    Final,
}

/// Why a pod is not ready; `None` if it is.
pub(super) fn obstacle(states: &PodStates, pod: &Pod) -> Option<PodObstacle> {
    let obstacle = |text: String, outlook| Some(PodObstacle { text, outlook });
    let last_event =
        |reasons: &[&str]| states.events.iter().rfind(|it| it.uid == pod.uid() && reasons.contains(&&*it.reason));
    if pod.is_ready() {
        return None;
    }
    if let Some(error) = pod.scheduling_error() {
        let outlook = if last_event(&["TriggeredScaleUp", "Nominated"]).is_some() {
            ObstacleOutlook::Usual
        } else {
            ObstacleOutlook::Doubtful
        };
        return obstacle(format!("cannot be scheduled: {error}"), outlook);
    }
    if let Some(gate) = pod.pending_gate() {
        if gate.terminations().any(|end| end["exitCode"] == NO_PROGRAM) {
            let text = "cannot check its network: `kubernetes.image` needs `bash` and `timeout`, or `nc`";
            return obstacle(text.into(), ObstacleOutlook::Final);
        }
        if gate.is_running() {
            return obstacle("waits until the cluster has applied its network policy".into(), ObstacleOutlook::Usual);
        }
    }
    for container in pod.pending_gate().into_iter().chain(pod.all_containers()) {
        let name = container.name();
        let (reason, message) = container.waiting().unwrap_or_default();
        let failure = container.terminations().last().filter(|end| end["exitCode"] != 0 || container.restarts() > 0);
        if IMAGE_ERRORS.contains(&reason) {
            let detail = last_event(&["Failed"])
                .filter(|it| !it.message.starts_with("Error:"))
                .map_or(message, |it| &it.message);
            return obstacle(format!("cannot pull the image of `{name}` ({reason}): {detail}"), ObstacleOutlook::Final);
        }
        if let Some(end) = failure.filter(|_| !container.is_running()) {
            let outlook =
                if container.restarts() >= MAX_RESTARTS { ObstacleOutlook::Final } else { ObstacleOutlook::Usual };
            let how = match text(&end["reason"]) {
                "OOMKilled" => "was OOMKilled".to_string(),
                "StartError" => format!("does not start: {}", text(&end["message"])),
                _ => format!("ended with exit code {}", end["exitCode"]),
            };
            let state = if container.restarts() > 0 { "is in CrashLoopBackOff" } else { "is down" };
            return obstacle(format!("{state}: its container `{name}` {how}"), outlook);
        }
        if reason.starts_with("Create") && reason.ends_with("Error") {
            return obstacle(format!("cannot create `{name}` ({reason}): {message}"), ObstacleOutlook::Doubtful);
        }
    }
    let text = match last_event(&["Unhealthy", "FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox"]) {
        _ if pod.is_ending() => "is being deleted".into(),
        Some(event) => format!("is not ready: {}", event.message),
        None => format!("is not ready ({})", pod.phase()),
    };
    obstacle(text, ObstacleOutlook::Usual)
}

/// Waits until every replica is ready, and every Job has succeeded. Warnings are shown as they come.
pub(super) fn wait_for_pods(
    tracker: &PodTracker,
    system: &KubernetesSystem,
    limit: Duration,
    stop: &Stop,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    let began = Instant::now();
    let mut next_progress = began;
    let mut doubtful_since = None;
    let mut shown = BTreeSet::new();
    loop {
        let states = tracker.state();
        let pending = pending(&states, system);
        let warnings =
            states.events.iter().filter(|it| it.is_warning && shown.insert((it.uid.clone(), it.reason.clone())));
        let mut notes = Vec::from_iter(warnings.map(ToString::to_string));
        drop(states);
        let with_outlook = |outlook| pending.iter().find(|(_, obstacle)| obstacle.outlook == outlook);
        let Some(first) = pending.first() else { return Ok(()) };
        let doubtful = with_outlook(ObstacleOutlook::Doubtful);
        doubtful_since = doubtful.and(doubtful_since.or(Some(Instant::now())));
        let failed = if began.elapsed() > limit {
            Some(first)
        } else if doubtful_since.is_some_and(|since| since.elapsed() > OBSTACLE_TIMEOUT) {
            doubtful
        } else {
            with_outlook(ObstacleOutlook::Final)
        };
        if let Some((name, obstacle)) = failed {
            std::thread::sleep(LOG_DELAY);
            let folder = journal.folder().path();
            tracker.save_logs(folder);
            let ending = runner::logs::log_ending(&folder.join("nodes").join(name).join("log"));
            let when = if began.elapsed() > limit { "at the end of `system.start_limit`, " } else { "" };
            return Err(RunError::Unavailable(format!("{when}`{name}` {}{ending}", obstacle.text)));
        }
        if stop.is_set() {
            return Err(RunError::Interrupted { folder: journal.folder().path().display().to_string() });
        }
        if Instant::now() >= next_progress {
            next_progress += PROGRESS_INTERVAL;
            notes.push(format!("waiting for the pods: `{}` {}", first.0, first.1.text));
        }
        notes.into_iter().try_for_each(|text| journal.emit(Event::Note { text }))?;
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The replicas and Jobs that are not ready yet, those with a pod first.
fn pending(states: &PodStates, system: &KubernetesSystem) -> Vec<(String, PodObstacle)> {
    let without_pod = |workload: &str| {
        let refusal =
            states.events.iter().rfind(|event| event.reason == "FailedCreate" && event.object.contains(workload));
        match refusal {
            Some(event) => {
                PodObstacle { text: format!("has no pod: {}", event.message), outlook: ObstacleOutlook::Doubtful }
            }
            None => PodObstacle { text: "has no pod yet".into(), outlook: ObstacleOutlook::Usual },
        }
    };
    let of_pod = |tracked: &TrackedPod| Some((tracked.name().to_string(), obstacle(states, &tracked.pod)?));
    let keeps_running = |tracked: &&TrackedPod| !tracked.pod.belongs_to_job() && !tracked.pod.is_ending();
    let mut pending = Vec::from_iter(states.present().filter(keeps_running).filter_map(of_pod));
    for workload in &system.workloads {
        let missing = workload.replicas.iter().filter(|name| states.pod_of(name).is_none_or(|it| it.pod.is_ending()));
        pending.extend(missing.map(|name| (name.clone(), without_pod(&workload.name))));
    }
    let Some(PodSource::Manifests(manifests)) = &system.source else { return pending };
    for job in manifests.of_kind("Job").filter(|job| job["spec"]["suspend"] != true) {
        let pods = Vec::from_iter(states.pods.iter().filter(|tracked| tracked.pod.workload().1 == name_of(job)));
        let failures = pods.iter().filter(|tracked| tracked.pod.phase() == "Failed").count() as u64;
        if pods.iter().any(|tracked| tracked.pod.phase() == "Succeeded") {
            continue;
        }
        let last = pods.last().and_then(|tracked| of_pod(tracked));
        let (name, mut obstacle) = last.unwrap_or_else(|| (name_of(job).into(), without_pod(name_of(job))));
        if failures > job["spec"]["backoffLimit"].as_u64().unwrap_or(MAX_RESTARTS).min(MAX_RESTARTS) {
            obstacle.outlook = ObstacleOutlook::Final;
        }
        pending.push((name, obstacle));
    }
    pending
}
