//! The faults that end connections. The others concern only the [links](super::link).

use fault::{Flow, FlowEffect, LinkRule};
use log::debug;

use super::endpoints::{Ending, Endpoint, EndpointId};
use super::tcp::TcpState;
use super::{Network, NetworkEnv};
use crate::ids::NodeIndex;

impl Network {
    /// Replaces the rule of a link.
    pub fn set_link(&mut self, env: &mut NetworkEnv, from: NodeIndex, to: NodeIndex, rule: LinkRule) {
        let before = self.links.set_rule(from, to, rule);
        if before.reset_on_heal && !rule.reset_on_heal {
            self.break_connections(env, from, to);
        }
    }

    /// Resets every connection between two nodes, at both ends at once.
    pub fn break_connections(&mut self, env: &mut NetworkEnv, a: NodeIndex, b: NodeIndex) {
        let broken = self.select_endpoints(|endpoint| {
            let nodes = [endpoint.node, endpoint.addresses.remote_node];
            let is_between = nodes == [a, b] || nodes == [b, a];
            is_between && endpoint.tcp.state() != TcpState::SynSent
        });
        for id in broken {
            self.remove_endpoint(env, id, Ending::Reset);
            if !self.endpoints.contains_key(&id.peer()) {
                self.links.count_reset(a, b);
            }
        }
    }

    /// Applies the effect of a fault to a flow.
    pub fn begin_flow(&mut self, env: &mut NetworkEnv, fault: u32, flow: Flow) {
        let reset = self.select_endpoints(|endpoint| {
            flow.effect == FlowEffect::Reset
                && endpoint.tcp.state() == TcpState::Established
                && self.links.carries_replies(&flow, endpoint.addresses.path())
        });
        for id in &reset {
            if let Some(endpoint) = self.endpoints.get(id) {
                self.calls.hit_open_calls(&endpoint.calls.borrow(), fault);
            }
            self.abort(env, *id);
        }
        self.begin_toxic(env, fault, &flow);
        self.calls.begin(fault, &flow);
        self.http_faults.begin(fault, &flow);
        self.links.begin_flow(fault, flow, reset.len() as u64);
    }

    /// A node loses power: it forgets its connections without sending anything, and is silent
    /// until it starts a program. Time must not pass between killing its programs and this.
    pub fn power_off(&mut self, node: NodeIndex) {
        debug!("{node} loses power and forgets its connections");
        self.forget_connections(node);
        self.hosts[node].power_off();
    }

    pub(super) fn forget_connections(&mut self, node: NodeIndex) {
        self.endpoints.retain(|_, endpoint| endpoint.node != node);
        self.sockets.forget_node(node);
    }

    pub(super) fn select_endpoints(&self, matches: impl Fn(&Endpoint) -> bool) -> Vec<EndpointId> {
        self.endpoints.iter().filter(|(_, endpoint)| matches(endpoint)).map(|(id, _)| *id).collect()
    }
}
