//! The [`Testbed`] trait: the operations on the local processes and links of one run, and which
//! faults a testbed supports.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;

use crate::error::{IoContext, Result};
use crate::evidence::{Evidence, Exit};
use crate::nodes::{Footprint, Nodes};
use crate::sandbox::Sandbox;
use fault::{CallFilter, FaultAction, Flow, LinkRule, PacketCounters, PacketRule};
use sut::spawning::Spawner;
use sut::{Layout, LinkCounters, NodeSpec, PortSpec};

/// The environment in which the nodes of one run execute. Dropping it stops every node and undoes
/// every change.
///
/// All calls block until the change has been made and read back; none takes longer than a few
/// seconds.
pub trait Testbed: Send {
    /// `loopback` or `namespaces`.
    fn name(&self) -> &'static str;

    /// The faults that this testbed supports, and the reason for each that it does not.
    fn capabilities(&self) -> Vec<Capability>;

    /// The manager of the nodes' processes, which is the same for all testbeds.
    fn nodes(&mut self) -> &mut Nodes;

    /// Allocates addresses and networks for `nodes` nodes. Called once, before any node starts.
    fn layout(&mut self, nodes: usize, ports: &[PortSpec]) -> Result<Layout>;

    /// Starts a node, also one that was killed or has exited. Output is appended to its log.
    fn start(&mut self, node: NodeId, spec: &NodeSpec) -> Result<Evidence> {
        self.nodes().start(node, spec)
    }

    /// Starts a node with the programs of its last start.
    fn restart(&mut self, node: NodeId) -> Result<Evidence> {
        self.nodes().restart(node)
    }

    /// Sends SIGKILL to every process of the node, and waits until they have exited.
    fn kill(&mut self, node: NodeId) -> Result<Evidence> {
        self.nodes().kill(node)
    }

    /// Sends SIGSTOP to every process of the node.
    fn pause(&mut self, node: NodeId) -> Result<Evidence> {
        self.nodes().pause(node)
    }

    /// Sends SIGCONT to every process of the node.
    fn resume(&mut self, node: NodeId) -> Result<Evidence> {
        self.nodes().resume(node)
    }

    /// Replaces the rules of these directed links, atomically per node. Connections stay open.
    fn set_links(&mut self, changes: &[LinkChange]) -> Result<Vec<Evidence>>;

    /// Replaces the rule for duplication, reordering and bandwidth on a directed link.
    fn set_packet_rule(&mut self, from: NodeId, to: NodeId, rule: PacketRule) -> Result<()> {
        let hint = "choose `testbed = \"namespaces\"`";
        Err(crate::Error::Unsupported { what: format!("`{from} → {to}: {rule}` is not possible here"), hint })
    }

    /// Leads the TCP connections to the port `alias` of a node to its `port`.
    fn alias_port(&mut self, _node: NodeId, _alias: u16, _port: u16) -> Result<()> {
        let what = "a node has no network of its own here".into();
        Err(crate::Error::Unsupported { what, hint: "choose `testbed = \"namespaces\"`" })
    }

    /// Applies the effect of a fault to a flow.
    fn begin_flow(&mut self, _fault: u32, _flow: &Flow) -> Result<()> {
        let what = "a fault on one link is not possible here".into();
        Err(crate::Error::Unsupported { what, hint: "choose `testbed = \"namespaces\"`" })
    }

    /// Ends that, and returns the count for [`Flow::evidence`].
    fn end_flow(&mut self, _fault: u32, _flow: &Flow) -> Result<u64> {
        Ok(0)
    }

    /// Ends a fault that aims at calls, and returns its filter; `None` if no calls were decoded.
    fn end_call_flow(&mut self, fault: u32, flow: &Flow) -> Result<Option<CallFilter>> {
        self.end_flow(fault, flow).map(|_| None)
    }

    /// Clears the rules of all links. With `reset`, connections over a changed link are reset, so
    /// that nodes notice without waiting for a timeout. Testbeds without relays ignore `reset`.
    fn heal_links(&mut self, reset: bool) -> Result<Vec<Evidence>>;

    /// The traffic on each directed link since the start, in order of (from, to).
    fn link_counters(&self) -> Result<Vec<(NodeId, NodeId, LinkCounters)>>;

    /// The effects of the packet rules on each directed link since the start.
    fn packet_counters(&self) -> Vec<(NodeId, NodeId, PacketCounters)> {
        Vec::new()
    }

    /// The number of packets dropped because the testbed was overloaded, not because of a fault.
    fn overruns(&self) -> u64 {
        0
    }

    /// Begins to watch the nodes' network; `None` if they have none of their own.
    fn tap(&self) -> Option<std::io::Result<crate::PacketTap>> {
        None
    }

    /// Whether any process of the node exists, paused or not.
    fn is_running(&mut self, node: NodeId) -> bool {
        self.nodes().is_running(node)
    }

    /// The exit status of the node's first process; `None` while it runs.
    fn exit_status(&mut self, node: NodeId) -> Option<Exit> {
        self.nodes().exit_status(node)
    }

    /// The CPU time, user and system, that the node's processes have used since its first start. It
    /// includes restarts, and processes that assize killed or reaped. The kernel counts it in
    /// hundredths of a second.
    fn cpu(&mut self, node: NodeId) -> Duration {
        self.nodes().cpu(node)
    }

