//! A link of the run, as Toxiproxy's clients see it.

use serde_json::{Value, json};

use super::settings::ProxyLink;
use super::toxic::{ProxyEffect, Toxic};

pub(super) struct LinkProxy {
    pub link: ProxyLink,
    pub toxics: Vec<Toxic>,
    /// A deleted proxy is disabled and not listed, until it is created again.
    pub is_deleted: bool,
    /// It is disabled until these test commands have ended.
    disabled_by: Vec<u64>,
}

impl LinkProxy {
    pub fn new(link: ProxyLink) -> LinkProxy {
        LinkProxy { link, toxics: Vec::new(), is_deleted: false, disabled_by: Vec::new() }
    }

    pub fn set_enabled(&mut self, is_enabled: bool, owners: &[u64]) {
        self.is_deleted = false;
        self.disabled_by = if is_enabled { Vec::new() } else { owners.to_vec() };
    }

    pub fn delete(&mut self, owners: &[u64]) {
        self.set_enabled(false, owners);
        self.toxics.clear();
        self.is_deleted = true;
    }

    pub fn reset(&mut self) {
        self.set_enabled(true, &[]);
        self.toxics.clear();
    }

    /// A test command has ended. Undoes the changes that no other one may have made.
    pub fn release(&mut self, command: u64) {
        self.disabled_by.retain(|owner| *owner != command);
        self.is_deleted &= !self.is_enabled();
        self.toxics.iter_mut().for_each(|toxic| toxic.owners.retain(|owner| *owner != command));
        self.toxics.retain(|toxic| !toxic.owners.is_empty());
    }

    pub fn effects(&self) -> Vec<ProxyEffect> {
        let mut effects = Vec::from_iter(self.toxics.iter().filter_map(Toxic::effect));
        if !self.is_enabled() {
            effects.push(ProxyEffect::disabled());
        }
        effects
    }

    /// Programs connect to the target itself, so `listen` is its address too.
    pub fn to_json(&self, nodes: &Value) -> Value {
        let address = self.link.address(nodes);
        json!({
            "name": self.link.name,
            "listen": address,
            "upstream": address,
            "enabled": self.is_enabled(),
            "toxics": self.toxics,
        })
    }

    fn is_enabled(&self) -> bool {
        self.disabled_by.is_empty()
    }
}
