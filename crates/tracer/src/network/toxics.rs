//! Gives each toxic to the endpoints that send its streams.

use std::sync::Arc;

use base::{NodeId, Time};
use fault::{ActiveToxic, Flow, FlowEffect, StreamItem};

use super::endpoints::{Endpoint, EndpointId, Owner};
use super::link::Links;
use super::{Network, NetworkEnv};

pub(super) struct FlowToxic {
    fault: u32,
    flow: Flow,
    active: Arc<ActiveToxic>,
}

impl FlowToxic {
    /// Does nothing if the endpoint sends none of its streams.
    pub(super) fn add_to(&self, env: &mut NetworkEnv, endpoint: &mut Endpoint, links: &Links) {
        if links.direction(&self.flow, endpoint.addresses.path()) == Some(self.active.toxic.direction) {
            let toxics = endpoint.tcp.toxics.get_or_insert_default();
            toxics.chain.add(Time(env.clock.now() as u64), &self.active, env.rng);
        }
    }
}

impl Network {
    /// Ignores a flow with another fault.
    pub(super) fn begin_toxic(&mut self, env: &mut NetworkEnv, fault: u32, flow: &Flow) {
        let FlowEffect::Toxic(toxic) = flow.effect else { return };
        let toxic = FlowToxic { fault, flow: flow.clone(), active: ActiveToxic::new(toxic) };
        self.endpoints.values_mut().for_each(|endpoint| toxic.add_to(env, endpoint, &self.links));
        self.toxics.push(toxic);
        self.flush_toxics(env);
    }

    /// Returns the count for [`Flow::evidence`], if the fault is a toxic.
    pub fn end_toxic(&mut self, env: &mut NetworkEnv, fault: u32, to: NodeId) -> Option<u64> {
        let index = self.toxics.iter().position(|toxic| toxic.fault == fault && toxic.flow.to == to)?;
        let active = self.toxics.remove(index).active;
        for toxics in self.endpoints.values_mut().filter_map(|endpoint| endpoint.tcp.toxics.as_mut()) {
            toxics.chain.remove(Time(env.clock.now() as u64), &active);
        }
        self.flush_toxics(env);
        Some(active.hits())
    }

    /// A toxic closes or resets the connection. The peer has the FIN coming already.
    pub(super) fn cut_connection(&mut self, env: &mut NetworkEnv, id: EndpointId, cut: &StreamItem) {
        if *cut == StreamItem::Reset {
            return self.abort(env, id);
        }
        let Some(endpoint) = self.endpoints.get_mut(&id) else { return };
        endpoint.answer_for_owner(&[]);
        env.activity.note(endpoint.node);
        if let Owner::Client(client) = endpoint.owner {
            self.clients.deliver(client, &[], env.events);
        }
    }

    fn flush_toxics(&mut self, env: &mut NetworkEnv) {
        for id in self.select_endpoints(|endpoint| endpoint.tcp.toxics.is_some()) {
            self.flush(env, id);
        }
    }
}
