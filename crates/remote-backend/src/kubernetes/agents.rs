//! The agents: one pod on each machine that has a node, with the rights to signal its processes, to
//! enter its network and to lower its limits. Each starts when it is first needed.

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, OnceLock};

use base::escape::shell_word;
use base::thread::lock;
use deployments::kubernetes::Pod;
use runner::Unsupported;

use super::helper_pod::{HelperPod, HelperPods, HelperRights, StreamInput};
use super::protocol::{FOLDER, NFT, PodSignal, Request, StreamTarget, TOOL_FILE};
use crate::filter::NodeNetwork;
use crate::filter::lookups::NameServer;
use crate::filter::shell::NetworkShell;

type StartedAgent = Arc<OnceLock<Result<Arc<HelperPod>, String>>>;

/// The agents of a run.
pub(super) struct MachineAgents {
    helpers: HelperPods,
    namespace: String,
    /// Why there can be none.
    pub obstacle: Option<Unsupported>,
    by_machine: Mutex<BTreeMap<String, StartedAgent>>,
}

/// The network namespace of a pod, as its agent enters it.
pub(super) struct PodNetwork<'a>(pub &'a MachineAgents, pub &'a Pod);

impl MachineAgents {
    pub fn new(helpers: HelperPods, namespace: &str, obstacle: Option<Unsupported>) -> MachineAgents {
        MachineAgents { helpers, namespace: namespace.into(), obstacle, by_machine: Mutex::default() }
    }

    /// The agent on the machine of a pod.
    pub fn beside(&self, pod: &Pod) -> Result<Arc<HelperPod>, String> {
        if let Some(obstacle) = &self.obstacle {
            return Err(obstacle.to_string());
        }
        if pod.machine().is_empty() {
            return Err("its pod has no machine yet".into());
        }
        let mut agents = lock(&self.by_machine);
        let name = format!("assize-agent-{}", agents.len() + 1);
        let agent = Arc::clone(agents.entry(pod.machine().into()).or_default());
        drop(agents);
        agent.get_or_init(|| self.start(&name, pod.machine()).map(Arc::new)).clone()
    }

    /// The same, but only if it has started already.
    pub fn running_beside(&self, pod: &Pod) -> Option<Arc<HelperPod>> {
        lock(&self.by_machine).get(pod.machine())?.get()?.clone().ok()
    }

    fn start(&self, name: &str, machine: &str) -> Result<HelperPod, String> {
        let agent = self.helpers.start(&self.namespace, name, HelperRights::Agent(machine))?;
        let sender = agent.connection.sender()?;
        for (file, content) in nft_files().map_err(|error| format!("`nft` cannot be read: {error}"))? {
            let sent = sender.send(TOOL_FILE, &[file.as_bytes(), &[0], &content].concat());
            sent.map_err(|error| format!("`{file}` cannot be copied to `{name}`: {error}"))?;
        }
        Ok(agent)
    }

    /// Returns the number of processes that have got the signal.
    pub fn signal(&self, pod: &Pod, signal: PodSignal) -> Result<usize, String> {
        self.beside(pod)?.connection.call(&Request::Signal(pod.uid().into(), signal))
    }

    fn running(&self) -> Vec<Arc<HelperPod>> {
        lock(&self.by_machine).values().filter_map(|agent| agent.get()?.clone().ok()).collect()
    }

    /// Why an agent is lost, or has not started. The pods of its machine are then beyond the faults.
    pub fn lost(&self) -> Option<String> {
        let not_started = lock(&self.by_machine).values().find_map(|agent| agent.get()?.clone().err());
        not_started.or_else(|| self.running().iter().find_map(|agent| agent.lost()))
    }

    /// Lets each agent heal its faults and end. Returns the failures.
    pub fn close(&self) -> Vec<String> {
        let closed = base::thread::in_parallel(self.running(), |agent| agent.connection.close());
        closed.into_iter().filter_map(Result::err).collect()
    }
}

/// This machine's `nft` with its libraries, and a script that runs it with those. None without `nft`.
fn nft_files() -> std::io::Result<Vec<(String, Vec<u8>)>> {
    let Some(nft) = sut::find_program("nft") else { return Ok(Vec::new()) };
    let mut files = Vec::new();
    let mut loader = String::new();
    for path in crate::libraries::of_programs(std::slice::from_ref(&nft)).into_iter().chain([nft]) {
        let name = format!("lib/{}", path.file_name().unwrap_or_default().display());
        if name.starts_with("lib/ld-") {
            loader = format!("{FOLDER}/{} --library-path {FOLDER}/lib", shell_word(&name));
        }
        files.push((name, std::fs::read(path)?));
    }
    files.push((NFT.into(), format!("#!/bin/sh\nexec {loader} {FOLDER}/lib/nft \"$@\"\n").into()));
    Ok(files)
}

impl PodNetwork<'_> {
    fn open(&self, target: StreamTarget) -> Result<NetworkShell, String> {
        let stream: UnixStream = self.0.beside(self.1)?.open(target)?;
        let input = StreamInput(stream.try_clone().map_err(|error| error.to_string())?);
        Ok(NetworkShell::from_streams(input, stream, NFT))
    }
}

impl NodeNetwork for PodNetwork<'_> {
    /// The namespace stays when a container starts again.
    fn id(&self) -> String {
        self.1.uid().into()
    }

    fn shell(&self) -> Result<NetworkShell, String> {
        self.open(StreamTarget::Shell(self.id()))
    }

    fn helper(&self) -> Result<NetworkShell, String> {
        let mut helper = self.open(StreamTarget::Helper(self.id()))?;
        helper.expect("ready").map(|()| helper)
    }

    fn name_server(&self) -> NameServer {
        NameServer::Remote
    }
}
