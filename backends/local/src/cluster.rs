//! The nodes of a real run, and what can be done to them.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender};
use std::time::Instant;

use base::{Lies, NodeId, Time};
use fault::FaultAction;
use history::{Action, AdminOperation};
use sut::System;
use testbed::{Evidence, LinkChange, Testbed};

use crate::deploy::Deployed;
use runner::leader::LeaderTracker;
use runner::record::LeaderRecord;
use runner::{Cluster, FaultEvidence, Traffic, describe_lies};

/// Real processes on a testbed.
pub(crate) struct LocalCluster<'a> {
    pub(crate) system: &'a System,
    pub(crate) deployed: &'a Deployed,
    pub(crate) view: &'a LeaderTracker,
    pub(crate) epoch: Instant,
    /// To the operator, and what it says.
    pub(crate) orders: Sender<(Action, Time)>,
    pub(crate) answers: Receiver<AdminOperation>,
    /// Who lies, and how.
    pub(crate) liars: BTreeMap<NodeId, Lies>,
}

impl Cluster for LocalCluster<'_> {
    fn now(&self) -> Time {
        Time(self.epoch.elapsed().as_nanos() as u64)
    }

    fn nodes(&self) -> usize {
        self.system.nodes()
    }

    fn change(&mut self, changes: &[FaultAction]) -> Vec<FaultEvidence> {
        let on_links = |change: &FaultAction| match *change {
            FaultAction::Link { from, to, rule } => Some(LinkChange { from, to, rule }),
            _ => None,
        };
        let links: Vec<LinkChange> = changes.iter().filter_map(on_links).collect();
        let processes = changes.iter().filter(|change| on_links(change).is_none());
        let mut seen: Vec<FaultEvidence> = processes.map(|change| self.change_process(change)).collect();
        if !links.is_empty()
            && let Some(mut testbed) = self.deployed.testbed()
            && let Err(error) = testbed.set_links(&links)
        {
            seen.push(failed(error.to_string()));
        }
        seen
    }

    fn lie(&mut self, liars: &BTreeMap<NodeId, Lies>) -> Vec<FaultEvidence> {
        let before = std::mem::replace(&mut self.liars, liars.clone());
        let changed = NodeId::all(self.system.nodes()).filter(|node| before.get(node) != liars.get(node));
        changed.map(|node| self.change_lies(node, liars.get(&node).copied().unwrap_or_default())).collect()
    }

    fn lies(&mut self) -> (u64, u64) {
        let (system, site) = (self.system, &self.deployed.site);
        let observe = || {
            NodeId::all(system.nodes()).filter_map(|node| system.deployment.poll_status(node, site)).collect::<Vec<_>>()
        };
        let seen = self.among_clients(observe);
        let gauges: Vec<(String, u64)> = seen.into_iter().flat_map(|seen| seen.gauges).collect();
        let sum = |name: &str| gauges.iter().filter(|(gauge, _)| gauge == name).map(|(_, count)| count).sum();
        (sum("lies_told"), sum("lies_believed"))
    }

    fn traffic(&mut self) -> Traffic {
        let counted = self.deployed.testbed().and_then(|testbed| testbed.link_counters().ok());
        counted.unwrap_or_default().into_iter().map(|(from, to, counters)| ((from, to), counters)).collect()
    }

    fn leader(&mut self) -> Option<NodeId> {
        self.view.leader()
    }

    fn expects_leader(&self) -> bool {
        self.system.info().reports_leader
    }

    fn elected(&mut self) -> Vec<LeaderRecord> {
        self.view.take_elected()
    }

    fn administer(&mut self, action: Action, limit: Time) {
        // The operator lives as long as the run.
        let _ = self.orders.send((action, limit));
    }

    fn administered(&mut self) -> Option<AdminOperation> {
        self.answers.try_recv().ok()
    }
}

impl LocalCluster<'_> {
    /// Asks nodes from where clients live: a thread stays in the network that it enters, and this
    /// one starts nodes.
    fn among_clients<T: Send>(&self, ask: impl FnOnce() -> T + Send) -> T {
        let clients = &self.deployed.clients;
        if !clients.is_separate() {
            return ask();
        }
        std::thread::scope(|scope| {
            let asked = scope.spawn(|| {
                // Where clients cannot live, no node can be asked, and the answer says so.
                let _ = clients.enter();
                ask()
            });
            asked.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    fn change_lies(&self, node: NodeId, lies: Lies) -> FaultEvidence {
        let order = self.system.deployment.byzantine_request(node, &self.deployed.site, lies);
        match order.map(|order| self.among_clients(move || order.send())) {
            Some(Ok(())) => FaultEvidence { text: describe_lies(node, lies), holds: true },
            // One that was killed meanwhile is honest when it is back.
            Some(Err(_)) if lies.is_empty() => {
                FaultEvidence { text: format!("{node} is not there to be made honest"), holds: true }
            }
            Some(Err(error)) => failed(format!("{node} cannot be made to lie: {error}")),
            None => failed(format!("{} cannot be made to lie", self.system.info().name)),
        }
    }

    /// What cannot be made is evidence that does not hold.
    fn change_process(&self, change: &FaultAction) -> FaultEvidence {
        match *change {
            FaultAction::Kill(node) => {
                self.view.set_away(node, true);
                self.on_testbed(|testbed| testbed.kill(node))
            }
            FaultAction::Pause(node) => {
                self.view.set_away(node, true);
                self.on_testbed(|testbed| testbed.pause(node))
            }
            FaultAction::Resume(node) => {
                let seen = self.on_testbed(|testbed| testbed.resume(node));
                self.view.set_away(node, false);
                seen
            }
            FaultAction::Start(node) => {
                let seen = self.start(node);
                self.view.set_away(node, false);
                seen
            }
            // A plan that asks for it is refused.
            _ => failed(format!("`{change}` is not possible here")),
        }
    }

    fn start(&self, node: NodeId) -> FaultEvidence {
        match self.deployed.start(self.system, node) {
            Ok(evidence) => evidence.first().map_or_else(|| failed("nothing runs here".into()), seen),
            Err(error) => failed(error.to_string()),
        }
    }

    fn on_testbed(&self, change: impl FnOnce(&mut dyn Testbed) -> Result<Evidence, testbed::Error>) -> FaultEvidence {
        match self.deployed.testbed() {
            Some(mut testbed) => match change(&mut **testbed) {
                Ok(evidence) => seen(&evidence),
                Err(error) => failed(error.to_string()),
            },
            None => failed("an attached system cannot be harmed".into()),
        }
    }
}

fn seen(evidence: &Evidence) -> FaultEvidence {
    FaultEvidence { text: evidence.to_string(), holds: evidence.holds() }
}

fn failed(text: String) -> FaultEvidence {
    FaultEvidence { text, holds: false }
}