    /// The resource usage of each running or paused node.
    fn footprints(&mut self) -> Vec<Footprint> {
        self.nodes().footprints()
    }

    /// Sends SIGTERM to every node, and SIGKILL to the processes that remain after `grace`.
    fn stop_all(&mut self, grace: Duration) -> Result<Vec<Evidence>> {
        self.nodes().stop_all(grace)
    }

    /// The clients' network namespace. A thread must enter it before connecting to a node.
    fn client_namespace(&self) -> ClientNamespace {
        ClientNamespace::default()
    }

    /// The load generator's network namespace. It differs from
    /// [`client_namespace`](Self::client_namespace) only in the latency of its region.
    fn load_namespace(&self) -> ClientNamespace {
        self.client_namespace()
    }

    /// Applies the actions in order. Consecutive link rules are set together.
    fn inject(&mut self, actions: &[FaultAction]) -> Result<Vec<Evidence>> {
        let mut evidence = Vec::new();
        let mut links = Vec::new();
        for action in actions {
            if let FaultAction::Link { from, to, rule } = action {
                links.push(LinkChange { from: *from, to: *to, rule: *rule });
                continue;
            }
            evidence.extend(self.set_links(&std::mem::take(&mut links))?);
            evidence.push(match action {
                FaultAction::Packets { from, to, rule } => {
                    self.set_packet_rule(*from, *to, *rule)?;
                    Evidence::RuleSet { from: (*from).into(), to: (*to).into(), rule: rule.to_string() }
                }
                FaultAction::Kill(node) => self.kill(*node)?,
                FaultAction::Start(node) => self.restart(*node)?,
                FaultAction::Pause(node) => self.pause(*node)?,
                FaultAction::Resume(node) => self.resume(*node)?,
                _ => {
                    let hint = "choose `testbed = \"simulated\"`";
                    return Err(crate::Error::Unsupported { what: format!("`{action}`"), hint });
                }
            });
        }
        evidence.extend(self.set_links(&links)?);
        Ok(evidence)
    }

    /// [`Testbed::set_links`] for one link.
    fn set_link(&mut self, from: NodeId, to: NodeId, rule: LinkRule) -> Result<Vec<Evidence>> {
        self.set_links(&[LinkChange { from, to, rule }])
    }
}

/// A new rule for one directed link.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LinkChange {
    /// The sending node.
    pub from: NodeId,
    /// The receiving node.
    pub to: NodeId,
    /// The link's new rule.
    pub rule: LinkRule,
}

/// A kind of fault, and whether this testbed supports it on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capability {
    /// The fault's name in plans: `kill`, `pause`, `partition`, `loss`, `delay` and so on.
    pub fault: &'static str,
    /// Why the fault is unsupported; `None` if it is supported.
    pub lack: Option<Limitation>,
}

impl Capability {
    /// A supported fault.
    pub fn has(fault: &'static str) -> Self {
        Capability { fault, lack: None }
    }

    /// An unsupported fault.
    pub fn lacks(fault: &'static str, why: &str, hint: &str) -> Self {
        Capability { fault, lack: Some(Limitation { why: why.to_string(), hint: hint.to_string() }) }
    }
}

/// Why a fault is unavailable, and how to make it available.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limitation {
    /// The reason.
    pub why: String,
    /// A hint for the user: a package to install, a setting to change or a privilege to get.
    pub hint: String,
}

/// The network namespace of clients, with the sandbox of their commands. The default is assize's own, without one.
#[derive(Clone, Default)]
pub struct ClientNamespace {
    pub(crate) fd: Option<Arc<OwnedFd>>,
    spawner: Option<Spawner>,
}

impl ClientNamespace {
    pub(crate) fn of(network: &Arc<OwnedFd>) -> ClientNamespace {
        ClientNamespace { fd: Some(Arc::clone(network)), spawner: None }
    }

    /// The same network. Threads that enter it [start their commands](sut::spawning) in this sandbox.
    #[must_use]
    pub fn in_sandbox(self, sandbox: Option<&Sandbox>) -> ClientNamespace {
        ClientNamespace { spawner: sandbox.map(|it| it.supervisor.spawner(self.fd.clone())), ..self }
    }

    /// Starts commands in this network and its sandbox, from any thread. `None` without a sandbox.
    pub fn spawner(&self) -> Option<Spawner> {
        self.spawner.clone()
    }

    /// Moves the calling thread into this namespace permanently. Its new sockets and threads belong
    /// to the namespace too.
    pub fn enter(&self) -> Result<()> {
        use std::os::fd::AsFd;
        sut::spawning::set_spawner(self.spawner());
        let Some(fd) = &self.fd else { return Ok(()) };
        rustix::thread::move_into_link_name_space(fd.as_fd(), Some(rustix::thread::LinkNameSpaceType::Network))
            .context(|| "enter the network namespace of clients".to_string())
    }

    /// Runs `work` in this namespace on another thread. The caller's namespace is unchanged.
    pub fn run_inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        if !self.is_separate() && self.spawner.is_none() {
            return work();
        }
        base::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                // If entering fails, the work's connections fail too, and it reports that.
                let _ = self.enter();
                work()
            });
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Whether this namespace differs from assize's own.
    pub fn is_separate(&self) -> bool {
        self.fd.is_some()
    }
}
