//! Starts a pod of a plain image, copies assize into it, and sends that copy its requests.

use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use deployments::kubernetes::{CLIENT_LABEL, Pod};
use load::remote::Worker;
use runner::{RunPlan, Stop};
use serde_json::{Value, json};

use super::api::{self, ApiClient, ApiError};
use super::protocol::{
    ENDED_FILE, FOLDER, MAX_SILENCE, PortState, Request, STARTED_FILE, STOP_FILE, STREAM_DATA, StreamTarget,
};
use super::settings::KubernetesSettings;
use super::streams::StreamTable;
use super::worker::AGENT_KIND;
use crate::connection::HostConnection;

const CONTAINER: &str = "assize";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a new namespace may lack its default service account.
const ACCOUNT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a pod may find no machine. An autoscaler would add none for so small a pod.
const SCHEDULING_TIMEOUT: Duration = Duration::from_secs(30);
/// What a pod's deadline allows beside the plan's times, such as for test commands.
const DEADLINE_MARGIN: Duration = Duration::from_secs(3600);
/// The reasons for which a container waits if its image is not to be had.
pub(super) const IMAGE_ERRORS: [&str; 3] = ["ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"];
/// The user `nobody`.
pub(super) const CLIENT_USER: u32 = 65534;
const AGENT_CAPABILITIES: [&str; 5] = ["KILL", "SYS_PTRACE", "SYS_ADMIN", "NET_ADMIN", "NET_RAW"];

/// What a helper pod may do.
#[derive(Clone, Copy)]
pub(super) enum HelperRights<'a> {
    /// No more than the strictest level of Pod Security allows.
    Client,
    /// It sees the processes of this machine, and can enter their networks.
    Agent(&'a str),
}

/// Starts helper pods.
#[derive(Clone)]
pub(super) struct HelperPods {
    api: ApiClient,
    pub image: String,
    start_timeout: Duration,
    deadline: Duration,
    stop: Stop,
}

/// The copy of assize in one pod. Dropping it ends the pod, after it has healed its faults.
pub(super) struct HelperPod {
    pub addresses: Vec<IpAddr>,
    pub connection: Arc<HostConnection>,
    streams: Arc<StreamTable>,
    last_stream: AtomicU64,
}

/// The architecture of this program, in the words of Kubernetes.
pub(super) fn own_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

impl HelperPods {
    pub fn new(api: &ApiClient, settings: &KubernetesSettings, plan: &RunPlan, stop: &Stop) -> HelperPods {
        let start_timeout = plan.system.info().start_timeout;
        let deadline = 2 * (start_timeout + plan.phases.total()) + DEADLINE_MARGIN;
        HelperPods { api: api.clone(), image: settings.image.clone(), start_timeout, deadline, stop: stop.clone() }
    }

    /// Asks whether the cluster would admit such a pod, without creating it.
    pub fn try_create(&self, namespace: &str, rights: HelperRights<'_>) -> Result<(), ApiError> {
        self.create(namespace, &self.manifest("trial", rights), "?dryRun=All")
    }

    /// Creates a pod, and waits until assize runs in it.
    pub fn start(&self, namespace: &str, name: &str, rights: HelperRights<'_>) -> Result<HelperPod, String> {
        let created = self.create(namespace, &self.manifest(name, rights), "");
        created.map_err(|error| format!("the cluster refuses the pod `{name}`: {error}"))?;
        let pod = self.wait_until_running(namespace, name)?;
        let shell = |script: &str, arguments: &[&str]| {
            let exec = ["exec", "--stdin", "--namespace", namespace, name, "--container", CONTAINER];
            let mut command = self.api.kubectl().command(&exec);
            command.args(["--", "sh", "-c", script, "sh"]).args(arguments);
            command
        };
        let arguments = ["agent", AGENT_KIND, &MAX_SILENCE.as_millis().to_string()];
        let worker = Worker::start_with(&shell, name, FOLDER, &arguments, MAX_SILENCE).map_err(|error| {
            format!("{error}\nthe pod has the image `{}`; `kubernetes.image` replaces it", self.image)
        })?;
        let streams = Arc::new(StreamTable::default());
        let receiver = Arc::clone(&streams);
        let deliver = move |message: load::remote::Message| {
            receiver.deliver(&message.payload);
            Ok(())
        };
        let connection = Arc::new(HostConnection::new(name.into(), worker, Box::new(deliver)));
        Ok(HelperPod { addresses: pod.addresses(), connection, streams, last_stream: AtomicU64::new(0) })
    }

    fn create(&self, namespace: &str, manifest: &Value, query: &str) -> Result<(), ApiError> {
        let began = Instant::now();
        loop {
            match self.api.create(&format!("{}{query}", api::collection("v1", namespace, "pods")), manifest) {
                Err(error) if error.to_string().contains("serviceaccount") && began.elapsed() < ACCOUNT_TIMEOUT => {
                    std::thread::sleep(POLL_INTERVAL);
                }
                created => return created.map(drop),
            }
        }
    }

