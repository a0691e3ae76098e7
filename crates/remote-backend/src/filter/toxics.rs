//! The toxics of one node, and the rules that give their packets to the relay in its helper.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use fault::Flow;
use testbed::flows::{AddressedToxic, ToxicRequest};
use testbed::nftables::Ruleset;

use crate::filter::flows;
use crate::filter::shell::NetworkShell;

/// Together they are longer than Linux delays an acknowledgement.
const DRAIN_POLLS: usize = 12;
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Default)]
pub(crate) struct NodeToxics {
    /// By fault, each with its count from earlier starts of the container.
    active: BTreeMap<u32, (AddressedToxic, u64)>,
    /// The peers and ports whose packets the relay gets. They stay until it has delivered its data.
    relayed: BTreeSet<(IpAddr, Option<u16>)>,
}

impl NodeToxics {
    /// Ignores a flow with another fault.
    pub fn begin(
        &mut self,
        fault: u32,
        flow: &Flow,
        peers: &[IpAddr],
        helper: Option<&mut NetworkShell>,
    ) -> Result<(), String> {
        let Some(toxic) = AddressedToxic::from_flow(flow, peers, None) else { return Ok(()) };
        if let Some(helper) = helper {
            send(helper, &ToxicRequest::Begin(fault, toxic.clone()))?;
        }
        self.active.insert(fault, (toxic, 0));
        self.relayed.extend(peers.iter().map(|peer| (*peer, flow.port)));
        Ok(())
    }

    /// Returns the count for its evidence; `None` if the fault is no toxic.
    pub fn end(&mut self, fault: u32, helper: Option<&mut NetworkShell>) -> Option<u64> {
        let (_, earlier) = self.active.remove(&fault)?;
        let Some(helper) = helper else { return Some(earlier) };
        let count = send(helper, &ToxicRequest::End(fault)).unwrap_or(0);
        if self.active.is_empty() {
            wait_for_delivery(helper);
        }
        Some(earlier + count)
    }

    /// Takes the counts from a helper that is about to end.
    pub fn leave(&mut self, helper: &mut NetworkShell) {
        for (fault, (_, count)) in &mut self.active {
            *count += send(helper, &ToxicRequest::End(*fault)).unwrap_or(0);
        }
    }

    /// Starts the toxics in a new helper.
    pub fn enter(&self, helper: &mut NetworkShell) -> Result<(), String> {
        for (fault, (toxic, _)) in &self.active {
            send(helper, &ToxicRequest::Begin(*fault, toxic.clone()))?;
        }
        Ok(())
    }

    /// They must follow the rules of all other faults.
    pub fn add_rules(&mut self, ruleset: &mut Ruleset, helper: Option<&mut NetworkShell>) {
        if !self.relayed.is_empty() && self.active.is_empty() && !helper.is_some_and(is_busy) {
            self.relayed.clear();
        }
        self.relayed.iter().for_each(|(peer, port)| flows::add_relay_rules(ruleset, *peer, *port));
    }
}

/// If this wait is too short, packets take the way through the helper until the rules change again.
fn wait_for_delivery(helper: &mut NetworkShell) {
    for _ in 0..DRAIN_POLLS {
        if !is_busy(helper) {
            return;
        }
        std::thread::sleep(DRAIN_POLL_INTERVAL);
    }
}

fn is_busy(helper: &mut NetworkShell) -> bool {
    send(helper, &ToxicRequest::IsBusy) == Ok(1)
}

fn send(helper: &mut NetworkShell, request: &ToxicRequest) -> Result<u64, String> {
    let answer = helper.ask(&request.to_line());
    answer.parse().map_err(|_| answer)
}
