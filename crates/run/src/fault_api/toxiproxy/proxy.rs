//! A link of the run, as Toxiproxy's clients see it.

use serde::Deserialize;
use serde_json::{Value, json};

use super::link::{NodeViews, ProxyLink};
use super::toxic::{ProxyEffect, Toxic};

/// The body of a request that creates or updates a proxy. Nothing ever listens on its addresses, or
/// connects to them.
#[derive(Clone, Default, Deserialize)]
pub(super) struct ProxyFields {
    pub name: Option<String>,
    pub listen: Option<String>,
    pub upstream: Option<String>,
    pub enabled: Option<bool>,
}

/// Each change lasts until the test commands have ended that may have made it.
#[derive(Clone, Default)]
pub(super) struct LinkProxy {
    pub link: ProxyLink,
    pub toxics: Vec<Toxic>,
    /// The request that has created it.
    pub requested: ProxyFields,
    /// The commands that may know its address, which must not change for them.
    pub used_by: Vec<u64>,
    /// Why it got no port of its own, although another proxy has its link.
    pub alias_error: Option<String>,
    is_in_plan: bool,
    created_by: Vec<u64>,
    disabled_by: Vec<u64>,
    deleted_by: Vec<u64>,
}

impl LinkProxy {
    pub fn from_plan(link: ProxyLink) -> LinkProxy {
        LinkProxy { is_in_plan: true, ..LinkProxy::from_link(link) }
    }

    pub fn from_link(link: ProxyLink) -> LinkProxy {
        LinkProxy { link, ..LinkProxy::default() }
    }

    /// With other addresses than before, it is a new proxy.
    pub fn create(&mut self, fields: &ProxyFields, owners: &[u64]) {
        if self.is_created() && (fields.listen != self.requested.listen || fields.upstream != self.requested.upstream) {
            self.toxics.clear();
        }
        self.requested = fields.clone();
        self.created_by = owners.to_vec();
        self.deleted_by.clear();
        self.set_enabled(fields.enabled.unwrap_or(true), owners);
    }

    pub fn set_enabled(&mut self, is_enabled: bool, owners: &[u64]) {
        self.disabled_by = if is_enabled { Vec::new() } else { owners.to_vec() };
    }

    pub fn delete(&mut self, owners: &[u64]) {
        self.set_enabled(false, owners);
        self.toxics.clear();
        self.created_by.clear();
        self.deleted_by = owners.to_vec();
    }

    pub fn reset(&mut self) {
        self.disabled_by.clear();
        self.toxics.clear();
    }

    /// Takes back the change that has this effect.
    pub fn undo(&mut self, effect: &ProxyEffect) {
        self.toxics.retain(|toxic| toxic.name != effect.toxic);
        if *effect == ProxyEffect::disabled() {
            self.disabled_by.clear();
        }
    }

    /// A test command has ended. Undoes the changes that no other one may have made.
    pub fn release(&mut self, command: u64) {
        let of_toxics = self.toxics.iter_mut().map(|toxic| &mut toxic.owners);
        let of_proxy = [&mut self.used_by, &mut self.created_by, &mut self.disabled_by, &mut self.deleted_by];
        for owners in of_toxics.chain(of_proxy) {
            owners.retain(|owner| *owner != command);
        }
        self.toxics.retain(|toxic| !toxic.owners.is_empty());
        if self.used_by.is_empty() {
            self.link.alias = None;
        }
    }

    pub fn effects(&self) -> Vec<ProxyEffect> {
        let mut effects = Vec::from_iter(self.toxics.iter().filter_map(Toxic::effect));
        if !self.disabled_by.is_empty() {
            effects.push(ProxyEffect::disabled());
        }
        effects
    }

    /// Programs connect to the target itself, so `listen` is its address.
    pub fn to_json(&self, nodes: &NodeViews) -> Value {
        let address = self.link.address(nodes);
        let upstream = if self.is_created() { self.requested.upstream.as_ref() } else { None };
        json!({
            "name": self.link.name,
            "listen": address,
            "upstream": upstream.unwrap_or(&address),
            "enabled": self.disabled_by.is_empty(),
            "toxics": self.toxics,
        })
    }

    pub fn is_in_plan(&self) -> bool {
        self.is_in_plan
    }

    pub fn is_created(&self) -> bool {
        !self.created_by.is_empty()
    }

    pub fn is_listed(&self) -> bool {
        self.deleted_by.is_empty()
    }

    pub fn is_used(&self) -> bool {
        self.is_listed() && !self.used_by.is_empty()
    }

    /// Whether it can be forgotten.
    pub fn is_gone(&self) -> bool {
        let keeps_alias_closed = self.link.alias.is_some() && !self.disabled_by.is_empty();
        !self.is_in_plan && !self.is_created() && !keeps_alias_closed
    }
}
