//! Keeps the proxies of one link independent.
//!
//! The first one that a test uses has the link itself, so programs keep their usual address. Each
//! further one gets an alias: another port of the target, whose connections are a link of their own.

use base::NodeId;

use super::link::NodeViews;
use super::proxy::LinkProxy;

/// Above the ports that Linux gives to outgoing connections.
const FIRST_ALIAS: u16 = 61_001;

/// As [`runner::CommandHost::alias_port`].
type OpenAlias<'a> = dyn Fn(NodeId, u16, u16) -> Result<(), String> + 'a;

/// Gives proxies their addresses.
pub(super) struct ProxyPorts<'a> {
    pub nodes: &'a NodeViews,
    pub open_alias: &'a OpenAlias<'a>,
}

impl ProxyPorts<'_> {
    /// Gives a new proxy its link if that is free, and an alias otherwise.
    pub fn assign(&self, proxies: &mut [LinkProxy], index: usize, owners: &[u64]) {
        proxies[index].link.alias = None;
        proxies[index].alias_error = None;
        if self.twins(proxies, index).any(LinkProxy::is_used) {
            match self.new_alias(proxies, index) {
                Ok(alias) => proxies[index].link.alias = Some(alias),
                Err(why) => proxies[index].alias_error = Some(why),
            }
        }
        proxies[index].used_by = owners.to_vec();
    }

    /// A proxy keeps the address that it had at its first use.
    pub fn note_use(&self, proxies: &mut [LinkProxy], index: usize, owners: &[u64]) {
        if proxies[index].is_used() {
            proxies[index].used_by = owners.to_vec();
        } else {
            self.assign(proxies, index, owners);
        }
    }

    /// A list must not show one address for two of the plan's proxies. The first stays unused, so
    /// that a proxy which a test creates can still get the link.
    pub fn prepare_list(&self, proxies: &mut [LinkProxy], owners: &[u64]) {
        for index in (0..proxies.len()).rev() {
            let is_unused = proxies[index].is_listed() && !proxies[index].is_used();
            if is_unused
                && self.twins(proxies, index).any(LinkProxy::is_in_plan)
                && let Ok(alias) = self.new_alias(proxies, index)
            {
                proxies[index].link.alias = Some(alias);
                proxies[index].used_by = owners.to_vec();
            }
        }
    }

    /// Keeps deleted proxies from affecting others. The error names two that could not be separated.
    pub fn separate(&self, proxies: &mut [LinkProxy]) -> Result<(), String> {
        let (listed, deleted): (Vec<_>, Vec<_>) = proxies.iter_mut().partition(|proxy| proxy.is_listed());
        for proxy in deleted {
            if listed.iter().any(|other| other.link.overlaps(&proxy.link, self.nodes)) {
                proxy.reset();
            }
        }
        for (index, proxy) in proxies.iter().enumerate().filter(|(_, proxy)| !proxy.effects().is_empty()) {
            if let Some(twin) = self.twins(proxies, index).find(|twin| twin.is_used()) {
                let why = proxy.alias_error.as_deref().or(twin.alias_error.as_deref()).unwrap_or_default();
                return Err(format!(
                    "`{}` and `{}` are the same link, and cannot have a port each: {why}",
                    proxy.link.name, twin.link.name
                ));
            }
        }
        Ok(())
    }

    /// The other proxies with the same connections.
    fn twins<'p>(&'p self, proxies: &'p [LinkProxy], index: usize) -> impl Iterator<Item = &'p LinkProxy> {
        proxies.iter().filter(move |other| other.is_listed() && other.link.is_twin_of(&proxies[index].link, self.nodes))
    }

    fn new_alias(&self, proxies: &[LinkProxy], index: usize) -> Result<u16, String> {
        let link = &proxies[index].link;
        let Some(port) = link.own_port(self.nodes).and_then(|port| u16::try_from(port).ok()) else {
            return Err("they stand for all ports; name one with `port` in `toxiproxy.proxies`".into());
        };
        if link.is_on_loopback(self.nodes) {
            let hint = "run it in virtual time: `--set testbed=virtual`";
            return Err(format!("the test reaches `{}` only at fixed ports of this machine; {hint}", link.target));
        }
        let is_taken = |alias: u16| proxies.iter().any(|proxy| proxy.is_listed() && proxy.link.alias == Some(alias));
        let alias = (FIRST_ALIAS..=u16::MAX).find(|alias| !is_taken(*alias)).ok_or("no port is left")?;
        for node in link.target_nodes(self.nodes) {
            (self.open_alias)(node, alias, port)?;
        }
        Ok(alias)
    }
}
