//! Runs the commands of `[faults.commands]`. Each target of a fault has a thread, because a command
//! may take many seconds and the fault scheduler must not wait for it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use base::NodeId;
use base::units::show_duration;
use fault::CommandFault;
use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};
use sut::{NodeTemplates, RunError, Servers, System};

use crate::cluster::LocalCluster;
use crate::nodes::LocalNodes;
use crate::pending_heals::{HealCommand, PROVE_INTERVAL, PendingHeal};

/// The faults that commands have injected, by their ids.
#[derive(Default)]
pub(crate) struct CommandFaults(BTreeMap<u32, ActiveCommandFault>);

impl FaultMechanism<LocalCluster<'_>> for CommandFaults {
    fn inject(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let commands = fault.spec.effect.commands()?;
        self.0.insert(fault.id, ActiveCommandFault::inject(commands, &fault.named(), cluster.system, cluster.deployed));
        Some(Vec::new())
    }

    fn is_in_force(&self, fault: &ResolvedFault) -> Option<bool> {
        self.0.get(&fault.id).map_or(Some(true), ActiveCommandFault::is_in_force)
    }

    fn heal(&mut self, _: &mut LocalCluster<'_>, fault: &ResolvedFault) -> HealResult {
        self.0.get_mut(&fault.id).map_or(Ok(Some(Vec::new())), ActiveCommandFault::heal)
    }
}

/// The evidence for one node, or why it could not be healed.
type NodeResult = Result<Vec<FaultEvidence>, String>;

/// One fault in force. It is healed when it is dropped, so also on Ctrl-C and on a panic.
struct ActiveCommandFault {
    /// Dropping these senders tells the threads to heal.
    in_force: Vec<Sender<()>>,
    threads: Vec<JoinHandle<NodeResult>>,
    /// On how many nodes `prove` has succeeded.
    proven: Arc<AtomicUsize>,
    began: Instant,
    timeout: Duration,
}

impl ActiveCommandFault {
    fn inject(fault: &CommandFault, nodes: &[NodeId], system: &System, deployed: &dyn LocalNodes) -> Self {
        let servers = system.servers(deployed.site());
        let proven = Arc::new(AtomicUsize::new(0));
        let start = |node: &NodeId| {
            let address = address_of(*node, &servers);
            let host = address.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(&*address, |it| it.0);
            let mut templates =
                NodeTemplates::new(&servers, *node).with("{host}", host.trim_matches(['[', ']']).into());
            if system.deployment.containers().is_some() {
                templates = templates.with("{container}", format!("{}{node}", servers.site.prefix));
            }
            let command = HealCommand {
                format: 1,
                run: std::path::absolute(&servers.site.folder).unwrap_or_default(),
                fault: format!("{} of {node} ({address})", fault.name),
                folder: std::env::current_dir().unwrap_or_default(),
                heal: templates.command(&fault.heal),
                prove: templates.command(&fault.prove),
                timeout_ms: u64::try_from(fault.timeout.as_millis()).unwrap_or(u64::MAX),
            };
            let inject = templates.command(&fault.inject);
            let name = node.to_string();
            // These commands exist to change what lies outside, and `assize clean` may have to heal it there.
            let clients = deployed.clients().in_sandbox(None);
            let (in_force, fault_end) = mpsc::channel();
            let proven = Arc::clone(&proven);
            let thread = base::thread::spawn(move || match clients.enter() {
                Ok(()) => break_node(&name, &inject, command, &fault_end, &proven),
                Err(error) => Ok(vec![FaultEvidence::new(false, format!("{name} was left alone: {error}"))]),
            });
            (in_force, thread)
        };
        let (in_force, threads) = nodes.iter().map(start).unzip();
        ActiveCommandFault { in_force, threads, proven, began: Instant::now(), timeout: fault.timeout }
    }

    fn is_in_force(&self) -> Option<bool> {
        if self.proven.load(Ordering::Relaxed) == self.threads.len() {
            return Some(true);
        }
        let has_failed = self.threads.iter().any(JoinHandle::is_finished) || self.began.elapsed() > self.timeout;
        has_failed.then_some(false)
    }

    fn heal(&mut self) -> HealResult {
        self.in_force.clear();
        if !self.threads.iter().all(JoinHandle::is_finished) {
            return Ok(None);
        }
        let join = |thread: JoinHandle<_>| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let evidence: Result<Vec<_>, String> = self.threads.drain(..).map(join).collect();
        Ok(Some(evidence.map_err(RunError::Unavailable)?.concat()))
    }
}

impl Drop for ActiveCommandFault {
    fn drop(&mut self) {
        self.in_force.clear();
        // A failed heal stays stored, and the command line reports that.
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

/// The `host:port` of an endpoint, and only the host of any other node.
fn address_of(node: NodeId, servers: &Servers<'_>) -> String {
    let host = || match servers.site.layout.nodes[node.index()].ip {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => format!("[{ip}]"),
    };
    servers.hosts.get(node.index()).cloned().unwrap_or_else(host)
}

/// Injects the fault, proves it, and heals it when the `fault_end` channel closes.
fn break_node(
    node: &str,
    inject: &str,
    command: HealCommand,
    fault_end: &Receiver<()>,
    proven: &AtomicUsize,
) -> NodeResult {
    let left_alone = |why: String| Ok(vec![FaultEvidence::new(false, format!("{node} was left alone: {why}"))]);
    // If `prove` succeeds before the fault, it proves nothing or the node is already broken.
    if command.run(&command.prove).is_ok() {
        return left_alone(format!("`{}` succeeds without the fault", command.prove));
    }
    let pending = match PendingHeal::store(command) {
        Ok(pending) => pending,
        Err(error) => return left_alone(format!("its heal cannot be stored: {error}")),
    };
    let command = &pending.command;
    let began = Instant::now();
    let injected = match command.run(inject).and_then(|_| prove(command, fault_end)) {
        Ok(()) => {
            let text = format!("{node}: `{inject}` took effect within {}", show_duration(began.elapsed()));
            proven.fetch_add(1, Ordering::Relaxed);
            let _ = fault_end.recv();
            FaultEvidence::new(true, format!("{text}, as `{}` shows", command.prove))
        }
        Err(failure) => FaultEvidence::new(false, format!("{node}: no proof of the fault: {failure}")),
    };
    let began = Instant::now();
    match pending.heal() {
        Ok(()) => {
            let text = format!("{node}: `{}` healed it within {}", command.heal, show_duration(began.elapsed()));
            Ok(vec![injected, FaultEvidence::new(true, text)])
        }
        Err(failure) if injected.holds => Err(format!("cannot heal {}: {failure}", command.fault)),
        Err(failure) => Err(format!("{}\ncannot heal {}: {failure}", injected.text, command.fault)),
    }
}

/// Repeats `prove` until it succeeds or the fault ends.
fn prove(command: &HealCommand, fault_end: &Receiver<()>) -> Result<(), String> {
    loop {
        let Err(failure) = command.run(&command.prove) else { return Ok(()) };
        if fault_end.recv_timeout(PROVE_INTERVAL) != Err(RecvTimeoutError::Timeout) {
            return Err(failure);
        }
    }
}