    fn wait_until_running(&self, namespace: &str, name: &str) -> Result<Pod, String> {
        let began = Instant::now();
        loop {
            let pod = Pod(self.api.get(&api::pod_path(namespace, name))?);
            let status = pod.containers().find(|container| container.name() == CONTAINER);
            if status.is_some_and(|status| status.is_running()) && !pod.addresses().is_empty() {
                return Ok(pod);
            }
            let (reason, message) = status.and_then(|status| status.waiting()).unwrap_or_default();
            let why = if IMAGE_ERRORS.contains(&reason) {
                format!(
                    "cannot get the image `{}` ({reason}: {message}); name another in `kubernetes.image`",
                    self.image
                )
            } else if pod.is_ending() {
                let ending = status.and_then(|status| status.terminations().last()?["message"].as_str());
                format!("has ended ({}); its image `{}` needs a shell", ending.unwrap_or(pod.phase()), self.image)
            } else if let Some(error) = pod.scheduling_error().filter(|_| began.elapsed() > SCHEDULING_TIMEOUT) {
                format!("finds no Linux machine with the architecture {}: {error}", own_architecture())
            } else if began.elapsed() > self.start_timeout || self.stop.is_set() {
                format!("has not started within `system.start_limit` ({reason} {message})")
            } else {
                std::thread::sleep(POLL_INTERVAL);
                continue;
            };
            return Err(format!("the pod `{name}` {why}"));
        }
    }

    /// The pod has no token of the API. Its first process ends when assize has, and on SIGTERM it lets
    /// assize heal first. That includes the SIGTERM at its deadline.
    fn manifest(&self, name: &str, rights: HelperRights<'_>) -> Value {
        let script = format!(
            "trap '[ -e {STARTED_FILE} ] || exit; : > {STOP_FILE}' TERM; until [ -e {ENDED_FILE} ]; do sleep 1 & wait $!; done"
        );
        let mut container = json!({
            "name": CONTAINER,
            "image": self.image,
            "command": ["sh", "-c", script],
            "volumeMounts": [{ "name": "assize", "mountPath": FOLDER }],
            "resources": { "requests": { "cpu": "100m", "memory": "256Mi" } },
            "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
        });
        let mut spec = json!({
            "restartPolicy": "Never",
            "activeDeadlineSeconds": self.deadline.as_secs(),
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "nodeSelector": { "kubernetes.io/os": "linux", "kubernetes.io/arch": own_architecture() },
            "volumes": [{ "name": "assize", "emptyDir": {} }],
        });
        match rights {
            HelperRights::Client => {
                let seccomp = json!({ "type": "RuntimeDefault" });
                spec["securityContext"] =
                    json!({ "runAsNonRoot": true, "runAsUser": CLIENT_USER, "seccompProfile": seccomp });
            }
            HelperRights::Agent(machine) => {
                spec["nodeName"] = machine.into();
                spec["hostPID"] = true.into();
                spec["tolerations"] = json!([{ "operator": "Exists" }]);
                // The usual profiles of AppArmor and SELinux keep a container away from others.
                container["securityContext"] = json!({
                    "runAsUser": 0,
                    "capabilities": { "drop": ["ALL"], "add": AGENT_CAPABILITIES },
                    "appArmorProfile": { "type": "Unconfined" },
                    "seLinuxOptions": { "type": "spc_t" },
                });
            }
        }
        spec["containers"] = json!([container]);
        json!({ "metadata": { "name": name, "labels": { CLIENT_LABEL: "true" } }, "spec": spec })
    }
}

impl HelperPod {
    /// Joins a socket of this machine to a target in the pod.
    pub fn forward(&self, socket: impl Into<OwnedFd>, target: StreamTarget) -> Result<(), String> {
        let id = self.last_stream.fetch_add(1, Ordering::Relaxed);
        let stream = self.streams.add(id);
        self.connection.call::<()>(&Request::Open(id, target)).inspect_err(|_| self.streams.remove(id))?;
        let connection = Arc::clone(&self.connection);
        stream
            .connect(socket, move |payload| connection.sender().map_err(io::Error::other)?.send(STREAM_DATA, payload));
        Ok(())
    }

    /// A stream to a target in the pod.
    pub fn open(&self, target: StreamTarget) -> Result<UnixStream, String> {
        let (near, far) = UnixStream::pair().map_err(|error| error.to_string())?;
        self.forward(far, target).map(|()| near)
    }

    /// Whether an address accepts connections from the pod.
    pub fn probe(&self, address: SocketAddr, timeout: Duration) -> Result<PortState, String> {
        self.connection.call(&Request::Probe(address, timeout))
    }

    /// Why the connection to the pod was lost, if it was. Its streams end then.
    pub fn lost(&self) -> Option<String> {
        self.connection.lost().inspect(|_| self.streams.clear())
    }
}

impl Drop for HelperPod {
    fn drop(&mut self) {
        let _ = self.connection.close();
        self.streams.clear();
    }
}

/// The writing half of a stream, which ends the stream when it is dropped.
pub(super) struct StreamInput(pub UnixStream);

impl Write for StreamInput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Drop for StreamInput {
    fn drop(&mut self) {
        let _ = self.0.shutdown(std::net::Shutdown::Write);
    }
}
